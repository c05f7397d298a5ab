"""Takes a tar archive apart while it streams, and puts it together again. Nothing is written to a disk."""

from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from dataclasses import replace

from covey import limits
from covey.archives.entry import ArchivedKind, ArchiveEntry, padding
from covey.archives.tar_headers import END, header
from covey.archives.tar_reader import ArchiveInput, Steps, TarReader

Pieces = AsyncGenerator[bytes, None]
ArchiveParts = AsyncGenerator[ArchiveEntry | bytes, None]
"""Each entry of an archive, followed by its data. The functions here close what they read."""


async def parts_of(archive: Pieces, *, exact: bool = True) -> ArchiveParts:
    """Parse an archive. Names lose their `./` and their last slash, so the top is empty. For `exact`, see `TarReader`."""
    source, found = ArchiveInput(), list[ArchiveEntry | bytes]()
    steps = _parse(TarReader(source, exact=exact), found)
    async with aclosing(archive):
        while True:
            piece = await anext(archive, None)
            if piece != b"":  # which would mean the end
                source.add(piece or b"")
                next(steps, None)
            for each in found:
                yield each
            found.clear()
            if piece is None:
                return


def _parse(reader: TarReader, found: list[ArchiveEntry | bytes]) -> Steps[None]:
    while (entry := (yield from reader.next())) is not None:
        entry.name = _plain(entry.name)
        if entry.kind is ArchivedKind.HARD_LINK:
            entry.target = _plain(entry.target)
        found.append(entry)
        left = _stored_bytes(entry)
        while left:
            data = bytes((yield from reader.input.some(left))) or (yield from reader.input.exactly(1))
            found.append(data)
            left -= len(data)
        yield from reader.input.skip_padding(_stored_bytes(entry))


def _plain(name: bytes) -> bytes:
    return b"/".join(each for each in name.split(b"/") if each not in (b"", b"."))


def _stored_bytes(entry: ArchiveEntry) -> int:
    if entry.kind is not ArchivedKind.FILE:
        return 0
    return entry.size if entry.pieces is None else sum(length for _, length in entry.pieces)


async def archive_of(parts: ArchiveParts) -> Pieces:
    """Write an archive, in pieces that each fit into a message."""
    pending, fill, size = bytearray(), 0, limits.archive_message_bytes
    async with aclosing(parts):
        async for part in parts:
            if isinstance(part, ArchiveEntry):
                pending += bytes(fill) + header(part)
                fill = padding(_stored_bytes(part))
            else:
                pending += part
            while len(pending) >= size:
                yield bytes(pending[:size])
                del pending[:size]
    if rest := bytes(pending):
        yield rest
    yield bytes(fill) + END


def is_within(name: bytes, top: bytes) -> bool:
    """Tell whether a name is `top`, or below it. Everything is below the empty name."""
    return not top or name == top or name.startswith(top + b"/")


def moved(entry: ArchiveEntry, old: bytes, new: bytes) -> ArchiveEntry:
    """Return an entry within `old` as it is once that is called `new`. A hard link must lead to a file within it."""

    def rename(name: bytes) -> bytes:
        if not is_within(name, old):  # such as `top-wal`
            return new + name.removeprefix(old)
        return (new + b"/" + name[len(old) :].lstrip(b"/")).rstrip(b"/")

    is_link = entry.kind is ArchivedKind.HARD_LINK
    return replace(entry, name=rename(entry.name), target=rename(entry.target) if is_link else entry.target)


async def renamed(parts: ArchiveParts, old: bytes, new: bytes) -> ArchiveParts:
    """Give the top of an archive another name, and also the files beside it whose names begin with its own."""
    async with aclosing(parts):
        async for part in parts:
            yield moved(part, old, new) if isinstance(part, ArchiveEntry) else part


async def preceded(first: ArchiveEntry, rest: ArchiveParts) -> ArchiveParts:
    """Yield an entry, and then its data and what follows it."""
    async with aclosing(rest):
        yield first
        async for part in rest:
            yield part


async def within(parts: ArchiveParts, top: bytes) -> ArchiveParts:
    """Yield a file, or a folder with all that is in it, and read no further. Covey packs a folder in one piece."""
    is_inside = False
    async with aclosing(parts):
        async for part in parts:
            if isinstance(part, ArchiveEntry):
                if is_inside and not is_within(part.name, top):
                    return
                is_inside = is_within(part.name, top)
            if is_inside:
                yield part


async def extracted(read: Callable[[], ArchiveParts], old: bytes, new: bytes) -> ArchiveParts:
    """Yield one file or folder of an archive under a `new` name; nothing if it is not there.

    The data of a hard link may be outside it, and has passed by then. In that case, the archive is read again.
    """
    links = dict[bytes, list[bytes]]()  # by their target outside
    async with aclosing(within(read(), old)) as parts:
        async for part in parts:
            if not isinstance(part, ArchiveEntry):
                yield part
            elif part.kind is ArchivedKind.HARD_LINK and not is_within(part.target, old):
                links.setdefault(part.target, []).append(moved(part, old, new).name)
            else:
                yield moved(part, old, new)
    if links:
        async with aclosing(_linked(read(), links)) as parts:
            async for part in parts:
                yield part


async def _linked(parts: ArchiveParts, links: dict[bytes, list[bytes]]) -> ArchiveParts:
    """Yield each target under the name of its first link, and then the other links."""
    names = list[bytes]()
    async with aclosing(parts):
        others = list[ArchiveEntry]()
        async for part in parts:
            if isinstance(part, ArchiveEntry):
                if not links:
                    break
                if names := links.pop(part.name, []):
                    yield replace(part, name=names[0])
                    others += (ArchiveEntry(e, ArchivedKind.HARD_LINK, target=names[0]) for e in names[1:])
            elif names:
                yield part
    for each in others:
        yield each


async def content_of(file: ArchiveEntry, data: ArchiveParts) -> Pieces:
    """Yield what a file contains, with zeros for its holes. `data` is what follows its entry, and nothing else."""
    pending, end, size = b"", 0, limits.archive_message_bytes
    async with aclosing(data):
        for offset, length in (*([(0, file.size)] if file.pieces is None else file.pieces), (file.size, 0)):
            for at in range(end, offset, size):
                yield bytes(min(size, offset - at))
            end, left = offset + length, length
            while left:
                if not pending:
                    part = await anext(data)
                    assert isinstance(part, bytes), "the parser has checked the length"
                    pending = part
                yield pending[:left]
                pending, left = pending[left:], max(0, left - len(pending))
        async for _ in data:  # its source may yet report an error
            pass
