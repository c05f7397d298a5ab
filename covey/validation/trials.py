"""Checks that the canaries of an update can run beside the tasks of the stable revision."""

from covey.errors import FailedPrecondition
from covey.model.port_index import PortIndex
from covey.model.routing.routes import route_key, uses_ingress
from covey.model.specs import ServiceSpec
from covey.model.states import Protocol, PublishMode


def check_beside(stable: ServiceSpec, candidate: ServiceSpec) -> None:
    """Raise `FailedPrecondition` if the canaries of `candidate` would disturb the service while `stable` serves."""
    assert candidate.canary is not None, "a candidate has canaries"
    preview = candidate.canary.preview
    problem = _taken_port(stable, candidate) or (
        _taken_name(stable, preview) if preview else _unserved_port(stable, candidate)
    )
    if problem:
        raise FailedPrecondition(
            f"update-canary: the canaries of {stable.name} cannot run beside its old tasks: {problem}, or update "
            "without canaries (--update-canary 0)"
        )


def _unserved_port(stable: ServiceSpec, candidate: ServiceSpec) -> str:
    """Canaries get their share of what comes by the ports and routes of the stable revision."""
    if not uses_ingress(candidate.endpoint):
        return ""
    served = {(port.protocol, port.target_port) for port in candidate.endpoint.ports}
    served |= {(Protocol.TCP, route.target_port) for route in candidate.endpoint.routes}
    meshed = (port for port in stable.endpoint.ports if port.publish_mode is PublishMode.INGRESS)
    asked = [("a published port", port.protocol, port.target_port) for port in meshed]
    asked += [(f"route {route_key(each)}", Protocol.TCP, each.target_port) for each in stable.endpoint.routes]
    for source, protocol, number in asked:
        if (protocol, number) not in served:
            return (
                f"{source} would send them requests at port {number}, which the update removes; keep that "
                f"port until the promotion, use previews (--update-canary all,preview={stable.name}-next)"
            )
    return ""


def _taken_port(stable: ServiceSpec, candidate: ServiceSpec) -> str:
    meshed = PortIndex(port for port in stable.endpoint.ports if port.publish_mode is PublishMode.INGRESS)
    for port in candidate.endpoint.ports:
        if port.publish_mode is PublishMode.HOST and port.published_port and meshed.excludes(port):
            return (
                f"they need port {port.published_port} of their hosts, which every node keeps open for the old tasks; "
                "publish another port"
            )
    return ""


def _taken_name(stable: ServiceSpec, preview: str) -> str:
    if preview.lower() in (alias.lower() for each in stable.task.networks for alias in each.aliases):
        return f"{preview} is a name of the old tasks; use preview={stable.name}-next"
    return ""
