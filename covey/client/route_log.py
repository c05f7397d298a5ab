"""Reads, and follows, the requests that the nodes' proxies have served."""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from typing import NamedTuple

from covey.errors import CoveyError, Unavailable
from covey.io.waiting import cancel_and_wait
from covey.model.names import node_name
from covey.model.nodes.conditions import should_serve_routes
from covey.model.objects import Node
from covey.model.states import NodeState
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.route_traffic_pb2 import ReadRouteLog, RouteLog
from covey.wire.channel import Channel

from .node_calls import call_node

_ANSWER_S = 10.0  # for a node's first answer
_NODES_PERIOD_S = 3.0  # between two looks for nodes that have joined or come back
_WAITING_MAX = 16  # answers; then the nodes wait for the reader


class NodeLog(NamedTuple):
    """Requests of one node, or why it gives none."""

    node: str
    log: RouteLog
    error: CoveyError | None = None


async def read_route_log(
    channel: Channel, nodes: Callable[[], Awaitable[Sequence[Node]]], asked: ReadRouteLog
) -> AsyncGenerator[list[NodeLog], None]:
    """Yield the first answers of all `nodes` that serve routes together; with `follow`, then the others as they come.

    A node that fails is reported once, and followed again when it answers. So are nodes that join.
    """
    readers = _Readers(channel, asked)
    try:
        awaited, first = readers.start(await nodes(), asked.tail), list[NodeLog]()
        while awaited - {each.node for each in first}:
            first.append(await readers.answers.get())
        yield first
        if asked.follow:
            readers.tasks[""] = asyncio.create_task(readers.add_nodes(nodes))
        while asked.follow:
            yield [await readers.answers.get()]
    finally:
        await cancel_and_wait(*readers.tasks.values())


class _Readers:
    """One call for each node."""

    def __init__(self, channel: Channel, asked: ReadRouteLog) -> None:
        self.answers = asyncio.Queue[NodeLog](_WAITING_MAX)
        self.tasks = dict[str, asyncio.Task[None]]()
        self._channel, self._asked = channel, asked
        self._failing = set[str]()

    def start(self, nodes: Sequence[Node], tail: int) -> set[str]:
        """Call those that have no call. Returns their names."""
        idle = [each for each in nodes if each.id not in self.tasks or self.tasks[each.id].done()]
        new = {each.id: each for each in idle if should_serve_routes(each)}
        self.tasks |= {id: asyncio.create_task(self._read(each, tail)) for id, each in new.items()}
        return set(map(node_name, new.values()))

    async def add_nodes(self, nodes: Callable[[], Awaitable[Sequence[Node]]]) -> None:
        while True:
            await asyncio.sleep(_NODES_PERIOD_S)
            try:
                self.start(await nodes(), 0)
                self._failing.discard("")
            except CoveyError as error:
                await self._report("", "the manager", error)

    async def _read(self, node: Node, tail: int) -> None:
        request = NodeCallRequest(node_id=node.id, read_route_log=self._asked)
        request.read_route_log.tail = tail
        try:
            if node.status.state is not NodeState.READY:
                raise Unavailable("it is not ready")
            async with asyncio.timeout(_ANSWER_S) as timeout, call_node(self._channel, request) as call:
                async for response in call.responses:
                    timeout.reschedule(None)
                    self._failing.discard(node.id)
                    await self.answers.put(NodeLog(node_name(node), response.route_log))
            if self._asked.follow or timeout.when() is not None:
                raise Unavailable("it closed the connection")
        except TimeoutError:
            await self._report(node.id, node_name(node), Unavailable(f"no answer within {_ANSWER_S:g} s"))
        except CoveyError as error:
            await self._report(node.id, node_name(node), error)

    async def _report(self, key: str, name: str, error: CoveyError) -> None:
        if key not in self._failing:
            self._failing.add(key)
            await self.answers.put(NodeLog(name, RouteLog(), error))
