"""Walks and removes directory trees, whatever a container has put into them.

The standard library's functions recurse, keep a descriptor for each level, or use paths that may exceed PATH_MAX. These
open one name at a time, and go back up through `..`, as fts(3) does. They open only directories, never follow a
symbolic link, and do not enter what is mounted below the top. They block.
"""

import errno
import os
import stat
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field

from .linux import is_linux
from .rooted_paths import mount_id

_FLAGS = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC
_GONE = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENODEV)  # the last is for a cgroup
_PATH_CHARS = 300  # of a path in an error


@dataclass(slots=True)
class WalkedFolder:
    """A directory of a walk. `fd` and `path` are valid only until the walk continues.

    `files` has the names of everything but directories. In a bottom-up walk, `mounts` has those `folders` that were not
    entered because something is mounted on them.
    """

    fd: int
    status: os.stat_result
    _names: list[str]  # shared by the whole walk: a path for each level would need quadratic memory
    folders: list[str] = field(default_factory=list)
    files: list[str] = field(default_factory=list)
    mounts: tuple[str, ...] = ()

    @property
    def path(self) -> str:
        """The path from the top; empty for the top itself. It may be too long for system calls."""
        return "/".join(self._names)


def walk_tree(
    top: str | os.PathLike[str],
    *,
    dir_fd: int | None = None,
    bottom_up: bool = False,
    cross_mounts: bool = False,
    on_error: Callable[[OSError], None] | None = None,
) -> Iterator[WalkedFolder]:
    """Yield `top` and the directories below it, parents first unless `bottom_up`.

    Directories that are missing, or vanish meanwhile, are skipped. Other errors are raised, or passed to `on_error`.
    """
    walk = _TreeWalk(dir_fd, cross_mounts)
    name: str | None = os.fspath(top)
    try:
        while True:
            if name is None:
                if bottom_up:
                    yield walk.levels[-1][0]
                walk.ascend()
            else:
                try:
                    if walk.descend(name) and not bottom_up:
                        yield walk.levels[-1][0]
                except OSError as error:
                    if on_error is None:
                        raise
                    on_error(error)
            if not walk.levels:
                return
            name = next(walk.levels[-1][1], None)
    finally:
        walk.close()


class _TreeWalk:
    """The directories from the top to the current one, each with the names left to visit. Only those two are open."""

    def __init__(self, dir_fd: int | None, cross_mounts: bool) -> None:
        self.levels = list[tuple[WalkedFolder, Iterator[str]]]()
        self._names = list[str]()
        self._dir_fd, self._cross_mounts = dir_fd, cross_mounts
        self._mount: bytes | int | None = None

    def descend(self, name: str) -> bool:
        parent = self.levels[-1][0] if self.levels else None
        if (fd := self._open(name, parent)) < 0:
            return False
        try:
            folder = WalkedFolder(fd, os.fstat(fd), self._names)
            with os.scandir(fd) as entries:
                for each in entries:
                    (folder.folders if each.is_dir(follow_symlinks=False) else folder.files).append(each.name)
        except OSError as error:
            os.close(fd)
            if error.errno in _GONE:
                return False
            raise
        if parent is not None:
            self._release(parent)
            self._names.append(name)
        self.levels.append((folder, iter(folder.folders)))
        return True

    def ascend(self) -> None:
        child, _ = self.levels.pop()
        del self._names[-1:]
        try:
            if len(self.levels) > 1 and not self._reopen_from_below(child):
                self._reopen_from_top()
        finally:
            os.close(child.fd)

    def _reopen_from_below(self, child: WalkedFolder) -> bool:
        """Return False if the child was moved, so that its `..` may be outside the tree."""
        folder = self.levels[-1][0]
        try:
            folder.fd = os.open("..", _FLAGS, dir_fd=child.fd)
        except OSError:
            return False
        if not os.path.samestat(os.fstat(folder.fd), folder.status):
            self._release(folder)
        return folder.fd >= 0

    def _reopen_from_top(self) -> None:
        """Go down by the same names, as far as they still exist."""
        for depth, name in enumerate(self._names):
            parent, folder = self.levels[depth][0], self.levels[depth + 1][0]
            folder.fd = self._open(name, parent)
            if folder.fd < 0:
                del self.levels[depth + 1 :], self._names[depth:]
                return
            self._release(parent)

    def _open(self, name: str, parent: WalkedFolder | None) -> int:
        """Return -1 if there is no such directory in the tree."""
        try:
            fd = os.open(name, _FLAGS, dir_fd=parent.fd if parent else self._dir_fd)
        except OSError as error:
            if error.errno in _GONE:
                return -1
            raise
        try:
            if parent is None or self._cross_mounts or self._is_on_top_mount(fd):
                return os.dup(fd)
            parent.mounts += (name,)
            return -1
        finally:
            os.close(fd)

    def _is_on_top_mount(self, fd: int) -> bool:
        if self._mount is None:
            self._mount = _mount_of(self.levels[0][0].fd)
        return _mount_of(fd) == self._mount

    def _release(self, folder: WalkedFolder) -> None:
        if folder is not self.levels[0][0]:
            fd, folder.fd = folder.fd, -1
            os.close(fd)

    def close(self) -> None:
        for folder, _ in self.levels:
            if folder.fd >= 0:
                os.close(folder.fd)


