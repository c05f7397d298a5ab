"""Warns of options with which two tasks write to one volume. Pure."""

from covey.model.specs import ServiceSpec
from covey.model.states import ServiceModeKind, UpdateOrder
from covey.model.volumes import local_mounts


def volume_warnings(spec: ServiceSpec, before: ServiceSpec | None) -> list[str]:
    """Warn if a service has both start-first and a volume that it writes to, and did not `before`."""
    name = _shared_in_updates(spec)
    if not name or (before is not None and _shared_in_updates(before)):
        return []
    return [
        f"service {spec.name}: with the order start-first, its old and its new task write to volume {name} at the same "
        "time, which destroys a database; use stop-first unless the program allows that"
    ]


def _shared_in_updates(spec: ServiceSpec) -> str:
    replaces = spec.mode.kind in (ServiceModeKind.REPLICATED, ServiceModeKind.GLOBAL)
    if not replaces or UpdateOrder.START_FIRST not in (spec.update.order, spec.rollback.order):
        return ""
    return next((mount.source for mount in local_mounts(spec) if not mount.read_only), "")
