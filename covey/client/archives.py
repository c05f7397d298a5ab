"""Sends archives to tasks."""

from collections.abc import AsyncGenerator, AsyncIterator, Generator
from functools import partial

from covey import limits
from covey.archives.packing import batches
from covey.io.own_thread import OwnThread

from .node_calls import NodeCall


async def archive_pieces(pieces: Generator[bytes, None, None]) -> AsyncGenerator[bytes, None]:
    """Yield an archive that a thread packs meanwhile, in pieces that are worth a message."""
    joined = batches(pieces)
    async with OwnThread("pack", joined.close) as thread:
        while (piece := await thread.run(partial(next, joined, None))) is not None:
            yield piece


async def send_archive(call: NodeCall, data: AsyncIterator[bytes]) -> int:
    """Send a tar archive as the input of a `WriteArchive`. Returns how many bytes its files have."""
    return (await call.upload(data, limits.archive_message_bytes)).archive_written.bytes
