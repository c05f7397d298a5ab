"""A member's disk in memory: `MemoryDisk` for simulations without an event loop, `FakeDisk` as a `RaftDisk`.

After a crash it has one of the states that the real disk can have:

* a write is one transaction: after a crash all of it is there or nothing;
* everything before the last `sync` (what the real disk has acknowledged) is there;
* of the operations since then, the first few may be there, or none.

To test that a simulation notices a broken disk: `MemoryDisk(syncs=False)` acknowledges what it does not store, and
`crash(rng, torn=True)` may leave half a transaction.
"""

import asyncio
from collections.abc import AsyncIterable, Callable, Iterable, Sequence
from copy import copy
from random import Random

from msgspec import Struct

from covey import errors, limits
from covey.errors import LogFailed
from manager.raft.entry import HardState, PersistentState, RaftEntry, SnapshotMark
from manager.raft.interfaces import SavedSnapshot


class FakeSnapshot(Struct, frozen=True):
    """A snapshot with all its chunks."""

    mark: SnapshotMark
    chunks: tuple[bytes, ...]


class DiskContent:
    """What is on a disk, as a plain object, with every operation of `RaftDisk`."""

    def __init__(self) -> None:
        self.hard_state = HardState()
        self.kept_after = SnapshotMark()
        self.entries: list[RaftEntry] = []
        self.snapshots: dict[int, FakeSnapshot] = {}
        self.staged: FakeSnapshot | None = None

    def copied(self) -> "DiskContent":
        """Return an independent copy."""
        other = copy(self)
        other.entries, other.snapshots = list(self.entries), dict(self.snapshots)
        return other

    @property
    def last_index(self) -> int:
        """The index of the last entry."""
        return self.kept_after.index + len(self.entries)

    def write(self, hard_state: HardState | None, entries: Sequence[RaftEntry]) -> None:
        """See `RaftDisk.write`."""
        if entries:
            first = entries[0].index
            if not self.kept_after.index < first <= self.last_index + 1:
                raise errors.Bug(
                    f"entries from {first} on do not continue a log that holds {self.kept_after.index + 1} to "
                    f"{self.last_index}"
                )
            del self.entries[first - self.kept_after.index - 1 :]
            self.entries.extend(entries)
        if hard_state is not None:
            self.hard_state = hard_state

    def save(self, kept: FakeSnapshot) -> None:
        """Store a snapshot of our own, unless the leader has sent a newer one meanwhile."""
        if kept.mark.index > self.last_index:
            raise errors.Bug(f"a snapshot of {kept.mark.index}, and the log ends at {self.last_index}")
        if kept.mark.index >= self.kept_after.index:
            self.snapshots[kept.mark.index] = kept

    def stage(self, kept: FakeSnapshot) -> None:
        """Store a leader's snapshot, not yet in use."""
        self.staged = kept

    def install(self, mark: SnapshotMark, hard_state: HardState | None) -> None:
        """Make the staged snapshot the newest, and the log empty after it."""
        if self.staged is None or self.staged.mark != mark:
            raise errors.Bug(f"the snapshot of index {mark.index} is to be installed, and was not staged")
        if (newest := max(self.snapshots, default=0)) > mark.index:
            raise errors.Bug(f"the snapshot {mark} is to be installed over a newer one of {newest}")
        self.snapshots = {mark.index: self.staged}
        self.staged = None
        self.entries.clear()
        self.kept_after = SnapshotMark(mark.index, mark.term)
        self.hard_state = hard_state or self.hard_state

    def compact(self, through: int) -> None:
        """Delete old snapshots, and the entries that no kept one needs."""
        for index in sorted(self.snapshots)[: -limits.snapshots_kept]:
            del self.snapshots[index]
        if len(self.snapshots) < limits.snapshots_kept:
            return
        through = min(through, *self.snapshots, self.last_index)
        if through > self.kept_after.index:
            count = through - self.kept_after.index
            self.kept_after = SnapshotMark(through, self.entries[count - 1].term)
            del self.entries[:count]


DiskOperation = Callable[[DiskContent], None]


