"""Orders the copies of a volume by the history of their files. Ranking, pins and alarms all follow from it. Pure.

Each copy has a `VolumeMark`. Its id and generation name a *branch*: files that only tasks have changed. Along a branch,
the stamp rises with each snapshot and backup, so a copy has all writes of those with a lower one. A `Fork` begins a
branch, and stores from which copy. So one copy *contains* another if that lies on the way from it back through the forks.

    generation 0   ---B1---S---H        H, the lost home, has diverged: it has writes that the volume lacks
    generation 1            \\---B2---   the volume has switched to the standby S, and contains B1

Clocks cannot do this. One that was once fast makes an old backup the newest for ever, and even right ones cannot tell
whether a later copy has the writes of an earlier one. They are left only with the copies of releases up to 0.8.0, which
have no stamp.
"""

from collections.abc import Mapping
from enum import Enum, auto
from typing import NamedTuple

from covey import limits

from .objects import Fork, Volume, VolumeMark
from .volume_marks import AS_RESTORED

Branch = tuple[str, int]


class Point(NamedTuple):
    """Where the files of a copy are in a history. A `stamp` or a moment of 0 is not known."""

    branch: Branch
    stamp: int = 0
    at_ns: int = 0

    def reaches(self, other: "Point") -> bool:
        """Tell whether it is certainly no earlier than another point of its branch."""
        if self.stamp and other.stamp:
            return self.stamp >= other.stamp
        is_later = self.at_ns == other.at_ns or self.at_ns > other.at_ns + limits.copy_moments_apart_ns
        return bool(other.at_ns) and is_later


Line = Mapping[Branch, Point | None]
"""The branches whose writes some files have, each up to a point. None: up to its end."""


class Relation(Enum):
    """What a copy is to a volume."""

    CONTAINED = auto()  # the volume has all its writes
    DISCARDED = auto()  # it has writes that a person has replaced on purpose
    DIVERGED = auto()  # it has writes that the volume has lost
    LEFT = auto()  # an empty start has left it behind
    APART = auto()  # the volume has gone on with files of an unknown origin


def branch_of(files: VolumeMark | Volume) -> Branch:
    """Return the branch of a mark, or the present one of a volume."""
    return files.id, files.generation


def is_on(line: Line, point: Point) -> bool:
    """Tell whether a line has all writes of a point."""
    return point.branch in line and ((end := line[point.branch]) is None or end.reaches(point))


def with_fork(forks: tuple[Fork, ...], fork: Fork) -> tuple[Fork, ...]:
    """Add a fork. Copies from before the oldest that is kept count as apart, which only keeps them longer."""
    return (*forks, fork)[-limits.volume_forks_max :]


class VolumeHistory:
    """The branches of one volume, and of those whose place it has taken."""

    def __init__(self, volume: Volume) -> None:
        self.volume = volume
        steps = [branch_of(mark) for each in volume.forks for mark in (each.left, each.to) if mark.id]
        own = {id for id, _ in steps}  # `epoch` places their generations, also those that no fork has begun
        parents = [branch_of(e.parent) for e in volume.forks if e.parent and e.parent.id not in own]
        self._epochs = {branch: epoch for epoch, branch in enumerate((*parents, *steps, branch_of(volume)))}
        self._begun = {
            branch_of(each.to): each
            for each in volume.forks
            if each.parent and branch_of(each.parent) != branch_of(each.to)
        }
        self.ids = {id for id, _ in self._epochs}
        self.line = self.line_to(branch_of(volume))
        self.ancestors = {id for id, _ in self.line}
        """The volumes whose backups have data of this one: itself, and those that it has got its files from."""
        self.restores = [e for e in map(self._begun.get, self.line) if e is not None and e.backups]
        """The forks by which it has got the files of backups, the last first."""

    def lacks(self, id: str) -> bool:
        """Tell whether the volume still goes on from an empty start, and has nothing of the volume `id`."""
        began_empty = any(each.is_empty and branch_of(each.to) in self.line for each in self.volume.forks)
        return began_empty and id not in self.ancestors

    def is_as_backed_up(self, mark: VolumeMark | None) -> bool:
        """Tell whether some files are still those that the restore of a backup has written."""
        fork = self._begun.get(branch_of(mark)) if mark and mark.stamp == AS_RESTORED else None
        return fork is not None and bool(fork.backups)

    def unmarked(self, id: str) -> VolumeMark:
        """Stand in for the mark of a copy of the volume `id` that has none. It is from before the first fork."""
        return VolumeMark(*min((each for each in self._epochs if each[0] == id), default=(id, 0)))

    def point(self, id: str, mark: VolumeMark | None, at_ns: int) -> Point:
        """Place a copy of the volume `id`."""
        mark = mark or self.unmarked(id)
        return Point(branch_of(mark), mark.stamp, at_ns)

    def line_to(self, branch: Branch, end: Point | None = None) -> Line:
        """Follow a branch back through its forks."""
        line = {branch: end}
        while (fork := self._begun.get(branch)) and fork.parent and branch_of(fork.parent) not in line:
            branch = branch_of(fork.parent)
            line[branch] = Point(branch, fork.parent.stamp, fork.parent_ns)
        return line

    def epoch(self, branch: Branch) -> int:
        """Say when tasks last had a branch. Copies rank by this, and then by generation and stamp.

        A recovered cluster lacks its last forks. A generation that it does not know follows the next lower one.
        """
        known = [each for each in self._epochs if each[0] == branch[0]]
        lower = [each for each in known if each <= branch]
        return self._epochs[max(lower)] if lower else min((self._epochs[e] for e in known), default=0)

    def relation(self, point: Point, backup: str = "") -> Relation:
        """Say what a copy is to the volume. `backup` is `SERIES:BACKUP`, if it is one.

        The last fork that has left a copy behind decides whether it is discarded. All backups can be reached, so
        whoever restores one also turns down the later ones of its branch.
        """
        if is_on(self.line, point) or any(backup in each.backups for each in self.restores):
            return Relation.CONTAINED
        if backup and any(each.parent and branch_of(each.parent) == point.branch for each in self.restores):
            return Relation.DISCARDED
        leaving = (e for e in reversed(self.volume.forks) if is_on(self.line_to(branch_of(e.left)), point))
        if (fork := next(leaving, Fork())).discards:
            return Relation.DISCARDED
        if not self.line.keys().isdisjoint(self.line_to(point.branch)):
            return Relation.DIVERGED
        return Relation.LEFT if fork.is_empty else Relation.APART
