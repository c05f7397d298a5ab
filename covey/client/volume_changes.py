"""The two steps of a change to a volume's files: its node makes it, and then reports it to the managers."""

from collections.abc import Callable

from covey.errors import Interrupted, Unavailable, Unsupported
from covey.io.waiting import Poll
from covey.model.objects import VolumeLocation
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.channel import Channel

from .cluster import ClusterClient
from .node_calls import call_node

REPORT_POLL_S, REPORT_WAIT_S = 0.2, 15.0  # for the node's report, and for what the leader does about it


async def change_on_node(
    channel: Channel, request: NodeCallRequest, what: str, remedy: str
) -> NodeCallResponse:
    """Have a node make the change `what`, and return its one response.

    Raises `Interrupted`, with the `remedy`, if it is not known whether the node has made it.
    """
    try:
        async with call_node(channel, request) as call:
            if (response := await anext(call.responses, None)) is None:
                raise Unavailable("the node closed the connection")
            return response
    except Unsupported:
        raise
    except Unavailable as error:
        raise Interrupted(f"{what} was not confirmed: {error}; it may have succeeded, so {remedy}") from error


async def wait_for_report(
    cluster: ClusterClient, name: str, node_id: str, has_change: Callable[[VolumeLocation], bool]
) -> str:
    """Wait until the managers know of a change to a node's copy of a volume. Returns why not; empty if they do."""
    poll = Poll(REPORT_POLL_S, REPORT_WAIT_S)
    try:
        while not any(map(has_change, await cluster.list_volume_locations(name, node_id))):
            if not await poll.again():
                return f"its node has not reported it within {REPORT_WAIT_S:g} s"
    except Unavailable as error:
        return str(error)
    return ""
