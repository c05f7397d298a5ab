"""Keeps room on the disk for a sqlite database, so that it can still be written when the disk is full.

Blocks that are allocated beyond the end of a file (`fallocate` with `FALLOC_FL_KEEP_SIZE`) are used when it grows, and no
other process can take them. They also count against quotas. sqlite does not see them, but frees them at two moments:

* A checkpoint truncates the database file. `keep` takes the blocks back.
* Closing deletes the write-ahead file. `keeping_room` makes an empty one, which sqlite takes for a new one. On a full
  disk another writer would get the blocks first, so there it keeps the old file, as a crash before its deletion would.

Reserving never fails: a disk that has no room, or a file system that cannot reserve any, leaves the database with less.

A ballast file would not do: the container that filled the disk takes its space first. File systems that copy on write,
such as Btrfs and ZFS, do not keep the reservation.
"""

import errno
import logging
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path

from . import syscalls
from .files import PRIVATE_FILE

ROOM_STEP_BYTES = 256 * 1024  # some file systems allocate all that is asked for, or nothing
DISK_SHARE_MAX = 32  # a file reserves one part in so many of a small disk

_BLOCK_BYTES = 512  # the unit of `st_blocks`
_log = logging.getLogger(__name__)


class ReservedRoom:
    """`size` bytes beyond the end of an open database, and as many beyond that of its write-ahead file."""

    def __init__(self, database: Path, size: int) -> None:
        self._database = database
        # It stays open: closing any descriptor of a file ends all of this process's locks on it, also sqlite's.
        self._descriptor = os.open(database, os.O_WRONLY)
        self._size = _share(database, size)
        _reserve_for(_ahead(database), self._size)  # first, as every write needs it
        self.keep()

    def keep(self) -> None:
        """Reserve again what has been used. Call it after each write and checkpoint."""
        _reserve(self._descriptor, self._size)
        _reserve_for(_ahead(self._database), self._size)

    @contextmanager
    def closing(self) -> Iterator[None]:
        """Keep room for the next start, while the block closes the database."""
        try:
            with keeping_room(self._database, self._size):
                yield
        finally:
            os.close(self._descriptor)


def keep_ballast(path: Path, size: int) -> None:
    """Have an empty file take room, for another program: deleting it gives that to whoever writes first."""
    _reserve_for(path, _share(path.parent, size))


@contextmanager
def keeping_room(database: Path, size_max: int) -> Iterator[None]:
    """Give a database back the room that its write-ahead file has now, after the block has closed it."""
    try:
        size = min(_ahead(database).stat().st_blocks * _BLOCK_BYTES, size_max)
    except FileNotFoundError:
        size = 0
    with _undeleted(_ahead(database)) if size and not _has_room(database.parent, size) else nullcontext():
        yield
    if size:
        _reserve_for(_ahead(database), size)


@contextmanager
def _undeleted(path: Path) -> Iterator[None]:
    """Have a file keep its name and its blocks, though the block deletes it."""
    other = path.with_name(f"{path.name}.kept")
    try:
        other.unlink(missing_ok=True)  # a crash has left it, and the database may have changed since
        os.link(path, other)
    except OSError as error:
        _log.debug("%s is not kept: %s", path, error)
        yield
        return
    yield
    try:
        if not path.exists():
            other.rename(path)
        other.unlink(missing_ok=True)
    except OSError as error:
        _log.debug("%s is not kept: %s", path, error)


def _has_room(directory: Path, size: int) -> bool:
    try:
        with tempfile.TemporaryFile(dir=directory) as file:
            syscalls.allocate(file.fileno(), 0, size)
    except OSError as error:
        return error.errno not in (errno.ENOSPC, errno.EDQUOT)
    return True


def _ahead(database: Path) -> Path:
    return database.with_name(f"{database.name}-wal")


def _share(path: Path, size: int) -> int:
    disk = os.statvfs(path)
    return min(size, disk.f_blocks * disk.f_frsize // DISK_SHARE_MAX or size)


def _reserve_for(path: Path, size: int) -> None:
    try:
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT, PRIVATE_FILE)
    except OSError as error:
        _log.debug("no room is reserved for %s: %s", path, error)
        return
    try:
        _reserve(descriptor, size)
    finally:
        os.close(descriptor)


def _reserve(descriptor: int, size: int) -> None:
    """Have `size` bytes allocated beyond the end of a file, unless nearly as many are."""
    try:
        status = os.fstat(descriptor)
        if status.st_blocks * _BLOCK_BYTES - status.st_size >= size - size // 8:
            return
        for offset in range(0, size, ROOM_STEP_BYTES):
            syscalls.allocate(descriptor, status.st_size + offset, min(ROOM_STEP_BYTES, size - offset))
    except OSError as error:
        _log.debug("less than %d bytes are reserved: %s", size, error)
