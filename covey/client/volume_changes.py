"""The two steps of a change to a volume's files: its node makes it, and then reports it to the managers."""

from collections.abc import Awaitable, Callable, Collection

from covey import limits
from covey.errors import Interrupted, Unavailable, Unsupported
from covey.io.waiting import poll_until
from covey.model.objects import Volume
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.channel import Channel

from .cluster import ClusterClient
from .node_calls import call_node
from .stored_volumes import read_volumes

REPORT_POLL_S = 0.2
REPORT_WAIT_S = 15.0  # for what the leader does about a report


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
    cluster: ClusterClient, name: str, node_id: str, has_change: Callable[[Volume], bool]
) -> str:
    """Wait until the managers know of a change to a node's volume. Returns why not; empty if they do."""

    async def is_known() -> bool:
        found = (await read_volumes(cluster, name)).all(Volume)
        return any(each.home == node_id and has_change(each) for each in found)

    return await _wait(is_known)


async def wait_for_removal(cluster: ClusterClient, volumes: Collection[Volume]) -> str:
    """Like `wait_for_report`, for removed volumes. A task may create another one of the same name at once."""

    async def is_known() -> bool:
        stored = await read_volumes(cluster, next(iter(volumes)).name if len(volumes) == 1 else "")
        return not any(stored.get(Volume, each.id) for each in volumes)

    return await _wait(is_known)


async def _wait(is_known: Callable[[], Awaitable[bool]]) -> str:
    try:
        if await poll_until(is_known, REPORT_POLL_S, limits.volume_report_wait_s):
            return ""
    except Unavailable as error:
        return str(error)
    return f"its node has not reported it within {limits.volume_report_wait_s:g} s"
