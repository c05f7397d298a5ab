"""Canaries as people read them, and which tasks are previews. Pure.

While `Service.trial` is set, the tasks of the stable revision stay, and a few *canaries* of the current one run beside
them (`manager.orchestrator.canaries`). A *preview* is a canary that gets none of the service's traffic.
"""

from .objects import Task
from .quantity import counted, duration_text
from .specs import Canary, ServiceSpec


def preview_name(spec: ServiceSpec, task: Task) -> str:
    """Return the name by which a preview is reached; empty for any other task. `spec` is that of its revision."""
    return spec.canary.preview if task.canary and spec.canary is not None else ""


def canary_count(spec: ServiceSpec) -> int:
    """Return how many canaries a revision starts."""
    return 0 if spec.canary is None else min(spec.canary.count or spec.mode.replicas, spec.mode.replicas)


def canary_text(canary: Canary) -> str:
    """Return the settings as `--update-canary` takes them."""
    parts = (
        str(canary.count or "all"),
        canary.preview and f"preview={canary.preview}",
        canary.promote_ns and f"promote={duration_text(canary.promote_ns)}",
    )
    return ",".join(part for part in parts if part)


def canaries_text(spec: ServiceSpec) -> str:
    """Name the canaries of a revision: `2 canaries`, `1 preview`."""
    count, previews = canary_count(spec), spec.canary is not None and bool(spec.canary.preview)
    return counted(count, "preview") if previews else counted(count, "canary", "canaries")
