"""Yields the tar archive of a file or folder, while others may change it."""

import errno
import os
import stat
import sys
from collections.abc import Collection, Generator, Iterable, Iterator, Mapping
from dataclasses import dataclass, field

from covey import limits
from covey.errors import FailedPrecondition, Unavailable
from covey.io.linux import is_linux
from covey.io.rooted_paths import is_of_kernel, mount_id

from . import attributes
from .entry import ArchivedKind, ArchiveEntry, padding, shown
from .faults import GONE, naming
from .places import FilePlace, UnopenedFile, close_place, open_for_reading, open_place, place_status
from .tar_headers import END, header

ARCHIVE_READ_BYTES = 512 * 1024  # read from a file, or collected from small ones, before it is sent

_KINDS = {
    stat.S_IFREG: ArchivedKind.FILE,
    stat.S_IFLNK: ArchivedKind.SYMBOLIC_LINK,
    stat.S_IFDIR: ArchivedKind.FOLDER,
    stat.S_IFIFO: ArchivedKind.FIFO,
    stat.S_IFCHR: ArchivedKind.CHARACTER_DEVICE,
    stat.S_IFBLK: ArchivedKind.BLOCK_DEVICE,
}
_PATH_BYTES_MAX = 4095  # of the kernel, so a file with a longer one could not be unpacked
_NOBODY = 65534  # what the kernel shows for an owner that a user namespace lacks
_SECTOR_BYTES = 512  # the unit of st_blocks, whatever the file system's own


@dataclass(slots=True)
class _OpenFolder:
    """A folder that is being packed, and its name in the archive."""

    fd: int
    path: bytes
    device: int
    left: Generator[str, None, None]


@dataclass(slots=True)
class Packing:
    """Packs what `place` is open for (see `open_place`), under `name`.

    With `sparse`, holes of files are left out, which some programs cannot read. With `one_mount`, so is what is mounted
    below. Sockets are always left out, the content of /proc and the like, and files that are gone before their turn, and
    the paths in `without`, such as `db/app.db-wal` below the folder. Those are never opened.

    With `exact`, all extended attributes and holes are kept. Entries are sorted and say nothing of the moment, so the
    same files with the same holes give the same bytes; `digest` compares them whatever their holes. If a file cannot be
    packed as it is, the archive stops there, without its end marker. The absolute paths in `copies` are then packed in
    place of the paths that are their keys, even of those that are gone.
    """

    place: FilePlace
    name: bytes
    sparse: bool = True
    one_mount: bool = False
    exact: bool = False
    without: Collection[str] = ()
    copies: Mapping[str, str] = field(default_factory=dict)
    id_shift: int = 0  # of the owners, in a user namespace
    _links: dict[tuple[int, int], bytes] = field(default_factory=dict)
    _shrunk: bytes = b""

    def pieces(self) -> Generator[bytes, None, None]:
        """Yield the archive in pieces of at most `ARCHIVE_READ_BYTES`, but for headers.

        Raises an error that names the file if one cannot be read. Unless `exact`, one that shrinks meanwhile is filled
        with zeros, and reported at the end.
        """
        stack = list[_OpenFolder]()
        try:
            yield from self._item(self.place, self.name, stack)
            while stack:
                name = next(stack[-1].left, None)
                if name is None:
                    _close(stack.pop())
                    continue
                path = stack[-1].path + os.fsencode(name)
                below = os.fsdecode(path.removeprefix(stack[0].path))
                if below in self.without:
                    continue
                place = self._open(self.copies.get(below, name), stack[-1].fd, path)
                if place is not None:
                    try:
                        yield from self._item(place, path, stack)
                    finally:
                        close_place(place)
            yield END
        finally:
            for each in stack:
                _close(each)
        if self._shrunk:
            raise Unavailable(
                f"{shown(self._shrunk)} shrank while it was copied, so its copy ends with zeros; copy it again"
            )

    def entry(self, place: FilePlace, name: bytes) -> Iterator[bytes]:
        """Yield only one entry: of a folder not its content, and no end marker. Hard links to earlier ones are kept."""
        stack = list[_OpenFolder]()
        try:
            yield from self._item(place, name, stack)
        finally:
            for each in stack:
                _close(each)

    def _open(self, name: str, folder: int, path: bytes) -> FilePlace | None:
        """Open a file for its status only, as opening a device or a fifo can do something. Return None if it is gone."""
        if self.exact and len(path) > _PATH_BYTES_MAX:
            raise FailedPrecondition(
                f"the path {shown(path[:100])}... has more than {_PATH_BYTES_MAX} bytes; move "
                "that file to a shorter path"
            )
        with naming("read", path):
            try:
                return open_place(name, folder)
            except OSError as error:
                # A file server also says ESTALE of all files when it has lost its export.
                if error.errno in ((errno.ENOENT,) if self.exact else GONE):
                    return None
                raise

    def _item(self, place: FilePlace, path: bytes, stack: list[_OpenFolder]) -> Iterator[bytes]:
        """Yield one entry with its data. If it is a folder, put it on the stack."""
        with naming("read", path):
            status = place_status(place)
            kind = _KINDS.get(stat.S_IFMT(status.st_mode))
            if kind is None:
                return
            uid, gid = (
                id - self.id_shift if id >= self.id_shift else _NOBODY
                for id in (status.st_uid, status.st_gid)
            )
            entry = ArchiveEntry(path, kind, stat.S_IMODE(status.st_mode), uid, gid, status.st_mtime_ns)
            if status.st_nlink > 1 and kind is not ArchivedKind.FOLDER:
                first = self._links.setdefault((status.st_dev, status.st_ino), path)
                if first is not path:
                    entry.kind, entry.target = ArchivedKind.HARD_LINK, first
                    yield header(entry)
                    return
            if isinstance(place, UnopenedFile):
                entry.target = place.target
            elif kind is ArchivedKind.FILE:
                if not self._is_left_out(place, is_other_device=False):
                    yield from self._file(place, entry, status)
                return
            elif kind is ArchivedKind.FOLDER:
                self._enter(place, entry, status.st_dev, stack)
            else:
                if self.exact:
                    entry.attributes = attributes.read_all(attributes.path_of(place))
                if kind is ArchivedKind.SYMBOLIC_LINK:
                    entry.target = os.readlink(b"", dir_fd=place)
            if kind in (ArchivedKind.CHARACTER_DEVICE, ArchivedKind.BLOCK_DEVICE):
                entry.device = os.major(status.st_rdev), os.minor(status.st_rdev)
            yield header(entry)

    def _enter(self, place: int, entry: ArchiveEntry, device: int, stack: list[_OpenFolder]) -> None:
        """Complete a folder's entry, and put it on the stack unless its content is left out."""
        if len(stack) >= limits.archive_depth_max and not self.exact:
            raise FailedPrecondition(
                f"{shown(entry.name)} is nested {len(stack)} directories deep, which is the limit; copy it separately"
            )
        entry.name += b"/"
        if stack and self._is_left_out(place, device != stack[-1].device):
            return
        folder = open_for_reading(place)
        stack.append(_OpenFolder(folder, entry.name, device, self._names(folder, entry.name)))
        entry.attributes = self._attributes(folder)

    def _names(self, folder: int, path: bytes) -> Generator[str, None, None]:
        with naming("read", path):
            if self.exact:
                here = os.fsdecode(path.removeprefix(self.name)).strip("/")
                copied = (name for above, name in map(os.path.split, self.copies) if above == here)
                yield from sorted({*os.listdir(folder), *copied}, key=os.fsencode)
                return
            with os.scandir(folder) as entries:
                yield from (each.name for each in entries)

    def _attributes(self, file: int) -> dict[str, bytes]:
        return attributes.read_all(file) if self.exact else attributes.read_portable(file)

    def _is_left_out(self, place: int, is_other_device: bool) -> bool:
        """Return whether the content of a folder is left out, or a file."""
        if self.one_mount and isinstance(self.place, int) and mount_id(place) != mount_id(self.place):
            return True
        return is_other_device and is_of_kernel(place)

    def _file(self, place: int, entry: ArchiveEntry, status: os.stat_result) -> Iterator[bytes]:
        file = open_for_reading(place)
        try:
            entry.size, entry.attributes = status.st_size, self._attributes(file)
            if self.exact:  # the number of blocks can hide small holes
                entry.pieces = _data_pieces(file, entry.size, sys.maxsize)
            elif self.sparse and status.st_blocks * _SECTOR_BYTES < entry.size:
                entry.pieces = _data_pieces(file, entry.size, limits.archive_pieces_max)
            if entry.pieces is not None and os.fstat(file).st_size < entry.size:
                self._has_shrunk(entry)  # what it has lost looks like a hole
            yield header(entry)
            written = 0
            for offset, length in entry.pieces or [(0, entry.size)]:
                written += length
                while length > 0:
                    data = os.pread(file, min(length, ARCHIVE_READ_BYTES), offset)
                    if not data:
                        self._has_shrunk(entry)
                        data = bytes(min(length, ARCHIVE_READ_BYTES))
                    yield data
                    offset, length = offset + len(data), length - len(data)
            if padding(written):
                yield bytes(padding(written))
        finally:
            os.close(file)

    def _has_shrunk(self, entry: ArchiveEntry) -> None:
        if self.exact:
            raise Unavailable(
                f"{shown(entry.name)} shrank while it was read; try again, or stop what writes to it first"
            )
        self._shrunk = self._shrunk or entry.name


