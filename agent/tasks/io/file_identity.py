"""Says where the directories of a container really are, whichever volume, bind mount or link leads to them.

A *location* is a path that begins with the file system, and goes on from that file system's own root. So two
containers use the same files if one's location is, or lies in, the other's.
"""

import os
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from agent.mounts import unescape
from covey.io.rooted_paths import mount_id, open_below

_NAMED_BY_SERVER = ("nfs", "nfs4", "cifs", "smb3")  # each mount of one export may have another device number


class _MountRow(NamedTuple):
    point: PurePosixPath
    location: PurePosixPath
    file_system: str
    is_writable: bool


class ContainerMounts:
    """The mounts of the container whose root directory is open as `root`, and whose first process is `pid`."""

    def __init__(self, root: int, pid: int) -> None:
        self._root, self._rows = root, dict[int, _MountRow]()
        for line in os.fsdecode(Path(f"/proc/{pid}/mountinfo").read_bytes()).split("\n")[:-1]:
            id, _, device, inner, point, options, *_, kind, source, _ = map(unescape, line.split(" "))
            location = PurePosixPath(f"/{source.lstrip('/') if kind in _NAMED_BY_SERVER else device}{inner}")
            self._rows[int(id)] = _MountRow(PurePosixPath(point), location, kind, options.startswith("rw"))

    def location(self, path: str) -> str:
        """Return where a path is, or will be once it is created."""
        wanted = PurePosixPath(path)
        for existing in (wanted, *wanted.parents[:-1]):
            with suppress(FileNotFoundError, NotADirectoryError, PermissionError):
                return str(self._find(str(existing))[0] / wanted.relative_to(existing))
        return str(self._find("/")[0] / wanted.relative_to("/"))

    def locations(self, path: str, other_targets: Collection[str]) -> list[str]:
        """Return the location of a path, and those of the file systems that its bind mount has brought along."""
        below = (row for row in self._rows.values() if PurePosixPath(path) in row.point.parents)
        inner = (row for row in below if row.is_writable and str(row.point) not in other_targets)
        return [self.location(path), *(str(row.location) for row in inner)]

    def file_system(self, path: str) -> str:
        """Return the type of a path's file system; empty if it is not known."""
        with suppress(FileNotFoundError, NotADirectoryError, PermissionError):
            return self._find(path)[1]
        return ""

    def _find(self, path: str) -> tuple[PurePosixPath, str]:
        fd = open_below(self._root, path, os.O_PATH)
        try:
            row, real = self._rows.get(int(mount_id(fd))), PurePosixPath(os.readlink(f"/proc/self/fd/{fd}"))
            if row is not None and real.is_relative_to(row.point):
                return row.location / real.relative_to(row.point), row.file_system
            found = os.fstat(fd)  # a process that has changed its root lists only the mounts below that
            return PurePosixPath(f"/inode-{found.st_dev}-{found.st_ino}"), ""
        finally:
            os.close(fd)
