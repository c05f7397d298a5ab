"""Finds and writes the blobs of the cluster's images on a node. The channel is to a manager."""

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager

from covey import limits
from covey.errors import Unavailable
from covey.v1.images_pb2 import Blob, FindBlobs
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.channel import Channel

from .node_calls import call_node

_DISK_BYTES_PER_S_MIN = 1_000_000  # how long a node may take for the fsync after a blob's last byte


async def missing_blobs(
    channel: Channel, node_id: str, blobs: Iterable[Blob], *, need_room: bool = False
) -> list[Blob]:
    """Return the blobs that a node lacks. With `need_room`, raises `ResourceExhausted` unless they fit on its disk."""
    request = NodeCallRequest(node_id=node_id, find_blobs=FindBlobs(blobs=blobs, need_room=need_room))
    async with _unless_stalled(), call_node(channel, request) as call:
        answers = [response async for response in call.responses]
    if not answers:
        raise Unavailable("the node closed the connection without a response; run the command again")
    return list(answers[0].missing_blobs.blobs)


async def write_blob(channel: Channel, node_id: str, blob: Blob, pieces: AsyncIterator[bytes]) -> None:
    """Store a blob on a node. When this returns, it is verified and on the disk."""
    now = asyncio.get_running_loop().time

    async def watched() -> AsyncIterator[bytes]:
        async for piece in pieces:
            deadline.reschedule(now() + limits.blob_stall_s)
            yield piece
        deadline.reschedule(now() + limits.blob_stall_s + blob.size / _DISK_BYTES_PER_S_MIN)

    request = NodeCallRequest(node_id=node_id, write_blob=blob)
    async with _unless_stalled() as deadline, call_node(channel, request) as call:
        await call.upload(watched(), limits.archive_message_bytes)


@asynccontextmanager
async def _unless_stalled() -> AsyncIterator[asyncio.Timeout]:
    try:
        async with asyncio.timeout(limits.blob_stall_s) as deadline:
            yield deadline
    except TimeoutError:
        raise Unavailable(
            f"the transfer has stalled for {limits.blob_stall_s:g} s; check the node's disk and network"
        ) from None
