"""What cannot be combined with a user namespace is refused by its name."""

from typing import Any

import pytest
from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.networks import predefined
from covey.model.placement.sidecars import owner_fault
from covey.model.specs import ContainerSpec, Device, Mount, NetworkAttachmentSpec, ServiceSpec, TaskSpec
from covey.model.states import MountKind
from covey.validation.containers import check_container
from covey.validation.validate import risks_of


def service(task: dict[str, Any] | None = None, **settings: Any) -> ServiceSpec:
    container = replace(ContainerSpec(image="web:1", userns_mode="private"), **settings)
    return ServiceSpec("web", task=TaskSpec(container, **task or {}))


def bind(source: str, **options: Any) -> ServiceSpec:
    return service(mounts=(Mount(MountKind.BIND, source, "/m", **options),))


REFUSED = {
    "--privileged": service(privileged=True),
    "--pid host": service(pid_mode="host"),
    "--ipc host": service(ipc_mode="host"),
    "--device /dev/fuse": service(devices=(Device("/dev/fuse"),)),
    "--network host": service({"networks": (NetworkAttachmentSpec(predefined.HOST),)}),
    "the network of vpn, as a sidecar": service({"network_of": "vpn"}),
    "/var/run/docker.sock, which controls": bind("/var/run/docker.sock", read_only=True),
    "/run//docker.sock, which controls": bind("/run//docker.sock"),
    "bind-propagation=rslave at /m": bind("/mnt", propagation="rslave"),
    "--sysctl kernel.domainname": service(sysctls={"kernel.domainname": "example.com"}),
    "'auto' is not a mode": service(userns_mode="auto"),
}


@pytest.mark.parametrize("text", REFUSED)
def test_a_conflict_is_named(text: str) -> None:
    with pytest.raises(InvalidArgument, match=text):
        check_container(REFUSED[text])


@pytest.mark.parametrize(
    "source", ["/", "/run", "/var/run/", "//run/covey", "/run/covey/docker", "/run/covey/covey.sock"]
)
def test_a_bind_with_the_sockets_gets_a_warning(source: str) -> None:
    ((label, text),) = risks_of(bind(source, read_only=True))
    assert (label, f"the bind of {source} gives the tasks Covey's sockets" in text) == ("mount", True)
    assert not risks_of(service(userns_mode="", mounts=(Mount(MountKind.BIND, source, "/m"),)))


def test_other_binds_get_none() -> None:
    for source in ("/var", "/run/cov", "/run/covey/docker-read-only", "/var/run/docker-read-only.sock"):
        assert not risks_of(bind(source))
    assert not risks_of(bind("/", not_recursive=True))


def test_the_rest_is_allowed_but_sidecars() -> None:
    check_container(bind("/var/run/docker-read-only.sock"))
    check_container(service(capability_add=("NET_ADMIN",)))
    assert "web has a user namespace" in owner_fault(service(), "web")
