"""Checks that a service can have canaries."""

from covey.model import predefined
from covey.model.canaries import canary_text
from covey.model.names import is_alias
from covey.model.specs import ServiceSpec
from covey.model.states import PublishMode, ServiceModeKind
from covey.model.volumes import local_mounts

from .errors import invalid


def check_canary(spec: ServiceSpec) -> None:
    """Refuse canaries that could not run beside the old tasks, and previews that could not be kept from traffic."""
    if spec.canary is not None and (problem := _problem(spec) or _preview_problem(spec, spec.canary.preview)):
        raise invalid("update-canary", canary_text(spec.canary), problem)


def _problem(spec: ServiceSpec) -> str:
    if spec.one_off is not None or spec.mode.kind is not ServiceModeKind.REPLICATED:
        return "is only for replicated services; remove it"
    for mount in (each for each in local_mounts(spec) if not each.read_only):
        return (
            f"would have a canary and an old task write to the local volume {mount.source} at once; remove it, or use "
            "a volume that nodes share, such as NFS"
        )
    return ""


def _preview_problem(spec: ServiceSpec, name: str) -> str:
    if not name:
        return ""
    own = (spec.name, *(alias for each in spec.task.networks for alias in each.aliases))
    if not is_alias(name) or name.lower() in (each.lower() for each in own):
        return (
            f"needs a DNS name for its previews that the service does not have; use preview={spec.name}-next"
        )
    on_host = predefined.kind_of(spec.task.networks) == predefined.HOST
    if on_host or any(port.publish_mode is PublishMode.HOST for port in spec.endpoint.ports):
        return "has previews, which ports of their hosts would lead to; publish in ingress mode, or remove preview"
    return ""
