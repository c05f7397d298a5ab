"""What the default profiles refuse. `tests/clients/test_confined_like_dockerd.py` compares that with Docker."""

import platform
import socket
import subprocess
from pathlib import Path
from typing import Any

import pytest

from agent.runtime.capabilities import resolve_capabilities
from devcluster.images.oci_layout import copied
from tests.support.agents import system_calls
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.container_scripts import said

pytestmark = pytest.mark.root


def errors(bed: ContainerBed, *added: str, **settings: Any) -> dict[str, str]:
    capabilities = resolve_capabilities(added, ())
    return system_calls.errors(
        said(bed, " ".join(system_calls.COMMAND), capabilities=capabilities, **settings)
    )


def test_strict_confinement_refuses_calls_unless_a_capability_allows_them(bed: ContainerBed) -> None:
    bed.add_layer(*system_calls.layer())
    legacy, strict = errors(bed), errors(bed, strict_confinement=True)
    refused = (
        "unshare",
        "clone",
        "setns",
        "mount",
        "open_tree",
        "keyctl",
        "mbind",
        "socket alg",
        "socket vsock",
    )
    assert {name: strict[name] for name in refused} == dict.fromkeys(refused, "EPERM")
    assert (strict["clone3"], strict["socket alg+2^32"]) == ("ENOSYS", "EPERM")
    assert (strict["socket inet"], strict["socket netlink"]) == ("none", "none")
    assert (legacy["unshare"], legacy["clone"], legacy["socket alg"]) == ("none", "EINVAL", "EINVAL")
    able = errors(bed, "SYS_ADMIN", "SYS_NICE", strict_confinement=True)
    assert [name for name in (*refused, "clone3") if able[name] != legacy[name]] == [
        "keyctl",
        "socket alg",
        *(["socket vsock"] if legacy["socket vsock"] != "EPERM" else []),
    ]
    assert errors(bed, strict_confinement=True, seccomp_unconfined=True)["unshare"] == "none"


def test_programs_with_32_bits_still_get_sockets(bed: ContainerBed, tmp_path: Path) -> None:
    program = tmp_path / "unix"
    program.write_bytes(system_calls.socketcall_program(socket.AF_UNIX))
    program.chmod(0o755)
    if platform.machine() != "x86_64" or subprocess.run(["sh", "-c", program], check=False).returncode:
        pytest.skip("this kernel runs no programs for i386")
    bed.add_layer(copied("bin/unix", program))
    assert said(bed, "unix; echo $?", strict_confinement=True) == ["0"]
