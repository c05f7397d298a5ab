"""Remembers which volumes are copies of folders that no container could write to since: `STATE/agent/folder-copies.json`.

The node keeps this, and not the managers, since only it sees every container and resolves symbolic links. An entry
lasts until the volume's files may change. It stops being current before a container gets the folder writable,
or the volume that the folder is in.

Comparing the files at the switch would not do: the check of risks runs in a transaction, and cannot ask nodes. Programs
of the host and other hosts are not noticed, so the copy of a folder on a file server is never current.
"""

import logging
import os
import threading
from collections.abc import Mapping
from functools import cached_property
from pathlib import Path

import msgspec
from msgspec.structs import replace

from covey.derived.copied_folder import folder_text
from covey.errors import Conflict
from covey.io import files
from covey.model.objects import Storage

from .node_volumes import VolumeUser, is_named, overlaps, written_folders

_log = logging.getLogger(__name__)


class _CopiedFolder(msgspec.Struct, frozen=True):
    folder: str  # as the user has named it
    real_path: str
    is_current: bool = False
    volume: str = ""  # that the folder is in


class FolderCopies:
    """The entries of one node, by volume. Safe to use from several threads. All methods may wait for the disk."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._lock = threading.Lock()
        self._undisturbed = set[str]()  # of the copies that are being made

    @cached_property
    def _entries(self) -> dict[str, _CopiedFolder]:
        try:
            return msgspec.json.decode(self._path.read_bytes(), type=dict[str, _CopiedFolder])
        except (FileNotFoundError, msgspec.DecodeError):  # without an entry, a switch gets a warning
            return {}

    def is_copy(self, name: str) -> bool:
        """Tell whether a volume has only what was copied from a folder, so that another copy may replace it."""
        with self._lock:
            return name in self._entries

    def current(self) -> Mapping[str, str]:
        """Return the folders whose copies are current, by volume."""
        with self._lock:
            return {name: each.folder for name, each in self._entries.items() if each.is_current}

    def begin(self, name: str, folder: Storage, path: str) -> None:
        """Note that the copy of a folder begins, which is at `path` on the node."""
        entry = _CopiedFolder(folder_text(folder), os.path.realpath(path), volume=folder.volume)
        with self._lock:
            self._undisturbed.add(name)
            self._store({**self._without(name), name: entry})

    def require_undisturbed(self, name: str) -> None:
        """Raise `Conflict` if a container has got the folder since `begin`."""
        if name not in self._undisturbed:
            raise Conflict("a task has begun to write to the folder during the copy; stop it, and copy again")

    def complete(self, name: str) -> None:
        """Note that the volume has the files. Raises as `require_undisturbed`."""
        with self._lock:
            self.require_undisturbed(name)
            self._store({**self._entries, name: replace(self._entries[name], is_current=True)})

    def forget(self, name: str) -> None:
        """Note that the files of a volume are about to be replaced or removed."""
        with self._lock:
            self._store(self._without(name))

    def _without(self, name: str) -> dict[str, _CopiedFolder]:
        """Return the entries as they are once a volume has other files: the copies of its folders are outdated."""
        kept = ((other, each) for other, each in self._entries.items() if other != name)
        return {other: replace(e, is_current=False) if e.volume == name else e for other, e in kept}

    def note_use(self, container: VolumeUser) -> bool:
        """Note that a container is about to get its mounts. Returns whether an entry has changed."""
        with self._lock:
            if not self._entries:
                return False
        folders = [os.path.realpath(each) for each in written_folders(container.mounts)]
        volumes = {each.source for each in container.mounts if is_named(each) and not each.read_only}
        with self._lock:
            hit = {
                name for name, e in self._entries.items() if any(overlaps(e.real_path, f) for f in folders)
            }
            hit |= {name for name, each in self._entries.items() if each.volume in volumes}
            self._undisturbed -= hit | volumes
            kept = ((name, each) for name, each in self._entries.items() if name not in volumes)
            return self._store({name: replace(e, is_current=False) if name in hit else e for name, e in kept})

    def _store(self, entries: dict[str, _CopiedFolder]) -> bool:
        if entries == self._entries:
            return False
        self._entries = entries
        try:
            files.make_private_directory(self._path.parent)
            files.write_atomic(self._path, msgspec.json.encode(entries))
        except OSError as error:  # a full disk must neither stop a task, nor leave a copy current
            _log.warning("the copies of folders are forgotten when the agent restarts: %s", error)
            files.remove(self._path)
        return True
