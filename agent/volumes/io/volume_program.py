"""Runs `volume_files`, and passes on what it reads or writes, without a thread."""

import asyncio
import logging
import subprocess
import sys
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Collection, Mapping
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

from covey import limits
from covey.errors import Unavailable
from covey.io.piped_process import PipedProcess
from covey.io.process import ProcessTimeout, require_program, run

from . import volume_files

T = TypeVar("T")
_log = logging.getLogger(__name__)


class VolumeFilesError(Unavailable):
    """Files of a volume that could not be read or written. The message has only the reason."""


async def work_on_files(work: str, *paths: Path) -> None:
    """Do what needs no data. Raises `VolumeFilesError`."""
    try:
        done = await run(_argv(work, *paths), timeout_s=limits.volume_work_timeout_s)
    except ProcessTimeout:
        raise VolumeFilesError(f"timed out after {limits.volume_work_timeout_s:g} s") from None
    if done.code != 0:
        raise VolumeFilesError(done.stderr_tail or f"exit code {done.code}")


async def pack(
    directory: Path, without: Collection[str] = (), copies: Mapping[str, Path] | None = None
) -> AsyncGenerator[bytes, None]:
    """Yield a tar archive of a directory, with `copies` in place of some paths. Raises `VolumeFilesError`."""
    program = _Program("pack", directory, *_pairs(without, copies or {}), has_output=True)
    try:
        while piece := await program.read():
            yield piece
        await program.finish()
    finally:
        await program.end()


async def digest(directory: Path) -> AsyncGenerator[tuple[int, str], None]:
    """Yield how many bytes below a directory have been read; at last with their digest. Raises `VolumeFilesError`."""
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
    """Make the files of a tar archive in `stage`. Returns warnings. Raises `VolumeFilesError`."""
    program = _Program("unpack", stage, has_output=False)
    try:
        with suppress(BrokenPipeError):  # it has found a fault, and `finish` says which
            async for piece in archive:
                await program.write(piece)
        return await program.finish()
    finally:
        await program.end()


async def survey(
    directory: Path, without: Collection[str], copies: Mapping[str, str]
) -> tuple[int, list[str]]:
    """Return the size of an archive of a directory, and its links whose targets are not UTF-8. See `save_files`."""
    *links, size = await _lines("survey", directory, *_pairs(without, copies))
    return int(size), links


def _pairs(without: Collection[str], copies: Mapping[str, Path | str]) -> list[Path | str]:
    return [each for pair in {**copies, **dict.fromkeys(without, "")}.items() for each in pair]


async def punch_holes(stage: Path) -> list[str]:
    """End a restore by restic. Returns the links that may be spoiled. Raises `VolumeFilesError`."""
    return await _lines("punch", stage)


async def _lines(work: str, *paths: Path | str) -> list[str]:
    program, output = _Program(work, *paths, has_output=True), bytearray()
    try:
        while piece := await program.read():
            output += piece
        await program.finish()
    finally:
        await program.end()
    return [line for line in output.decode().split("\n") if line]


async def measure(directories: Mapping[str, T]) -> Mapping[T, int]:
    """Measure the directories that are the keys of `directories`. Returns the bytes of each, keyed by its value there.

    The result is empty if measuring takes too long.
    """
    if not directories:
        return {}
    program = require_program("du", "coreutils")
    argv = [program, "--summarize", "--one-file-system", "--block-size=1", "--", *directories]
    try:
        done = await run(argv, timeout_s=limits.volume_size_timeout_s)
    except ProcessTimeout as error:
        _log.warning("the sizes of volumes are not known: %s", error)
        return {}
    lines = [line.partition("\t") for line in done.stdout.decode().splitlines()]
    return {directories[path]: int(size) for size, _, path in lines}


def _argv(work: str, *paths: Path | str) -> list[str]:
    return [sys.executable, "-I", "-S", "-X", "utf8", volume_files.__file__, work, *map(str, paths)]


class _Program:
    """The program with a pipe from or to it. Raises `VolumeFilesError` if nothing happens for too long."""

    def __init__(self, work: str, *paths: Path | str, has_output: bool) -> None:
        stdin, stdout = (
            (subprocess.DEVNULL, subprocess.PIPE) if has_output else (subprocess.PIPE, subprocess.DEVNULL)
        )
        self._process = PipedProcess(_argv(work, *paths), stdin=stdin, stdout=stdout)

    async def read(self) -> bytes:
        """Return what it writes next; nothing at the end."""
        return await _within(limits.volume_stall_s, self._process.read())

    async def write(self, data: bytes) -> None:
        """Pass data to it. Raises BrokenPipeError if it reads no more."""
        await _within(limits.volume_stall_s, self._process.write(data))

    async def finish(self) -> list[str]:
        """Wait until it has done its work. Returns its warnings."""
        self._process.end_input()
        code = await _within(limits.volume_work_timeout_s, self._process.wait())
        if code != 0:
            raise VolumeFilesError(self._process.errors() or f"exit code {code}")
        return self._process.errors().splitlines()

    async def end(self) -> None:
        """Kill it if it still runs. One that waits for a file server may take a while to end: it is left behind."""
        await self._process.end(limits.volume_unmount_timeout_s)


async def _within(most_s: float, coming: Awaitable[T]) -> T:
    try:
        async with asyncio.timeout(most_s):
            return await coming
    except TimeoutError:
        raise VolumeFilesError(
            f"its file system did not respond within {most_s:g} s; check the disk or file server"
        ) from None
