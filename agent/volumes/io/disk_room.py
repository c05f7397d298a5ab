"""Measures how much space a disk lacks, and how much the deletion of a folder would free. All of it blocks."""

import os
import time
from contextlib import suppress
from pathlib import Path

from agent.volumes.node_trash import Space
from covey.io.trees import walk_tree

from .subvolumes import is_subvolume

_MARGIN = Space(256 * 1024 * 1024, 16_384)  # with less than this free, a disk is almost full
_MARGIN_SHARE = 16  # on a small disk, with less than 1/16


def shortage(directory: Path, high_percent: int = 100, size: int = 0) -> Space:
    """What must be freed so that, after `size` more bytes, a disk is neither above `high_percent` nor almost full."""
    try:
        disk = os.statvfs(directory)
    except OSError:  # the disk is gone or has failed, so deleting would not help
        return Space()

    def lacking(total: int, free: int, margin: int) -> int:
        wanted = max(total - total * high_percent // 100, min(margin, total // _MARGIN_SHARE))
        return max(wanted - free, 0) if total else 0  # btrfs has no total of inodes

    return Space(
        lacking(disk.f_blocks * disk.f_frsize, disk.f_bavail * disk.f_frsize - size, _MARGIN.bytes),
        lacking(disk.f_files, disk.f_favail, _MARGIN.inodes),
    )


def shortage_text(directory: Path, lacking: Space) -> str:
    """Say how full a disk is."""
    disk = os.statvfs(directory)
    if lacking.bytes:
        return f"the disk is {100 - disk.f_bavail * 100 // disk.f_blocks} % full"
    return f"{100 - disk.f_favail * 100 // disk.f_files} % of the disk's inodes are in use"


def disk_of(path: Path) -> int | None:
    """The device of a path; None if it is gone or has failed. A subvolume has that of its parent."""
    with suppress(OSError):
        return (path.parent if is_subvolume(path) else path).stat().st_dev
    return None


def space_of(top: Path, deadline: float) -> Space | None:
    """What a folder takes. None if it cannot be read, or not before the monotonic `deadline`."""
    blocks, inodes, linked = 0, 0, set[int]()
    try:
        for folder in walk_tree(top):
            for name in (".", *folder.files):
                if time.monotonic() > deadline:
                    return None
                with suppress(FileNotFoundError):
                    status = os.lstat(name, dir_fd=folder.fd)
                    if status.st_ino not in linked:
                        blocks, inodes = blocks + status.st_blocks, inodes + 1
                    if status.st_nlink > 1:
                        linked.add(status.st_ino)
    except OSError:
        return None
    return Space(blocks * 512, inodes)
