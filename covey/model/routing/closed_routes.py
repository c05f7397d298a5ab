"""Routes and published ports that lead to a port on which their tasks do not listen."""

from collections.abc import Callable, Iterable

from covey.model.names import place_name
from covey.model.objects import PortScan, Task
from covey.model.services.serving import is_healthy
from covey.model.specs import ServiceSpec
from covey.model.states import HealthState

from .routes import published_tcp_ports, routed_ports


def closed_route_text(spec: ServiceSpec, tasks: Iterable[Task]) -> str:
    """Say which routed port of a spec is not known to be open in one of these running tasks; empty if all are.

    A node reads the sockets again when a route changes, so this is not empty for a moment after that. Tasks whose
    nodes tell nothing, as those of the last release, do not count.
    """
    routed = routed_ports(spec.endpoint)
    for task in tasks if routed else ():
        if (scan := task.status.ports) is not None and (closed := routed.difference(scan.open)):
            remedy = "correct the route's port, or let the server listen on it at 0.0.0.0"
            return f"routed port {min(closed)} is closed: {_listens_text(spec, task, scan)}; {remedy}"
    return ""


def closed_while_serving_text(spec: ServiceSpec, tasks: Iterable[Task]) -> str:
    """As `closed_route_text`, for those of the tasks that get the route's ordinary requests."""
    return closed_route_text(spec, (each for each in tasks if is_healthy(each) and not each.canary))


def closed_published_text(spec: ServiceSpec, task: Task, opened_before: Callable[[], frozenset[int]]) -> str:
    """Say that a running task listens on none of its published ports, although earlier versions did; else empty.

    Many programs never open a published port, so only that difference counts. Routes or a health check decide instead.
    """
    scan, published = task.status.ports, published_tcp_ports(spec.endpoint)
    if scan is None or task.status.health is not HealthState.NONE or routed_ports(spec.endpoint):
        return ""
    if not (published and published.isdisjoint(scan.open) and (closed := published & opened_before())):
        return ""
    remedy = "let the server listen on it at 0.0.0.0, correct or remove the port, or add a health check"
    return f"published target port {min(closed)} is closed: {_listens_text(spec, task, scan)}; {remedy}"


def _listens_text(spec: ServiceSpec, task: Task, scan: PortScan) -> str:
    found = f"listens only on {scan.listening}" if scan.listening else "listens on no TCP port"
    return f"task {spec.name}.{place_name(spec.mode.kind, task)} {found}"
