"""Containers on a host with AppArmor. This test needs one."""

import asyncio
import errno
import shutil
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.runtime.capabilities import resolve_capabilities
from agent.runtime.oci.io.apparmor import NAME, STRICT
from agent.runtime.runtime import ExecResult, Exit
from covey.model.specs import Mount
from covey.model.states import MountKind
from devcluster.images.oci_layout import LayerEntry
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.container_scripts import said
from tests.support.agents.runtime_contract import end_of, running
from tests.support.agents.system_calls import socketcall_program

pytestmark = [
    pytest.mark.root,
    pytest.mark.skipif(
        not (Path("/sys/kernel/security/apparmor").exists() and shutil.which("apparmor_parser")),
        reason="this host has no AppArmor",
    ),
]


@pytest.fixture
def profile_by_path() -> Iterator[None]:
    """A profile of the host, by which `/bin/busybox` may read no file but itself."""

    def parse(*options: str) -> None:
        profile = b"profile covey-test /bin/busybox { /bin/busybox rm, }\n"
        subprocess.run(["apparmor_parser", *options], input=profile, check=True, timeout=30)

    parse("--replace", "--skip-cache")
    yield
    parse("--remove")


@pytest.mark.usefixtures("profile_by_path")
def test_a_profile_of_the_host_does_not_apply_in_a_container(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        await running(
            bed, "a", "sh", "-c", "cat /proc/self/attr/current; mkdir /d && ls / >/dev/null; sleep 3600"
        )
        label = f"{NAME} (enforce)\n"
        assert await bed.runtime.exec("a", ("cat", "/proc/self/attr/current"), 30) == ExecResult(0, label)
        await bed.runtime.signal("a", 9)
        assert await end_of(bed, "a") == Exit(137)
        assert bed.runtime.log_path("a").read_text().endswith(label)
        assert bed.runtime.remarks() == ()
        await bed.runtime.remove("a")
        await bed.runtime.close()

    asyncio.run(main())
    assert bed.traces() == []


def test_the_strict_profile_is_for_containers_that_cannot_mount_anyway(bed: ContainerBed) -> None:
    label, admin = "cat /proc/self/attr/current", resolve_capabilities(["SYS_ADMIN"], ())
    assert said(bed, label, strict_confinement=True) == [f"{STRICT} (enforce)"]
    assert said(bed, label, strict_confinement=True, seccomp_unconfined=True) == [f"{NAME} (enforce)"]
    mount = "mkdir /m && mount -t tmpfs tmpfs /m 2>/dev/null && echo mounted || echo denied"
    assert said(bed, mount, strict_confinement=True, capabilities=admin) == ["mounted"]
    assert said(bed, mount, apparmor_profile=STRICT, capabilities=admin) == ["denied"]


def test_the_strict_profile_denies_writes_to_the_kernels_settings(bed: ContainerBed) -> None:
    """The files are only opened. With privileges, no read-only mount is in the way."""
    denied = [
        "/proc/sysrq-trigger",
        "/proc/sys/kernel/hostname",
        "/sys/kernel/mm/transparent_hugepage/enabled",
    ]
    paths = [*denied, "/proc/self/oom_score_adj", "/sys/fs/cgroup/cgroup.procs", "/data/file"]
    script = f"for each in {' '.join(paths)}; do (: >>$each) 2>/dev/null || echo $each; done"
    settings = {"privileged": True, "mounts": (Mount(MountKind.VOLUME, target="/data"),)}
    assert said(bed, script, apparmor_profile=NAME, **settings) == []
    assert said(bed, script, apparmor_profile=STRICT, **settings) == denied


def test_the_strict_profile_denies_the_sockets_that_socketcall_gets_past_seccomp(bed: ContainerBed) -> None:
    families = {"unix": socket.AF_UNIX, "alg": socket.AF_ALG}
    bed.add_layer(
        *(LayerEntry(f"bin/{n}", data=socketcall_program(f), mode=0o755) for n, f in families.items())
    )
    assert said(bed, "unix; echo $?; alg; echo $?", strict_confinement=True) == ["0", str(errno.EACCES)]
