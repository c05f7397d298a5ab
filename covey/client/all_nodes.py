"""Sends the same request to many nodes concurrently."""

import asyncio
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from covey.errors import CoveyError, Unavailable
from covey.model.names import node_name
from covey.model.objects import Node
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.channel import Channel

from .node_calls import call_node

_NODES_ASKED_AT_ONCE = 16  # by one command


@dataclass(frozen=True, slots=True)
class NodeAnswer:
    """What a node has answered, or the error that it or the manager gave."""

    node: Node
    responses: Sequence[NodeCallResponse] = ()
    error: CoveyError | None = None

    @property
    def name(self) -> str:
        """The node's name."""
        return node_name(self.node)


async def ask_nodes(
    channel: Channel,
    nodes: Iterable[Node],
    request: NodeCallRequest,
    done: Callable[[NodeAnswer], None] = lambda _: None,
    most_s: float | None = None,
) -> list[NodeAnswer]:
    """Send a request to each node, a few at a time; return the answers in the order of the nodes.

    `done` is called with each answer as it comes. The errors of nodes are part of their answers, and so is that a node
    has not answered within the timeout `most_s`.
    """
    slots = asyncio.Semaphore(_NODES_ASKED_AT_ONCE)

    async def ask(node: Node) -> NodeAnswer:
        addressed = NodeCallRequest()
        addressed.CopyFrom(request)
        addressed.node_id = node.id
        async with slots:
            try:
                async with asyncio.timeout(most_s), call_node(channel, addressed) as call:
                    answer = NodeAnswer(node, [response async for response in call.responses])
            except TimeoutError:
                answer = NodeAnswer(node, error=Unavailable(f"no answer within {most_s:g} s"))
            except CoveyError as error:
                answer = NodeAnswer(node, error=error)
        done(answer)
        return answer

    return await asyncio.gather(*(ask(node) for node in nodes))
