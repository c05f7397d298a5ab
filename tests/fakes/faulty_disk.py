"""Fault injection for any implementation of `RaftDisk`."""

import asyncio
from collections.abc import AsyncIterable, Iterable, Sequence

from covey import errors
from covey.errors import LogFailed
from manager.raft.entry import HardState, PersistentState, RaftEntry, SnapshotMark
from manager.raft.interfaces import RaftDisk, SavedSnapshot


class FaultyDisk:
    """Delegates every call to the wrapped one, until a test sets a fault."""

    def __init__(self, disk: RaftDisk) -> None:
        self._disk = disk
        self.full = False  # writes and snapshots are refused, and nothing of them is stored
        self.broken = False  # fsync failed: it is unknown what was written, and every write fails
        self.lose_acknowledgement = False  # the next write is stored, but reported as failed
        self.slow_s = 0.0  # each write takes this much longer

    async def load(self) -> PersistentState:
        """Delegate."""
        return await self._disk.load()

    async def write(self, hard_state: HardState | None, entries: Sequence[RaftEntry]) -> None:
        """Delegate, after any injected delay or error."""
        await self._inject_faults()
        await self._disk.write(hard_state, entries)
        if self.lose_acknowledgement:
            self.broken = True
            raise LogFailed("the log failed after writing (injected); restart the manager")

    async def save_snapshot(self, mark: SnapshotMark, chunks: Iterable[bytes]) -> None:
        """Delegate, after any injected delay or error."""
        await self._inject_faults()
        await self._disk.save_snapshot(mark, chunks)

    async def newest_snapshot(self) -> SavedSnapshot | None:
        """Delegate."""
        return await self._disk.newest_snapshot()

    async def stage_snapshot(self, mark: SnapshotMark, chunks: AsyncIterable[bytes]) -> None:
        """Delegate, after any injected delay or error."""
        await self._inject_faults()
        await self._disk.stage_snapshot(mark, chunks)

    async def install_snapshot(self, mark: SnapshotMark, hard_state: HardState | None) -> None:
        """Delegate, after any injected delay or error."""
        await self._inject_faults()
        await self._disk.install_snapshot(mark, hard_state)

    async def compact(self, through: int) -> None:
        """Delegate, after any injected delay or error."""
        await self._inject_faults()
        await self._disk.compact(through)

    async def close(self) -> None:
        """Delegate."""
        await self._disk.close()

    async def _inject_faults(self) -> None:
        if self.slow_s:
            await asyncio.sleep(self.slow_s)
        if self.broken:
            raise LogFailed("the log failed: Input/output error (injected); restart the manager")
        if self.full:
            raise errors.ResourceExhausted("no space left on the disk of the log (injected); free some")
