"""Remembers the volumes that have had data, outside their own disk: `STATE/agent/volumes/NAME` is a copy of the record.

Without it, a volume whose disk is missing would look like a new one. Only a removal through Covey deletes
the copy. The node decides this, and not the managers, because it may start tasks before they have its first report.
"""

import logging
import os
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from covey.io import files
from covey.io.logs import RepeatFilter
from covey.model.volumes import is_volume_name

from .node_volumes import VolumeRecord

_log = logging.getLogger(__name__)


class UsedVolumes:
    """The copies of one node. The caller lets only one thread at a time change them."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._failures = RepeatFilter()
        self._unwritten = dict[str, VolumeRecord]()

    def names(self) -> set[str]:
        """The names of the volumes that have had data."""
        with suppress(FileNotFoundError):
            return set(filter(is_volume_name, os.listdir(self._directory)))
        return set()

    def read(self, name: str) -> VolumeRecord | None:
        """The last record of a volume; None if it has had no data."""
        if (copy := self._unwritten.get(name)) is not None:
            return copy
        try:
            return msgspec.json.decode((self._directory / name).read_bytes(), type=VolumeRecord)
        except FileNotFoundError:
            return None
        except msgspec.DecodeError:  # that the file exists is what protects the data
            return VolumeRecord(name, used=True)

    def remember(self, name: str, volume: VolumeRecord) -> None:
        """Note that a volume has data. On a full disk the note stays in memory until the next report of the volumes."""
        copy = replace(volume, used=True, restoring=False, next_mark=None, untouched="")
        if self.read(name) == copy and name not in self._unwritten:
            return
        self._unwritten[name] = copy
        try:
            files.make_private_directory(self._directory.parent)
            files.make_private_directory(self._directory)
            fresh = self._directory / ".new"  # the volume's name may be too long for a suffix
            files.write_atomic(fresh, msgspec.json.encode(copy))
            fresh.rename(self._directory / name)
            files.sync_directory(self._directory)
            del self._unwritten[name]
        except OSError as error:
            if self._failures.is_new(name):
                _log.warning("cannot record that volume %s has data: %s", name, error)

    def forget(self, name: str) -> None:
        """Note that a volume is removed, or that its data is given up."""
        self._unwritten.pop(name, None)
        files.remove(self._directory / name)
