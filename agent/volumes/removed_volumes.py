"""The ids of removed volumes, until the managers have stored that: `STATE/agent/removed-volumes.json`.

An id is only written once its directory is gone. So after a crash a removal may look like a loss, but never the reverse.
"""

import logging
import threading
from collections.abc import Collection
from functools import cached_property
from pathlib import Path

import msgspec

from covey.io import files

_log = logging.getLogger(__name__)


class RemovedVolumes:
    """The ids of one node. Safe to use from several threads. All methods may wait for the disk."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._lock = threading.Lock()

    @cached_property
    def _ids(self) -> set[str]:
        try:
            return msgspec.json.decode(self._path.read_bytes(), type=set[str])
        except (FileNotFoundError, msgspec.DecodeError):
            return set()

    def ids(self) -> frozenset[str]:
        """Return all of them."""
        with self._lock:
            return frozenset(self._ids)

    def update(self, added: Collection[str] = (), dropped: Collection[str] = ()) -> None:
        """Add and drop ids. On a full disk, that only lasts as long as the agent."""
        with self._lock:
            if (ids := self._ids.union(added).difference(dropped)) == self._ids:
                return
            self._ids = ids
            try:
                files.make_private_directory(self._path.parent)
                files.write_atomic(self._path, msgspec.json.encode(sorted(ids)))
            except OSError as error:
                _log.warning("removed volumes count as vanished if the agent restarts now: %s", error)
                files.remove(self._path)
