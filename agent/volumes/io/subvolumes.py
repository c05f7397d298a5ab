"""Subvolumes of Btrfs, by the ioctls of `linux/btrfs.h` (Linux 4.18). All of it blocks, and raises `OSError`."""

import ctypes
import errno
import os
import struct
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple
from uuid import UUID

from covey.io.host_mounts import file_system_of, mounted_types
from covey.io.rooted_paths import mount_id
from covey.io.syscalls import ioctl, syncfs

_CREATE, _DESTROY, _SNAPSHOT = 0x5000940E, 0x5000940F, 0x50009417
_FS_INFO, _INFO, _CHILDREN = 0x8400941F, 0x81F8943C, 0xD000943D
_PATH_OF_INODE, _SYNC = 0xD0009412, 0x9408
_READ_ONLY = 2
_TOP_INODE = 256


class Subvolume(NamedTuple):
    """`origin` is the `uuid` of what it is a snapshot of. `created` is the transaction that made it.

    `generation` is the last transaction that wrote any block of its tree. Unlike `ctransid`, it also counts the
    synced writes that a mount replays from the log after a power cut.
    """

    uuid: str
    origin: str
    is_received: bool
    created: int
    generation: int


def is_on_btrfs(path: Path) -> bool:
    """Tell whether a path, which need not exist, is on Btrfs."""
    return file_system_of(str(path), mounted_types()) == "btrfs"


def is_subvolume(path: Path) -> bool:
    """Tell whether a path is the top of a subvolume, and no mount point."""
    with suppress(FileNotFoundError):
        status = path.lstat()
        if status.st_ino == _TOP_INODE and status.st_dev != path.parent.stat().st_dev:
            with _opened(path) as own, _opened(path.parent) as above:
                return mount_id(own) == mount_id(above)
    return False


def describe(path: Path) -> Subvolume:
    """Describe a subvolume. Writes that are only in memory do not count yet."""
    generation, uuid, origin, received, created = struct.unpack_from(
        "=280xQ8x16s16s16s8xQ", _call(path, _INFO)
    )
    return Subvolume(uuid.hex(), origin.hex(), any(received), created, generation)


def path_within(folder: Path) -> str:
    """The path of a folder from the top of its subvolume, however that is mounted."""
    found = _call(folder, _PATH_OF_INODE, struct.pack("=QQ", 0, folder.stat().st_ino))
    return os.fsdecode(found[16:].partition(b"\0")[0])


def has_subvolumes(path: Path) -> bool:
    """Tell whether a subvolume has others inside."""
    try:
        return _call(path, _CHILDREN)[4088] > 0
    except OSError as error:
        if error.errno != errno.EOVERFLOW:
            raise
        return True


def create(path: Path) -> None:
    """Make an empty subvolume."""
    _call(path.parent, _CREATE, bytes(8) + os.fsencode(path.name))
    path.chmod(0o755)


def snapshot(source: Path, target: Path, *, writable: bool) -> None:
    """Make a snapshot, with all that was written before. It is durable."""
    with _opened(source) as fd:
        arguments = struct.pack("=qQQ32x", fd, 0, 0 if writable else _READ_ONLY)
        _call(target.parent, _SNAPSHOT, arguments + os.fsencode(target.name))


def destroy(path: Path) -> None:
    """Delete a subvolume, even a read-only one. The kernel frees its space within a minute, or on `reclaim`."""
    _call(path.parent, _DESTROY, bytes(8) + os.fsencode(path.name))


def flush(path: Path) -> None:
    """Write all changes of a file system to its disk."""
    with _opened(path) as fd:
        syncfs(fd)


def reclaim(path: Path) -> None:
    """Do as `flush`, and have the kernel begin to free the space of deleted subvolumes now."""
    _call(path, _SYNC)


def total_and_free(path: Path) -> tuple[int, int]:
    """Measure a Btrfs in bytes. `statvfs` alone takes for free what is only in memory so far, or not committed yet."""
    disk, taken = os.statvfs(path), 0
    with suppress(FileNotFoundError):  # a host in a container may have no sysfs
        counters = _in_sysfs(path) / "allocation/data"
        taken = sum(int((counters / each).read_text()) for each in ("bytes_may_use", "bytes_reserved"))
    return disk.f_blocks * disk.f_frsize, disk.f_bavail * disk.f_frsize - taken


def written_and_pending(path: Path) -> tuple[int, int]:
    """Count the bytes that were written to the devices of a Btrfs, and the requests that they have yet to answer."""
    # Documentation/block/stat.rst: write sectors, of 512 bytes, and in_flight
    found = [(each / "stat").read_text().split() for each in (_in_sysfs(path) / "devices").iterdir()]
    return sum(int(each[6]) * 512 for each in found), sum(int(each[8]) for each in found)


def _in_sysfs(path: Path) -> Path:
    return Path(f"/sys/fs/btrfs/{UUID(bytes=_call(path, _FS_INFO)[16:32])}")


def _call(directory: Path, request: int, arguments: bytes = b"") -> bytes:
    buffer = ctypes.create_string_buffer(arguments, 4096)
    with _opened(directory) as fd:
        ioctl(fd, request, buffer)
    return buffer.raw


@contextmanager
def _opened(directory: Path) -> Iterator[int]:
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield fd
    finally:
        os.close(fd)
