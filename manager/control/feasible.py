"""Checks whether a service can run on the nodes that exist."""

from covey.errors import FailedPrecondition
from covey.model.images.platforms import made_for
from covey.model.objects import Node
from covey.model.placement import constraint
from covey.model.quantity import counted
from covey.model.specs import Placement, ServiceSpec
from covey.model.states import PublishMode, ServiceModeKind, UpdateOrder
from manager.store.view import View


def check_feasible(view: View, spec: ServiceSpec, current: ServiceSpec | None = None) -> None:
    """Refuse a replicated service that asks for more tasks than its own placement rules allow.

    All nodes that meet the constraints count, whether they are up, full, drained or down: tasks can wait for those. If no
    node meets them, nothing is refused, as one may join later. `current` is the service's present spec. An update that
    changes nothing of this is accepted, even if nodes have left the cluster since.

    Raises:
        FailedPrecondition: names the field, the value and what to do.
    """
    if spec.mode.kind is not ServiceModeKind.REPLICATED or not spec.mode.replicas:
        return
    if current is not None and _relevant_settings(current) == _relevant_settings(spec):
        return
    if not spec.task.placement.max_replicas_per_node and not _host_ports(spec):
        return  # any number of tasks may share a node
    suitable = [node for node in view.all(Node) if _is_suitable(spec.task.placement, node)]
    if suitable:
        _check_tasks_per_node(spec, len(suitable))
        _check_ports(spec, len(suitable))


def _relevant_settings(spec: ServiceSpec) -> object:
    """Return all settings that matter for these checks."""
    placement = spec.task.placement
    return (
        spec.mode,
        (placement.constraints, placement.platforms, placement.max_replicas_per_node),
        (spec.update.order, spec.rollback.order),
        _host_ports(spec),
    )


def _check_tasks_per_node(spec: ServiceSpec, nodes: int) -> None:
    most, replicas = spec.task.placement.max_replicas_per_node, spec.mode.replicas
    if not most:
        return
    if replicas > most * nodes:
        raise FailedPrecondition(
            f"replicas: {replicas} are more than the {most * nodes} that replicas-max-per-node {most} allows on "
            f"{_nodes_text(nodes, spec)}; use {most * nodes} or fewer, raise replicas-max-per-node, or add nodes first"
        )
    if replicas == most * nodes:
        _refuse_start_first(
            spec,
            f"runs old and new tasks at the same time, but replicas-max-per-node {most} allows no more than the "
            f"{replicas} replicas on {_nodes_text(nodes, spec)}",
            "raise replicas-max-per-node",
        )


def _check_ports(spec: ServiceSpec, nodes: int) -> None:
    ports = _host_ports(spec)
    if ports and spec.mode.replicas >= nodes:
        _refuse_start_first(
            spec,
            f"needs more nodes than replicas ({spec.mode.replicas}), as each node has port {ports[0]} only once, but the "
            f"service can only use {_nodes_text(nodes, spec)}",
            "publish with mode=ingress",
        )


def _refuse_start_first(spec: ServiceSpec, reason: str, remedy: str) -> None:
    for field, update in (("update-order", spec.update), ("rollback-order", spec.rollback)):
        if update.order is UpdateOrder.START_FIRST:
            raise FailedPrecondition(
                f"{field}: 'start-first' {reason}; use stop-first, {remedy}, reduce the replicas, or add nodes first"
            )


def _host_ports(spec: ServiceSpec) -> tuple[int, ...]:
    """Return the ports published in host mode; the container's port where no other number was asked for."""
    host = (port for port in spec.endpoint.ports if port.publish_mode is PublishMode.HOST)
    return tuple(port.published_port or port.target_port for port in host)


def _nodes_text(nodes: int, spec: ServiceSpec) -> str:
    placement = spec.task.placement
    number = counted(nodes, "node")
    if not placement.constraints and not placement.platforms:
        return f"{number} in the cluster"
    return f"{number} with {', '.join(placement.constraints) or 'a suitable platform'}"


def _is_suitable(placement: Placement, node: Node) -> bool:
    if not all(each.holds(node) for each in constraint.parse_all(placement.constraints)):
        return False
    return made_for(placement.platforms, node)
