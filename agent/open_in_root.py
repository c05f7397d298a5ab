"""Opens files of containers as these see them: see `covey.io.rooted_paths`."""

import errno
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from covey.errors import InvalidArgument
from covey.io.rooted_paths import open_below


def open_in_root(root: Path, path: str, flags: int) -> int:
    """Open `path` as a process would whose root directory is `root`. Raises OSError as os.open does."""
    top = os.open(root, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        return open_below(top, path, flags)
    finally:
        os.close(top)


def read_in_root(root: Path, path: str, bytes_max: int) -> str:
    """The text of a regular file below `root`, at most `bytes_max` bytes; "" if there is none."""
    return read_bytes_in_root(root, path, bytes_max).decode(errors="replace")


def read_bytes_in_root(root: Path, path: str, bytes_max: int) -> bytes:
    """The first bytes of a regular file below `root`; none if there is no such file.

    An image may have anything at this path, and only a regular file is safe to open: a fifo would wait for a writer,
    and a device is the host's (opening a watchdog starts its countdown to a reset).
    """
    try:
        place = open_in_root(root, path, os.O_PATH)
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ELOOP):
            return b""
        raise
    try:
        if not stat.S_ISREG(os.fstat(place).st_mode):
            return b""
        with open(f"/proc/self/fd/{place}", "rb") as file:
            return file.read(bytes_max)
    finally:
        os.close(place)


@contextmanager
def directory_in_root(root: Path, path: str) -> Iterator[Path | None]:
    """Yield a path that leads to the directory `path` below `root`, and nowhere else; None if it is no directory."""
    fd = -1
    with suppress(OSError):
        fd = open_in_root(root, path, os.O_PATH | os.O_DIRECTORY)
    try:
        yield Path(f"/proc/self/fd/{fd}") if fd >= 0 else None
    finally:
        if fd >= 0:
            os.close(fd)


def link_in_root(root: Path, path: str, destination: str, group: int) -> None:
    """Make a symbolic link at `path` below `root`, in place of a file if there is one, and its missing directories.

    Raises `InvalidArgument` if something else is in the way.
    """
    parent, name = os.path.split(path)
    try:
        _make_directories(root, parent)
        with directory_in_root(root, parent) as directory:
            if directory is None:
                raise NotADirectoryError(errno.ENOTDIR, os.strerror(errno.ENOTDIR))
            (directory / name).unlink(missing_ok=True)
            (directory / name).symlink_to(destination)
            os.chown(directory / name, -1, group, follow_symlinks=False)
    except (FileExistsError, IsADirectoryError, NotADirectoryError) as error:
        raise InvalidArgument(
            f"the image has a conflicting file at {path} ({error.strerror}); choose another target"
        ) from error


def _make_directories(root: Path, path: str) -> None:
    with directory_in_root(root, path) as found:
        if found is not None:
            return
    parent, name = os.path.split(path)
    _make_directories(root, parent)
    with directory_in_root(root, parent) as directory:
        if directory is not None:
            (directory / name).mkdir(mode=0o755)
