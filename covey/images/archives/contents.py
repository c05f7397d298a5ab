"""The files of a tar archive or of a folder, by their names. It blocks."""

import os
import posixpath
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple, Protocol

from covey import limits
from covey.archives.compression import is_compressed
from covey.archives.entry import BLOCK_BYTES, ArchivedKind, ArchiveEntry, padding, shown
from covey.archives.tar_reader import ArchiveInput, TarReader
from covey.errors import InvalidArgument

_FILES_MAX = 20_000  # an image has three for each layer at most
_LINKS_MAX = 8  # that lead to each other

_ZIP_HEADS = (b"PK\x03\x04", b"PK\x05\x06")

_EXPORTED = "If it has a container's files (`docker export`), use `docker import`, or build FROM scratch with ADD FILE /"
NO_IMAGES = (
    "this is not an image archive: it has neither manifest.json nor index.json. Make one with `docker save`. "
    + _EXPORTED
)


class Extent(NamedTuple):
    """So many bytes of an open file."""

    fd: int
    offset: int
    size: int

    def read(self, start: int, most: int) -> bytes:
        """Return a part of them."""
        wanted = min(most, self.size - start)
        try:
            data = os.pread(self.fd, wanted, self.offset + start)
        except OSError as error:
            raise InvalidArgument(f"cannot read the archive: {error.strerror}") from error
        if len(data) != wanted:
            raise InvalidArgument("the archive shrank while it was read; load it again")
        return data

    def pieces(self) -> Iterator[bytes]:
        """Yield all of them."""
        for start in range(0, self.size, limits.archive_message_bytes):
            yield self.read(start, limits.archive_message_bytes)


class Contents(Protocol):
    """Files by their names."""

    def find(self, name: str) -> Extent | None:
        """Return a file, if it is there. Raises `InvalidArgument` if the name leads outside."""
        ...


class FolderContents:
    """The files below a folder, to which links may lead as in an archive. They stay open until `opened` is closed."""

    def __init__(self, folder: Path, opened: ExitStack) -> None:
        self._folder, self._opened = Path(os.path.realpath(folder)), opened
        self._found = dict[str, Extent]()

    def find(self, name: str) -> Extent | None:
        """See `Contents.find`."""
        path = Path(os.path.realpath(self._folder / _inside(name)))
        if not path.is_relative_to(self._folder):
            raise InvalidArgument(
                f"{name[:200]!r} is a link to {str(path)[:200]!r}, which is outside of the folder; if that file belongs "
                "to the image, copy the folder with `cp -rL`, and load the copy"
            )
        try:
            if name not in self._found and path.is_file():
                fd = self._opened.enter_context(path.open("rb")).fileno()
                self._found[name] = Extent(fd, 0, os.fstat(fd).st_size)
        except OSError as error:
            raise InvalidArgument(f"cannot read {path}: {error.strerror}") from error
        return self._found.get(name)


class TarContents:
    """The files of an uncompressed archive. Making it reads all headers, and refuses an archive that is cut."""

    def __init__(self, archive: Extent) -> None:
        self._files = dict[str, Extent | str]()  # a link is the name to which it leads
        _refuse_other_formats(archive.read(0, BLOCK_BYTES))
        for number, (entry, offset) in enumerate(tar_entries(archive)):
            if number > _FILES_MAX:
                raise InvalidArgument(
                    f"the archive has more than {_FILES_MAX} files, and no more are read; save fewer images at "
                    f"once. {_EXPORTED}"
                )
            name, target = _inside(shown(entry.name).lstrip("/")), shown(entry.target)
            if entry.pieces is not None:
                raise InvalidArgument(f"{name} is a sparse file; make the archive without tar's --sparse")
            if entry.kind is ArchivedKind.FILE:
                self._files[name] = Extent(archive.fd, archive.offset + offset, entry.size)
            elif entry.kind is ArchivedKind.SYMBOLIC_LINK:
                self._files[name] = posixpath.join(posixpath.dirname(name), target)
            elif entry.kind is ArchivedKind.HARD_LINK:
                self._files[name] = target

    def find(self, name: str) -> Extent | None:
        """See `Contents.find`. Docker has a link in place of a layer that it has written already."""
        for _ in range(_LINKS_MAX):
            found = self._files.get(_inside(name))
            if not isinstance(found, str):
                return found
            name = found
        return None


def _refuse_other_formats(head: bytes) -> None:
    """Name what people take for a tar archive. A small one would seem to be cut."""
    if head.startswith(_ZIP_HEADS):
        raise InvalidArgument("this is a zip archive, not a tar archive; unzip it, and load its contents")
    if is_compressed(head):
        raise InvalidArgument("the archive is compressed twice; unpack it once, and load the result")


def _inside(name: str) -> str:
    path = posixpath.normpath(name)
    if path.partition("/")[0] in ("", "..") or "\0" in path:
        raise InvalidArgument(
            f"the archive names {name[:200]!r}, which is outside of it; save the image again"
        )
    return path


def tar_entries(archive: Extent) -> Iterator[tuple[ArchiveEntry, int]]:
    """Yield each entry and where its data begin. Only headers are read."""
    reader, at = TarReader(ArchiveInput(), exact=True), 0
    while True:
        steps, begun = reader.next(), at
        try:
            while at - begun <= limits.archive_header_bytes_max:
                next(steps)
                block = archive.read(at, BLOCK_BYTES)
                reader.input.add(block)
                at += len(block)
        except StopIteration as done:
            entry: ArchiveEntry | None = done.value
        else:
            raise InvalidArgument(
                "the archive is damaged (it has nothing but zeros or a header for 1 MB); make it again"
            )
        if entry is None:
            return
        size = entry.size if entry.kind is ArchivedKind.FILE else 0
        if entry.pieces is None and at + size + padding(size) > archive.size:
            raise InvalidArgument(
                f"the archive ends in the middle of {shown(entry.name)}, so it is incomplete; copy or save it again"
            )
        yield entry, at
        size = size if entry.pieces is None else sum(length for _, length in entry.pieces)
        at += size + padding(size)