class MemoryDisk:
    """One member's disk, without an event loop: operations take effect at once, and `sync` makes them durable.

    `corrupt` has the indexes of snapshots that can no longer be read. With `syncs` False, `sync` does nothing, like a
    disk that ignores fsync.
    """

    def __init__(self, id: int, *, syncs: bool = True) -> None:
        self.id = id
        self.syncs = syncs
        self.corrupt: set[int] = set()
        self.content = DiskContent()
        self._durable = DiskContent()
        self._pending: list[DiskOperation] = []
        self._writes: list[tuple[HardState | None, tuple[RaftEntry, ...]] | None] = []  # beside `_pending`

    def load(self) -> PersistentState:
        """See `RaftDisk.load`. Raises `Corrupt` if no readable snapshot reaches the start of the log."""
        content = self.content
        newest = self.newest_snapshot()
        mark = SnapshotMark() if newest is None else newest.mark
        if mark.index < content.kept_after.index:
            raise errors.Corrupt(
                f"the log begins after {content.kept_after.index}, and the newest readable snapshot is of {mark.index}"
            )
        return PersistentState(self.id, content.hard_state, mark, content.kept_after, tuple(content.entries))

    def write(self, hard_state: HardState | None, entries: Sequence[RaftEntry]) -> None:
        """Write a transaction; durable after `sync`."""
        entries = tuple(entries)
        self._do(lambda content: content.write(hard_state, entries), (hard_state, entries))

    def save_snapshot(self, mark: SnapshotMark, chunks: Iterable[bytes]) -> None:
        """Store a snapshot; durable after `sync`."""
        kept = FakeSnapshot(mark, tuple(chunks))
        self._do(lambda content: content.save(kept))

    def newest_snapshot(self) -> SavedSnapshot | None:
        """Find the newest snapshot that can be read."""
        readable = [index for index in self.content.snapshots if index not in self.corrupt]
        if not readable:
            return None
        kept = self.content.snapshots[max(readable)]
        return SavedSnapshot(kept.mark, kept.chunks)

    def stage_snapshot(self, mark: SnapshotMark, chunks: Iterable[bytes]) -> None:
        """Store a leader's snapshot, not yet in use; durable after `sync`."""
        kept = FakeSnapshot(mark, tuple(chunks))
        self._do(lambda content: content.stage(kept))

    def install_snapshot(self, mark: SnapshotMark, hard_state: HardState | None) -> None:
        """Replace the log by the staged snapshot; durable after `sync`."""
        self._do(lambda content: content.install(mark, hard_state))

    def compact(self, through: int) -> None:
        """Delete old entries and snapshots; durable after `sync`."""
        self._do(lambda content: content.compact(through))

    def sync(self) -> None:
        """Make everything so far durable."""
        if self.syncs:
            for operation in self._pending:
                operation(self._durable)
            self._forget_pending()

    @property
    def unsynced(self) -> int:
        """How many operations a crash may lose."""
        return len(self._pending)

    def crash(self, rng: Random, *, torn: bool = False) -> None:
        """Lose power: of the operations that were not synced, a random number from the first on remain.

        `torn`: a part of the next operation may remain, too. No working disk does that.
        """
        kept = rng.randint(0, len(self._pending))
        for operation in self._pending[:kept]:
            operation(self._durable)
        if torn and kept < len(self._pending) and (write := self._writes[kept]) is not None:
            hard_state, entries = write
            self._durable.write(
                hard_state if rng.random() < 0.5 else None, entries[: rng.randint(0, len(entries))]
            )
        self.content = self._durable.copied()
        self._forget_pending()

    def _do(
        self, operation: DiskOperation, write: tuple[HardState | None, tuple[RaftEntry, ...]] | None = None
    ) -> None:
        operation(self.content)  # first, because it may raise
        self._pending.append(operation)
        self._writes.append(write)

    def _forget_pending(self) -> None:
        self._pending.clear()
        self._writes.clear()


class FakeDisk:
    """A `RaftDisk` on a `MemoryDisk`, which survives it as a real disk survives the process."""

    def __init__(self, memory: MemoryDisk) -> None:
        self.memory = memory
        self._closed = False

    async def load(self) -> PersistentState:
        """Read everything back."""
        return self.memory.load()

    async def write(self, hard_state: HardState | None, entries: Sequence[RaftEntry]) -> None:
        """Write, and sync a moment later: a crash in between may lose the write."""
        self._refuse_if_closed()
        self.memory.write(hard_state, entries)
        await self._sync()

    async def save_snapshot(self, mark: SnapshotMark, chunks: Iterable[bytes]) -> None:
        """Store a snapshot."""
        self._refuse_if_closed()
        self.memory.save_snapshot(mark, chunks)
        await self._sync()

    async def newest_snapshot(self) -> SavedSnapshot | None:
        """Find the newest readable snapshot."""
        return self.memory.newest_snapshot()

    async def stage_snapshot(self, mark: SnapshotMark, chunks: AsyncIterable[bytes]) -> None:
        """Store a snapshot that a leader sends."""
        whole = [chunk async for chunk in chunks]
        self._refuse_if_closed()
        self.memory.stage_snapshot(mark, whole)
        await self._sync()

    async def install_snapshot(self, mark: SnapshotMark, hard_state: HardState | None) -> None:
        """Replace the log by the staged snapshot."""
        self._refuse_if_closed()
        self.memory.install_snapshot(mark, hard_state)
        await self._sync()

    async def compact(self, through: int) -> None:
        """Delete old entries and snapshots."""
        self._refuse_if_closed()
        self.memory.compact(through)
        await self._sync()

    async def close(self) -> None:
        """Close the disk; its content stays."""
        self._closed = True

    async def _sync(self) -> None:
        await asyncio.sleep(0)
        self.memory.sync()

    def _refuse_if_closed(self) -> None:
        if self._closed:
            raise LogFailed("the log is closed: the manager is stopping")
