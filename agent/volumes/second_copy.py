"""Finds a volume with a standby for whose second copy the disk has no room.

A snapshot keeps the blocks that a task replaces. If a task replaces all of such a volume faster than snapshots can give
way, its write fails.
"""

# shell: measures the disk and its volumes

import asyncio
import time
from collections.abc import Collection, Mapping

from covey import limits

from .io import subvolumes
from .snapshot_volumes import SnapshotVolumes

_MARGIN = 1.25  # the advice ends only with so many times the room, as each change is an entry in the log
_CHANGE = 0.01  # sizes are kept until the free space has changed by this share of the disk
_FORGET_S = 2 * limits.standby_interval_ns_max / 1e9


class SecondCopyCheck:
    """`unfit` is the name of such a volume; empty if there is none."""

    def __init__(self, volumes: SnapshotVolumes) -> None:
        self.unfit = ""
        self._volumes = volumes
        self._asked_s = dict[str, float]()  # by volume, when the leader last asked for a snapshot
        self._sizes = dict[str, int]()
        self._measured = 0.0, 0  # when, and how many bytes were free

    def note_asked(self, names: Collection[str]) -> None:
        """These volumes have a standby, or are to get one."""
        self._asked_s |= dict.fromkeys(names, time.monotonic())

    def forget(self, names: Collection[str]) -> None:
        """These volumes no longer have a standby."""
        self._asked_s = {name: at_s for name, at_s in self._asked_s.items() if name not in names}

    async def check(self) -> None:
        """Update `unfit`. No file is looked at while the disk is at rest, or has room for all its data again."""
        self.forget([name for name, at_s in self._asked_s.items() if time.monotonic() - at_s > _FORGET_S])
        if not (names := {*self._asked_s}):
            self.unfit = ""
            return
        total, free = await asyncio.to_thread(subvolumes.total_and_free, self._volumes.directory)
        if free >= (total - free) * _MARGIN:
            self.unfit = ""
            return
        at_s, free_then = self._measured
        is_old = time.monotonic() - at_s >= limits.standby_sizes_period_s
        if names != self._sizes.keys() or (is_old and abs(free - free_then) > total * _CHANGE):
            found = await self._volumes.sizes(names)  # empty if it takes too long
            self._sizes = {name: found.get(name, 0) for name in names}
            self._measured = time.monotonic(), free
        self.unfit = unfit_volume(self._sizes, free, self.unfit)


def unfit_volume(sizes: Mapping[str, int], free: int, before: str) -> str:
    """Return the largest volume if it exceeds the free space, but keep the one from `before` until it fits well."""
    if before in sizes and free < sizes[before] * _MARGIN:
        return before
    return max((name for name in sizes if free < sizes[name]), key=sizes.__getitem__, default="")
