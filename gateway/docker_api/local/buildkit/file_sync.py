"""Receives a client's folder as a tar archive, so that it is unpacked by the same rules as any other context.

The client lists its files, and then sends those that are requested, several at a time. An archive has them one after
the other, so what comes early is held in memory. Only a few small files are requested ahead.
"""

# shell: receives files

from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Container, Sequence

from covey import limits
from covey.archives.entry import ArchivedKind, ArchiveEntry, padding, shown
from covey.archives.tar_headers import END, header
from covey.errors import FailedPrecondition, InvalidArgument
from gateway.v1.buildkit_pb2 import Packet

_AHEAD_FILES, _AHEAD_BYTES = 100, 8 * 1024 * 1024  # a client stops reading requests when it has 128
# The bits of Go's fs.FileMode.
_KINDS = {
    1 << 31: ArchivedKind.FOLDER,
    1 << 27: ArchivedKind.SYMBOLIC_LINK,
    1 << 26: ArchivedKind.CHARACTER_DEVICE,  # or a block device; both are refused
    1 << 25: ArchivedKind.FIFO,
}
_PERMISSIONS = {1 << 23: 0o4000, 1 << 22: 0o2000, 1 << 20: 0o1000}

Read = Callable[[], Awaitable[Packet | None]]
Write = Callable[[Packet], Awaitable[object]]


async def folder_archive(read: Read, write: Write) -> AsyncGenerator[bytes, None]:
    """Yield the archive. `read` returns None at the end of the call."""
    entries, files = list[ArchiveEntry](), set[bytes]()
    while (packet := await _next(read, Packet.TYPE_FILE)).HasField("file"):
        if len(entries) >= limits.build_context_files_max:
            raise InvalidArgument(
                f"the build context has more than {limits.build_context_files_max} files; add some to .dockerignore"
            )
        entries.append(entry := _entry(packet.file, files))
        if entry.kind is ArchivedKind.FILE:
            files.add(entry.name)
    contents = _Contents(entries, read, write)
    for index, entry in enumerate(entries):
        yield header(entry)
        if entry.size:
            while piece := await contents.next_piece(index):
                yield piece
            yield bytes(padding(entry.size))
    await write(Packet(type=Packet.TYPE_END))
    await _next(read, Packet.TYPE_END)
    yield END


class _Contents:
    """The data of the listed files, which must be taken in their order."""

    def __init__(self, entries: Sequence[ArchiveEntry], read: Read, write: Write) -> None:
        self._entries, self._read, self._write = entries, read, write
        self._unrequested = deque(index for index, each in enumerate(entries) if each.size)
        self._held, self._missing = dict[int, deque[bytes]](), dict[int, int]()
        self._requested_bytes = 0

    async def next_piece(self, index: int) -> bytes:
        """Return more of a file; nothing at its end."""
        while self._unrequested and len(self._held) < _AHEAD_FILES:
            size = self._entries[self._unrequested[0]].size
            if self._held and self._requested_bytes + size > _AHEAD_BYTES:
                break
            wanted = self._unrequested.popleft()
            self._held[wanted], self._missing[wanted] = deque(), size
            self._requested_bytes += size
            await self._write(Packet(type=Packet.TYPE_REQUEST, index=wanted))
        while not self._held[index]:
            self._hold(await _next(self._read, Packet.TYPE_DATA))
        if not (piece := self._held[index].popleft()):
            del self._held[index]
            self._requested_bytes -= self._entries[index].size
        return piece

    def _hold(self, packet: Packet) -> None:
        index, data = packet.index, packet.data
        if index not in self._missing:
            raise InvalidArgument("the client has sent a file that was not requested; use Docker's buildx")
        missing = self._missing.pop(index) - len(data)
        if missing < 0 or (missing and not data):  # a client sends a file that it cannot open as an empty one
            raise FailedPrecondition(
                f"{shown(self._entries[index].name)} cannot be read, or has changed while it was sent; check its "
                "permissions and try again, or add it to .dockerignore"
            )
        if data:
            self._missing[index] = missing
        self._held[index].append(data)


async def _next(read: Read, expected: int) -> Packet:
    packet = await read()
    if packet is not None and packet.type == Packet.TYPE_ERROR:
        raise FailedPrecondition(f"the client cannot read its files: {shown(packet.data)}")
    if packet is None or packet.type != expected:
        raise FailedPrecondition("the client has stopped sending its files; try again")
    return packet


def _entry(file: Packet.File, earlier_files: Container[bytes]) -> ArchiveEntry:
    """A hard link to a file that was left out is a file of its own."""
    if file.size < 0 or b"\0" in file.path + file.target:
        raise InvalidArgument(f"the client has listed {shown(file.path)} wrongly; use Docker's buildx")
    plain = ArchivedKind.HARD_LINK if file.target in earlier_files else ArchivedKind.FILE
    kind = next((kind for bit, kind in _KINDS.items() if file.mode & bit), plain)
    return ArchiveEntry(
        file.path,
        kind,
        file.mode & 0o777 | sum(ours for bit, ours in _PERMISSIONS.items() if file.mode & bit),
        modified_ns=file.modified_ns,
        size=file.size if kind is ArchivedKind.FILE else 0,
        target=b"" if kind is ArchivedKind.FILE else file.target,
        attributes=dict(file.attributes),
    )
