"""Keeps allow lists and logins from older managers, which would drop them, and open the service to everybody."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from covey.errors import FailedPrecondition
from covey.feature_level import ACCESS_LIMITS
from covey.v1 import control_pb2 as pb
from covey.v1.specs_pb2 import ServiceSpec
from covey.wire.services import ControlService

from .retry import retry_unavailable

if TYPE_CHECKING:
    from covey.wire.channel import Channel


async def require_known_limits(channel: "Channel", request: object) -> None:
    """Raise `FailedPrecondition` if a request has limits, and the cluster's managers may not know them."""
    specs: Sequence[ServiceSpec] = request.services if isinstance(request, pb.DeployStackRequest) else ()
    if isinstance(request, pb.CreateServiceRequest | pb.UpdateServiceRequest | pb.CreateOneOffRequest):
        specs = [request.spec]
    if not any(each.endpoint.allow_from or each.endpoint.route_login for each in specs):
        return
    answer = await retry_unavailable(lambda: channel.call(ControlService.get_cluster, pb.GetClusterRequest()))
    if answer.cluster.feature_level < ACCESS_LIMITS.level:
        raise FailedPrecondition(
            f"{ACCESS_LIMITS.name} can be used once all nodes run this release; upgrade them first. Nothing was changed"
        )
