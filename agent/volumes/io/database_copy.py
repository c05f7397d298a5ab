"""Finds the databases in a volume, and keeps a local copy of their files up to date. All of it blocks.

Tasks change the volume meanwhile, so nothing here follows a link, or opens what is not a regular file.
"""

import errno
import fcntl
import os
import posixpath
import stat
import threading
import time
from collections.abc import Collection, Iterator, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from covey.archives import attributes
from covey.io.rooted_paths import open_below
from covey.io.trees import remove_tree, walk_tree
from covey.model.database_files import SQLITE_HEADER, SQLITE_LOGS, database_with, is_split

from .disk_room import shortage

TOP = "."
_SQLITE_PAGE_BYTES_MIN = 512
_JOURNALS = (*SQLITE_LOGS, "-shm")
_PIECE_BYTES = 256 * 1024
_READ = os.O_RDONLY | os.O_NOATIME | os.O_CLOEXEC
_FICLONE = 0x40049409
_SETTLED_NS = 2 * 10**9  # change times are coarse, and are set before a write has ended
_GONE = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP)


class Stopped(Exception):
    """The work was told to stop."""


class FoundDatabase(NamedTuple):
    """The directory of a server, or an SQLite file, by its `path` in the volume. `paths` has the journals too."""

    title: str
    path: str
    paths: Sequence[str]
    is_split: bool = False


def find_databases(volume: Path, without: Collection[str], stop: threading.Event) -> list[FoundDatabase]:
    """Search all of a volume but the paths `without`."""
    found = list[FoundDatabase]()
    for folder in walk_tree(f"{volume}/."):
        _check(stop)
        here = folder.path
        if without:
            for listing in (folder.folders, folder.files):
                listing[:] = [each for each in listing if posixpath.join(here, each) not in without]
        above = posixpath.basename(here)
        if title := database_with([f"{above}/{each}" for each in (*folder.folders, *folder.files)]):
            paths = [here or TOP]
            found.append(FoundDatabase(title, paths[0], paths, is_split(title, _upper_paths(folder.fd))))
            folder.folders.clear()
            continue
        names = set(folder.files)
        for name in folder.files:
            if _is_sqlite(folder.fd, name, names):
                path = posixpath.join(here, name)
                found.append(FoundDatabase("SQLite", path, [path + each for each in ("", *_JOURNALS)]))
    return found


def _upper_paths(directory: int) -> list[str]:
    found = list[str]()
    for folder in walk_tree(".", dir_fd=directory):
        found += (posixpath.join(folder.path, each) for each in (*folder.folders, *folder.files))
        if folder.path:
            folder.folders.clear()
    return found


def _is_sqlite(folder: int, name: str, beside: Collection[str]) -> bool:
    """An encrypted file has no header, but its log shows what it is."""
    with suppress(FileNotFoundError):
        status = os.lstat(name, dir_fd=folder)
        if not stat.S_ISREG(status.st_mode) or status.st_size % _SQLITE_PAGE_BYTES_MIN:
            return False
        if any(name + each in beside for each in _JOURNALS):
            return True
        with ExitStack() as opened:
            file = _readable(opened, _closing(opened, _place(folder, name)))
            return file is not None and os.pread(file, len(SQLITE_HEADER), 0) == SQLITE_HEADER
    return False


class _Version(NamedTuple):
    inode: int
    changed_ns: int


