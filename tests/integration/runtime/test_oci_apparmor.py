"""Containers on a host with AppArmor. This test needs one."""

import asyncio
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.runtime.oci.io.apparmor import NAME
from agent.runtime.runtime import ExecResult, Exit
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.runtime_contract import end_of, running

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
