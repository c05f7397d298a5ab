"""What `--plan` and `covey service why` say of a service whose tasks linger."""

from covey.feature_level import LINGERING, cluster_level
from covey.model.lingering import describe_linger, linger_of
from covey.model.objects import Cluster
from covey.model.specs import ServiceSpec
from covey.model.states import ServiceModeKind, UpdateOrder
from covey.model.volumes import writes_files
from manager.store.view import View


def lingering_text(view: View, spec: ServiceSpec) -> str:
    """Say for how long the tasks of a service linger, and why; empty if they do not."""
    return describe_linger(linger_of(spec)) if _is_possible(view) else ""


def lingering_advice(view: View, spec: ServiceSpec) -> list[str]:
    """Say why a proxy loses requests although the service's tasks are meant to linger, if it does."""
    linger = linger_of(spec)
    proxy = linger.proxy or "a proxy that polls for tasks"
    if not linger.ns:
        return []
    if not _is_possible(view):
        return [f"{proxy} loses requests when tasks stop; they linger once all managers are upgraded"]
    if spec.mode.kind is not ServiceModeKind.REPLICATED or spec.mode.replicas != 1:
        return []
    if spec.update.order is UpdateOrder.START_FIRST:
        return []
    remedy = "" if writes_files(spec) else "; use --update-order start-first, or more replicas"
    return [f"the only task does not linger, so {proxy} loses requests when it is replaced{remedy}"]


def _is_possible(view: View) -> bool:
    return cluster_level(view.all(Cluster)) >= LINGERING.level
