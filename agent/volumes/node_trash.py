"""The interface to the trash of a node, the order in which its entries are deleted, and which are reported.

For space, files to which no task has had write access since a restore go first. Then follow the files of containers,
anonymous volumes, replaced files and named volumes. An entry is spared if the others that must go free enough. Inodes
count as well as bytes. A disk is almost full below 256 MiB or a sixteenth of its size, whichever is smaller. Above the
limit for a kind, the service with the most entries loses its oldest. Docker's events call these deletions
`remove-from-trash` and `remove-set-aside`.
"""

from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from enum import StrEnum
from typing import Protocol

from msgspec import Struct

from covey import limits
from covey.model.assignments import ReportedTrash
from covey.trash.entries import TrashedFiles, TrashKind, TrashNote


class Disposal(Struct, frozen=True):
    """What becomes of removed files: an `entry`, or they are deleted for a reason. A preview has no entry."""

    note: TrashNote
    deleted_because: str = ""
    entry: TrashedFiles | None = None


class Space(Struct, frozen=True):
    """An amount of disk space. It is true if there is any of either part."""

    bytes: int = 0
    inodes: int = 0

    def __bool__(self) -> bool:
        return self.bytes > 0 or self.inodes > 0

    def __add__(self, other: "Space") -> "Space":
        return Space(self.bytes + other.bytes, self.inodes + other.inodes)

    def __sub__(self, other: "Space") -> "Space":
        return Space(self.bytes - other.bytes, self.inodes - other.inodes)


class TrashPolicy(Struct, frozen=True):
    """Entries stay for `retention_ns` (0: the trash is off), and not on a disk that is above `high_percent`."""

    retention_ns: int = limits.trash_retention_ns
    high_percent: int = limits.image_disk_high_percent


class NodeTrash(Protocol):
    """The data that was removed or replaced on this node. Errors of the disk are raised as `Unavailable`."""

    policy: TrashPolicy

    on_evicted: Callable[[TrashedFiles, str], None]
    """Set by the agent. Gets each entry that is deleted before its time, and the reason."""

    is_needed: Callable[[TrashNote], bool]
    """Tells whether the undo of a restore needs an entry. It is then deleted neither for space, nor on request."""

    collect_images: Callable[[], Awaitable[object]] | None
    """Set by the agent. Called before entries are deleted for space."""

    async def list(self, *, sizes: bool = False) -> Sequence[TrashedFiles]:
        """All entries, oldest first."""
        ...

    async def list_ended(
        self, container_ids: Sequence[str], *, sizes: bool = False
    ) -> Sequence[TrashedFiles]:
        """The anonymous volumes of these ended containers. They are not entries yet, so nothing evicts them."""
        ...

    async def admit(self, ended: TrashedFiles) -> None:
        """Make an entry, with the same id, of a result of `list_ended`."""
        ...

    def naming_evictions(self) -> AbstractContextManager[Sequence[str]]:
        """Yield warnings of what is deleted for space during the block. An error of the block gets them appended."""
        ...

    async def remove(self, entry: TrashedFiles) -> bool:
        """Delete an entry, and wait until its space is free. Returns whether it was still there."""
        ...

    async def mark(self, pin: Collection[str], unpin: Collection[str]) -> None:
        """See `PinTrash` in trash.proto. Raises `ResourceExhausted` if the disk has no room for a mark."""
        ...

    async def release_old_copies(self, name: str) -> Sequence[TrashedFiles]:
        """Let the entries expire that have the retired directories of a name for good. Returns them."""
        ...

    async def is_short(self) -> bool:
        """Whether the disk of the volumes is above the threshold, or almost full."""
        ...

    async def collect(self) -> bool:
        """Delete what the policy does not keep. Returns whether there was any. Raises nothing."""
        ...

    async def trim(self) -> bool:
        """As `collect`, but delete for space only on a disk that is almost full."""
        ...

    async def run(self) -> None:
        """Call `trim` when it is needed, until cancelled."""
        ...


class Eviction(StrEnum):
    """Why an entry is deleted."""

    EXPIRED = "its retention period has expired"
    TOO_MANY = "the trash has too many entries of its kind"
    SPACE = "the disk is almost full"


def next_eviction(
    entries: Sequence[TrashedFiles], retention_ns: int, now_ns: int, for_space: Sequence[TrashedFiles]
) -> tuple[TrashedFiles, Eviction] | None:
    """Choose the entry to delete next, if any. `for_space` are those that `choose_for_space` chose."""
    entries = [each for each in entries if not each.note.stays]
    for each in entries:
        if now_ns - each.note.kept_since_ns(now_ns) >= retention_ns:
            return each, Eviction.EXPIRED
    kinds = Counter[TrashKind](each.note.kind for each in entries if each.note.kind is not TrashKind.VOLUME)
    if crowded := [each for each in entries if kinds[each.note.kind] > limits.trash_entries_per_kind_max]:
        return _by_value(crowded)[0], Eviction.TOO_MANY
    return (for_space[0], Eviction.SPACE) if for_space else None


def choose_for_space(
    entries: Sequence[TrashedFiles], sizes: Mapping[int, Space | None], lacking: Space
) -> Sequence[TrashedFiles]:
    """Choose the entries of one disk that must go to free `lacking`, the least valuable first. `sizes` are by number.

    An entry is spared if more valuable ones must go anyway, and free enough. The choice ends at an entry of unknown
    size: that may be enough, so the disk must be looked at again when it is gone.
    """
    chosen = list[tuple[TrashedFiles, Space]]()
    for each in _by_value([each for each in entries if not each.note.stays]):
        if not lacking:
            break
        if (size := sizes[each.number]) is None:
            return [*(entry for entry, _ in chosen), each]
        chosen.append((each, size))
        lacking -= size
    needed = list[TrashedFiles]()
    for each, size in reversed(chosen):
        if lacking + size:
            needed.append(each)
        else:
            lacking += size
    return needed[::-1]


def reported_entries(entries: Iterable[TrashedFiles]) -> tuple[ReportedTrash, ...]:
    """Describe the entries that the managers are told of, oldest first. See `TrashReport` in assignments.proto."""
    ranked = sorted(
        (each for each in entries if each.note.is_reported),
        key=lambda each: (each.note.stays, each.note.files_ns > 0, each.number),
    )
    return tuple(map(_reported, sorted(ranked[-limits.trash_reported_max :], key=lambda each: each.number)))


def _reported(entry: TrashedFiles) -> ReportedTrash:
    note = entry.note
    times = note.created_ns, note.at_ns, note.files_ns
    return ReportedTrash(
        entry.id,
        note.name,
        note.cause,
        *times,
        is_pinned=note.is_marked,
        is_permanent=note.pinned,
        volume_id=note.volume_id,
        mark=note.files_mark,
    )


def _by_value(entries: Sequence[TrashedFiles]) -> Sequence[TrashedFiles]:
    """The service with the most entries loses first, so that a crash loop does not displace the data of others."""
    newer, kinds = Counter[tuple[TrashKind, str]](), list(TrashKind)
    values = dict[int, tuple[int, ...]]()
    for each in sorted(entries, key=lambda each: -each.number):
        note = each.note
        values[each.number] = not note.unwritten, kinds.index(note.kind), -newer[note.kind, note.service]
        newer[note.kind, note.service] += 1
    return sorted(entries, key=lambda each: (values[each.number], each.number))
