"""What people are told of a service that scales itself."""

from covey.model.autoscaling import scales_itself, targets_of
from covey.model.quantity import duration_text
from covey.model.specs import ServiceSpec


def autoscale_note(spec: ServiceSpec) -> str:
    """Say how a service scales itself; empty if it does not ask for that."""
    if (wanted := spec.autoscale) is None:
        return ""
    if not scales_itself(spec):
        return f"autoscaling is suspended at 0 replicas; `covey service scale {spec.name}=1` resumes it"
    targets = " and ".join(each.metric.text(each.amount) for each in targets_of(spec))
    return (
        f"it scales itself between {wanted.min_replicas} and {wanted.max_replicas} replicas, for {targets} a task; "
        f"it shrinks after {duration_text(wanted.window_ns)} of less"
    )


def kept_replicas_warnings(asked: ServiceSpec, stored: ServiceSpec) -> list[str]:
    """Warn if an update has asked for another number of replicas than the service has got."""
    if asked.mode.replicas == stored.mode.replicas:
        return []
    return [
        f"{stored.name} has {stored.mode.replicas} replicas, not {asked.mode.replicas}, since it scales itself; to "
        "change that, change min and max of its autoscaling"
    ]
