"""Checks the settings of autoscaling."""

from covey.model import predefined
from covey.model.autoscaling import autoscale_text, targets_of
from covey.model.specs import ServiceSpec
from covey.model.states import ServiceModeKind

from .errors import invalid


def check_autoscale(spec: ServiceSpec) -> None:
    """Check that the settings fit each other and the service."""
    if (wanted := spec.autoscale) is None:
        return
    if problem := _problem(spec, wanted.min_replicas, wanted.max_replicas):
        raise invalid("autoscale", autoscale_text(wanted), problem)
    if wanted.connections and predefined.kind_of(spec.task.networks) == predefined.HOST:
        problem = "counts connections, which on the host's network are not the task's; use cpu or memory"
        raise invalid("autoscale", autoscale_text(wanted), problem)


def _problem(spec: ServiceSpec, least: int, most: int) -> str:
    if spec.mode.kind is not ServiceModeKind.REPLICATED:
        mode = spec.mode.kind.name.lower().replace("_", "-")
        return f"does not apply to mode {mode}, which has no replicas; remove it, or use mode replicated"
    if least > most:
        return f"has a minimum above its maximum; lower min to {most}, or raise max to {least}"
    if not (targets := targets_of(spec)):
        return "has no target; add cpu=70%, memory=512m or connections=100"
    for name in (each.metric.name for each in targets if not each.whole):
        amount = "0.5" if name == "cpu" else "512m"
        return (
            f"has a percentage of {name}, but the tasks neither reserve any nor have a limit; set --reserve-{name} "
            f"(in stack files, resources.reservations), or give an amount such as {name}={amount}"
        )
    return ""
