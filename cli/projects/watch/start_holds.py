"""Has the nodes wait with the start of new tasks until these have the changed files."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping

from cli.app import print_warnings
from covey.client.cluster import ClusterClient
from covey.client.node_calls import NodeCall, call_node
from covey.errors import CoveyError, Unavailable
from covey.io.waiting import cancel_and_wait
from covey.model.names import node_name
from covey.model.objects import Node
from covey.model.states import NodeState
from covey.v1.containers_pb2 import HeldStart, HoldStarts
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.channel import Channel

_POLL_S = 1.0  # for new nodes, and to call again those whose call has ended


class NodeHolds:
    """Keeps a call to each node. `before_start` has, by the name of a service, what to do with its waiting tasks.

    `ready` is set once each node holds, or has failed to.
    """

    def __init__(
        self, channel: Channel, before_start: Mapping[str, Callable[[str], Awaitable[None]]]
    ) -> None:
        self._channel = channel
        self._before_start = before_start
        self._called = set[str]()
        self._unanswered = set[str]()
        self._warned = set[str]()
        self.ready = asyncio.Event()

    async def run(self) -> None:
        """Hold starts until cancelled."""
        if not self._before_start:
            self.ready.set()
            return
        async with asyncio.TaskGroup() as group:
            while True:
                try:
                    nodes = await ClusterClient(self._channel).nodes()
                except CoveyError as error:
                    self._warn(f"cannot list the nodes: {error}")
                    nodes = []
                for node in nodes:
                    if node.status.state is NodeState.READY and node.id not in self._called:
                        self._called.add(node.id)
                        self._unanswered.add(node.id)
                        group.create_task(self._hold(node))
                await asyncio.sleep(_POLL_S)

    async def _hold(self, node: Node) -> None:
        request = NodeCallRequest(node_id=node.id, hold_starts=HoldStarts(services=list(self._before_start)))
        preparing = list[asyncio.Task[None]]()
        try:
            async with call_node(self._channel, request) as call:
                try:
                    async for response in call.responses:
                        self._answered(node)
                        if response.held_start.service in self._before_start:
                            preparing.append(asyncio.create_task(self._prepare(call, response.held_start)))
                finally:
                    await cancel_and_wait(*preparing, reraise=True)
        except Unavailable:
            self._warn(
                f"{node_name(node)} does not answer; until it does, its new tasks start without the changed files"
            )
        except CoveyError as error:
            self._warn(
                f"for now, new tasks on {node_name(node)} get changed files only after their start: {error}"
            )
        finally:
            self._answered(node)
        self._called.remove(node.id)

    async def _prepare(self, call: NodeCall, held: HeldStart) -> None:
        await self._before_start[held.service](held.task_id)
        await call.release_start(held.task_id)

    def _answered(self, node: Node) -> None:
        self._unanswered.discard(node.id)
        if not self._unanswered:
            self.ready.set()

    def _warn(self, message: str) -> None:
        if message not in self._warned:
            self._warned.add(message)
            print_warnings([message])
