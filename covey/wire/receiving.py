"""Reads the messages of a call so that a reader can be cancelled without a leak.

grpc frees a message only in the coroutine that has asked for it. If that is cancelled while the message is on its way,
the message stays in memory for good. So each read has a task of its own, which ends with its message or its call.
"""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any

from .method import Method
from .services import DispatcherService, RaftService

# These end only with their connection, and a busy leader cannot spare the turns of its loop that a task takes.
_READ_DIRECTLY = (DispatcherService.session.path, RaftService.replicate.path)


def received(method: Method[Any, Any], stream: Any) -> AsyncGenerator[Any, None]:
    """Yield the messages of a client's call, or of a server's requests. Whoever stops early must end the call."""
    # grpc's iterator is made at the first read: one that is never read would put a warning into the log.
    return _directly(stream) if method.path in _READ_DIRECTLY else _by_tasks(stream)


async def _directly(stream: Any) -> AsyncGenerator[Any, None]:
    async with aclosing(aiter(stream)) as messages:
        async for message in messages:
            yield message


async def _by_tasks(stream: Any) -> AsyncGenerator[Any, None]:
    messages: AsyncGenerator[Any, None] = aiter(stream)
    is_wanted = True

    async def read() -> Any:
        message = await anext(messages, None)
        if not is_wanted:
            await messages.aclose()
        return message

    reading = asyncio.create_task(read())
    try:
        while True:
            await asyncio.wait([reading])
            if (message := reading.result()) is None:
                return
            yield message
            reading = asyncio.create_task(read())
    finally:
        is_wanted = False
        reading.add_done_callback(_drop_error)
        if reading.done():
            await messages.aclose()
        # Its error refers to this frame, and that cycle would keep a closed channel's socket open.
        del reading


def _drop_error(reading: asyncio.Task[Any]) -> None:
    """The reader has it already, or has gone."""
    if not reading.cancelled():
        reading.exception()
