"""Asks why a service is as it is."""

from msgspec.structs import replace

from covey.v1.control_pb2 import ExplainScalingRequest
from covey.wire.services import ControlService

from .cluster import ClusterClient
from .retry import retry_unavailable
from .views import Explanation


async def explain_fully(cluster: ClusterClient, target: str, *, stale: bool = False) -> Explanation:
    """Explain a service or task, with the arithmetic of autoscaling. A `stale` read asks no leader for that."""
    found = await cluster.explain(target)
    if stale or not found.scales_itself:
        return found
    request = ExplainScalingRequest(service_id=found.service_id)
    answer = await retry_unavailable(lambda: cluster.channel.call(ControlService.explain_scaling, request))
    return replace(found, notes=(*found.notes, *answer.lines))
