"""The Raft service: accepts the streams and snapshots of other members."""

# shell: serves the streams and snapshots that other members open

import asyncio
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable
from contextlib import aclosing
from typing import TypeVar

import msgspec

from covey import errors, limits
from covey.v1.raft_pb2 import (
    Hello,
    JoinRaftRequest,
    JoinRaftResponse,
    RaftFrame,
    SendSnapshotResponse,
    SnapshotPiece,
)
from covey.wire import services
from covey.wire.method import BoundMethod, Caller, bind

from .entry import SnapshotMark
from .grpc_transport import RAFT_HELLO_TIMEOUT_MS, GrpcTransport
from .handshake import PeerHello
from .messages import InstallSnapshot

FrameType = TypeVar("FrameType", RaftFrame, SnapshotPiece)
JoinRaft = Callable[[JoinRaftRequest, Caller], Awaitable[JoinRaftResponse]]
_mark = msgspec.msgpack.Decoder(SnapshotMark)


class RaftServer:
    """Passes what other members open to this member's transport. `join` handles requests to join."""

    def __init__(self, transport: GrpcTransport, join: JoinRaft) -> None:
        self._transport = transport
        self._join = join

    def bindings(self) -> list[BoundMethod]:
        """Give the service's methods."""
        return [
            bind(services.RaftService.replicate, self._replicate),
            bind(services.RaftService.send_snapshot, self._send_snapshot),
            bind(services.RaftService.join_raft, self._join),
        ]

    async def _replicate(
        self, requests: AsyncIterable[RaftFrame], caller: Caller
    ) -> AsyncIterator[RaftFrame]:
        frames = aiter(requests)
        hello = (await _first(frames)).hello
        known = self._transport.directory
        if known is not None and hello.cluster_id == known.cluster_id and hello.sender in known.removed:
            yield RaftFrame(hello=Hello(removed=True))
            return
        stream = self._transport.accept(hello, caller.node_id)
        stream.reader = asyncio.create_task(self._transport.read(stream, frames), name="covey-raft-read")
        stream.reader.add_done_callback(lambda _: stream.close())
        try:
            async with aclosing(self._transport.frames(stream)) as answers:
                async for frame in answers:
                    yield frame
            if stream.reader.done() and not stream.reader.cancelled():
                stream.reader.result()  # raise what was wrong, so that the other side logs it
        finally:
            self._transport.stream_ended(stream)
            await asyncio.wait([stream.reader])

    async def _send_snapshot(
        self, requests: AsyncIterable[SnapshotPiece], caller: Caller
    ) -> SendSnapshotResponse:
        pieces = aiter(requests)
        head = await _first(pieces)
        known = self._transport.directory
        if known is None:
            raise errors.Unavailable("this manager is starting")
        known.check(PeerHello(head.cluster_id, head.sender, head.receiver, caller.node_id, head.format))
        try:
            mark = _mark.decode(head.mark)
        except (msgspec.MsgspecError, UnicodeDecodeError) as error:
            raise errors.PeerFault(f"the snapshot's mark cannot be read: {error}") from error
        install = InstallSnapshot(sender=head.sender, to=head.receiver, term=head.term, mark=mark)
        await self._transport.inbox.stage(install, _chunks(pieces))
        return SendSnapshotResponse()


async def _first(frames: AsyncIterator[FrameType]) -> FrameType:
    try:
        async with asyncio.timeout(RAFT_HELLO_TIMEOUT_MS / 1000):
            return await anext(frames)
    except (TimeoutError, StopAsyncIteration) as error:
        raise errors.PeerFault("the stream began without a hello") from error


async def _chunks(pieces: AsyncIterator[SnapshotPiece]) -> AsyncIterator[bytes]:
    """Give the chunks of a snapshot; raises `Unavailable` if it is cut off, or stalls.

    One chunk can take minutes on a thin link. A sender that has died is noticed earlier, by gRPC's keepalive.
    """
    while True:
        try:
            async with asyncio.timeout(limits.raft_snapshot_timeout_s):
                piece = await anext(pieces)
        except StopAsyncIteration:
            raise errors.Unavailable("the snapshot was truncated") from None
        except TimeoutError as error:
            raise errors.Unavailable(
                f"no snapshot data received for {limits.raft_snapshot_timeout_s:g} s"
            ) from error
        if piece.last:
            return
        yield piece.data
