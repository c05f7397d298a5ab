"""Holds on to a file that is to be packed, so that it stays the same file if its name is given to another.

Linux opens every kind of file with O_PATH, which has no effect on it. Other systems have no such flag: there, files and
folders are opened for reading, and of the other kinds only the status is kept.
"""

import os
import stat
from typing import NamedTuple

from covey.io.linux import is_linux

from .attributes import path_of


class UnopenedFile(NamedTuple):
    """A symbolic link with its `target`, or a fifo, socket or device."""

    status: os.stat_result
    target: bytes


FilePlace = int | UnopenedFile


def open_place(path: str, folder: int | None = None, *, follow_link: bool = False) -> FilePlace:
    """Hold on to what is at a path, until `close_place`. Raises OSError as os.open does."""
    flags = os.O_CLOEXEC | (0 if follow_link else os.O_NOFOLLOW)
    if is_linux():
        return os.open(path, os.O_PATH | flags, dir_fd=folder)
    status = os.stat(path, dir_fd=folder, follow_symlinks=follow_link)
    if stat.S_ISREG(status.st_mode) or stat.S_ISDIR(status.st_mode):
        return os.open(path, os.O_RDONLY | os.O_NONBLOCK | flags, dir_fd=folder)  # it may be a fifo by now
    is_link = stat.S_ISLNK(status.st_mode)
    return UnopenedFile(status, os.readlink(os.fsencode(path), dir_fd=folder) if is_link else b"")


def close_place(place: FilePlace) -> None:
    """Release what `open_place` has returned."""
    if isinstance(place, int):
        os.close(place)


def place_status(place: FilePlace) -> os.stat_result:
    """Return the status of the file; for a symbolic link, that of the link itself."""
    return os.fstat(place) if isinstance(place, int) else place.status


def open_for_reading(place: int) -> int:
    """Return a new descriptor, with which a file or folder can be read."""
    return os.open(path_of(place), os.O_RDONLY | os.O_CLOEXEC) if is_linux() else os.dup(place)
