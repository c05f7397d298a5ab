"""Remembers how much of each log file is older than a time, so that clients who poll with `--since` read it once.

Logs are only appended to, so this never becomes false. A file that is emptied or replaced begins with another time.
"""

import os
from dataclasses import dataclass
from functools import lru_cache

from .cursors import FILE_HEAD_BYTES


@dataclass(slots=True)
class OldPrefix:
    """All lines in the first `size` bytes are complete, and older than `before_ns`. For the readers' one thread."""

    size: int = 0
    before_ns: int = 0


def old_prefix(fd: int) -> OldPrefix:
    """Return the shared record of an open file."""
    status = os.fstat(fd)
    return _of_file(status.st_dev, status.st_ino, os.pread(fd, FILE_HEAD_BYTES, 0))


@lru_cache(maxsize=4096)
def _of_file(*_identity: int | bytes) -> OldPrefix:
    return OldPrefix()
