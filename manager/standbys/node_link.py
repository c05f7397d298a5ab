"""Makes the leader's calls for standbys, each with a bound, and carries the streams between nodes."""

# shell: calls nodes, and passes on what they send

import asyncio
from collections import defaultdict
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import AbstractAsyncContextManager, aclosing, asynccontextmanager, nullcontext

from covey import limits
from covey.errors import CoveyError, ResourceExhausted, Unavailable
from covey.v1 import standbys_pb2 as pb
from covey.v1.node_calls_pb2 import EndOfInput, NodeCallRequest, NodeCallResponse
from manager.api.node_calls import NodeCallServer
from manager.store.lookup import name_of_node
from manager.store.view import View

from .passes import DiskFull

PIECES_BUFFERED = 4  # of one stream; the source then waits for the standby's node
CALLS_AT_ONCE = (
    8  # to one node. A new leader has a pass due for each set, and so many connections at once time out
)


class NodeLink:
    """Implements `passes.Nodes`. Whole copies take turns among themselves, so that they hold up no difference.

    With `is_urgent`, nothing waits for a turn: that is for switches, during which tasks are stopped.
    """

    def __init__(self, view: View, node_calls: NodeCallServer, *, is_urgent: bool = False) -> None:
        self._view = view
        self._node_calls = node_calls
        self._whole: AbstractAsyncContextManager[None] = nullcontext()
        self._differences: AbstractAsyncContextManager[None] = nullcontext()
        self._calls = defaultdict[str, AbstractAsyncContextManager[None]](nullcontext)  # by node
        if not is_urgent:
            self._calls = defaultdict(lambda: asyncio.Semaphore(CALLS_AT_ONCE))
            self._whole = asyncio.Semaphore(limits.standby_whole_copies_at_once)
            self._differences = asyncio.Semaphore(limits.standby_differences_at_once)

    @asynccontextmanager
    async def _on(
        self, node_id: str, responses: AsyncGenerator[NodeCallResponse, None]
    ) -> AsyncIterator[AsyncIterator[NodeCallResponse]]:
        """End a call after the block, and say whose disk is full."""
        try:
            async with aclosing(responses):
                yield responses
        except ResourceExhausted as error:
            raise DiskFull(f"node {name_of_node(self._view, node_id)}: {error}", node_id) from error

    async def call(self, request: NodeCallRequest) -> NodeCallResponse:
        """Make a call without input, and return its last response."""
        last = NodeCallResponse()
        most_s = (
            limits.standby_first_snapshot_s if request.HasField("take_snapshot") else limits.standby_stall_s
        )
        try:
            async with (
                self._calls[request.node_id],
                self._on(request.node_id, self._node_calls.call_for_manager(request)) as responses,
            ):
                while True:
                    async with asyncio.timeout(most_s):
                        response = await anext(responses, None)
                    if response is None:
                        return last
                    last = response
        except TimeoutError:
            node = name_of_node(self._view, request.node_id)
            raise Unavailable(f"node {node} has not answered for {most_s:g} s; check its disk") from None

    async def transfer(self, volume: pb.SnapshotVolume, from_node_id: str, to_node_id: str) -> None:
        """Carry the stream of a snapshot from one node to another. An error of either ends both calls."""
        pieces = asyncio.Queue[bytes | None](PIECES_BUFFERED)
        send = NodeCallRequest(node_id=from_node_id, send_snapshot=pb.SendSnapshot(volume=volume))

        async def read(stall: asyncio.Timeout) -> None:
            async with self._on(from_node_id, self._node_calls.call_for_manager(send)) as responses:
                async for response in responses:
                    await pieces.put(response.data)
                    if not stall.expired():
                        stall.reschedule(asyncio.get_running_loop().time() + limits.standby_stall_s)
            await pieces.put(None)

        async def requests() -> AsyncIterator[NodeCallRequest]:
            yield NodeCallRequest(node_id=to_node_id, receive_snapshot=pb.ReceiveSnapshot(volume=volume))
            while (piece := await pieces.get()) is not None:
                yield NodeCallRequest(data=piece)
            yield NodeCallRequest(end_of_input=EndOfInput())

        async with self._differences if volume.parent_id else self._whole:
            try:
                async with asyncio.timeout(limits.standby_stall_s) as stall, asyncio.TaskGroup() as group:
                    group.create_task(read(stall), name="snapshot of a volume")
                    async with self._on(
                        to_node_id, self._node_calls.call_with_input(requests())
                    ) as responses:
                        async for _ in responses:
                            pass
            except ExceptionGroup as errors:  # in Python 3.11.2, `except*` would wrap the error again
                if errors.split(CoveyError)[1] is not None:
                    raise
                raise errors.exceptions[0] from None
            except TimeoutError:
                nodes = " to ".join(name_of_node(self._view, id) for id in (from_node_id, to_node_id))
                raise Unavailable(
                    f"nothing of volume {volume.name} went from node {nodes} for {limits.standby_stall_s:g} s; "
                    "check their disks and links"
                ) from None
