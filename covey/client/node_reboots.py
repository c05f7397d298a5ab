"""Stores and ends the reboots of `covey cluster patch`. Each call can be repeated. Not part of the public API."""

from msgspec.structs import replace

from covey.model.objects import Node, NodeReboot
from covey.model.states import Availability
from covey.model.volume_moves import PlannedMove
from covey.v1 import control_pb2 as pb
from covey.v1 import objects_pb2, specs_pb2
from covey.wire.codec import from_message, to_message
from covey.wire.control_service import ControlService

from .cluster import ClusterClient
from .retry import retry_on_conflict
from .views import NodePlan


async def store_reboot(
    cluster: ClusterClient, node_id: str, availability: Availability, reboot: NodeReboot | None
) -> list[str]:
    """Give a node an availability and a reboot in one change. Returns the warnings."""

    async def act() -> list[str]:
        request = _request(await cluster.get_node(node_id), availability, reboot)
        return list((await cluster.channel.call(ControlService.update_node, request)).warnings)

    return await retry_on_conflict(act)


async def end_reboot(cluster: ClusterClient, node_id: str, availability: Availability) -> list[str]:
    """Forget a node's reboot, and give it an availability. Returns the warnings."""
    return await store_reboot(cluster, node_id, availability, None)


async def plan_reboot(cluster: ClusterClient, node_id: str) -> NodePlan:
    """Return what the drain for a reboot would do to tasks."""

    async def ask() -> NodePlan:
        update = _request(await cluster.get_node(node_id), Availability.DRAIN, NodeReboot())
        request = pb.PlanNodeUpdateRequest(update=update)
        answer = await cluster.channel.call(ControlService.plan_node_update, request)
        return from_message(answer, NodePlan)

    return await retry_on_conflict(ask)


async def plan_standby_moves(cluster: ClusterClient, node_id: str) -> tuple[list[PlannedMove], list[str]]:
    """Return the moves to standbys that spare services a node's reboot, and why its other standbys are not used."""
    request = pb.PlanVolumeMovesRequest(from_node_id=node_id, standbys_only=True)
    answer = await cluster.channel.call(ControlService.plan_volume_moves, request)
    return [from_message(each, PlannedMove) for each in answer.moves], list(answer.notes)


def _request(node: Node, availability: Availability, reboot: NodeReboot | None) -> pb.UpdateNodeRequest:
    return pb.UpdateNodeRequest(
        node_id=node.id,
        version=node.meta.version,
        spec=to_message(replace(node.spec, availability=availability), specs_pb2.NodeSpec),
        reboot=None if reboot is None else to_message(reboot, objects_pb2.NodeReboot),
        ends_reboot=reboot is None,
    )