def _mount_of(fd: int) -> bytes | int:
    return mount_id(fd) if is_linux() else os.fstat(fd).st_dev


def remove_tree(
    top: str | os.PathLike[str], *, dir_fd: int | None = None, cross_mounts: bool = False
) -> None:
    """Remove a file, or a directory with its content, like `rm -rf --one-file-system`. It may be missing.

    Removes all that it can, and then raises the first `OSError`: EBUSY for a mount point, EPERM for an immutable file.
    """
    failures = list[OSError]()

    def remove(call: Callable[..., None], name: str, folder: WalkedFolder) -> None:
        try:
            if name in folder.mounts:  # rmdir would detach a mount of another namespace
                raise OSError(errno.EBUSY, os.strerror(errno.EBUSY))
            call(name, dir_fd=folder.fd)
        except OSError as error:
            if not failures and error.errno != errno.ENOENT:
                below = os.path.join(folder.path, name)
                below = below if len(below) <= _PATH_CHARS else f"...{below[-_PATH_CHARS:]}"
                failures.append(OSError(error.errno, error.strerror, os.path.join(top, below)))

    for folder in walk_tree(
        top, dir_fd=dir_fd, bottom_up=True, cross_mounts=cross_mounts, on_error=failures.append
    ):
        for name in folder.files:
            remove(os.unlink, name, folder)
        for name in folder.folders:
            remove(os.rmdir, name, folder)
    try:
        (os.rmdir if stat.S_ISDIR(os.lstat(top, dir_fd=dir_fd).st_mode) else os.unlink)(top, dir_fd=dir_fd)
    except OSError as error:
        if error.errno != errno.ENOENT:
            raise (failures[0] if failures else error) from None


def remove_folders(top: str | os.PathLike[str]) -> bool:
    """Remove only the directories of a tree, as cgroups require. Returns whether the tree is gone."""
    for folder in walk_tree(top, bottom_up=True):
        for name in folder.folders:
            with suppress(OSError):
                os.rmdir(name, dir_fd=folder.fd)
    with suppress(OSError):
        os.rmdir(top)
    return not os.path.exists(top)


def tree_size(top: str | os.PathLike[str]) -> int:
    """Return the bytes of the files below a directory. Hard links count once."""
    total, seen = 0, set[int]()
    for folder in walk_tree(top):
        for name in folder.files:
            try:
                status = os.lstat(name, dir_fd=folder.fd)
            except FileNotFoundError:
                continue
            if status.st_ino not in seen:
                total += status.st_size
            if status.st_nlink > 1:
                seen.add(status.st_ino)
    return total
