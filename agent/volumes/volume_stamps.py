"""The stamps of directories without an id, which are times. A mark counts on from the last one.

Only managers of 0.8.0 need them to rise (`old_managers.py`).

`STATE/volumes/NAME/stamp` travels with the volume's disk. `STATE/agent/stamps/NAME` has the last stamp that was sent, and
outlives the volume and its disk. It is never compared: it only keeps new stamps above old ones if the clock jumps back.
"""

# shell: reads the clock, and writes small files

import logging
import time
from contextlib import suppress
from pathlib import Path

from covey.io import files
from covey.io.logs import RepeatFilter

from .node_volumes import VolumeRecord

_FILE = "stamp"
_NS_MAX = 2**63 - 1
_log = logging.getLogger(__name__)


class VolumeStamps:
    """The stamps of one node. A `directory` is the one with a volume's record. One thread at a time may write."""

    def __init__(self, sent: Path) -> None:
        self._directory = sent
        self._sent = dict[str, int]()  # by name, what the files may lack
        self._failures = RepeatFilter()

    def read(self, directory: Path, volume: VolumeRecord) -> int:
        """Return the stamp of a volume."""
        return max(_read(directory / _FILE), volume.created_ns, volume.restored_ns, volume.emptied_ns)

    def note_sent(self, name: str, stamp_ns: int) -> None:
        """Have all later stamps of a name be above this one. Nothing is written."""
        self._sent[name] = max(self._sent.get(name, 0), stamp_ns)

    def advance(self, directory: Path, volume: VolumeRecord) -> int:
        """Give a volume a new stamp, durably, and return it."""
        last_ns = max(self.read(directory, volume), self._last_sent(volume.name))
        stamp_ns = min(max(time.time_ns(), last_ns + 1), _NS_MAX)
        files.write_atomic(directory / _FILE, b"%d\n" % stamp_ns)
        return stamp_ns

    def keep_ahead(self, directory: Path, volume: VolumeRecord) -> None:
        """Call this before a record with a new time is written. That time may not be enough, if the clock is behind."""
        if self.read(directory, volume) <= self._last_sent(volume.name):
            self.advance(directory, volume)

    def advance_to_send(self, directory: Path, volume: VolumeRecord) -> int:
        """Do as `advance`, and remember the stamp outside the volume's disk."""
        self.note_sent(volume.name, stamp_ns := self.advance(directory, volume))
        try:
            files.make_private_directory(self._directory)
            fresh = self._directory / ".new"  # the volume's name may be too long for a suffix
            files.write_atomic(fresh, b"%d\n" % stamp_ns)
            fresh.rename(self._directory / volume.name)
            files.sync_directory(self._directory)
        except OSError as error:  # another disk than that of the volumes must not stop their standbys
            if self._failures.is_new(volume.name):
                _log.warning("cannot record the stamp of volume %s: %s", volume.name, error)
        return stamp_ns

    def _last_sent(self, name: str) -> int:
        return max(self._sent.get(name, 0), _read(self._directory / name))


def _read(path: Path) -> int:
    with suppress(FileNotFoundError, ValueError):  # a damaged stamp vouches for nothing
        return int(path.read_bytes())
    return 0
