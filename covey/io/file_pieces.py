"""Reads a file, a pipe or a terminal in pieces, without holding up the event loop."""

import asyncio
import os
from collections.abc import AsyncIterator

from covey import limits
from covey.errors import InvalidArgument

from .standard_streams import wait_ready


async def read_pieces(fd: int, size: int = limits.archive_message_bytes) -> AsyncIterator[bytes]:
    """Yield all that can be read from a descriptor, at most `size` bytes at a time."""
    while True:
        # A thread that waits for input would keep the command from ending.
        await wait_ready(fd, writing=False)
        try:
            piece = await asyncio.to_thread(os.read, fd, size)
        except OSError as error:
            raise InvalidArgument(f"cannot read the input: {error.strerror}") from error
        if not piece:
            return
        yield piece
