"""Reads a file, a pipe or a terminal in pieces, without holding up the event loop."""

import asyncio
import os
import stat
from collections.abc import AsyncIterator
from contextlib import suppress

from covey import limits
from covey.errors import InvalidArgument

from .process import wait_readable


async def read_pieces(fd: int, size: int = limits.archive_message_bytes) -> AsyncIterator[bytes]:
    """Yield all that can be read from a descriptor, at most `size` bytes at a time."""
    is_file = stat.S_ISREG(os.fstat(fd).st_mode)
    while True:
        if not is_file:  # a thread that waits for input would keep the command from ending
            with suppress(PermissionError):  # epoll refuses what never waits, such as /dev/null
                await wait_readable(fd)
        try:
            piece = await asyncio.to_thread(os.read, fd, size)
        except OSError as error:
            raise InvalidArgument(f"cannot read the input: {error.strerror}") from error
        if not piece:
            return
        yield piece
