"""Routes that lead to a port on which their tasks do not listen."""

from collections.abc import Iterable

from covey.model.names import place_name
from covey.model.objects import Task
from covey.model.specs import ServiceSpec

from .routes import routed_ports


def closed_route_text(spec: ServiceSpec, tasks: Iterable[Task]) -> str:
    """Say which routed port of a spec is not known to be open in one of these running tasks; empty if all are.

    A node reads the sockets again when a route changes, so this is not empty for a moment after that. Tasks whose
    nodes tell nothing, as those of the last release, do not count.
    """
    routed = routed_ports(spec.endpoint)
    for task in tasks if routed else ():
        if (scan := task.status.ports) is not None and (closed := routed.difference(scan.open)):
            name = f"task {spec.name}.{place_name(spec.mode.kind, task)}"
            found = f"listens only on {scan.listening}" if scan.listening else "listens on no TCP port"
            remedy = "correct the route's port, or let the server listen on it at 0.0.0.0"
            return f"routed port {min(closed)} is closed: {name} {found}; {remedy}"
    return ""
