"""Harmless system calls get the same errors in a container of Covey as in one of dockerd 26."""

import json
import subprocess
from pathlib import Path

import pytest

from devcluster.images import oci_layout
from tests.support.agents import system_calls
from tests.support.docker_api.compared_hosts import Host, hosts
from tests.support.docker_api.unix_http import ask

__all__ = ["hosts"]
pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

IMAGE = "example.test/calls:1"
_NOT_LISTED = (
    "the installed profile answers calls that it does not list with ENOSYS, so that programs try another way"
)
_STRICTER = "the installed profile refuses it, and Covey only takes calls away"
DIFFERENCES = {  # Covey's error, and why Docker's is another one
    "socket alg": ("EPERM", "Docker refuses it only since 2026"),
    "socket xdp": ("EPERM", "one rule refuses all families from AF_ALG on, as more would slow down starts"),
    "socket alg+2^32": ("EPERM", "Docker 26 compares all 64 bits of the family, and the kernel reads 32"),
    "add_key": ("ENOSYS", _NOT_LISTED),
    "request_key": ("ENOSYS", _NOT_LISTED),
    "io_uring_setup": ("ENOSYS", _NOT_LISTED),
    "vmsplice": ("EPERM", _STRICTER),
    "io_pgetevents": ("EPERM", _STRICTER),
}


@pytest.fixture(scope="module")
def sockets(hosts: list[Host], tmp_path_factory: pytest.TempPathFactory) -> list[Path]:
    """Those of dockerd and Covey, which both have the image."""
    folder = tmp_path_factory.mktemp("calls")
    image = oci_layout.Image(
        (oci_layout.busybox_layer(), tuple(system_calls.layer())), {"Env": ["PATH=/bin"]}
    )
    oci_layout.write(image, folder / "layout", "1", 0)
    places = (f"oci:{folder}/layout:1", f"docker-archive:{folder}/image.tar:{IMAGE}")
    subprocess.run(["skopeo", "copy", "-q", *places], check=True)
    for _, socket in hosts:
        assert (
            b"Loaded image"
            in ask(socket, "/images/load", "POST", data=(folder / "image.tar").read_bytes())[1]
        )
    return [socket for _, socket in hosts]


def errors(socket: Path, added: list[str]) -> dict[str, str]:
    host = {"CapAdd": added, "NetworkMode": "none"}
    given = {"Image": IMAGE, "Cmd": system_calls.COMMAND, "Tty": True, "HostConfig": host}
    path = f"/containers/{json.loads(ask(socket, '/containers/create', 'POST', given=given)[1])['Id']}"
    assert ask(socket, f"{path}/start", "POST")[0].status == 204
    assert json.loads(ask(socket, f"{path}/wait", "POST")[1])["StatusCode"] == 0
    return system_calls.errors(ask(socket, f"{path}/logs?stdout=1")[1].decode().splitlines())


@pytest.mark.parametrize("added", ["", "SYS_ADMIN", "SYS_NICE SYS_PTRACE SYSLOG"])
def test_the_errors_are_those_of_docker(sockets: list[Path], added: str) -> None:
    docker, covey = (errors(each, added.split()) for each in sockets)
    differing = {name: error for name, error in covey.items() if error != docker[name]}
    for name, error in differing.items():
        print(f"{name}: {docker[name]} in Docker, {error} in Covey: {DIFFERENCES.get(name, ('', '?'))[1]}")
    assert differing == {name: error for name, (error, _) in DIFFERENCES.items()}
