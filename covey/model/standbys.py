"""Standby copies of volumes (`--standby`): what one covers, and how far behind it is. Pure."""

from covey import limits

from .objects import Part, Volume, VolumeMark
from .specs import Mount, ServiceSpec
from .states import MountKind
from .storage import may_hold_data
from .volume_moves import move_operation
from .volumes import ANONYMOUS_LABEL, depends_on_node, is_shared, local_mounts, mounted_type


class StandbyStatus(Part, frozen=True):
    """The standby of one volume, as the leader knows it now. `node_id` is empty while no node can keep it.

    The standby has all that was written before `equal_at_ns`, which is `lag_ns` ago. Both are 0 while it has no complete
    snapshot. `snapshot_id` is empty until this leader has read the standby's disk; the lag may be overstated until then.
    `services` are all that have to switch together. `fault` and `no_room` are as in `VolumeStandby`.
    """

    volume: str = ""
    source_node_id: str = ""
    node_id: str = ""
    services: tuple[str, ...] = ()
    interval_ns: int = 0
    snapshot_id: str = ""
    equal_at_ns: int = 0
    lag_ns: int = 0
    is_late: bool = False
    fault: str = ""
    no_room: str = ""
    no_other_node: str = ""
    """Why it stays on its node, although another one is to get it."""
    mark: VolumeMark | None = None


def standby_node(volume: Volume) -> str:
    """Return the node that has the standby of a volume, or is to get it; empty if there is none."""
    return "" if volume.standby is None else volume.standby.node_id


def is_complete(volume: Volume | None) -> bool:
    """Tell whether a volume has a standby with a complete snapshot."""
    return volume is not None and volume.standby is not None and volume.standby.equal_at_ns > 0


def is_restarting(volume: Volume) -> bool:
    """Tell whether the tasks of a volume are stopped so that it can have snapshots: that is a move to its own home."""
    operation = move_operation(volume)
    return operation is not None and operation.to_node_id == volume.home


def late_after_ns(interval_ns: int) -> int:
    """Return the lag from which a standby is late."""
    return max(limits.standby_late_intervals * interval_ns, limits.standby_late_ns_min)


def covered_mounts(spec: ServiceSpec) -> list[Mount]:
    """Return the mounts that `--standby` covers, or would: writable named volumes in the node's own directory."""
    return [
        each
        for each in local_mounts(spec)
        if not (
            each.read_only or each.volume_options or ANONYMOUS_LABEL in each.labels or depends_on_node(each)
        )
    ]


def uncovered_mounts(spec: ServiceSpec) -> list[str]:
    """Name the mounts through which a task writes to its node's disk, and that no standby covers."""
    covered, found = covered_mounts(spec), list[str]()
    for each in spec.task.container.mounts:
        if each.read_only or each in covered:
            continue
        if each.kind is MountKind.BIND and may_hold_data(each):
            found.append(f"the bind mount at {each.target}")
        elif each.kind is MountKind.VOLUME and not is_shared(mounted_type(each.volume_options)):
            found.append(f"the volume at {each.target}")
    return found
