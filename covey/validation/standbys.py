"""Checks `--standby`, and names what it does not cover."""

from covey.model.names import listed
from covey.model.quantity import duration_text
from covey.model.specs import ServiceSpec
from covey.model.standbys import covered_mounts, uncovered_mounts
from covey.model.states import ServiceModeKind
from covey.model.volumes import has_members

from .errors import invalid


def check_standby(spec: ServiceSpec) -> None:
    """Refuse a standby for a service that could never have one."""
    if not spec.standby_ns:
        return
    value = duration_text(spec.standby_ns)
    if spec.one_off is not None or spec.mode.kind is not ServiceModeKind.REPLICATED:
        problem = "is only for replicated services; set it on one that writes to the same volume, or use off"
        raise invalid("standby", value, problem)
    if not covered_mounts(spec):
        problem = "needs a writable named local volume without options; mount one, or use off"
        raise invalid("standby", value, problem)


def standby_doubts(spec: ServiceSpec) -> list[str]:
    """Warn of data that a switch leaves behind, and of members that it would take back in time."""
    doubts = list[str]()
    if spec.standby_ns and (uncovered := uncovered_mounts(spec)):
        doubts.append(f"it does not cover {listed(uncovered)}; keep data that must survive in a named volume")
    if spec.standby_ns and has_members(spec):
        doubts.append(
            "each replica has its own volume, like a member of clustered software. A member that starts on older data "
            "can corrupt its cluster, and replicas on several nodes get no standby; use the program's own replication"
        )
    return doubts
