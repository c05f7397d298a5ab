"""Commands in real containers: whatever they do, and whatever happens to the agent, no process of them is left."""

import asyncio
import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from agent import mounts
from agent.runtime.runtime import Command, ExecResult
from covey import limits
from covey.errors import FailedPrecondition, Unavailable
from covey.model.specs import Resources
from devcluster.images.oci_layout import directory, text
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.container_scripts import exec_output, played
from tests.support.agents.runtime_contract import IGNORES_SIGNALS, LEAVES_DAEMONS, hanging, running
from tests.support.repository import ROOT
from tests.support.waiting import wait_until, wait_until_async

pytestmark = pytest.mark.root
WAITS_FOR_ALL = ("sh", "-c", "sleep 3608 & while :; do wait; done")
FORK_BOMB = ("sh", "-c", "trap '' TERM HUP; bomb() { bomb | bomb & }; bomb; sleep 3600")
WRITES_ON = ("sh", "-c", "yes some words")


def test_a_command_has_the_containers_user_environment_and_directory(bed: ContainerBed) -> None:
    bed.add_layer(directory("etc"), text("etc/passwd", "app:x:1000:1001::/data:/bin/sh\n"), directory("data"))

    async def steps() -> None:
        assert (
            await exec_output(bed, "id -u; id -g; echo $A; pwd; hostname") == "1000\n1001\nx\n/data\nweb1\n"
        )
        status = "grep -E '^(CapEff|Seccomp|NoNewPrivs):' /proc/self/status | tr -d '\\t'"
        assert await exec_output(bed, status) == "CapEff:0000000000000000\nNoNewPrivs:1\nSeccomp:2\n"

    settings = {"user": "app", "env": ("A=x",), "cwd": "/data", "hostname": "web1", "no_new_privileges": True}
    played(bed, steps, **settings)


@pytest.mark.campaign
def test_a_fork_bomb_is_killed(bed: ContainerBed) -> None:
    async def steps() -> None:
        await wait_until_async("a second process", lambda: bed.processes("a") >= 2)
        for _ in range(3):
            result = await bed.runtime.exec("a", FORK_BOMB, 1)
            assert result.code != 0
            assert bed.processes("a") == 2
            await wait_until_async("the orphans to be gone", lambda: len(bed.adopted("a")) <= 1)
            assert await bed.runtime.exec("a", ("true",), 30) == ExecResult(0)

    played(bed, steps, WAITS_FOR_ALL, resources=Resources(pids=60))


def test_a_full_process_limit_is_reported(bed: ContainerBed) -> None:
    """Its first process never waits for children, so background processes would stay as zombies."""

    async def steps() -> None:
        await bed.runtime.exec("a", FORK_BOMB, 1)
        assert bed.processes("a") == 1
        for _ in range(3):
            result = await bed.runtime.exec("a", ("sh", "-c", "true; exit 0"), 30)
            assert (
                result == ExecResult(0) or "can't fork" in result.output or "limit of 40" in result.reason
            ), result

    played(bed, steps, resources=Resources(pids=40))


@pytest.mark.campaign
@pytest.mark.parametrize("script", ["sleep 3605; true", "(sleep 3606; true) | sleep 3607; true"])
def test_no_zombies_are_left_with_a_first_process_that_waits_for_none(bed: ContainerBed, script: str) -> None:
    """They would count against the limit on processes, until the container could start none."""

    async def steps() -> None:
        for _ in range(3):
            result = await bed.runtime.exec("a", ("sh", "-c", script), 0.5)
            assert (result.code, result.reason) == (None, "it took longer than 0.5 s")
            assert bed.adopted("a") == []

    played(bed, steps)


def test_nothing_stays_open_whatever_a_command_did(bed: ContainerBed) -> None:
    async def steps() -> None:
        await bed.runtime.exec("a", ("true",), 30)
        before = sorted(os.listdir("/proc/self/fd"))
        for argv in (("true",), ("no-such-command",), WRITES_ON, IGNORES_SIGNALS, LEAVES_DAEMONS):
            await bed.runtime.exec("a", argv, 0.5)
        assert sorted(os.listdir("/proc/self/fd")) == before
        assert list((bed.directory / "state/containers/a").glob("*exec*")) == []

    played(bed, steps)


def test_binary_output_is_shown_with_replacement_characters(bed: ContainerBed) -> None:
    async def steps() -> None:
        result = await bed.runtime.exec("a", ("sh", "-c", r"printf 'a\377\376\0z'; exit 1"), 30)
        assert result == ExecResult(1, "a\ufffd\ufffd\0z")

    played(bed, steps)


