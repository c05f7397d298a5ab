"""Runs `volume_files`, and passes on what it reads or writes, without a thread."""

import asyncio
import fcntl
import os
import subprocess
import sys
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

from covey import limits
from covey.errors import Unavailable
from covey.io.process import ProcessTimeout, run, wait_ended, wait_readable
from covey.io.syscalls import memfd_create
from covey.io.waiting import within

from . import volume_files

# Of an archive in one message; with 64 KiB, a backup takes more than twice as long.
VOLUME_PIECE_BYTES = 256 * 1024

T = TypeVar("T")


class VolumeFault(Unavailable):
    """Files of a volume that could not be read or written. The message has only the reason."""


async def work_on_files(work: str, *paths: Path) -> None:
    """Do what needs no data. Raises `VolumeFault`."""
    try:
        done = await run(_argv(work, *paths), timeout_s=limits.volume_work_timeout_s)
    except ProcessTimeout:
        raise VolumeFault(f"not done within {limits.volume_work_timeout_s:g} s") from None
    if done.code != 0:
        raise VolumeFault(done.stderr_tail or f"exit code {done.code}")


async def pack(directory: Path) -> AsyncGenerator[bytes, None]:
    """Yield a tar archive of the files below a directory. Raises `VolumeFault`."""
    program = _Program("pack", directory, has_output=True)
    try:
        while piece := await program.read():
            yield piece
        await program.finish()
    finally:
        await program.end()


async def digest(directory: Path) -> AsyncGenerator[tuple[int, str], None]:
    """Yield how many bytes below a directory have been read; at last with their digest. Raises `VolumeFault`."""
    program, rest = _Program("digest", directory, has_output=True), b""
    try:
        while piece := await program.read():
            *lines, rest = (rest + piece).split(b"\n")
            for line in lines[-1:]:
                read, _, found = line.decode().partition(" ")
                yield int(read), found
        await program.finish()
    finally:
        await program.end()


async def unpack(stage: Path, archive: AsyncIterator[bytes]) -> list[str]:
    """Make the files of a tar archive in `stage`. Returns warnings. Raises `VolumeFault`."""
    program = _Program("unpack", stage, has_output=False)
    try:
        with suppress(BrokenPipeError):  # it has found a fault, and `finish` says which
            async for piece in archive:
                await program.write(piece)
        return await program.finish()
    finally:
        await program.end()


def _argv(work: str, *paths: Path) -> list[str]:
    return [sys.executable, "-I", "-S", "-X", "utf8", volume_files.__file__, work, *map(str, paths)]


class _Program:
    """The program with a pipe from or to it. Raises `VolumeFault` if nothing happens for too long."""

    def __init__(self, work: str, directory: Path, *, has_output: bool) -> None:
        self._errors = memfd_create("stderr")
        try:
            self._child = subprocess.Popen(
                _argv(work, directory),
                stdin=subprocess.DEVNULL if has_output else subprocess.PIPE,
                stdout=subprocess.PIPE if has_output else subprocess.DEVNULL,
                stderr=self._errors,
                start_new_session=True,
            )
        except OSError:
            os.close(self._errors)
            raise
        pipe = self._child.stdout if has_output else self._child.stdin
        assert pipe is not None
        self._pipe = pipe
        os.set_blocking(pipe.fileno(), False)
        fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, VOLUME_PIECE_BYTES)

    async def read(self) -> bytes:
        """Return what it writes next; nothing at the end."""
        await _within(limits.volume_stall_s, wait_readable(self._pipe.fileno()))
        return os.read(self._pipe.fileno(), VOLUME_PIECE_BYTES)

    async def write(self, data: bytes) -> None:
        """Pass data to it. Raises BrokenPipeError if it reads no more."""
        rest = memoryview(data)
        while rest:
            try:
                rest = rest[os.write(self._pipe.fileno(), rest) :]
            except BlockingIOError:
                await _within(limits.volume_stall_s, _wait_writable(self._pipe.fileno()))

    async def finish(self) -> list[str]:
        """Wait until it has done its work. Returns its warnings."""
        self._pipe.close()
        code = await _within(limits.volume_work_timeout_s, wait_ended(self._child))
        text = os.pread(self._errors, limits.program_error_chars_max, 0).decode(errors="replace").strip()
        if code != 0:
            raise VolumeFault(text or f"exit code {code}")
        return text.splitlines()

    async def end(self) -> None:
        """Kill it if it still runs. One that waits for a file server may take a while to end: it is left behind."""
        self._pipe.close()
        os.close(self._errors)
        if self._child.returncode is None:
            self._child.kill()
            await within(limits.volume_unmount_timeout_s, wait_ended(self._child))


async def _within(most_s: float, coming: Awaitable[T]) -> T:
    try:
        async with asyncio.timeout(most_s):
            return await coming
    except TimeoutError:
        raise VolumeFault(
            f"its files did not answer within {most_s:g} s; check the disk or file server"
        ) from None


async def _wait_writable(fd: int) -> None:
    loop = asyncio.get_running_loop()
    ready: asyncio.Future[None] = loop.create_future()

    def fire() -> None:
        if not ready.done():
            ready.set_result(None)

    loop.add_writer(fd, fire)
    try:
        await ready
    finally:
        loop.remove_writer(fd)
