"""Keeps a faulty parser from harming this machine. It needs root, and Linux 5.12."""

import ctypes
import os
import resource
import signal
import struct
import sys
import tempfile
from pathlib import Path

_NEW_MOUNTS, _NEW_PIDS, _NEW_NETWORK = 0x20000, 0x20000000, 0x40000000
_MS_RDONLY, _MS_NODEV, _MS_BIND, _MS_REC, _MS_PRIVATE = 1, 4, 0x1000, 0x4000, 0x40000
_MOUNT_SETATTR, _AT_FDCWD, _AT_RECURSIVE = 442, -100, 0x8000
_PR_SET_PDEATHSIG = 1
_ADDRESS_SPACE_BYTES = 3 << 30
_libc = ctypes.CDLL(None, use_errno=True)


def enter(folder: Path) -> None:
    """Go on in a child process, and exit with its status.

    The child has no network and sees no other process. All files are read-only for it, except for `folder` and for its
    temporary files, which are in a small tmpfs.
    """
    scratch = folder / "tmp"
    scratch.mkdir(parents=True, exist_ok=True)
    _checked(_libc.unshare(_NEW_MOUNTS | _NEW_PIDS | _NEW_NETWORK))
    if child := os.fork():
        sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
    _checked(_libc.prctl(_PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL)))
    _mount("none", "/", "", _MS_REC | _MS_PRIVATE)
    _mount("proc", "/proc", "proc", 0)  # /proc/PID/root of another process would lead out
    _mount(str(folder), str(folder), "", _MS_BIND)
    _change_mounts("/", add=_MS_RDONLY | _MS_NODEV)
    _change_mounts(str(folder), remove=_MS_RDONLY)
    _mount("tmpfs", str(scratch), "tmpfs", _MS_NODEV, "size=64m,nr_inodes=100k")
    tempfile.tempdir = str(scratch)
    resource.setrlimit(resource.RLIMIT_AS, (_ADDRESS_SPACE_BYTES, _ADDRESS_SPACE_BYTES))
    assert os.statvfs("/").f_flag & os.ST_RDONLY


def _mount(source: str, target: str, kind: str, flags: int, options: str = "") -> None:
    texts = map(os.fsencode, (source, target, kind))
    _checked(_libc.mount(*texts, ctypes.c_ulong(flags), options.encode()))


def _change_mounts(path: str, *, add: int = 0, remove: int = 0) -> None:
    change = struct.pack("=4Q", add, remove, 0, 0)  # struct mount_attr
    size = ctypes.c_size_t(len(change))
    _checked(_libc.syscall(_MOUNT_SETATTR, _AT_FDCWD, os.fsencode(path), _AT_RECURSIVE, change, size))


def _checked(result: int) -> None:
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"cannot make the sandbox, which needs root: {os.strerror(number)}")
