"""Opens paths as a process sees them whose root is some folder: neither `..` nor a symbolic link leads outside it.

openat2(2) with RESOLVE_IN_ROOT lets the kernel ensure that, without the races of a check before. Neither Python nor
libc has a wrapper for it, so it is called by its number, which is the same on every architecture.

Other systems have no such call. There, `open_folder_below` walks the path itself, and refuses a link that leads outside.
"""

import ctypes
import errno
import os
import stat
import sys

from .linux import is_linux

_SYS_OPENAT2 = 437
_RESOLVE_IN_ROOT = 0x10
_RESOLVE_NO_MAGICLINKS = 0x02
_RESOLVE_NO_SYMLINKS = 0x04
_libc = ctypes.CDLL(None, use_errno=True)
# The kernel refuses a path with `..` if anything on the host was renamed or mounted meanwhile. On a busy host that is one
# attempt in ten.
_TRIES = 1_000
_LINKS_MAX = 40  # in one path, as on Linux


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


def folder_flags(*, readable: bool = False) -> int:
    """Return the flags that open a folder. On Linux, one that need not be `readable` needs no permission to read."""
    return (os.O_PATH if is_linux() and not readable else os.O_RDONLY) | os.O_DIRECTORY | os.O_CLOEXEC


def open_folder_below(root: int, path: bytes, *, readable: bool = False, follow_links: bool = True) -> int:
    """Like `open_below`, for a folder, on any system. Without Linux, a link that leads outside gives EXDEV."""
    if is_linux():
        return open_below(root, path, folder_flags(readable=readable), follow_links=follow_links)
    return _walk_below(root, path, _LINKS_MAX if follow_links else 0)


def _walk_below(root: int, path: bytes, links_left: int) -> int:
    """Open a folder one name at a time. The kernel never follows a link, and never sees `..`.

    No names are compared, so it does not matter which of them the file system takes for the same, such as `a` and `A`.
    """
    outside = OSError(errno.EXDEV, "a symbolic link leads outside the destination", path)
    opened, left = [os.dup(root)], path.split(b"/")[::-1]
    try:
        while left:
            name = left.pop()
            if name in (b"", b"."):
                continue
            if name == b"..":
                if len(opened) == 1:
                    raise outside
                os.close(opened.pop())
            elif stat.S_ISLNK(os.stat(name, dir_fd=opened[-1], follow_symlinks=False).st_mode):
                if (links_left := links_left - 1) < 0:
                    raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)
                if (target := os.readlink(name, dir_fd=opened[-1])).startswith(b"/"):
                    raise outside
                left += target.split(b"/")[::-1]
            else:
                opened.append(os.open(name, folder_flags() | os.O_NOFOLLOW, dir_fd=opened[-1]))
        return opened.pop()
    finally:
        for each in opened:
            os.close(each)


def mount_id(file: int) -> bytes:
    """Return the id of the mount that an open file is on. Bind mounts have their own, unlike device numbers."""
    about = os.open(f"/proc/self/fdinfo/{file}", os.O_RDONLY)  # a file object takes twice the system calls
    try:
        return os.read(about, 256).partition(b"mnt_id:")[2].partition(b"\n")[0]  # it is the third line
    finally:
        os.close(about)


def is_of_kernel(file: int) -> bool:
    """Return whether an open file shows the kernel's state, as in /proc, and is on no disk."""
    if not is_linux():
        return False
    buffer = ctypes.create_string_buffer(256)  # struct statfs begins with the type
    size = ctypes.sizeof(ctypes.c_long)
    return (
        _libc.fstatfs(file, buffer) == 0 and int.from_bytes(buffer.raw[:size], sys.byteorder) in _KERNEL_TYPES
    )
