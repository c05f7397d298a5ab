"""Input and other programs, on a machine that lacks what only Linux has."""

import asyncio
import os
from pathlib import Path
from subprocess import PIPE

from covey.io.file_pieces import read_pieces
from covey.io.piped_process import PipedProcess
from covey.io.standard_streams import wait_ready
from covey.io.waiting import within
from tests.support.commands.without_linux import without_linux
from tests.support.waiting import TIMEOUT_S


def test_a_file_and_a_device_are_read_to_their_end() -> None:
    async def read(fd: int) -> bytes:
        return b"".join([piece async for piece in read_pieces(fd)])

    for path in (Path(__file__), Path(os.devnull)):
        with path.open("rb") as file, without_linux():
            assert asyncio.run(read(file.fileno())) == path.read_bytes()


def test_a_terminal_that_cannot_be_watched_is_waited_for() -> None:
    keyboard, terminal = os.openpty()
    with open(keyboard, "wb", buffering=0) as keys, open(terminal, "rb"), without_linux():
        assert not asyncio.run(within(0.05, wait_ready(terminal, writing=False)))
        keys.write(b"typed\n")
        assert asyncio.run(within(TIMEOUT_S, wait_ready(terminal, writing=False)))


def test_a_piped_program_gives_its_output_errors_and_exit_code() -> None:
    async def talk() -> tuple[bytes, int, str]:
        program = PipedProcess(["sh", "-c", "cat; echo bad >&2; exit 3"], stdin=PIPE, stdout=PIPE)
        try:
            await program.write(b"data")
            program.end_input()
            return await program.read(), await program.wait(), program.errors()
        finally:
            await program.end(TIMEOUT_S)

    with without_linux():
        assert asyncio.run(talk()) == (b"data", 3, "bad")