@pytest.mark.campaign
@pytest.mark.parametrize("program", ["/bin/no-such-shell", "no-such-command", "ask-whether-paused"])
def test_a_missing_program_is_named_each_time_in_the_same_words(bed: ContainerBed, program: str) -> None:
    """A changed text is reported again, so it must not contain the time."""

    async def steps() -> None:
        first = await bed.runtime.exec("a", (program, "-c", "true"), 30)
        assert first.reason.startswith(f"there is no {program} in the container (exec: ")
        await asyncio.sleep(1.1)
        assert await bed.runtime.exec("a", (program, "-c", "true"), 30) == first

    played(bed, steps)


def test_endless_output_does_not_keep_the_agent_busy(bed: ContainerBed) -> None:
    async def steps() -> None:
        before = time.process_time()
        result = await bed.runtime.exec("a", WRITES_ON, 1)
        assert (result.code, len(result.output)) == (None, limits.exec_output_bytes_max)
        assert time.process_time() - before < 0.5
        assert bed.processes("a") == 1

    played(bed, steps)


def test_a_container_at_its_process_limit_is_reported(bed: ContainerBed) -> None:
    async def steps() -> None:
        for tree in bed.host.trees:  # not from the beginning: the runtime's own first process needs some
            bound = Path(tree.mount) / bed.cgroup.lstrip("/") / "a" / "pids.max"
            if bound.exists():
                bound.write_text("1")
        for command in (("true",), ("sh", "-c", "true | true; exit 0")):
            result = await bed.runtime.exec("a", command, 30)
            assert (
                result == ExecResult(0) or "can't fork" in result.output or "limit of 1 " in result.reason
            ), result
            assert bed.processes("a") == 1

    played(bed, steps, resources=Resources(pids=50))


def test_a_command_over_the_memory_limit_is_killed(bed: ContainerBed) -> None:
    async def steps() -> None:
        result = await bed.runtime.exec(
            "a", ("sh", "-c", "x=$(head -c 300000000 /dev/zero | tr '\\0' x)"), 30
        )
        assert result.code not in (None, 0)
        assert "memory" in result.reason
        assert bed.processes("a") == 1
        assert await bed.runtime.exec("a", ("true",), 30) == ExecResult(0)

    played(bed, steps, resources=Resources(memory_bytes=32 << 20))


async def opened(bed: ContainerBed, command: Command) -> None:
    """Run a command whose output nobody reads, for a moment."""
    async with bed.runtime.open_command("a", command):
        await asyncio.sleep(0.2)


def test_sessions_that_are_too_large_or_that_nobody_reads_leave_nothing(bed: ContainerBed) -> None:
    async def steps() -> None:
        for terminal in (None, (24, 80)):
            huge = Command(args=("true",), env=(f"A={'x' * 3_000_000}",), terminal=terminal)
            async with bed.runtime.open_command("a", huge) as session:
                said = b"".join([data async for data, _ in session.output()])
                assert b"argument list too long" in said
                assert (await session.wait()).code not in (None, 0)
            await opened(bed, Command(args=WRITES_ON, terminal=terminal, interactive=True))
            assert bed.processes("a") == 1
        assert list(bed.file("a", "").glob("covey-*")) == []

    played(bed, steps)


def test_no_command_runs_in_a_paused_container(bed: ContainerBed) -> None:
    def runc(word: str) -> None:
        root = str(bed.directory / "run/runtime")
        subprocess.run([bed.runc, "--root", root, word, "a"], check=True)

    async def steps() -> None:
        runc("pause")
        with pytest.raises(Unavailable, match="container a is paused"):
            await bed.runtime.exec("a", ("true",), 30)
        with pytest.raises(Unavailable, match="container a is paused"):
            await opened(bed, Command(args=("true",)))
        runc("resume")
        assert await bed.runtime.exec("a", ("true",), 30) == ExecResult(0)

    played(bed, steps)


@pytest.mark.campaign
def test_a_command_in_a_container_paused_meanwhile_is_killed_later(bed: ContainerBed) -> None:
    """On cgroup v1 even SIGKILL does not end a frozen process: that is reported, and the next command cleans up."""

    def runc(word: str) -> None:
        root = str(bed.directory / "run/runtime")
        subprocess.run([bed.runc, "--root", root, word, "a"], check=True)

    async def steps() -> None:
        asking = await hanging(bed, "a")
        runc("pause")
        asking.cancel()
        with pytest.raises((asyncio.CancelledError, Unavailable)):
            await asking
        runc("resume")
        assert await bed.runtime.exec("a", ("true",), 30) == ExecResult(0)
        assert bed.processes("a") == 1

    played(bed, steps)


