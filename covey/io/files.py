"""Atomic, durable files: written completely or not at all, and on disk before anything depends on them.

POSIX guarantees that `rename` replaces a file atomically, but not when that reaches the disk. So: write a new
file next to the old one, fsync it, rename it, then fsync the directory. After a power loss, the file has either
the old or the new content.
"""

import errno
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

PRIVATE_FILE = 0o600
PRIVATE_DIRECTORY = 0o700

_NOT_OF_THE_DISK = frozenset({errno.ENOENT, errno.EMFILE, errno.ENFILE, errno.ENOMEM})


def make_private_directory(path: Path) -> None:
    """Create a directory and its parents, durably. Only their owner has access."""
    missing = [place for place in (path, *path.parents) if not place.exists()]
    for place in reversed(missing):
        with suppress(FileExistsError):  # another process has just created it
            place.mkdir(mode=PRIVATE_DIRECTORY)
        sync_directory(place.parent)
    path.chmod(PRIVATE_DIRECTORY)


@contextmanager
def replace_file(path: Path, mode: int = PRIVATE_FILE) -> Iterator[BinaryIO]:
    """Yield a file to write to. It replaces `path` when the block ends, durably, or not at all if it fails."""
    handle, temporary = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    try:
        with os.fdopen(handle, "wb") as file:
            os.fchmod(file.fileno(), mode)
            yield file
            file.flush()
            os.fsync(file.fileno())
        os.replace(temporary, path)
    except BaseException:
        with suppress(FileNotFoundError):
            os.unlink(temporary)
        raise
    sync_directory(path.parent)


def write_atomic(path: Path, data: bytes, mode: int = PRIVATE_FILE) -> None:
    """Replace the content of `path`, durably: after this returns, a power loss does not undo it.

    The file belongs to this process's user and has exactly `mode`. A crash may leave a temporary file
    such as `.key.pem.x1y2z3`, which the next `remove_leftovers` deletes.
    """
    with replace_file(path, mode) as file:
        file.write(data)


def try_writing(directory: Path, size: int, *, sync: bool = False) -> OSError | None:
    """Take `size` bytes of a directory's disk for a moment, and write to them. Returns the disk's error, if any."""
    try:
        with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
            os.posix_fallocate(file.fileno(), 0, size)
            file.write(b"covey")
            if sync:
                os.fsync(file.fileno())
    except OSError as error:
        return None if error.errno in _NOT_OF_THE_DISK else error
    return None


def free_bytes(directory: Path) -> int:
    """What every user may still write; -1 if the file system does not say."""
    try:
        disk = os.statvfs(directory)
    except OSError:
        return -1
    return disk.f_bavail * disk.f_frsize if disk.f_blocks else -1


def remove(path: Path) -> None:
    """Remove a file durably. It may be missing."""
    with suppress(FileNotFoundError):
        path.unlink()
        sync_directory(path.parent)


def remove_leftovers(directory: Path) -> None:
    """Delete the temporary files of interrupted `write_atomic` calls. Nothing may write to `directory` meanwhile."""
    for path in directory.glob(".*.????????"):
        path.unlink(missing_ok=True)


def sync_directory(path: Path) -> None:
    """Flush a directory to disk, so that changes of its file names are durable."""
    with _opened(path) as handle:
        os.fsync(handle)


@contextmanager
def _opened(path: Path) -> Iterator[int]:
    handle = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        yield handle
    finally:
        os.close(handle)
