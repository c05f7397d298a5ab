"""Lists and packs how a container's writable layer differs from its image. It blocks: call it in a thread.

overlayfs marks a deleted file by a character device with the number 0, and a directory that hides those below it by an
extended attribute (kernel `Documentation/filesystems/overlayfs.rst`). No symbolic link is followed.
"""

import errno
import os
import stat
from collections.abc import Collection, Generator, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from agent.runtime.oci.spec import INIT_TARGET
from agent.runtime.runtime import ChangeKind, FileChange
from agent.volumes.io.whiteouts import is_whiteout
from covey.archives import attributes
from covey.archives.entry import ArchivedKind, ArchiveEntry
from covey.archives.faults import naming
from covey.archives.packing import Packing
from covey.archives.tar_headers import END, header
from covey.errors import FailedPrecondition
from covey.io.rooted_paths import open_below
from covey.io.trees import walk_tree

# What the OCI runtime makes to mount something on it.
_MOUNT_POINTS = {"/dev", "/proc", "/sys", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf", INIT_TARGET}
_PATH_BYTES_MAX = 4095  # without a limit, the list would grow with the square of the depth
_PARTIAL_COPIES = {
    "trusted.overlay.metacopy",
    "trusted.overlay.redirect",
}  # their content is in a lower layer


def layer_changes(upper: Path, layers: Sequence[str]) -> list[FileChange]:
    """Compare a layer with those below it, the topmost first. The result is ordered by path."""
    found = sorted(each for each in _walk(upper, layers) if each.path not in _MOUNT_POINTS)
    only_for_mounts = {os.path.dirname(each) for each in _MOUNT_POINTS} - {
        os.path.dirname(c.path) for c in found
    }
    return [each for each in found if each.path not in only_for_mounts or _differs(each.path, upper, layers)]


def _differs(path: str, upper: Path, layers: Sequence[str]) -> bool:
    """Tell whether the parent of a mount point has another type, mode or owner than the OCI runtime left it with."""
    below, expected = layers, (stat.S_IFDIR | 0o755, 0, 0)
    for name in path[1:].split("/"):
        below = _look_up(name, below) or ()
    if below:
        status = os.lstat(below[0])
        expected = (status.st_mode, status.st_uid, status.st_gid)
    try:
        status = os.lstat(upper / path[1:])
    except FileNotFoundError:  # the container has deleted it
        return True
    return (status.st_mode, status.st_uid, status.st_gid) != expected


def has_written_files(upper: Path, mount_points: Collection[str]) -> bool:
    """Tell whether a layer has anything except directories, whiteouts, and the empty files that mounts have covered."""
    covered = {
        os.path.basename(each) for each in (*_MOUNT_POINTS, *mount_points)
    }  # their paths may have links
    for folder in walk_tree(upper):
        for name in folder.files:
            with suppress(FileNotFoundError):  # the container has just deleted it
                status = os.lstat(name, dir_fd=folder.fd)
                if status.st_size or not (name in covered or is_whiteout(status)):
                    return True
    return False


def pack_changes(upper: Path, changes: Sequence[FileChange]) -> Generator[bytes, None, None]:
    """Yield the changes as an OCI layer, in which an empty file `.wh.NAME` stands for a deleted one.

    The files come from the layer itself, so nothing that is mounted in the container gets into it, such as a secret.
    """
    with naming("read", os.fsencode(upper)):
        root = os.open(upper, os.O_PATH | os.O_DIRECTORY)
    try:
        packing = Packing(root, b"", sparse=False)
        for path, kind in changes:
            if kind is ChangeKind.DELETED:
                folder, name = os.path.split(os.fsencode(path[1:]))
                yield header(ArchiveEntry(os.path.join(folder, b".wh." + name), ArchivedKind.FILE))
            else:
                yield from _pack_file(packing, root, path)
        yield END
    finally:
        os.close(root)


def _pack_file(packing: Packing, root: int, path: str) -> Iterator[bytes]:
    with naming("read", os.fsencode(path)):
        try:
            place = open_below(root, path, os.O_PATH | os.O_NOFOLLOW)
        except (FileNotFoundError, NotADirectoryError):
            return  # a container that is not paused has just deleted it
    try:
        if _PARTIAL_COPIES.intersection(attributes.names(attributes.path_of(place))):
            raise FailedPrecondition(
                f"cannot commit {path!r}: this host's overlayfs uses metacopy or redirect_dir; use "
                "`docker export CONTAINER | docker import - NAME`"
            )
        yield from packing.entry(place, os.fsencode(path[1:]))
    finally:
        os.close(place)


def _walk(upper: Path, layers: Sequence[str]) -> Iterator[FileChange]:
    # For each directory: those of the image that have its path, and whether a parent hides their files.
    waiting = {"": (layers, False)}
    for folder in walk_tree(upper):
        path, folders, files, fd = f"/{folder.path}".rstrip("/"), folder.folders, folder.files, folder.fd
        if len(os.fsencode(path)) > _PATH_BYTES_MAX:
            raise _too_long(path)
        below, hidden = waiting.pop(path)
        hidden = hidden or _is_opaque(fd)
        for name in (*folders, *files):
            in_image = _look_up(name, below)
            waiting[f"{path}/{name}"] = (in_image or (), hidden)
            with suppress(FileNotFoundError):  # the container has just deleted it
                kind = ChangeKind.ADDED if in_image is None else ChangeKind.CHANGED
                yield FileChange(
                    f"{path}/{name}", ChangeKind.DELETED if is_whiteout(os.lstat(name, dir_fd=fd)) else kind
                )
        if hidden:
            for name in {name for each in below for name in os.listdir(each)} - {*folders, *files}:
                if _look_up(name, below) is not None:
                    yield FileChange(f"{path}/{name}", ChangeKind.DELETED)


def _too_long(path: str) -> FailedPrecondition:
    return FailedPrecondition(
        f"cannot list the changes: the path {path[:200]!r}... is longer than {_PATH_BYTES_MAX} bytes; "
        "move or remove that directory"
    )


def _look_up(name: str, directories: Sequence[str]) -> list[str] | None:
    """Return the directories that make up an entry of these: none for a file, and None if there is no such entry."""
    found = list[str]()
    for path in (os.path.join(each, name) for each in directories):
        try:
            status = os.lstat(path)
        except FileNotFoundError:
            continue
        except OSError as error:
            if error.errno == errno.ENAMETOOLONG:
                raise _too_long(path) from None
            raise
        if not stat.S_ISDIR(status.st_mode):
            return found or (None if is_whiteout(status) else [])
        found.append(path)
        if _is_opaque(path):
            break
    return found or None


def _is_opaque(directory: str | int) -> bool:
    name = "trusted.overlay.opaque"
    return name in os.listxattr(directory) and os.getxattr(directory, name) == b"y"
