"""What must be done beside restic, so that a tree which it saves is measured and restored as one in an archive is.

All of it blocks, and follows no symbolic link below the top.
"""

import errno
import os
import stat
from collections.abc import Collection, Iterator
from contextlib import suppress

from covey.io.syscalls import punch_hole
from covey.io.trees import walk_tree

from . import attributes

_SECTOR_BYTES = 512  # the unit of st_blocks, and of an archive
_ENTRY_BYTES = 3 * _SECTOR_BYTES  # the headers of an entry in an archive, with its exact time
_BLOCK = bytes(4096)
_HOLE_BYTES_MIN = 64 * 1024  # shorter runs of zeros stay, as holes there would only scatter the file
_PIECE_BYTES = 1024 * 1024


def tree_entries(top: str, without: Collection[str] = ()) -> Iterator[tuple[str, os.stat_result, bytes]]:
    """Yield the path and status of `top` and all below it, and the target if it is a link. Some may be left out."""
    if not stat.S_ISDIR((status := os.lstat(top)).st_mode):
        yield "", status, b""
    for folder in walk_tree(top, cross_mounts=True):
        above = folder.path and f"{folder.path}/"
        yield above, folder.status, b""
        folder.folders[:] = [name for name in folder.folders if above + name not in without]
        for name in folder.files:
            if above + name not in without:
                try:
                    status = os.lstat(name, dir_fd=folder.fd)
                    is_link = stat.S_ISLNK(status.st_mode)
                    target = os.readlink(os.fsencode(name), dir_fd=folder.fd) if is_link else b""
                except OSError as error:
                    if error.errno not in (errno.ENOENT, errno.EINVAL):  # a task has deleted or replaced it
                        raise
                else:
                    yield above + name, status, target


def archived_bytes(status: os.stat_result) -> int:
    """Estimate what an entry takes in an archive, which has no holes. A file's hard links share its data."""
    data = min(-(-status.st_size // _SECTOR_BYTES), status.st_blocks) if stat.S_ISREG(status.st_mode) else 0
    return _ENTRY_BYTES + data * _SECTOR_BYTES // max(status.st_nlink, 1)


def punch_tree(top: int) -> Iterator[int]:
    """Turn the long runs of zeros in the files below a folder into holes. Yields a count of bytes as it goes on."""
    for folder in walk_tree(".", dir_fd=top):
        for name in folder.files:
            status = os.lstat(name, dir_fd=folder.fd)
            yield _ENTRY_BYTES
            if stat.S_ISREG(status.st_mode) and status.st_blocks * _SECTOR_BYTES >= _HOLE_BYTES_MIN:
                file = os.open(name, os.O_RDWR | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=folder.fd)
                try:
                    yield from _punch_file(file)
                finally:
                    os.close(file)


def _punch_file(file: int) -> Iterator[int]:
    status, kept, is_changed = os.fstat(file), attributes.read_portable(file), False
    for start, end in _zeros(file, status.st_size):
        yield _PIECE_BYTES
        if end - start >= _HOLE_BYTES_MIN:
            try:
                punch_hole(file, start, end - start)
            except OSError as error:
                if error.errno != errno.ENOTSUP:  # which means that this file system has no holes
                    raise
                break
            is_changed = True
    if is_changed:  # a change takes a program's privileges away
        os.fchmod(file, stat.S_IMODE(status.st_mode))
        with suppress(KeyError):
            os.setxattr(file, attributes.CAPABILITIES, kept[attributes.CAPABILITIES])
        os.utime(file, ns=(status.st_atime_ns, status.st_mtime_ns))


def _zeros(file: int, size: int) -> Iterator[tuple[int, int]]:
    """Yield the start and end of each run of blocks with only zeros, and an empty run after each piece that is read."""
    start = at = 0
    while at < size and (data := _next_data(file, at)) is not None:
        at = max(at, data - data % len(_BLOCK))
        if not (piece := os.pread(file, _PIECE_BYTES, at)):
            break
        for offset in range(0, len(piece), len(_BLOCK)):
            if not piece.startswith(_BLOCK, offset):
                if start < at + offset:
                    yield start, at + offset
                start = at + offset + len(_BLOCK)
        at += len(piece)
        yield at, at
    yield start, max(start, size)


def _next_data(file: int, at: int) -> int | None:
    try:
        return os.lseek(file, at, os.SEEK_DATA)
    except OSError as error:
        if error.errno != errno.ENXIO:  # which means that no data follow
            raise
        return None