def pack_listed(files: Iterable[tuple[str, str]]) -> Generator[bytes, None, None]:
    """Yield an archive of just these paths, each with its name in the archive. Those that are gone are left out.

    It stops with `Unavailable` in a file that shrinks meanwhile, so that no half file is unpacked.
    """
    for path, name in files:
        with naming("read", os.fsencode(path)):
            try:
                place = open_place(path)
            except (FileNotFoundError, NotADirectoryError):
                continue
        try:
            yield from Packing(place, b"", exact=True).entry(place, os.fsencode(name))
        finally:
            close_place(place)
    yield END


def batches(pieces: Generator[bytes, None, None]) -> Generator[bytes, None, None]:
    """Join small pieces, so that a message has many small files. Pieces come before an error that is raised."""
    joined = list[bytes]()
    size = 0
    for piece in pieces:
        if size + len(piece) > ARCHIVE_READ_BYTES and joined:
            yield b"".join(joined)
            joined, size = [], 0
        joined.append(piece)
        size += len(piece)
    if joined:
        yield b"".join(joined)


def _close(folder: _OpenFolder) -> None:
    folder.left.close()
    os.close(folder.fd)


def _data_pieces(file: int, size: int, most: int) -> list[tuple[int, int]] | None:
    """Return where a file has data: offsets and lengths. None if there are too many, or the file system does not tell."""
    if not is_linux():  # a wrong answer would lose data, and only those of Linux are tested
        return None
    found, end = list[tuple[int, int]](), 0
    while end < size and len(found) < most - 1:
        try:
            start = os.lseek(file, end, os.SEEK_DATA)
            end = min(os.lseek(file, start, os.SEEK_HOLE), size)
        except OSError as error:
            if error.errno != errno.ENXIO:  # which means that no data follow
                return None
            return [*found, (size, 0)]
        if start < size:
            found.append((start, end - start))
    if end < size or found in ([], [(0, size)]):
        return None
    return [*found, (size, 0)]  # GNU tar takes the file's size from the last piece
