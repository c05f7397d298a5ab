"""A random sequence of operations on a Raft disk, drawn from a seed, with the expected content after each.

The writer and the checker draw the same sequence. After a crash, the disk must have one of these states, and no earlier
one than the last that was acknowledged.
"""

from random import Random

from msgspec import Struct

from manager.raft.entry import (
    EntryKind,
    HardState,
    Member,
    PersistentState,
    RaftEntry,
    RaftMembership,
    SnapshotMark,
)
from manager.raft.interfaces import RaftDisk
from manager.raft.io.sqlite_disk import SqliteDisk
from manager.raft.membership import encode_membership
from tests.fakes.fake_disk import MemoryDisk

CLUSTER = "c1"


class Operation(Struct, frozen=True):
    """One call: `kind` is the name of a `RaftDisk` method."""

    kind: str
    hard_state: HardState | None = None
    entries: tuple[RaftEntry, ...] = ()
    mark: SnapshotMark = SnapshotMark()
    chunks: tuple[bytes, ...] = ()
    through: int = 0


class View(Struct, frozen=True):
    """The observable content of a disk."""

    hard_state: HardState
    kept_after: SnapshotMark
    entries: tuple[RaftEntry, ...]
    mark: SnapshotMark
    chunks: tuple[bytes, ...]


def view(stored: PersistentState, chunks: tuple[bytes, ...]) -> View:
    """Build a view from a loaded state."""
    return View(stored.hard_state, stored.kept_after, stored.entries, stored.snapshot, chunks)


class ScriptGenerator:
    """Generates valid random operations, and applies them to an in-memory disk."""

    def __init__(self, seed: int) -> None:
        self._rng = Random(seed)
        self.disk = MemoryDisk(1)
        self._term = 1
        self._count = 0

    def view(self) -> View:
        """Return the disk's current content."""
        newest = self.disk.newest_snapshot()
        return view(self.disk.load(), tuple(newest.chunks) if newest else ())

    def draw(self) -> Operation:
        """Draw the next operation and carry it out in memory."""
        rng, content = self._rng, self.disk.content
        self._count += 1
        last, floor = content.last_index, max([content.kept_after.index, *content.snapshots])
        kind = rng.choices(
            ["append", "replace", "hard state", "save", "compact", "install"], [60, 10, 8, 10, 8, 4]
        )[0]
        if content.staged is not None:
            operation = Operation(
                "install",
                hard_state=self._hard_state() if rng.random() < 0.5 else None,
                mark=content.staged.mark,
            )
            self._term = max(self._term, operation.mark.term)
            self.disk.install_snapshot(operation.mark, operation.hard_state)
        elif kind == "save" and last > floor:
            index = rng.randint(floor + 1, last)
            term = content.entries[index - content.kept_after.index - 1].term
            operation = Operation("save", mark=self._mark(index, term), chunks=self._chunks())
            self.disk.save_snapshot(operation.mark, operation.chunks)
        elif kind == "compact":
            operation = Operation("compact", through=max(0, last - rng.randint(0, 9)))
            self.disk.compact(operation.through)
        elif kind == "install":
            index = floor + rng.randint(1, 40)
            operation = Operation("stage", mark=self._mark(index, self._term + 1), chunks=self._chunks())
            self.disk.stage_snapshot(operation.mark, operation.chunks)
        else:
            operation = self._write(kind, last, floor)
            self.disk.write(operation.hard_state, operation.entries)
        return operation

    def _write(self, kind: str, last: int, floor: int) -> Operation:
        rng = self._rng
        if kind == "hard state":
            return Operation("write", hard_state=self._hard_state())
        if kind == "replace" and last > floor:
            last = rng.randint(floor, last - 1)
            self._term += 1
        entries = tuple(self._entry(last + 1 + n) for n in range(rng.randint(1, 6)))
        hard_state = self._hard_state() if rng.random() < 0.7 or kind == "replace" else None
        return Operation("write", hard_state=hard_state, entries=entries)

    def _entry(self, index: int) -> RaftEntry:
        size = self._rng.choice([0, 10, 300, 300, 900, 9000])
        kind = self._rng.choice([EntryKind.DATA, EntryKind.DATA, EntryKind.NOTHING, EntryKind.MEMBERSHIP])
        text = f"{index}/{self._term} " + "x" * size
        if kind is EntryKind.MEMBERSHIP:
            return RaftEntry(index, self._term, kind, encode_membership(RaftMembership((Member(2, text),))))
        return RaftEntry(index, self._term, kind, text.encode())

    def _hard_state(self) -> HardState:
        self._term += self._rng.random() < 0.1
        return HardState(self._term, self._rng.randint(0, 3), self._count)

    def _mark(self, index: int, term: int) -> SnapshotMark:
        return SnapshotMark(index, term, RaftMembership((Member(1, f"n{self._count}"),)))

    def _chunks(self) -> tuple[bytes, ...]:
        return tuple(b"%d" % self._count * self._rng.randint(1, 4000) for _ in range(self._rng.randint(0, 3)))


def script(seed: int, count: int) -> tuple[list[Operation], list[View]]:
    """Return `count` operations, and the disk's content before the first and after each."""
    generator = ScriptGenerator(seed)
    views, operations = [generator.view()], list[Operation]()
    for _ in range(count):
        operations.append(generator.draw())
        views.append(generator.view())
    return operations, views


async def carry_out(disk: RaftDisk, operation: Operation) -> None:
    """Apply one operation to a disk."""
    match operation.kind:
        case "write":
            await disk.write(operation.hard_state, operation.entries)
        case "save":
            await disk.save_snapshot(operation.mark, operation.chunks)
        case "stage":

            async def chunks():  # type: ignore[no-untyped-def]
                for chunk in operation.chunks:
                    yield chunk

            await disk.stage_snapshot(operation.mark, chunks())
        case "install":
            await disk.install_snapshot(operation.mark, operation.hard_state)
        case "compact":
            await disk.compact(operation.through)
        case _:
            raise AssertionError(operation.kind)


async def look(disk: SqliteDisk) -> View:
    """Read the content of a disk."""
    newest = await disk.newest_snapshot()
    return view(await disk.load(), tuple(newest.chunks) if newest else ())


def place_of(seen: View, views: list[View]) -> int:
    """Return the number of the last operation after which the disk has this content, or -1."""
    return max((place for place, one in enumerate(views) if one == seen), default=-1)
