"""Contract tests for all implementations of the container runtime (`Runtime`).

A test bed must support the commands `true`, `false`, `sleep 3600` (which ignores SIGTERM as the first process of its
namespace), and the shell lines below.
"""

import asyncio
from collections.abc import Awaitable, Callable
from signal import SIGKILL, SIGTERM
from typing import Any, Protocol

import pytest
from msgspec.structs import replace

from agent.runtime.runtime import (
    Command,
    CommandNotStarted,
    Container,
    ContainerFile,
    ContainerState,
    ExecResult,
    Exit,
    ObservedContainer,
    Runtime,
)
from covey import limits
from covey.errors import AlreadyExists, FailedPrecondition, InvalidArgument, NotFound
from covey.model.specs import Mount
from covey.model.states import MountKind
from tests.support.waiting import wait_until_async

EXITS_7 = ("sh", "-c", "exit 7")
HANDLES_TERM = ("sh", "-c", "trap 'exit 5' TERM; while :; do sleep 0.05; done")
PRINTS_9000_BYTES = ("sh", "-c", "head -c 9000 /dev/zero | tr '\\0' x; printf end; exit 3")
PRINTS_TO_BOTH = ("sh", "-c", "echo out; sleep 0.1; echo err >&2")
LEAVES_DAEMONS = ("sh", "-c", "setsid sleep 3601 & (trap '' TERM HUP; sleep 3602) & exit 4")
IGNORES_SIGNALS = ("sh", "-c", "echo so far; trap '' TERM HUP INT; setsid sleep 3603 & sleep 3604")
TIMEOUT_S = 30


class Bed(Protocol):
    runtime: Runtime

    def container(
        self,
        name: str,
        *args: str,
        mounts: tuple[Mount, ...] = (),
        files: tuple[ContainerFile, ...] = (),
    ) -> Container: ...

    async def restart(self) -> None:
        """Simulate an agent restart: create a new runtime on the same host."""

    async def stop_agent(self) -> None: ...

    async def start_agent(self) -> None: ...

    async def settled(self, name: str) -> None:
        """Wait until the container's command runs. Before that, a signal would kill the OCI runtime's init process."""

    def kill(self, name: str) -> None:
        """Send SIGKILL to the container's process, bypassing the runtime."""

    def processes(self, name: str) -> int:
        """How many processes are in the container."""

    def with_files(self) -> set[str]:
        """The containers whose secrets and configs are in memory."""


Case = Callable[[Bed], Awaitable[None]]
CASES: list[Case] = []


def case(function: Case) -> Case:
    CASES.append(function)
    return function


async def running(bed: Bed, name: str, *args: str) -> int:
    pid = await bed.runtime.create(bed.container(name, *args))
    await bed.runtime.start(name)
    return pid


async def end_of(bed: Bed, name: str) -> Exit:
    async with asyncio.timeout(TIMEOUT_S):
        return await bed.runtime.wait(name)


async def seen(bed: Bed) -> dict[str, ContainerState]:
    return {each.id: each.state for each in await bed.runtime.list()}


@case
async def a_container_is_created_started_killed_and_removed(bed: Bed) -> None:
    pid = await bed.runtime.create(bed.container("a", "sleep", "3600"))
    assert pid > 0
    (found,) = await bed.runtime.list()
    assert found == ObservedContainer("a", ContainerState.CREATED, pid, began=found.began)
    assert found.began
    await bed.runtime.start("a")
    assert await bed.runtime.list() == [
        ObservedContainer("a", ContainerState.RUNNING, pid, began=found.began)
    ]
    await bed.runtime.signal("a", SIGKILL)
    assert await end_of(bed, "a") == Exit(137)
    assert await bed.runtime.list() == [ObservedContainer("a", ContainerState.EXITED, pid, Exit(137))]
    await bed.runtime.remove("a")
    assert await bed.runtime.list() == []


@case
async def exit_codes_are_kept(bed: Bed) -> None:
    for name, args, code in (("t", ("true",), 0), ("f", ("false",), 1), ("s", EXITS_7, 7)):
        await running(bed, name, *args)
        assert await end_of(bed, name) == Exit(code)
        assert await end_of(bed, name) == Exit(code), "a second wait gives the same result"


@case
async def a_signal_reaches_the_process(bed: Bed) -> None:
    await running(bed, "a", *HANDLES_TERM)
    await bed.settled("a")

    async def ends_on_a_signal() -> bool:
        await bed.runtime.signal("a", SIGTERM)
        return (await seen(bed))["a"] is ContainerState.EXITED

    await wait_until_async("the shell to have set its trap", ends_on_a_signal)
    assert await end_of(bed, "a") == Exit(5)
    await bed.runtime.signal("a", SIGTERM)  # too late, and no error