class DatabaseCopy:
    """A copy of some `paths` of a volume, at the same paths in `target`. Its methods raise `OSError` and `Stopped`.

    If no file differs from its version in the copy, the copy is of one moment: the end of the last `update`.
    """

    def __init__(self, volume: Path, paths: Sequence[str], target: Path, stop: threading.Event) -> None:
        self._volume, self._target, self._stop = volume, target, stop
        named = set(paths)  # one inside another could be reached through a link that was copied
        self.paths = sorted(e for e in named if named.isdisjoint(map(str, PurePosixPath(e).parents)))
        self._versions = dict[str, _Version]()
        self._unsettled = set[str]()  # they may have changed again without a new version
        self._has_room = False

    def update(self, *, is_frozen: bool = False) -> None:
        """Copy what has changed. `is_frozen` says that nothing writes meanwhile, and that no update follows."""
        earlier, self._versions = self._versions, {}
        folders = list[tuple[Path, os.stat_result]]()
        for path, place, status in self._entries():
            self._versions[path] = version = _Version(status.st_ino, status.st_ctime_ns)
            if stat.S_ISDIR(status.st_mode):
                folders.append((self._target / path, status))
            if earlier.pop(path, None) != version or path in self._unsettled:
                self._copy(path, place, status, is_frozen=is_frozen)
        for path in earlier:
            # Below what is a link by now, the path would lead elsewhere.
            with ExitStack() as opened:
                if (above := _folder_below(opened, self._target, posixpath.dirname(path))) is not None:
                    remove_tree(posixpath.basename(path), dir_fd=above)
        for folder, status in folders:
            os.utime(folder, ns=(status.st_atime_ns, status.st_mtime_ns))

    def is_current(self) -> bool:
        """Tell whether nothing has changed since it was copied."""
        now = {path: _Version(status.st_ino, status.st_ctime_ns) for path, _, status in self._entries()}
        return now == self._versions and self._unsettled.isdisjoint(now)

    def _entries(self) -> Iterator[tuple[str, int, os.stat_result]]:
        """Yield the path, a descriptor with `O_PATH` and the status of everything, each folder before its content."""
        for top in self.paths:
            above, name = posixpath.split(top)
            with ExitStack() as opened:
                if (parent := _folder_below(opened, self._volume, above)) is None:
                    continue
                (self._target / above).mkdir(parents=True, exist_ok=True)
                yield from self._entry(top, parent, name)
                for folder in walk_tree(name, dir_fd=parent):
                    here = posixpath.normpath(posixpath.join(top, folder.path))
                    yield here, folder.fd, folder.status
                    for each in folder.files:
                        path = posixpath.normpath(posixpath.join(here, each))
                        yield from self._entry(path, folder.fd, each)

    def _entry(self, path: str, folder: int, name: str) -> Iterator[tuple[str, int, os.stat_result]]:
        _check(self._stop)
        try:
            place = _place(folder, name)
        except FileNotFoundError:
            return
        try:
            status = os.fstat(place)
            if not (stat.S_ISDIR(status.st_mode) or stat.S_ISSOCK(status.st_mode)):
                yield path, place, status
        finally:
            os.close(place)

    def _copy(self, path: str, place: int, status: os.stat_result, *, is_frozen: bool) -> None:
        copy, kind = self._target / path, stat.S_IFMT(status.st_mode)
        is_settled = is_frozen or status.st_ctime_ns < time.time_ns() - _SETTLED_NS
        (self._unsettled.discard if is_settled else self._unsettled.add)(path)
        with suppress(FileNotFoundError):
            if stat.S_IFMT(copy.lstat().st_mode) != kind or kind not in (stat.S_IFDIR, stat.S_IFREG):
                remove_tree(copy)
        if kind == stat.S_IFDIR:
            copy.mkdir(exist_ok=True)
        elif kind == stat.S_IFREG:
            self._copy_content(place, copy, flush=is_settled and not is_frozen)
        elif kind == stat.S_IFLNK:
            copy.symlink_to(os.readlink("", dir_fd=place))
        else:
            os.mknod(copy, status.st_mode, status.st_rdev)
        os.chown(copy, status.st_uid, status.st_gid, follow_symlinks=False)
        if kind != stat.S_IFLNK:
            found = attributes.read_all(attributes.path_of(place))
            for name in set(attributes.read_all(str(copy))) - set(found):
                os.removexattr(copy, name)
            attributes.set_all(str(copy), found)
            copy.chmod(stat.S_IMODE(status.st_mode))
        os.utime(copy, ns=(status.st_atime_ns, status.st_mtime_ns), follow_symlinks=False)

    def _copy_content(self, place: int, copy: Path, *, flush: bool) -> None:
        """Share the blocks if the file system can. Otherwise write only the pieces that differ, which keeps holes."""
        with ExitStack() as opened:
            source = _closing(opened, os.open(attributes.path_of(place), _READ))
            target = _closing(opened, os.open(copy, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600))
            if flush:  # a write through mmap(2) gives a new change time only if its page is clean
                os.fdatasync(source)
            size = os.fstat(source).st_size
            os.ftruncate(target, size)
            with suppress(OSError):
                fcntl.ioctl(target, _FICLONE, source)
                return
            self._require_room()
            for at in range(0, size, _PIECE_BYTES):
                _check(self._stop)
                piece = os.pread(source, _PIECE_BYTES, at)
                if piece != os.pread(target, _PIECE_BYTES, at) and os.pwrite(target, piece, at) < len(piece):
                    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def _require_room(self) -> None:
        """Refuse a copy that would leave the databases themselves without space."""
        if not self._has_room:
            size = sum(each.st_blocks * 512 for _, _, each in self._entries())
            if shortage(self._target, size=size).bytes:
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
            self._has_room = True


def _check(stop: threading.Event) -> None:
    if stop.is_set():
        raise Stopped


def _closing(opened: ExitStack, fd: int) -> int:
    opened.callback(os.close, fd)
    return fd


def _place(folder: int, name: str) -> int:
    return os.open(name, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=folder)


def _readable(opened: ExitStack, place: int) -> int | None:
    if not stat.S_ISREG(os.fstat(place).st_mode):
        return None
    return _closing(opened, os.open(attributes.path_of(place), _READ))


def _folder_below(opened: ExitStack, top: Path, path: str) -> int | None:
    """Open a folder that is reached without links; None if there is none."""
    root = _closing(opened, os.open(top, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC))
    try:
        return _closing(opened, open_below(root, path or TOP, os.O_PATH | os.O_DIRECTORY, follow_links=False))
    except OSError as error:
        if error.errno not in _GONE:
            raise
        return None
