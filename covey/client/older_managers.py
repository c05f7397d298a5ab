"""Keeps the options of this release from managers of the one before.

They would drop what they do not know, and answer with success: the service would admit everybody, or have no backups.
"""

from contextlib import aclosing
from typing import TYPE_CHECKING

from google.protobuf.message import Message

from covey.feature_level import OLDEST_LEVEL, Feature
from covey.model.objects import Node
from covey.v1 import control_pb2 as pb
from covey.version_gate import older_managers, refusal
from covey.wire.codec import from_message
from covey.wire.request_features import needed_by_request
from covey.wire.services import ControlService

from .retry import retry_unavailable

if TYPE_CHECKING:
    from covey.wire.channel import Channel


async def require_known_options(channel: "Channel", request: Message) -> None:
    """Raise `FailedPrecondition` if a request has an option that the cluster's managers may not know."""
    needed = needed_by_request(request)
    if needed.level <= OLDEST_LEVEL:
        return
    if await _cluster_level(channel) >= needed.level:
        return
    raise refusal(needed, older_managers(needed, await read_nodes(channel)))


async def read_nodes(channel: "Channel") -> list[Node]:
    """List the nodes, so that a refusal can name those that are too old."""
    async with aclosing(channel.stream(ControlService.list_nodes, pb.ListNodesRequest())) as pages:
        return [from_message(each, Node) async for page in pages for each in page.nodes]


async def has_feature(channel: "Channel", feature: Feature) -> bool:
    """Tell whether all managers know a feature."""
    return await _cluster_level(channel) >= feature.level


async def _cluster_level(channel: "Channel") -> int:
    answer = await retry_unavailable(lambda: channel.call(ControlService.get_cluster, pb.GetClusterRequest()))
    return answer.cluster.feature_level