@pytest.mark.campaign
@pytest.mark.parametrize("after_s", [0.0, 0.002, 0.01, 0.02, 0.03, 0.05])
def test_a_command_cancelled_at_any_moment_leaves_nothing(bed: ContainerBed, after_s: float) -> None:
    async def steps() -> None:
        for _ in range(5):
            asking = asyncio.create_task(bed.runtime.exec("a", IGNORES_SIGNALS, 30))
            await asyncio.sleep(after_s)
            asking.cancel()
            with pytest.raises(asyncio.CancelledError):
                await asking
            await wait_until_async("the command to be gone", lambda: bed.processes("a") <= 1)

    played(bed, steps)


def test_what_a_killed_runc_left_mounted_goes_with_the_container(bed: ContainerBed) -> None:
    """That moment is too short to hit on purpose, so the mount is made here as runc 1.1 makes it."""

    async def steps() -> None:
        left = bed.directory / "run/runtime/a/runc.afG3hR"
        left.touch()
        mounts.mount(str(bed.runc), left, "", flags=mounts.BIND_RECURSIVE)
        assert await bed.runtime.exec("a", ("true",), 30) == ExecResult(0)

    played(bed, steps)
    assert not (bed.directory / "run/runtime/a").exists()


AGENT = """
import asyncio, sys
from pathlib import Path
from agent.runtime.oci.oci_runtime import OciRuntime

async def main():
    directory, cgroup, pause_s, *argv = sys.argv[1:]
    runtime = OciRuntime(Path(directory) / "state", Path(directory) / "run", cgroup)
    await runtime.open()
    asking = asyncio.create_task(runtime.exec("a", argv, 3600))
    await asyncio.sleep(float(pause_s))
    print("ready", flush=True)
    await asking

asyncio.run(main())
"""


def kill_agent(command: list[str], is_time: Callable[[], bool]) -> None:
    """Run the agent in another process, and kill -9 it while a command starts or runs."""
    agent = subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE)
    assert agent.stdout is not None
    try:
        assert agent.stdout.readline() == b"ready\n"
        wait_until("the command to run", is_time)
    finally:
        agent.kill()
        agent.wait()
        agent.stdout.close()


def runtime_runs(bed: ContainerBed) -> bool:
    """Whether an OCI runtime is at work for a command in the container `a`."""
    argv = ["pgrep", "--full", f"{bed.directory}/state/containers/a/covey-exec-"]
    return bool(subprocess.run(argv, stdout=subprocess.PIPE, timeout=30, check=False).stdout)


@pytest.mark.parametrize("pause_s", [0.0, 0.01, 0.02, 0.03, 0.05, 0.5])
def test_commands_of_a_killed_agent_are_killed_by_the_next(bed: ContainerBed, pause_s: float) -> None:
    async def steps() -> None:
        await bed.stop_agent()
        command = [
            sys.executable,
            "-c",
            AGENT,
            str(bed.directory),
            bed.cgroup,
            str(pause_s),
            *IGNORES_SIGNALS,
        ]
        kill_agent(command, lambda: pause_s < 0.5 or bed.processes("a") > 1)
        if pause_s >= 0.5:
            assert bed.processes("a") > 1
        await bed.start_agent()
        await wait_until_async("the command to be gone", lambda: bed.processes("a") <= 1)
        # It outlives its agent, and may write its pid file late. The next command removes that.
        await wait_until_async("the OCI runtime of the command to end", lambda: not runtime_runs(bed))
        assert bed.processes("a") == 1, "nor does anything come later"
        assert await bed.runtime.exec("a", ("true",), 30) == ExecResult(0)
        assert list((bed.directory / "state/containers/a").glob("*exec*")) == []

    played(bed, steps)


def test_files_of_an_unfinished_command_are_removed_by_the_next_agent(bed: ContainerBed) -> None:
    async def steps() -> None:
        left = [bed.file("a", f"covey-exec-77-1.{kind}") for kind in ("json", "pid")]
        for file in left:
            file.write_text("{}")
        await bed.restart()
        assert [file for file in left if file.exists()] == []
        assert bed.file("a", "config.json").exists()

    played(bed, steps)


def test_an_unsuitable_oci_runtime_is_named(bed: ContainerBed, monkeypatch: pytest.MonkeyPatch) -> None:
    bed.stand_in("runc", f'#!/bin/sh\n[ "$2" = --help ] && exit 0\nexec {bed.runc} "$@"\n', monkeypatch)

    async def steps() -> None:
        with pytest.raises(FailedPrecondition, match=r"install runc 1\.1"):
            await bed.runtime.exec("a", ("true",), 30)

    played(bed, steps)


def test_commands_in_many_containers_at_once(bed: ContainerBed) -> None:
    names = [f"n{number}" for number in range(10)]

    async def steps() -> None:
        await asyncio.gather(*(running(bed, name, "sleep", "3600") for name in names))
        for name in names:
            await bed.settled(name)
        results = await asyncio.gather(*(bed.runtime.exec(name, ("true",), 30) for name in names * 4))
        assert results == [ExecResult(0)] * 40

    played(bed, steps)
