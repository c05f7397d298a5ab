"""Releases of runc with known faults: a stand-in adds them to the runc of this machine."""

import asyncio
from collections.abc import Callable

import pytest

from agent.runtime.runtime import ExecResult, Exit
from covey.errors import Unavailable
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.runtime_contract import end_of, running

pytestmark = pytest.mark.root

# `exec` waits for a SIGCHLD that comes after the command has ended. `create` leaves a container that ends at once, as
# often as the file `faults` has bytes.
STAND_IN = """#!/usr/bin/env python3
import os, pathlib, signal, subprocess, sys

real, faults = {runtime!r}, pathlib.Path({faults!r})
arguments = sys.argv[1:]
if "exec" in arguments and "--help" not in arguments:
    child = subprocess.Popen([real, *arguments])
    os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD])
    signal.signal(signal.SIGCHLD, lambda *_: None)
    signal.sigwait([signal.SIGCHLD])
    sys.exit(child.wait())
if "create" in arguments and faults.stat().st_size:
    faults.write_bytes(faults.read_bytes()[1:])
    subprocess.run([real, *arguments], check=True)
    subprocess.run([real, *arguments[:arguments.index("create")], "kill", arguments[-1], "KILL"], check=True)
    sys.exit()
os.execv(real, [real, *arguments])
"""


@pytest.fixture
def lose(bed: ContainerBed, monkeypatch: pytest.MonkeyPatch) -> Callable[[int], object]:
    """Lose the container before each of the next starts."""
    faults = bed.directory / "faults"
    faults.touch()
    bed.stand_in("runc", STAND_IN.format(runtime=bed.runc, faults=str(faults)), monkeypatch)
    return lambda starts: faults.write_bytes(bytes(starts))


@pytest.mark.usefixtures("lose")
def test_a_command_ends_though_runc_missed_it(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        await running(bed, "a", "sleep", "3600")
        assert await bed.runtime.exec("a", ("sh", "-c", "echo x; exit 3"), 30) == ExecResult(3, "x\n")
        await bed.runtime.remove("a")
        await bed.runtime.close()

    asyncio.run(main())
    assert bed.traces() == []


def test_a_container_that_runc_lost_before_its_start_is_created_again(
    bed: ContainerBed, lose: Callable[[int], object]
) -> None:
    async def main() -> None:
        await bed.runtime.open()
        lose(2)
        created = await bed.runtime.create(bed.container("a", "sh", "-c", "echo once; exit 3"))
        assert await bed.runtime.start("a") != created
        assert await end_of(bed, "a") == Exit(3)
        assert bed.runtime.log_path("a").read_text().count("once") == 1
        await bed.runtime.remove("a")

        lose(9)
        await bed.runtime.create(bed.container("a", "true"))
        with pytest.raises(Unavailable, match=r"exited 4 times before it started.*1\.3\.0"):
            await bed.runtime.start("a")
        await bed.runtime.remove("a")
        await bed.runtime.close()

    asyncio.run(main())
    assert bed.traces() == []
