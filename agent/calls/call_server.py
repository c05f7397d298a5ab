"""Finds the operation that a call asks for, and runs it."""

# shell: runs operations for as long as their calls last

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, nullcontext

from covey import limits
from covey.errors import InvalidArgument, ResourceExhausted, Unavailable
from covey.io.thread_lanes import Lane, in_lane
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.viewer_shares import ViewerShares

from .received_call import Operations, ReceivedCall

_CALLS = Lane("calls", 8)
_TREE_WALKS = Lane("walks", 2)  # they can take minutes


class CallServer:
    """Serves calls. They wait until the agent has taken over its containers and sets `operations`."""

    def __init__(self) -> None:
        self._operations: Operations = {}
        self._ready = asyncio.Event()
        self._running = 0
        self._viewers = ViewerShares(limits.node_calls_max, "on this node")
        self._measuring = asyncio.Lock()  # to measure files loads the disk, so viewers take turns

    @property
    def operations(self) -> Operations:
        """What calls can ask for. It is empty until the agent is ready."""
        return self._operations

    @operations.setter
    def operations(self, operations: Operations) -> None:
        self._operations = operations
        self._ready.set()

    async def answer(
        self, requests: AsyncIterator[NodeCallRequest]
    ) -> AsyncGenerator[NodeCallResponse, None]:
        """Run the operation that the first request asks for; yield its responses."""
        first = await anext(requests, None)
        name = first.WhichOneof("kind") if first is not None else None
        if first is None or name is None:
            raise InvalidArgument(
                "this agent does not support the request; if the caller runs a newer release "
                "of Covey, upgrade this host"
            )
        try:
            async with asyncio.timeout(limits.agent_starting_wait_s):
                await self._ready.wait()
        except TimeoutError:
            raise Unavailable(
                "the agent has just started and is still recovering its containers; try again"
            ) from None
        if name not in self.operations:
            raise InvalidArgument(f"a call cannot begin with {name}")
        if self._running >= limits.node_calls_max:
            raise ResourceExhausted(
                f"this node has {self._running} requests in progress, which is the limit; close some of them"
            )
        self._running += 1
        try:
            walks = _measures(first) or name in ("list_file_changes", "read_container_layer")
            with self._viewers.take(first.viewer), in_lane(_TREE_WALKS if walks else _CALLS):
                async with (
                    self._measuring if first.viewer and _measures(first) else nullcontext(),
                    aclosing(self.operations[name](ReceivedCall(first, requests))) as responses,
                ):
                    async for response in responses:
                        yield response
        finally:
            self._running -= 1


def _measures(request: NodeCallRequest) -> bool:
    lists = (request.list_containers, request.list_volumes, request.list_trash)
    return request.HasField("read_disk_usage") or any(each.sizes for each in lists)
