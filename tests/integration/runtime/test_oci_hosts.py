"""Containers and their host: mounts that pass between them, and hosts that are containers themselves."""

import subprocess
import sys
from pathlib import Path

import pytest

from agent.mounts import is_mounted, mount, unmount
from agent.runtime.oci.io.programs import find_init
from covey.io import process
from covey.model.specs import Mount
from covey.model.states import MountKind
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.container_scripts import exec_output, played
from tests.support.repository import ROOT

pytestmark = pytest.mark.root
MS_PRIVATE, MS_SHARED = 1 << 18, 1 << 20


def source_in(bed: ContainerBed, propagation: int) -> Path:
    """Return a mount with the directories `from-host` and `from-task`."""
    source = bed.directory / "source"
    source.mkdir()
    mount("tmpfs", source, "tmpfs")
    mount("", source, "", flags=propagation)
    for name in ("from-host", "from-task"):
        (source / name).mkdir()
    return source


@pytest.mark.parametrize(
    ("propagation", "inward", "outward"),
    [("", False, False), ("rslave", True, False), ("rshared", True, True)],
)
def test_later_mounts_pass_as_the_propagation_says(
    bed: ContainerBed, caplog: pytest.LogCaptureFixture, propagation: str, inward: bool, outward: bool
) -> None:
    source = source_in(bed, MS_SHARED)

    async def steps() -> None:
        mount("tmpfs", source / "from-host", "tmpfs")
        mounts = await exec_output(bed, "mount -t tmpfs tmpfs /host/from-task && cat /proc/mounts")
        assert ("/host/from-host" in mounts, is_mounted(source / "from-task")) == (inward, outward)
        unmount(source)

    bind = Mount(MountKind.BIND, str(source), "/host", propagation=propagation)
    played(bed, steps, mounts=(bind,), capabilities=("CAP_SYS_ADMIN",), seccomp_unconfined=True)
    assert "make-rshared" not in caplog.text


def test_a_source_that_passes_no_mounts_on_is_named(
    bed: ContainerBed, caplog: pytest.LogCaptureFixture
) -> None:
    source = source_in(bed, MS_PRIVATE)

    async def steps() -> None:
        unmount(source)

    played(bed, steps, mounts=(Mount(MountKind.BIND, f"{source}/from-host", "/host", propagation="rslave"),))
    assert f"mount --make-rshared {source}" in caplog.text


def test_the_interrupts_of_the_host_are_hidden(bed: ContainerBed) -> None:
    async def steps() -> None:
        assert await exec_output(bed, "cat /proc/interrupts") == ""

    played(bed, steps)


def test_an_init_that_needs_the_hosts_libraries_is_not_used(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(process, "_PLACES", "/nonexistent")
    bed.stand_in("tini", "", monkeypatch)
    assert find_init() == ""
    assert str(bed.stand_in("tini-static", "", monkeypatch)) == find_init()


SETS_ITS_LIMITS = """
import resource
from agent.runtime.oci.host_info import probe_host
from agent.runtime.oci.spec import rlimits
from covey.model.specs import Ulimit

for each in rlimits([Ulimit("core", -1, -1)], probe_host().rlimit_hard):
    resource.setrlimit(getattr(resource, each["type"]), (each["soft"], each["hard"]))
    print(each["hard"])
"""


def test_in_a_user_namespace_no_more_is_asked_for_than_its_limits() -> None:
    """As in an unprivileged container of LXC, whose root has every capability, and cannot raise a limit."""
    inside = ["prlimit", "--nofile=2000", "--core=0", "unshare", "--user", "--map-root-user"]
    done = subprocess.run(
        [*inside, sys.executable, "-c", SETS_ITS_LIMITS], cwd=ROOT, capture_output=True, text=True
    )
    assert (done.stdout, done.stderr) == ("2000\n0\n", "")
