"""Reads the messages of a call so that a reader can be cancelled without a leak.

grpc frees a message only in the coroutine that has asked for it. If that is cancelled while the message is on its way,
the message stays in memory for good. So each read has a task of its own, which ends with its message or its call.
"""

import asyncio
from collections.abc import AsyncGenerator
from typing import Any

from google.protobuf.message import Message


async def receive(call: Any) -> Any:
    """Return the next message of a client's call or a server's context, or None after the last one."""
    reading = asyncio.create_task(call.read())
    try:
        await asyncio.wait([reading])
    except asyncio.CancelledError:
        reading.add_done_callback(
            lambda _: reading.cancelled() or reading.exception()
        )  # nobody wants its error
        raise
    message = reading.result()
    return message if isinstance(message, Message) else None


async def received(call: Any) -> AsyncGenerator[Any, None]:
    """Yield all further messages."""
    while (message := await receive(call)) is not None:
        yield message
