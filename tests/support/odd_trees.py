"""Directory trees that a container can write, and that the standard library cannot handle."""

import fcntl
import os
import struct
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

_GET_FLAGS, _SET_FLAGS, _IMMUTABLE = 0x80086601, 0x40086602, 0x10


def make_deep(top: Path, depth: int = 1100, name: str = "abcd") -> None:
    """Make nested directories. The last has a FIFO, a link to itself, and 5 bytes under a name that is not UTF-8."""
    top.mkdir(parents=True, exist_ok=True)
    fd = os.open(top, os.O_RDONLY)
    for _ in range(depth):
        os.mkdir(name, dir_fd=fd)
        above, fd = fd, os.open(name, os.O_RDONLY, dir_fd=fd)
        os.close(above)
    os.mkfifo("fifo", dir_fd=fd)
    os.symlink("loop", "loop", dir_fd=fd)
    with open(os.open(b"\xff\n", os.O_WRONLY | os.O_CREAT, dir_fd=fd), "wb") as file:
        file.write(b"12345")
    os.close(fd)


@contextmanager
def immutable(path: Path) -> Iterator[None]:
    """Make a file that even root cannot remove during the block."""
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("wb") as file:
        before = fcntl.ioctl(file, _GET_FLAGS, bytes(4))
        fcntl.ioctl(file, _SET_FLAGS, struct.pack("I", struct.unpack("I", before)[0] | _IMMUTABLE))
        try:
            yield
        finally:
            fcntl.ioctl(file, _SET_FLAGS, before)
