"""Moves tasks to better nodes (`covey.model.placement.rebalancing`)."""

from covey.model.objects import RebalanceRun
from covey.v1 import control_pb2 as pb
from covey.wire.codec import from_message
from covey.wire.services import ControlService

from .cluster import ClusterClient
from .retry import retry_unavailable


async def rebalance(cluster: ClusterClient, *, plan: bool = False) -> RebalanceRun:
    """Begin a run, or join the one in progress; `Cluster.rebalance` says how it goes on.

    With `plan`, nothing changes, and the result is what a run would do.
    """
    request = pb.RebalanceRequest(plan=plan)
    answer = await retry_unavailable(lambda: cluster.channel.call(ControlService.rebalance, request))
    return from_message(answer.run, RebalanceRun)
