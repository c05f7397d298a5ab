"""Ranks the copies of one name, and says which must be kept. It applies `covey.model.volume_history`. Pure.

One rule gives both: a copy is *covered* if a better one that can be reached contains it. What is neither covered nor
discarded may be the last copy of some writes. So it is pinned while the volume is out of reach or lacks these writes, and
in the second case people are told. Nothing remembers why a pin was set: each follows from the present state.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from enum import StrEnum

from msgspec import Struct
from msgspec.structs import replace

from covey import limits
from covey.model.objects import Advice, VolumeMark
from covey.model.volume_history import Line, Point, VolumeHistory, branch_of, is_on


class CopyKind(StrEnum):
    """Where a known copy is kept."""

    CURRENT = "current"
    OLD = "old"
    STANDBY = "standby"
    TRASH = "trash"
    BACKUP = "backup"
    DUMP = "dump"


BACKUP_KINDS = (CopyKind.BACKUP, CopyKind.DUMP)
UNDER_WAY = "it is not in the trash yet"


class KnownCopy(Struct, frozen=True):
    """One copy of a volume's data. `id` is that of the stored object, and `place` the name of its node or its series.

    Its files are of the moment `at_ns`. If that is 0, they are the present ones (`is_live`), or of an unknown moment
    that is not after `before_ns`. `obstacle` says why it cannot be reached, and `advice` brings it back.
    Only the answers of managers have that as a `command`.

    `owner_id` is the volume whose data it has, if that is known. `is_removed`: the user has discarded that data,
    by removing or replacing it. `is_doubtful`: it may lack writes from before its moment. `is_pinned`: it does not expire
    in its trash. `also_takes`: the other volumes that the advice takes from that node too.

    `mark` says how far its files go, and `epoch` where that is in the history of the volume `history_id`. `is_covered`: a
    better copy that can be reached has all its writes. Otherwise it `has_own_writes` if the current volume may lack some.
    """

    id: str = ""
    volume: str = ""
    kind: str = ""
    place: str = ""
    node_id: str = ""
    at_ns: int = 0
    before_ns: int = 0
    obstacle: str = ""
    command: str = ""
    owner_id: str = ""
    is_live: bool = False
    is_removed: bool = False
    is_doubtful: bool = False
    is_pinned: bool = False
    also_takes: tuple[str, ...] = ()
    advice: Advice | None = None
    mark: VolumeMark | None = None
    history_id: str = ""
    epoch: int = 0
    is_covered: bool = False
    has_own_writes: bool = False

    @property
    def position(self) -> tuple[int, ...]:
        """What orders the copies of one history; empty without a mark. An old disk goes beyond its last stamp."""
        mark = self.mark
        return (self.epoch, mark.generation, mark.stamp, self.kind == CopyKind.CURRENT) if mark else ()

    @property
    def latest_ns(self) -> int:
        """The latest moment that its files can be of."""
        return self.at_ns or self.before_ns

    @property
    def is_at_hand(self) -> bool:
        """Whether it can be reached, now or as soon as its node has put it into the trash."""
        return self.obstacle in ("", UNDER_WAY)

    def outranks(self, other: "KnownCopy") -> bool:
        """Tell whether it is certainly the newer one. Without marks, close moments decide nothing: clocks differ."""
        if self.is_removed or self.is_doubtful or other.is_live:
            return False
        if self.mark and other.mark and self.history_id == other.history_id:
            return self.position > other.position
        return self.is_live or self.at_ns > other.latest_ns + limits.copy_moments_apart_ns

    def stands_for(self, other: "KnownCopy") -> bool:
        """Tell whether it is certainly newer, and can be had."""
        return self.is_at_hand and self.outranks(other)


def best_first(copies: Iterable[KnownCopy]) -> list[KnownCopy]:
    """Order copies: those of one history by that, and all others by their moments.

    To merge the two, a copy counts with no later moment than any that is better by its history. Without marks, a backup
    comes before a standby only if it outranks that.
    """
    found, chains = list(copies), defaultdict[str, list[KnownCopy]](list)
    standbys = {e.history_id: e for e in found if e.kind == CopyKind.STANDBY and not e.is_removed}
    moments, places = dict[str, int](), dict[str, int]()
    for each in found:
        moments[each.id] = each.at_ns if each.is_doubtful else each.latest_ns
        if each.mark is not None and not (each.is_doubtful or each.is_removed):
            chains[each.history_id].append(each)
    for chain in chains.values():
        chain.sort(key=lambda e: (e.position, e.kind not in BACKUP_KINDS, e.latest_ns), reverse=True)
        at_ns = max(each.latest_ns for each in chain)
        for place, each in enumerate(chain):
            moments[each.id] = at_ns = min(at_ns, each.latest_ns or at_ns)
            places[each.id] = place

    def rank(copy: KnownCopy) -> tuple[bool, bool, bool, int, int, str]:
        at_ns, standby = moments[copy.id], standbys.get(copy.history_id)
        is_vague = copy.is_doubtful or (
            copy.kind in BACKUP_KINDS and not (copy.mark and standby and standby.mark)
        )
        if standby is not None and is_vague and not copy.outranks(standby):
            at_ns = min(at_ns, moments[standby.id] - 1)
        is_whole = copy.kind == CopyKind.CURRENT and not (copy.is_doubtful or copy.mark)
        return copy.is_removed, not copy.is_live, not is_whole, -at_ns, places.get(copy.id, 0), copy.id

    return sorted(found, key=rank)


def with_cover(
    copies: Sequence[KnownCopy], locate: Callable[[KnownCopy], tuple[VolumeHistory, Point]]
) -> Iterator[KnownCopy]:
    """Say of ranked copies whether they are covered.

    A backup covers no writes that its own volume lacks, since that one's next backups push it out.
    """
    lines = defaultdict[str, list[tuple[Line, bool]]](list)  # by history, each with whether it lasts
    for copy in copies:
        history, point = locate(copy)
        is_lacking = not is_on(history.line, point)
        is_covered = any(
            is_on(line, point) and (lasts or not is_lacking) for line, lasts in lines[copy.history_id]
        )
        if copy.is_live:
            lines[copy.history_id].append((history.line_to(branch_of(history.volume)), True))
        elif copy.is_at_hand and not (is_covered or copy.is_removed or copy.is_doubtful):
            lasts = copy.kind not in BACKUP_KINDS or point.branch[0] != history.volume.id
            lines[copy.history_id].append((history.line_to(point.branch, point), lasts))
        yield replace(copy, is_covered=is_covered)
