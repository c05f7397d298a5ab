"""Checks that a node is alive before its data is given as the reason to refuse a restore."""

# shell: calls the node

import asyncio

from covey.errors import FailedPrecondition, Unavailable
from covey.model.names import node_name
from covey.v1.node_calls_pb2 import NodeCallRequest
from manager.backups.restore_plan import NodeHasData
from manager.dispatcher.call_node import CallNode, last_response

NODE_PROBE_S = 5.0


async def checked_refusal(call_node: CallNode, refusal: NodeHasData) -> FailedPrecondition:
    """Return the error to report. A node that has just died counts as ready until its heartbeats are missed."""
    probe = NodeCallRequest(node_id=refusal.node.id)
    probe.find_host_paths.SetInParent()  # without paths, so the node has nothing to do
    try:
        async with asyncio.timeout(NODE_PROBE_S):
            await last_response(call_node, probe)
    except (TimeoutError, Unavailable):
        return FailedPrecondition(
            f"node {node_name(refusal.node)} has the data that would be replaced, but does not answer; if it is lost, "
            "wait until `covey node ls` shows it as Down, and run this command again"
        )
    return FailedPrecondition(str(refusal))