@case
async def the_first_process_ignores_unhandled_signals(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    await bed.settled("a")
    await bed.runtime.signal("a", SIGTERM)
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.3):
            await bed.runtime.wait("a")
    assert await seen(bed) == {"a": ContainerState.RUNNING}


@case
async def an_unknown_command_is_refused_and_leaves_nothing(bed: Bed) -> None:
    with pytest.raises(InvalidArgument, match="no-such-command"):
        await bed.runtime.create(bed.container("a", "no-such-command"))
    assert await bed.runtime.list() == []
    await running(bed, "a", "true")
    assert await end_of(bed, "a") == Exit(0)


@case
async def an_id_is_used_once(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    with pytest.raises(AlreadyExists, match="container a "):
        await bed.runtime.create(bed.container("a", "true"))
    assert await seen(bed) == {"a": ContainerState.RUNNING}


@case
async def a_container_starts_once(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    with pytest.raises(FailedPrecondition):
        await bed.runtime.start("a")


@case
async def an_unknown_container_is_not_found_but_can_be_removed(bed: Bed) -> None:
    for call in (
        bed.runtime.start("nobody"),
        bed.runtime.signal("nobody", SIGTERM),
        bed.runtime.wait("nobody"),
    ):
        with pytest.raises(NotFound, match="nobody"):
            await call
    await bed.runtime.remove("nobody")


@case
async def removing_a_running_container_ends_its_waits(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    waiting = asyncio.create_task(bed.runtime.wait("a"))
    await asyncio.sleep(0.05)
    await bed.runtime.remove("a")
    async with asyncio.timeout(TIMEOUT_S):
        assert await waiting == Exit(137)
    await bed.runtime.remove("a")
    assert await bed.runtime.list() == []


@case
async def cancelling_one_wait_does_not_affect_others(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    cancelled = asyncio.create_task(bed.runtime.wait("a"))
    remaining = asyncio.create_task(bed.runtime.wait("a"))
    await asyncio.sleep(0.05)
    cancelled.cancel()
    with pytest.raises(asyncio.CancelledError):
        await cancelled
    await bed.runtime.signal("a", SIGKILL)
    async with asyncio.timeout(TIMEOUT_S):
        assert await remaining == Exit(137)


@case
async def a_missing_bind_source_is_named(bed: Bed) -> None:
    mount = Mount(MountKind.BIND, "/no/such/source", "/data")
    with pytest.raises(InvalidArgument, match="/no/such/source"):
        await bed.runtime.create(bed.container("a", "true", mounts=(mount,)))
    assert await bed.runtime.list() == []


@case
async def a_new_agent_takes_running_containers_over(bed: Bed) -> None:
    pid = await running(bed, "a", "sleep", "3600")
    await bed.restart()
    (found,) = await bed.runtime.list()
    assert found == ObservedContainer("a", ContainerState.RUNNING, pid, began=found.began)
    await bed.runtime.signal("a", SIGKILL)
    assert await end_of(bed, "a") == Exit(137)


@case
async def secrets_survive_an_agent_restart_and_are_removed_at_exit(bed: Bed) -> None:
    file = ContainerFile("/run/secrets/db", b"sesame")
    for name in ("runs", "dies", "waits"):
        await bed.runtime.create(bed.container(name, "sleep", "3600", files=(file,)))
    for name in ("runs", "dies"):
        await bed.runtime.start(name)
        await bed.settled(name)
    assert bed.with_files() == {"runs", "dies", "waits"}
    await bed.stop_agent()
    bed.kill("dies")
    await bed.start_agent()
    assert await run_in(bed, "runs", ("cat", file.target)) == ExecResult(0, "sesame")
    await end_of(bed, "dies")
    await bed.runtime.remove("waits")
    await wait_until_async(
        "the files of ended containers to be removed", lambda: bed.with_files() == {"runs"}
    )
    with pytest.raises(InvalidArgument):
        await bed.runtime.create(bed.container("fails", "no-such-command", files=(file,)))
    assert bed.with_files() == {"runs"}


@case
async def a_new_agent_learns_of_exits_that_happened_meanwhile(bed: Bed) -> None:
    await running(bed, "dies", "sleep", "3600")
    await running(bed, "died", *EXITS_7)
    await end_of(bed, "died")
    await bed.stop_agent()
    bed.kill("dies")
    await bed.start_agent()
    assert (await end_of(bed, "dies"), await end_of(bed, "died")) == (Exit(137), Exit(7))
    assert [each.exit for each in await bed.runtime.list()] == [Exit(7), Exit(137)]
    await bed.runtime.remove("dies")
    await bed.runtime.remove("died")
    assert await bed.runtime.list() == []


@case
async def container_details_survive_an_agent_restart(bed: Bed) -> None:
    """The timestamps come from the container's files, so a bed without files has none."""
    whole = replace(bed.container("a", *EXITS_7), labels={"team": "blue"}, image_id="i1", entrypoint=("sh",))
    await bed.runtime.create(whole)
    await bed.runtime.start("a")
    await end_of(bed, "a")
    await bed.restart()
    assert await bed.runtime.list(["a", "gone"]) == await bed.runtime.list()
    assert not await bed.runtime.list(["gone"])
    found = await bed.runtime.describe(["a", "gone"], sizes=True)
    assert set(found) == {"a"}
    facts = found["a"]
    assert (facts.args, facts.entrypoint, facts.labels) == (EXITS_7, ("sh",), {"team": "blue"})
    assert (facts.image_id, facts.cwd) == ("i1", "/")
    assert facts.created_ns <= facts.started_ns <= facts.finished_ns
    assert facts.total_bytes >= facts.written_bytes


@case
async def a_new_agent_can_start_what_was_created(bed: Bed) -> None:
    await bed.runtime.create(bed.container("a", *EXITS_7))
    await bed.restart()
    assert await seen(bed) == {"a": ContainerState.CREATED}
    await bed.runtime.start("a")
    assert await end_of(bed, "a") == Exit(7)


@case
async def a_container_can_be_removed_before_its_start(bed: Bed) -> None:
    await bed.runtime.create(bed.container("a", "true"))
    await bed.runtime.remove("a")
    assert await bed.runtime.list() == []


async def run_in(bed: Bed, name: str, argv: tuple[str, ...], timeout_s: float = TIMEOUT_S) -> ExecResult:
    async with asyncio.timeout(TIMEOUT_S * 2):
        return await bed.runtime.exec(name, argv, timeout_s)


async def hanging(bed: Bed, name: str) -> "asyncio.Task[ExecResult]":
    """Start a command that hangs in the container until it is killed."""
    task = asyncio.create_task(run_in(bed, name, IGNORES_SIGNALS))
    await wait_until_async("the command to start", lambda: bed.processes(name) != 1)
    return task


@case
async def a_command_runs_inside(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    await bed.settled("a")
    assert await run_in(bed, "a", ("true",)) == ExecResult(0)
    assert await run_in(bed, "a", ("false",)) == ExecResult(1)
    assert await run_in(bed, "a", EXITS_7) == ExecResult(7)
    assert await run_in(bed, "a", PRINTS_TO_BOTH) == ExecResult(0, "out\nerr\n")
    assert bed.processes("a") == 1
    assert await seen(bed) == {"a": ContainerState.RUNNING}


@case
async def the_end_of_a_long_output_is_kept(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    await bed.settled("a")
    assert await run_in(bed, "a", PRINTS_9000_BYTES) == ExecResult(
        3, "end".rjust(limits.exec_output_bytes_max, "x")
    )


@case
async def a_missing_command_is_named_in_the_error(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    await bed.settled("a")
    result = await run_in(bed, "a", ("no-such-command",))
    assert result.code is None
    assert "no-such-command" in result.reason
    assert bed.processes("a") == 1


@case
async def a_command_leaves_nothing_in_the_background(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    await bed.settled("a")
    assert await run_in(bed, "a", LEAVES_DAEMONS) == ExecResult(4)
    assert bed.processes("a") == 1


@case
async def a_timeout_kills_a_command_and_its_children(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    await bed.settled("a")
    result = await run_in(bed, "a", IGNORES_SIGNALS, 0.5)
    assert (result.code, result.output, result.reason) == (None, "so far\n", "it took longer than 0.5 s")
    assert bed.processes("a") == 1
    assert await run_in(bed, "a", ("true",)) == ExecResult(0), "and the next one runs"


@case
async def cancelling_kills_a_command_and_its_children(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    await bed.settled("a")
    running_in = await hanging(bed, "a")
    running_in.cancel()
    with pytest.raises(asyncio.CancelledError):
        await running_in
    # A runtime that was still starting the command has been killed, but may not have exited yet.
    await wait_until_async("its processes to end", lambda: bed.processes("a") == 1)


@case
async def a_container_that_ends_ends_its_commands(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    await bed.settled("a")
    running_in = await hanging(bed, "a")
    bed.kill("a")
    with pytest.raises(FailedPrecondition, match="container a"):
        await running_in
    assert await end_of(bed, "a") == Exit(137)


@case
async def only_a_running_container_takes_commands(bed: Bed) -> None:
    await bed.runtime.create(bed.container("a", "sleep", "3600"))
    with pytest.raises(FailedPrecondition, match="container a"):
        await run_in(bed, "a", ("true",))
    await running(bed, "b", "true")
    await end_of(bed, "b")
    with pytest.raises(FailedPrecondition, match="container b"):
        await run_in(bed, "b", ("true",))
    with pytest.raises(NotFound, match="nobody"):
        await run_in(bed, "nobody", ("true",))


@case
async def a_container_can_be_removed_while_a_command_runs(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    await bed.settled("a")
    running_in = await hanging(bed, "a")
    await bed.runtime.remove("a")
    with pytest.raises((FailedPrecondition, NotFound)):
        await running_in
    assert await bed.runtime.list() == []


@case
async def many_commands_at_once(bed: Bed) -> None:
    for name in ("a", "b", "c"):
        await running(bed, name, "sleep", "3600")
        await bed.settled(name)
    results = await asyncio.gather(
        *(run_in(bed, name, EXITS_7) for name in ("a", "b", "c") for _ in range(4))
    )
    assert results == [ExecResult(7)] * 12
    assert [bed.processes(name) for name in ("a", "b", "c")] == [1, 1, 1]


@case
async def many_containers_at_once(bed: Bed) -> None:
    names = [f"n{number}" for number in range(12)]
    await asyncio.gather(*(running(bed, name, "sleep", "3600") for name in names))
    assert await seen(bed) == dict.fromkeys(sorted(names), ContainerState.RUNNING)
    await asyncio.gather(*(bed.runtime.remove(name) for name in names))
    assert await bed.runtime.list() == []


async def run_command(
    bed: Bed, name: str, *args: str, given: bytes | None = None, **settings: Any
) -> tuple[bytes, ExecResult]:
    """Run a command with the input `given`, and return its output and its result."""
    written = b""
    command = Command(args=args, interactive=given is not None, **settings)
    async with asyncio.timeout(TIMEOUT_S), bed.runtime.open_command(name, command) as session:
        writing = asyncio.create_task(session.write(given or b""))
        writing.add_done_callback(lambda _: session.end_input())
        async for data, _ in session.output():
            written += data
        await writing
        return written, await session.wait()


@case
async def a_command_has_streams(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    await bed.settled("a")
    assert await run_command(bed, "a", *EXITS_7) == (b"", ExecResult(7))
    assert await run_command(bed, "a", "cat", given=b"x" * 300_000) == (b"x" * 300_000, ExecResult(0))
    assert await run_command(bed, "a", "cat") == (b"", ExecResult(0)), "without input it reads none"
    with pytest.raises(CommandNotStarted, match="no-such-command") as refusal:
        await run_command(bed, "a", "no-such-command")
    assert refusal.value.code == 127
    assert bed.processes("a") == 1


@case
async def a_command_ends_by_a_signal_with_its_streams_and_with_its_container(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    await bed.settled("a")
    for number, code in ((SIGTERM, 143), (SIGKILL, 137)):
        async with (
            asyncio.timeout(TIMEOUT_S),
            bed.runtime.open_command("a", Command(args=("sleep", "60"))) as one,
        ):
            one.signal(number)
            assert [each async for each in one.output()] == []
            assert await one.wait() == ExecResult(code)
    async with bed.runtime.open_command("a", Command(args=("sleep", "3609"))):
        assert bed.processes("a") == 2
    assert bed.processes("a") == 1
    async with (
        asyncio.timeout(TIMEOUT_S),
        bed.runtime.open_command("a", Command(args=("sleep", "3610"))) as one,
    ):
        bed.kill("a")
        assert [each async for each in one.output()] == []
        assert (await one.wait()).code == 137
    with pytest.raises(FailedPrecondition, match="container a"):
        await run_command(bed, "a", "true")


@case
async def a_detached_command_keeps_running(bed: Bed) -> None:
    await running(bed, "a", "sleep", "3600")
    await bed.settled("a")
    done = await bed.runtime.detach_command("a", Command(args=EXITS_7))
    async with asyncio.timeout(TIMEOUT_S):
        assert await done.end == ExecResult(7)
    with pytest.raises(CommandNotStarted, match="no-such-command"):
        await bed.runtime.detach_command("a", Command(args=("no-such-command",)))
    assert bed.processes("a") == 1
    assert (await bed.runtime.detach_command("a", Command(args=("sleep", "3611")))).pid
    await run_in(bed, "a", ("true",))
    assert bed.processes("a") == 2
    await bed.restart()
    await run_in(bed, "a", ("true",))
    assert bed.processes("a") == 2, "it survives an agent restart"
    await bed.runtime.remove("a")
