"""Commands that people run in real containers: their terminals, and what they leave in the background."""

import asyncio
from typing import Any

import pytest

from agent.runtime.runtime import Command, CommandNotStarted, CommandSession, ExecResult
from covey import limits
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.container_scripts import played
from tests.support.agents.runtime_contract import TIMEOUT_S
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root
TERMINAL = (24, 80)


async def output_of(session: CommandSession) -> bytes:
    return b"".join([data async for data, _ in session.output()])


async def ran(bed: ContainerBed, script: str, **settings: Any) -> tuple[bytes, int | None]:
    command = Command(args=("sh", "-c", script), **settings)
    async with asyncio.timeout(TIMEOUT_S), bed.runtime.open_command("a", command) as session:
        return await output_of(session), (await session.wait()).code


def test_a_terminal_passes_output_on_as_the_command_has_set_it(bed: ContainerBed) -> None:
    async def steps() -> None:
        script = "stty size; stty raw; echo raw; stty sane; echo sane"
        assert await ran(bed, script, terminal=TERMINAL) == (b"24 80\r\nraw\nsane\r\n", 0)
        closes = "exec <&- >&- 2>&-; sleep 0.2; exit 3"
        assert await ran(bed, closes, terminal=TERMINAL) == (b"", 3), "it is not hung up"
        assert list(bed.file("a", "").glob("covey-*")) == []

    played(bed, steps)


def test_why_a_command_has_not_started_is_said_with_a_terminal_and_without(bed: ContainerBed) -> None:
    async def steps() -> None:
        for terminal in (None, TERMINAL):
            for command, code, why in (
                (Command(args=("nothing",), terminal=terminal), 127, "there is no nothing in the container"),
                (Command(args=("sh",), cwd="/nope", terminal=terminal), 126, "working directory"),
            ):
                with pytest.raises(CommandNotStarted, match=why) as refusal:
                    async with bed.runtime.open_command("a", command):
                        pass
                assert refusal.value.code == code

    played(bed, steps)


def test_background_processes_are_kept_if_that_is_asked_for(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "exec_background_output_s", 0.05)
    script = "trap '' HUP; sleep 3600 & printf done; exit 4"  # it keeps the output open

    async def steps() -> None:
        assert await ran(bed, script) == (b"done", 4)
        assert bed.processes("a") == 1
        for terminal in (None, TERMINAL):
            assert await ran(bed, script, terminal=terminal, keeps_background=True) == (b"done", 4)
        await bed.restart()
        assert await bed.runtime.exec("a", ("true",), 30) == ExecResult(0)
        assert bed.processes("a") == 3
        assert not (await bed.runtime.audit(lambda _: True)).findings

    played(bed, steps)


def test_a_session_that_breaks_ends_its_command_and_keeps_the_daemons(bed: ContainerBed) -> None:
    script = "setsid sh -c 'echo ready; exec sleep 3601' & exec sleep 3602"

    async def steps() -> None:
        command = Command(args=("sh", "-c", script), keeps_background=True)
        async with asyncio.timeout(TIMEOUT_S), bed.runtime.open_command("a", command) as session:
            assert await anext(session.output()) == (b"ready\n", False)
        left = await bed.runtime.processes("a")
        assert (len(left), session.pid in left) == (2, False)

    played(bed, steps)


def test_a_slow_reader_gets_all_output_and_a_writer_in_the_background_holds_nobody(bed: ContainerBed) -> None:
    async def steps() -> None:
        command = Command(args=("sh", "-c", "head -c 60000 /dev/zero; yes & exit 0"))
        async with asyncio.timeout(TIMEOUT_S), bed.runtime.open_command("a", command) as session:
            await wait_until_async("the command to end", lambda: bed.adopted("a"))
            assert (await output_of(session)).count(0) == 60000

    played(bed, steps)
