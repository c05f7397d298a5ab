"""System calls that some builds of Python lack.

The modules `os` and `signal` leave out what the C library did not have where Python was built. Portable builds, such as
those of uv and conda, are made with an old one. So these calls go to the C library of this host, or to the kernel by
number, on every Python: there is no second way that only some hosts would take.
"""

import ctypes
import errno
import os
import struct
from typing import Any

_PIDFD_SEND_SIGNAL, _PIDFD_OPEN = 424, 434  # on every architecture
_BPF = {"x86_64": 321, "aarch64": 280, "riscv64": 280}  # all little-endian
_MFD_CLOEXEC = 1
_FALLOC_FL_KEEP_SIZE, _FALLOC_FL_PUNCH_HOLE = 1, 2
_RENAME_EXCHANGE = 2
_PR_SET_PDEATHSIG, _PR_SET_DUMPABLE = 1, 4
_MNT_DETACH = 2
_AT_FDCWD, _STATX_INO, _STATX_BTIME = -100, 0x100, 0x800
_libc = ctypes.CDLL(None, use_errno=True)


def memfd_create(name: str) -> int:
    """Make a file in memory. Returns its descriptor, which the caller closes."""
    return _checked(_libc.memfd_create(os.fsencode(name), _MFD_CLOEXEC))


def pidfd_open(pid: int) -> int:
    """Return a descriptor for a process, which the caller closes. See `covey.io.process.open_pidfd`."""
    return _checked(_libc.syscall(_PIDFD_OPEN, pid, 0))


def pidfd_send_signal(pidfd: int, number: int) -> None:
    """Send a signal to a process. Raises `ProcessLookupError` if it has ended."""
    _checked(_libc.syscall(_PIDFD_SEND_SIGNAL, pidfd, int(number), None, 0))


def bpf(command: int, attributes: bytes) -> int:
    """Give the kernel a command for BPF programs, and return its result."""
    if (number := _BPF.get(os.uname().machine)) is None:
        raise OSError(errno.ENOSYS, os.strerror(errno.ENOSYS))
    return _checked(_libc.syscall(number, command, ctypes.create_string_buffer(attributes), len(attributes)))


def allocate(descriptor: int, offset: int, size: int) -> None:
    """Allocate blocks for a part of a file, also beyond its end. Its size and content stay as they are."""
    _checked(
        _libc.fallocate64(descriptor, _FALLOC_FL_KEEP_SIZE, ctypes.c_int64(offset), ctypes.c_int64(size))
    )


def punch_hole(descriptor: int, offset: int, size: int) -> None:
    """Free the blocks of a part of a file, which then reads as zeros."""
    mode = _FALLOC_FL_KEEP_SIZE | _FALLOC_FL_PUNCH_HOLE
    _checked(_libc.fallocate64(descriptor, mode, ctypes.c_int64(offset), ctypes.c_int64(size)))


def file_identity(path: os.PathLike[str]) -> str:
    """Return a file's inode number and birth time; empty if its file system has no birth times.

    They survive renames and reboots, unlike the device number, and no copy has both, even if it reuses the inode.
    """
    status, wanted = ctypes.create_string_buffer(256), _STATX_INO | _STATX_BTIME
    _checked(_libc.statx(_AT_FDCWD, os.fsencode(path), 0, wanted, status))
    mask, inode, seconds, nanoseconds = struct.unpack_from("=I28xQ40xqI", status.raw)
    return f"{inode}@{seconds}.{nanoseconds:09}" if mask & wanted == wanted and seconds else ""


def ioctl(descriptor: int, request: int, buffer: "ctypes.Array[ctypes.c_char]") -> None:
    """Make a request whose argument is a buffer of any size. Other threads run meanwhile."""
    _checked(_libc.ioctl(descriptor, ctypes.c_ulong(request), buffer))


def syncfs(descriptor: int) -> None:
    """Write all data of a file system to its disk."""
    _checked(_libc.syncfs(descriptor))


def swap_paths(first: os.PathLike[str], second: os.PathLike[str]) -> None:
    """Give each of two files or directories the name of the other, atomically."""
    _checked(_libc.renameat2(_AT_FDCWD, os.fsencode(first), _AT_FDCWD, os.fsencode(second), _RENAME_EXCHANGE))


def mount_memory(folder: os.PathLike[str]) -> None:
    """Mount a tmpfs that only this user can enter."""
    _checked(_libc.mount(b"tmpfs", os.fsencode(folder), b"tmpfs", ctypes.c_ulong(0), b"mode=700"))


def unmount(folder: os.PathLike[str]) -> None:
    """Unmount a file system, also if it is in use."""
    _checked(_libc.umount2(os.fsencode(folder), _MNT_DETACH))


def forbid_core_dumps() -> None:
    """Let the kernel write no core file of this process, whose memory has secrets. Its children may have one."""
    _checked(_libc.prctl(_PR_SET_DUMPABLE, ctypes.c_ulong(0), *[ctypes.c_ulong(0)] * 3))


def signal_when_parent_ends(number: int) -> None:
    """Have the kernel send this process a signal when the thread that made it ends."""
    _checked(_libc.prctl(_PR_SET_PDEATHSIG, ctypes.c_ulong(number), *[ctypes.c_ulong(0)] * 3))


def _checked(result: Any) -> int:
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return int(result)
