"""Runs `btrfs send` and `btrfs receive`."""

import asyncio
import subprocess
import sys
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from covey import limits
from covey.errors import Corrupt, CoveyError, Unavailable
from covey.io.piped_process import PipedProcess
from covey.io.process import require_program
from covey.io.trees import remove_tree
from covey.trash.folders import names_in

from . import confined_receive, subvolumes
from .snapshot_folders import DATA

_END = bytes.fromhex(
    "00000000 1500 506cc99d"
)  # the last command of a stream: no content, its number, its CRC
_VIEW = "view"  # see `confined_receive`
_CHECK_BYTES = 1024 * 1024  # between two looks at the free space


class SnapshotStreams:
    """The streams that a node is sending or receiving."""

    def __init__(self) -> None:
        self._running = dict[PipedProcess, CoveyError | None]()  # each with why it was aborted

    async def abort(self, reason: CoveyError) -> None:
        """End all streams, also those whose callers have stopped reading."""
        running = list(self._running)
        for process in running:
            self._running[process] = reason
            process.kill()
        async with _bounded(limits.volume_unmount_timeout_s):
            for process in running:
                await process.wait()

    async def send(self, data: Path, parent: Path | None) -> AsyncGenerator[bytes, None]:
        """Yield a snapshot, or its difference to a parent. After `Corrupt`, the whole snapshot may still be readable."""
        argv = (_btrfs(), "--quiet", "send", *(("-p", str(parent)) if parent else ()), str(data))
        async with self._run(argv, subprocess.DEVNULL, subprocess.PIPE) as process:
            while True:
                async with _bounded(limits.volume_work_timeout_s):  # comparing large trees yields nothing
                    piece = await process.read()
                if not piece:
                    break
                yield piece
            if fault := await self._finish(process):
                raise Corrupt(f"the snapshot cannot be read: {fault}")

    async def receive(
        self,
        folder: Path,
        parent: Path | None,
        pieces: AsyncIterator[bytes],
        require_room: Callable[[], Awaitable[None]],
    ) -> None:
        """Make `DATA` in a new folder of `SnapshotFolders`, and write it to the disk.

        The stream is not trusted: it can read only `parent`, a snapshot in the same `SnapshotFolders`.
        """
        tail, unchecked = b"", 0
        argv = await asyncio.to_thread(_receiving, folder, parent)
        async with self._run(argv, subprocess.PIPE, subprocess.DEVNULL) as process:
            with suppress(BrokenPipeError):  # it has found a fault, and `_finish` says which
                while True:
                    async with _bounded(limits.volume_work_timeout_s):
                        if (piece := await anext(pieces, None)) is None:
                            break
                        await process.write(piece)
                    tail, unchecked = (tail + piece[-len(_END) :])[-len(_END) :], unchecked + len(piece)
                    if unchecked >= _CHECK_BYTES:
                        unchecked = 0
                        await require_room()
            fault = await self._finish(process)
        await asyncio.to_thread(remove_tree, folder / _VIEW)
        # `btrfs receive` takes a stream that stops between two commands for a complete one.
        if fault or tail != _END or not await asyncio.to_thread(_is_complete, folder):
            await require_room()
            raise Corrupt(
                f"the snapshot cannot be received: {fault or 'its stream is not that of one whole volume'}"
            )
        # Making it read-only does not write its files, which a power loss would leave empty.
        await asyncio.to_thread(subvolumes.flush, folder)

    @asynccontextmanager
    async def _run(self, argv: Sequence[str], stdin: int, stdout: int) -> AsyncIterator[PipedProcess]:
        process = PipedProcess(argv, stdin=stdin, stdout=stdout)
        self._running[process] = None
        try:
            yield process
        finally:
            del self._running[process]
            await process.end(limits.volume_unmount_timeout_s)

    async def _finish(self, process: PipedProcess) -> str:
        """Wait for the end of a program. Returns why it has failed; empty if it has not."""
        process.end_input()
        async with _bounded(limits.volume_work_timeout_s):
            code = await process.wait()
        if (reason := self._running[process]) is not None:
            raise reason
        if code < 0:
            raise Unavailable(f"btrfs was killed by signal {-code}")
        if code == confined_receive.NOT_STARTED:
            raise Unavailable(
                f"btrfs cannot be started in a mount namespace: {process.errors()}; check the disk of the node"
            )
        said = [each for each in process.errors().splitlines() if not each.startswith("Chroot to ")]
        # It leaves out a clone whose source it cannot reach, and still exits with 0.
        if code or any(each.startswith("ERROR: ") for each in said):
            return "; ".join(said) or f"exit code {code}"
        return ""


def _btrfs() -> str:
    return require_program("btrfs", "btrfs-progs")


def _receiving(folder: Path, parent: Path | None) -> Sequence[str]:
    """The command that receives a stream. It blocks."""
    paths = [folder, folder / _VIEW]
    if parent is not None:
        paths += [parent, folder / _VIEW / subvolumes.path_within(parent.parent) / parent.name]
    return [sys.executable, "-I", "-S", confined_receive.__file__, _btrfs(), *map(str, paths)]


def _is_complete(folder: Path) -> bool:
    data = folder / DATA
    return (
        list(names_in(folder)) == [DATA]
        and subvolumes.is_subvolume(data)
        and subvolumes.describe(data).is_received
        and not subvolumes.has_subvolumes(data)
    )


@asynccontextmanager
async def _bounded(most_s: float) -> AsyncIterator[None]:
    try:
        async with asyncio.timeout(most_s):
            yield
    except TimeoutError:
        raise Unavailable(f"the stream of a snapshot has stalled for {most_s:g} s; check the disks") from None
