"""The option `--volume-sharing`: whether the replicas of a service share a volume, or each has its own. Pure."""

from covey.errors import InvalidArgument

from .networks import predefined
from .services.jobs import extent
from .specs import ServiceSpec
from .states import PublishMode

SHARED, SEPARATE = "shared", "separate"
EXCLUSIVE = "exclusive"
"""Declares a server that needs its files for itself, like the databases that Covey knows."""
USE_SEPARATE = (
    "set --volume-sharing separate (x-volume-sharing in a stack file) if separate copies are intended"
)


def volume_sharing(text: str) -> str:
    """Check the value of the option, and return it as it is stored; empty for `auto`."""
    word = text.strip().lower()
    if word not in (SHARED, SEPARATE, EXCLUSIVE, "auto"):
        raise InvalidArgument(
            f"{text!r} is not a volume sharing mode: use shared, separate, exclusive or auto"
        )
    return "" if word == "auto" else word


def most_replicas(spec: ServiceSpec) -> int:
    """Return how many replicas a replicated service or job can have at a time."""
    if spec.mode.kind.job:
        return extent(spec.mode)[1]
    return spec.autoscale.max_replicas if spec.autoscale else spec.mode.replicas


def spreading_rule(spec: ServiceSpec) -> str:
    """Name the setting that keeps the replicas of a service from all running on one node; empty if there is none."""
    if (replicas := most_replicas(spec)) < 2:
        return ""
    if 0 < spec.task.placement.max_replicas_per_node < replicas:
        return "--replicas-max-per-node"
    if any(port.publish_mode is PublishMode.HOST and port.published_port for port in spec.endpoint.ports):
        return "a host-mode port"
    return "the host network" if predefined.kind_of(spec.task.networks) == predefined.HOST else ""
