"""What people are told of a service whose updates begin with canaries."""

from covey.model.canaries import canaries_text
from covey.model.quantity import duration_text
from covey.model.specs import ServiceSpec


def canary_note(spec: ServiceSpec) -> str:
    """Say how the updates of a service begin; empty if as usual."""
    if (canary := spec.canary) is None:
        return ""
    traffic = f", without traffic but at the name {canary.preview}" if canary.preview else ""
    until = (
        f"they have been healthy for {duration_text(canary.promote_ns)}"
        if canary.promote_ns
        else "they are promoted"
    )
    return f"its updates start {canaries_text(spec)} beside the old tasks{traffic}, and hold until {until}"
