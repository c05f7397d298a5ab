"""Tells whether a volume still has the directory that tasks wrote to.

A volume is *lost* if it has had data (`used_volumes.py`), and `NAME/data` is gone or is a bare mount point. No container
gets it until that same directory is back, a restore is complete, the data is given up, or the user accepts files
copied there: only the user knows when a copy is complete. A directory that is merely empty is no loss: applications may
delete their files. One that was replaced, or hidden by a mount, is a loss (`_is_replaced`).
"""

import os
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress

from msgspec.structs import replace

from covey.io.host_mounts import file_system_of, mounted_types
from covey.io.syscalls import file_identity
from covey.model.volumes import is_in_memory, mounted_type

from .node_volumes import VolumeRecord
from .used_volumes import UsedVolumes
from .volume_errors import VolumeLost
from .volumes import Volumes


class VolumeLosses:
    """Remembers the directory of each volume that has data, and compares it later. Call it with the records' lock held.

    `raise_generation` is called for a volume whose directory is a new one, and returns its new record.
    """

    def __init__(
        self,
        volumes: Volumes,
        used: UsedVolumes,
        raise_generation: Callable[[str, VolumeRecord], VolumeRecord],
    ) -> None:
        self._volumes = volumes
        self._used = used
        self._raise_generation = raise_generation
        self._seen = set[str]()  # those whose directory this process has noted, or an adopted container has

    def adopt(self, names: Collection[str]) -> None:
        """See `VolumeRecords.adopt`. It needs no lock."""
        self._seen.update(names)

    def remember(self, name: str, volume: VolumeRecord, types: Mapping[str, str]) -> VolumeRecord:
        """Make the volume's present directory the one that counts. Returns the current record."""
        if self._is_in_memory(name, volume, types):
            self._used.forget(name)
        else:
            is_mount, identity = self._is_mount(name, types), self._identity(name)
            if (last := self._used.read(name)) is not None and last.identity != identity:
                volume = self._raise_generation(name, volume)
            copy = replace(volume, is_mount=is_mount, identity=identity, is_lost=False)
            if last is not None and last.identity == identity and _has_same_id(volume, last):
                copy = replace(copy, mark=last.mark)  # so the copy is not written with each stamp
            self._used.remember(name, copy)
            self._seen.add(name)
        return volume

    def has_files(self, name: str) -> bool:
        """Tell whether a volume's directory has any files."""
        with suppress(FileNotFoundError), os.scandir(self._volumes.named(name)) as entries:
            return any(each.name != "lost+found" for each in entries)
        return False

    def is_lost(self, name: str, volume: VolumeRecord) -> bool:
        """Tell whether a volume is lost, and note it if that has changed. One with options has its files elsewhere."""
        if volume.options:
            return False
        last = self._used.read(name)
        if not self._volumes.named(name).parent.exists() or self._volumes.has_vanished(name):
            is_lost = last is not None or (
                bool(volume.used) and not self._is_in_memory(name, volume, mounted_types())
            )
        elif last is None:
            return False
        elif last.is_lost:
            is_lost = not last.identity or last.identity != self._identity(name)
        elif self._is_replaced(name, volume, last):
            is_lost = True
        else:
            is_lost = last.is_mount and not (self._is_mount(name, mounted_types()) or self.has_files(name))
        if is_lost or last is not None:
            self._used.remember(name, replace(last or volume, is_lost=is_lost))
        return is_lost

    def _is_replaced(self, name: str, volume: VolumeRecord, last: VolumeRecord) -> bool:
        """Tell whether another directory has taken the place of the one that tasks wrote to.

        While the agent and the tasks are stopped, volumes may be moved to another disk. Then it only counts if the
        directory is of an earlier generation, and its stamp does not show that the other one was an old copy of it.
        """
        if last.identity in ("", identity := self._identity(name)):
            return False
        if name in self._seen:
            return True
        if volume.generation_ns < last.generation_ns and not _is_ahead(volume, last):
            return True
        # A disk at `data` shares volume.json with the directory below it. Copying into either would set its ctime.
        return (
            bool(identity)
            and last.is_mount != self._is_mount(name, mounted_types())
            and self._volumes.named(name).stat().st_ctime_ns < last.generation_ns
        )

    def error(self, name: str) -> VolumeLost:
        """Return the error for a volume that is lost."""
        return VolumeLost(name, self._volumes.named(name) if self.has_files(name) else None)

    def _identity(self, name: str) -> str:
        with suppress(FileNotFoundError):
            return file_identity(self._volumes.named(name))
        return ""

    def _is_mount(self, name: str, types: Mapping[str, str]) -> bool:
        return os.path.realpath(self._volumes.named(name)) in types

    def _is_in_memory(self, name: str, volume: VolumeRecord, types: Mapping[str, str]) -> bool:
        return is_in_memory(
            mounted_type(volume.options) or file_system_of(str(self._volumes.named(name)), types)
        )


def _has_same_id(volume: VolumeRecord, last: VolumeRecord) -> bool:
    return volume.mark is not None and last.mark is not None and volume.mark.id == last.mark.id


def _is_ahead(volume: VolumeRecord, last: VolumeRecord) -> bool:
    """Tell whether a directory has a higher stamp than the remembered one had when it was first seen."""
    mine, other = volume.mark, last.mark
    return mine is not None and other is not None and mine.id == other.id and mine.stamp > other.stamp
