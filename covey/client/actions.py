"""Scales, restarts and promotes services, and plans these and changes of nodes.

The `covey` command and the dashboard both act through here. Each function takes the object as it was read, and raises
`Conflict` if that has changed since.
"""

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.objects import Node
from covey.model.services.replicas import scale_spec
from covey.model.specs import NodeSpec, ServiceSpec
from covey.model.volume_moves import PlannedMove
from covey.v1 import control_pb2 as pb
from covey.v1 import specs_pb2
from covey.wire.codec import from_message, to_message
from covey.wire.services import ControlService

from .cluster import ClusterClient
from .retry import change_once, retry_unavailable
from .views import NodePlan, Plan, ServiceDetail


async def scale_service(
    cluster: ClusterClient,
    detail: ServiceDetail,
    replicas: int,
    *,
    warn: Callable[[Sequence[str]], object] = lambda _warnings: None,
) -> None:
    """Change the number of replicas, or of a job's completions. This ends neither a deploy's hold nor a trial."""
    service, spec = detail.service, _scaled(detail, replicas)
    if service.hold is None or (spec, spec.mode) != (detail.revision.spec, detail.stable.spec.mode):
        request = pb.UpdateServiceRequest(
            service_id=service.id,
            version=service.meta.version,
            spec=to_message(spec, specs_pb2.ServiceSpec),
            scale=True,
        )
        answer = await change_once(lambda: cluster.channel.call(ControlService.update_service, request))
        warn(list(answer.warnings))


async def plan_scaling(cluster: ClusterClient, detail: ServiceDetail, replicas: int) -> Plan:
    """Return what `scale_service` would do."""
    service, spec = detail.service, to_message(_scaled(detail, replicas), specs_pb2.ServiceSpec)
    request = pb.PlanServiceRequest(
        service_id=service.id, version=service.meta.version, spec=spec, scale=True
    )
    answer = await retry_unavailable(lambda: cluster.channel.call(ControlService.plan_service, request))
    return from_message(answer, Plan)


def _scaled(detail: ServiceDetail, replicas: int) -> ServiceSpec:
    """Return the current spec with a number that the stable revision may have."""
    return replace(detail.revision.spec, mode=scale_spec(detail.stable.spec, replicas).mode)


async def restart_service(
    cluster: ClusterClient,
    detail: ServiceDetail,
    *,
    warn: Callable[[Sequence[str]], object] = lambda _warnings: None,
) -> None:
    """Replace all tasks of a service, or run a job now."""
    service = detail.service
    warn(await cluster.update_service(service.id, service.meta.version, _started(detail), force=True))


async def plan_restart(cluster: ClusterClient, detail: ServiceDetail) -> Plan:
    """Return what `restart_service` would do."""
    service = detail.service
    return await cluster.plan_service(_started(detail), service.id, service.meta.version, force=True)


def _started(detail: ServiceDetail) -> ServiceSpec:
    """Return the spec of a service that is not stopped."""
    name = detail.service.name
    if (
        detail.service.stopped and detail.revision.spec.one_off is None
    ):  # managers refuse that with its own remedy
        raise FailedPrecondition(f"service {name} is stopped; start it with covey service start {name}")
    return detail.revision.spec


async def promote_service(cluster: ClusterClient, detail: ServiceDetail, *, force: bool = False) -> None:
    """Let an update go on that waits at its canaries; with `force` also if not all of them are healthy."""
    service = detail.service
    request = pb.PromoteServiceRequest(service_id=service.id, version=service.meta.version, force=force)
    await change_once(lambda: cluster.channel.call(ControlService.promote_service, request))


async def plan_promotion(cluster: ClusterClient, detail: ServiceDetail, *, force: bool = False) -> Plan:
    """Return what `promote_service` would do."""
    service = detail.service
    request = pb.PlanServiceRequest(
        service_id=service.id, version=service.meta.version, promote=True, force=force
    )
    answer = await retry_unavailable(lambda: cluster.channel.call(ControlService.plan_service, request))
    return from_message(answer, Plan)


async def plan_stop_or_start(cluster: ClusterClient, detail: ServiceDetail, *, stopped: bool) -> Plan:
    """Return what `ClusterClient.stop_service` or `start_service` would do. It needs managers of feature level 4."""
    request = pb.PlanServiceRequest(service_id=detail.service.id, stopped=stopped)
    answer = await retry_unavailable(lambda: cluster.channel.call(ControlService.plan_service, request))
    return from_message(answer, Plan)


async def plan_node_update(
    cluster: ClusterClient, node: Node, spec: NodeSpec, moves: Sequence[PlannedMove] = ()
) -> NodePlan:
    """Return what `ClusterClient.update_node` would do to tasks, together with `moves` of volumes before it."""
    update = pb.UpdateNodeRequest(
        node_id=node.id, version=node.meta.version, spec=to_message(spec, specs_pb2.NodeSpec)
    )
    request = pb.PlanNodeUpdateRequest(
        update=update, moves=[to_message(each, pb.PlannedMove) for each in moves]
    )
    answer = await retry_unavailable(lambda: cluster.channel.call(ControlService.plan_node_update, request))
    return from_message(answer, NodePlan)
