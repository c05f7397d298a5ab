"""Calls to nodes: commands in containers, and containers, volumes and images. See `proto/covey/v1/node_calls.proto`."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager

from covey import limits
from covey.errors import Unavailable
from covey.io.input_queue import InputQueue
from covey.io.waiting import cancel_and_wait
from covey.v1.exec_pb2 import TerminalSize
from covey.v1.node_calls_pb2 import EndOfInput, NodeCallRequest, NodeCallResponse
from covey.wire.channel import Channel
from covey.wire.method import Bidirectional
from covey.wire.services import NodeAgentService, NodeCallsService


class NodeCall:
    """A call in progress. `responses` are what the node sends; errors of the call are raised there."""

    def __init__(
        self,
        channel: Channel,
        method: Bidirectional[NodeCallRequest, NodeCallResponse],
        request: NodeCallRequest,
    ) -> None:
        self._requests: InputQueue[NodeCallRequest] = InputQueue(limits.archive_message_bytes)
        self.responses: AsyncGenerator[NodeCallResponse, None] = channel.exchange(
            method, self._source(request)
        )

    async def _source(self, first: NodeCallRequest) -> AsyncIterator[NodeCallRequest]:
        yield first
        while True:
            item = await self._requests.get()
            yield NodeCallRequest(data=item) if isinstance(item, bytes) else item

    async def send(self, data: bytes, size: int = limits.node_call_data_bytes) -> None:
        """Send input, in messages of this size at most. Waits while the node does not take any.

        What waits for its turn shares a message with what is sent next.
        """
        for start in range(0, len(data), size):
            await self._requests.put(data[start : start + size], size)

    async def upload(
        self, data: AsyncIterator[bytes], size: int = limits.node_call_data_bytes
    ) -> NodeCallResponse:
        """Send all of `data` as the input; return the response to it.

        Errors of the node are raised at once, also while `data` waits. An error of `data` ends the call, and of what was
        sent the node keeps nothing incomplete.
        """

        async def send() -> None:
            async for piece in data:
                await self.send(piece, size)
            await self.end_input()

        sending, receiving = asyncio.ensure_future(send()), asyncio.ensure_future(anext(self.responses, None))
        try:
            await asyncio.wait((sending, receiving), return_when=asyncio.FIRST_COMPLETED)
            if not receiving.done():
                await sending
            if (response := await receiving) is None:
                raise Unavailable("the node closed the connection without a response; run the command again")
            return response
        finally:
            await cancel_and_wait(sending, receiving)

    async def end_input(self) -> None:
        """Say that no more input comes. The responses go on."""
        await self._requests.put(NodeCallRequest(end_of_input=EndOfInput()))

    async def resize(self, rows: int, columns: int) -> None:
        """Tell the size of our terminal."""
        await self._requests.put(NodeCallRequest(resize=TerminalSize(rows=rows, columns=columns)))

    async def release_start(self, task_id: str) -> None:
        """Let a task start that this call holds back."""
        await self._requests.put(NodeCallRequest(release_start=task_id))

    async def signal(self, number: int) -> None:
        """Send a signal to the command."""
        await self._requests.put(NodeCallRequest(signal=number))


@asynccontextmanager
async def call_node(channel: Channel, request: NodeCallRequest) -> AsyncIterator[NodeCall]:
    """Call the node, or the node of the task, that `request` names. The channel is to a manager (`open_manager`).

    The call ends with the block.
    """
    call = NodeCall(channel, NodeCallsService.call_node, request)
    async with aclosing(call.responses):
        yield call


@asynccontextmanager
async def call_agent(channel: Channel, request: NodeCallRequest) -> AsyncIterator[NodeCall]:
    """Do as `call_node` with the node of this host. The channel is to its agent (`open_socket`)."""
    call = NodeCall(channel, NodeAgentService.call, request)
    async with aclosing(call.responses):
        yield call
