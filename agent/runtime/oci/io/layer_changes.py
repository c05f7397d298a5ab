"""Lists how a container's writable layer differs from its image. It blocks: call it in a thread.

overlayfs marks a deleted file by a character device with the number 0, and a directory that hides those below it by an
extended attribute (kernel `Documentation/filesystems/overlayfs.rst`). No symbolic link is followed.
"""

import os
import stat
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from agent.runtime.oci.spec import INIT_TARGET
from agent.runtime.runtime import ChangeKind, FileChange

# What the OCI runtime makes to mount something on it.
_MOUNT_POINTS = {"/dev", "/proc", "/sys", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf", INIT_TARGET}


def layer_changes(upper: Path, layers: Sequence[str]) -> list[FileChange]:
    """Compare a layer with those below it, the topmost first. The result is ordered by path."""
    found = sorted(each for each in _walk(upper, layers) if each.path not in _MOUNT_POINTS)
    only_for_mounts = {os.path.dirname(each) for each in _MOUNT_POINTS} - {
        os.path.dirname(c.path) for c in found
    }
    return [each for each in found if each.path not in only_for_mounts or each.kind is ChangeKind.DELETED]


def _walk(upper: Path, layers: Sequence[str]) -> Iterator[FileChange]:
    # For each directory: those of the image that have its path, and whether a parent hides their files.
    waiting = {"": (layers, False)}
    for place, folders, files, fd in os.fwalk(upper):
        path = str(place).removeprefix(str(upper))
        below, hidden = waiting.pop(path)
        hidden = hidden or _is_opaque(fd)
        for name in (*folders, *files):
            in_image = _look_up(name, below)
            waiting[f"{path}/{name}"] = (in_image or (), hidden)
            with suppress(FileNotFoundError):  # the container has just deleted it
                kind = ChangeKind.ADDED if in_image is None else ChangeKind.CHANGED
                yield FileChange(
                    f"{path}/{name}", ChangeKind.DELETED if _is_whiteout(os.lstat(name, dir_fd=fd)) else kind
                )
        if hidden:
            for name in {name for each in below for name in os.listdir(each)} - {*folders, *files}:
                if _look_up(name, below) is not None:
                    yield FileChange(f"{path}/{name}", ChangeKind.DELETED)


def _look_up(name: str, directories: Sequence[str]) -> list[str] | None:
    """Return the directories that make up an entry of these: none for a file, and None if there is no such entry."""
    found = list[str]()
    for path in (os.path.join(each, name) for each in directories):
        try:
            status = os.lstat(path)
        except FileNotFoundError:
            continue
        if not stat.S_ISDIR(status.st_mode):
            return found or (None if _is_whiteout(status) else [])
        found.append(path)
        if _is_opaque(path):
            break
    return found or None


def _is_whiteout(status: os.stat_result) -> bool:
    return stat.S_ISCHR(status.st_mode) and status.st_rdev == 0


def _is_opaque(directory: str | int) -> bool:
    name = "trusted.overlay.opaque"
    return name in os.listxattr(directory) and os.getxattr(directory, name) == b"y"
