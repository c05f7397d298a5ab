"""Finds and removes the mounts of a node when it loses power."""

import ctypes
import errno
import os
import re
from pathlib import Path

_MNT_DETACH = 2
_rounds_max = 100  # mounts on top of each other at one path
_libc = ctypes.CDLL(None, use_errno=True)


def _unescaped(text: str) -> str:
    return re.sub(r"\\([0-7]{3})", lambda match: chr(int(match.group(1), 8)), text)


def mounted_under(root: Path) -> list[Path]:
    """Return all mount points at and below `root`, in the order in which they must be unmounted."""
    points = []
    for line in os.fsdecode(Path("/proc/self/mountinfo").read_bytes()).split("\n")[:-1]:
        point = Path(_unescaped(line.split(" ")[4]))
        if point == root or root in point.parents:
            points.append(point)
    return points[::-1]


def unmount(point: Path) -> None:
    """Unmount everything at `point`, which may have several mounts or none."""
    for _ in range(_rounds_max):
        if _libc.umount2(str(point).encode(), _MNT_DETACH) == 0:
            continue
        number = ctypes.get_errno()
        if number in (errno.EINVAL, errno.ENOENT):
            return
        raise OSError(number, f"unmount {point}: {os.strerror(number)}")


def unmount_under(root: Path) -> None:
    """Unmount everything at and below `root`."""
    for point in mounted_under(root):
        unmount(point)
