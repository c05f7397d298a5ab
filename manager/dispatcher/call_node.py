"""How the leader's own work calls the agent of a node."""

# shell: waits for the responses of agents

from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing

from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse

CallNode = Callable[[NodeCallRequest], AsyncGenerator[NodeCallResponse, None]]


async def last_response(call_node: CallNode, request: NodeCallRequest) -> NodeCallResponse:
    """Call a node, read all its responses, and return the last one."""
    last = NodeCallResponse()
    async with aclosing(call_node(request)) as responses:
        async for each in responses:
            last = each
    return last
