"""Opens paths as a process sees them whose root is some folder: neither `..` nor a symbolic link leads outside it.

openat2(2) with RESOLVE_IN_ROOT lets the kernel ensure that, without the races of a check before. Neither Python nor
libc has a wrapper for it, so it is called by its number, which is the same on every architecture.
"""

import ctypes
import errno
import os
import sys

_SYS_OPENAT2 = 437
_RESOLVE_IN_ROOT = 0x10
_RESOLVE_NO_MAGICLINKS = 0x02
_RESOLVE_NO_SYMLINKS = 0x04
_libc = ctypes.CDLL(None, use_errno=True)
# The kernel refuses a path with `..` if anything on the host was renamed or mounted meanwhile. On a busy host that is one
# attempt in ten.
_TRIES = 1_000


# Of linux/magic.h: proc, sysfs, cgroup, cgroup2, devpts, mqueue, debugfs, tracefs, securityfs, pstore, bpf, configfs.
_KERNEL_TYPES = frozenset(
    (
        0x9FA0,
        0x62656572,
        0x27E0EB,
        0x63677270,
        0x1CD1,
        0x19800202,
        0x64626720,
        0x74726163,
        0x73636673,
        0x6165676C,
        0xCAFE4A11,
        0x62656570,
    )
)


class _OpenHow(ctypes.Structure):
    """`struct open_how` of linux/openat2.h."""

    _fields_ = [
        ("flags", ctypes.c_uint64),
        ("mode", ctypes.c_uint64),
        ("resolve", ctypes.c_uint64),
    ]


def open_below(root: int, path: str | bytes, flags: int, *, follow_links: bool = True) -> int:
    """Open `path` as a process would whose root is the folder that `root` is open for. Raises OSError as os.open does.

    Without `follow_links`, a symbolic link anywhere in the path gives ELOOP.
    """
    links = _RESOLVE_NO_MAGICLINKS if follow_links else _RESOLVE_NO_SYMLINKS
    how = _OpenHow(flags | os.O_CLOEXEC, 0, _RESOLVE_IN_ROOT | links)
    size = ctypes.c_size_t(ctypes.sizeof(how))
    number = 0
    for _ in range(_TRIES):
        fd: int = _libc.syscall(_SYS_OPENAT2, root, os.fsencode(path), ctypes.byref(how), size)
        if fd >= 0:
            return fd
        if (number := ctypes.get_errno()) != errno.EAGAIN:
            break
    raise OSError(number, os.strerror(number), path)


def mount_id(file: int) -> bytes:
    """Return the id of the mount that an open file is on. Bind mounts have their own, unlike device numbers."""
    with open(f"/proc/self/fdinfo/{file}", "rb") as about:
        return about.read().partition(b"mnt_id:")[2].partition(b"\n")[0]


def is_of_kernel(file: int) -> bool:
    """Return whether an open file shows the kernel's state, as in /proc, and is on no disk."""
    buffer = ctypes.create_string_buffer(256)  # struct statfs begins with the type
    size = ctypes.sizeof(ctypes.c_long)
    return (
        _libc.fstatfs(file, buffer) == 0 and int.from_bytes(buffer.raw[:size], sys.byteorder) in _KERNEL_TYPES
    )
