"""Opens whatever an archive comes as. A stream, or a compressed archive, is written to a file without a name first.

The list of images is at an archive's end, and only that says which of the bytes before it must be sent.
"""

import os
import stat
import tempfile
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, ExitStack
from functools import partial
from pathlib import Path

from covey import limits
from covey.archives.compression import Decompression, is_compressed
from covey.archives.entry import BLOCK_BYTES
from covey.errors import FailedPrecondition, InvalidArgument, ResourceExhausted
from covey.io.file_pieces import read_pieces
from covey.io.files import free_bytes
from covey.io.own_thread import run_to_end

from .contents import Contents, Extent, FolderContents, TarContents

_SPOOL_FOLDER = "/var/tmp"  # noqa: S108  the file has no name; unlike /tmp, it is never in memory

ArchiveSource = Path | int | AsyncIterator[bytes]
"""An archive or a folder with its files; an open archive, by its descriptor; or the pieces of an archive."""


async def open_contents(
    source: ArchiveSource, stack: AsyncExitStack, on_read: Callable[[int], None]
) -> Contents:
    """Return the files of an archive, which can be read until `stack` is closed.

    `on_read` is told how many bytes of a stream have come so far.
    """
    opened = stack.enter_context(ExitStack())
    if isinstance(source, Path):
        try:
            source = opened.enter_context(source.open("rb")).fileno()
        except IsADirectoryError:
            assert isinstance(source, Path)
            return FolderContents(source, opened)
        except OSError as error:
            raise InvalidArgument(f"cannot read {source}: {error.strerror}") from error
    archive = _plain_file(source) if isinstance(source, int) else None
    if archive is None:
        archive = await spool(read_pieces(source) if isinstance(source, int) else source, opened, on_read)
    return await run_to_end(partial(TarContents, archive))


def _plain_file(fd: int) -> Extent | None:
    status = os.fstat(fd)
    if not stat.S_ISREG(status.st_mode):
        return None
    offset = os.lseek(fd, 0, os.SEEK_CUR)
    rest = Extent(fd, offset, max(0, status.st_size - offset))
    return None if is_compressed(rest.read(0, BLOCK_BYTES)) else rest


async def spool(pieces: AsyncIterator[bytes], opened: ExitStack, on_read: Callable[[int], None]) -> Extent:
    """Write a stream, decompressed, to a file without a name, which lasts until `opened` is closed."""
    folder, decompression, come = Path(os.environ.get("TMPDIR") or _SPOOL_FOLDER), Decompression(), 0
    remedy = "set TMPDIR to another folder, or use `covey image load -i FILE` with an uncompressed file"

    def append(data: bytes) -> None:
        for piece in decompression.pieces(data):
            if 0 <= free_bytes(folder) < len(piece) + limits.blob_disk_free_bytes:
                raise ResourceExhausted(
                    f"not enough space for a copy of the archive in {folder}; free space, {remedy}"
                )
            rest = memoryview(piece)
            while rest:
                rest = rest[os.write(file.fileno(), rest) :]

    def cannot(error: OSError) -> FailedPrecondition:
        return FailedPrecondition(
            f"cannot keep a copy of the archive in {folder}: {error.strerror}; {remedy}"
        )

    async def write(data: bytes) -> None:
        try:
            await run_to_end(partial(append, data))
        except OSError as error:
            raise cannot(error) from error

    try:
        file = opened.enter_context(tempfile.TemporaryFile(dir=folder, buffering=0))  # noqa: SIM115
    except OSError as error:
        raise cannot(error) from error
    async for piece in pieces:
        if piece:
            await write(piece)
            on_read(come := come + len(piece))
    await write(b"")
    decompression.require_end()
    return Extent(file.fileno(), 0, file.tell())
