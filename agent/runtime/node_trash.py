"""The interface to the trash of a node, and the order in which its entries are deleted."""

from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Sequence
from enum import StrEnum
from pathlib import Path
from typing import Protocol

from msgspec import Struct

from covey import limits
from covey.trash.entries import TrashedFiles, TrashKind, TrashNote


class Disposal(Struct, frozen=True):
    """What becomes of removed files: an `entry`, or they are deleted for a reason. A preview has no entry."""

    note: TrashNote
    deleted_because: str = ""
    entry: TrashedFiles | None = None


class TrashPolicy(Struct, frozen=True):
    """Entries stay for `retention_ns` (0: the trash is off), and not on a disk that is above `high_percent`."""

    retention_ns: int = limits.trash_retention_ns
    high_percent: int = limits.image_disk_high_percent


class NodeTrash(Protocol):
    """The data that was removed or replaced on this node. Errors of the disk are raised as `Unavailable`."""

    policy: TrashPolicy

    on_evicted: Callable[[TrashedFiles, str], None]
    """Set by the agent. Gets each entry that is deleted before its time, and the reason."""

    collect_images: Callable[[], Awaitable[object]] | None
    """Set by the agent. Called before entries are deleted for space."""

    async def list(self, *, sizes: bool = False) -> Sequence[TrashedFiles]:
        """All entries, oldest first."""
        ...

    async def remove(self, entry: TrashedFiles) -> bool:
        """Delete an entry, and wait until its space is free. Returns whether it was still there."""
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
    entries: Sequence[TrashedFiles], retention_ns: int, now_ns: int, short: Collection[Path]
) -> tuple[TrashedFiles, Eviction] | None:
    """Choose the entry to delete next, if any. `short` are the roots whose disks need space."""
    entries = [each for each in entries if not each.note.pinned]
    for each in entries:
        if now_ns - each.note.kept_since_ns(now_ns) >= retention_ns:
            return each, Eviction.EXPIRED
    kinds = Counter[TrashKind](each.note.kind for each in entries if each.note.kind is not TrashKind.VOLUME)
    if crowded := [each for each in entries if kinds[each.note.kind] > limits.trash_entries_per_kind_max]:
        return _least_valuable(crowded), Eviction.TOO_MANY
    if on_short_disks := [each for each in entries if each.root in short]:
        return _least_valuable(on_short_disks), Eviction.SPACE
    return None


def _least_valuable(entries: Sequence[TrashedFiles]) -> TrashedFiles:
    """The service with the most entries loses first, so that a crash loop does not displace the data of others."""
    counts, kinds = Counter((each.note.kind, each.note.service) for each in entries), list(TrashKind)

    def value(entry: TrashedFiles) -> tuple[int, ...]:
        note = entry.note
        return not note.unwritten, kinds.index(note.kind), -counts[note.kind, note.service], entry.number

    return min(entries, key=value)
