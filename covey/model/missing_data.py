"""Tasks that cannot run where their data is: how long they wait, and what people are told. Pure."""

from covey import limits

from .nodes.conditions import excluding
from .objects import AwaitedBackup, MissingData, Node, Task
from .quantity import duration_text
from .reasons import TaskReason
from .services.jobs import extent
from .specs import FOREVER_NS, ClusterSpec, ServiceSpec
from .states import Availability, DataState
from .volumes import has_members, is_folder

REPLACE_MEMBER = "replace the member with its program's tools"


def awaited_data(task: Task) -> MissingData | None:
    """Return what a task waits for: it has no node yet, or its node is silent or has lost the volume."""
    missing = task.missing_data
    if missing is None or missing.state is not DataState.AWAITED:
        return None
    return missing if task.desired_state.wants_up and not task.status.state.terminal else None


def left_data(task: Task) -> MissingData | None:
    """Return the data that stayed behind when a task got its node."""
    missing = task.missing_data
    return missing if missing is not None and missing.state >= DataState.EMPTY else None


def awaits_lost_data(task: Task) -> bool:
    """Tell whether a task waits on its node for a volume whose files have vanished there. It has no container."""
    return (missing := awaited_data(task)) is not None and missing.is_lost


def gave_up_lost_data(task: Task) -> bool:
    """Tell whether a task may start although the files of its volumes have vanished from its node."""
    return (missing := left_data(task)) is not None and missing.is_lost


def waits_out_condition(node: Node | None) -> bool:
    """Tell whether a node has a condition that keeps tasks from their data. Only people end that wait, as by a drain."""
    return (
        node is not None and node.spec.availability is not Availability.DRAIN and excluding(node) is not None
    )


def data_wait_ns(
    cluster: ClusterSpec, spec: ServiceSpec, node: Node | None = None, *, has_own_data: bool = True
) -> int:
    """Return how long a task of a service waits for the node that has its data. A `NodeReboot` is always waited for."""
    if waits_out_condition(node) or (node is not None and node.reboot is not None):
        return FOREVER_NS
    if spec.task.placement.data_wait_ns is not None:
        return spec.task.placement.data_wait_ns
    if cluster.data_wait is None:
        drained = node is not None and node.spec.availability is Availability.DRAIN
        return 0 if drained else limits.data_wait_ns
    replicas = extent(spec.mode)[0] if spec.mode.kind.job else spec.mode.replicas
    if spec.autoscale is not None:  # load must not cut the wait short
        replicas = spec.autoscale.min_replicas
    is_single = replicas <= 1 or (has_own_data and has_members(spec))
    return cluster.data_wait.single_ns if is_single else cluster.data_wait.others_ns


def waiting_text(
    service: str,
    missing: MissingData,
    obstacle: str,
    remedy: str,
    wait_ns: int,
    *,
    node_is_up: bool,
    if_lost: str = "",
) -> str:
    """Say why a task waits, and the ways out. `obstacle` is what is wrong with the node, and `remedy` fixes that.

    `if_lost` is the `restore_advice` for a node that is down, or for files that have gone back in time.
    """
    volume, node = missing.volume, missing.node_name
    begin = _waits(wait_ns)
    lost = f"{remedy or f'start {node} again'}, which loses nothing; if {node} is lost for good, "
    if is_folder(volume):
        start = f"copy the folder to another node and start there (covey service start --empty {service})"
        hint = ", or ".join(filter(None, (remedy, start))) if node_is_up else lost + start
        return f"{begin} folder {volume} is on node {node} ({obstacle}); hint: {hint}"
    move = f"move the volume (covey volume move {volume} --to NODE)"
    archive = f"(covey volume restore --node NODE {volume} FILE)"
    empty = f"start empty (covey service start --empty {service})"
    if node_is_up:
        hint = ", or ".join(
            filter(None, (remedy, if_lost or move, f"restore a backup elsewhere {archive}", empty))
        )
    else:
        restore = if_lost or f"there is no scheduled backup, so restore an archive {archive}"
        joint = "then" if if_lost.endswith(REPLACE_MEMBER) else "or"
        hint = f"{lost}{restore}, {joint} {empty}; only once {node} is back can you {move}"
    return f"{begin} volume {volume} is on node {node} ({obstacle}); hint: {hint}"


def apart_text(missing: MissingData, obstacle: str, command: str, wait_ns: int) -> str:
    """Say that a task waits because its volumes are on several nodes. The `command` brings two of them together."""
    return (
        f"{_waits(wait_ns)} volume {missing.volume} is on node {missing.node_name} ({obstacle}); hint: bring its "
        f"volumes together, which loses nothing ({command})"
    )


def lost_text(
    service: str, missing: MissingData, wait_ns: int, others: str = "", *, has_standby: bool = False
) -> str:
    """Say that a task waits for a volume whose files have vanished from its node. `others` are the `ways_back`."""
    volume, node = missing.volume, missing.node_name
    restore = f"restore a backup (covey volume restore --node {node} {volume} FILE)"
    if has_standby:
        restore = f"switch to the standby (covey service recover {service})"
    return (
        f"{_waits(wait_ns)} the files of volume {volume} have vanished from node {node}, or their directory "
        "was replaced (covey volume ls shows which); hint: if you have copied them there, accept them (covey "
        f"volume use {volume} --node {node}); otherwise mount their disk, or {others or restore}, "
        f"or start empty (covey service start --empty {service})"
    )


def _waits(wait_ns: int) -> str:
    limit = "" if wait_ns == FOREVER_NS else f", and starts without it after {duration_text(wait_ns)}"
    return f"waits for its data{limit}:"


def doubt_text(doubt: str, wait_ns: int) -> str:
    """Say that a task waits because of a doubt (`covey.model.volume_doubts`)."""
    limit = (
        "" if wait_ns == FOREVER_NS else f", and starts with the backup's copy after {duration_text(wait_ns)}"
    )
    return f"waits for its data{limit}: {doubt}"


def backup_wait_text(awaited: AwaitedBackup, *, is_dump: bool, to_node: str) -> str:
    """Say that a task of a restored cluster waits for a backup. `to_node` is its own, in a global service."""
    what = f"volume {awaited.volume}" if awaited.volume else "its last task"
    restore = f"covey backup restore {awaited.service}.{awaited.place[:12]}"
    restore += (f" --node {to_node}" if to_node else "") + (" --command COMMAND" if is_dump else "")
    return (
        f"waits for its data: the cluster was restored, and {what} was on node {awaited.node_name}; hint: restore the "
        f"data ({restore}), or start empty (covey service start --empty {awaited.service})"
    )


def waiting_reason(wait_ns: int) -> TaskReason:
    """Return the reason that belongs to a `waiting_text`."""
    return TaskReason.AWAITS_DATA_FOREVER if wait_ns == FOREVER_NS else TaskReason.AWAITS_DATA


def waiting_summary(missing: MissingData) -> str:
    """Say what a task waits for, where `waiting_text` has no room."""
    return f"waits for its data on node {missing.node_name}"


def left_text(missing: MissingData, *, node_exists: bool = True, verb: str = "started") -> str:
    """Say that a task got a node without its data, where that is, and how to go back."""
    volume, node = missing.volume, missing.node_name
    has = "an empty volume" if missing.state is DataState.EMPTY else "another copy of volume"
    if is_folder(volume):
        has = "this node's folder"
    if missing.is_lost:
        return f"{verb} with {has} {volume}: its files had vanished from node {node}"
    if not node_exists:
        return f"{verb} with {has} {volume}: its data was on node {node}, which was removed"
    if missing.is_restored:
        return f"{verb} with restored files in volume {volume}: {later_changes_text(volume, node)}"
    if missing.is_new_member:
        return f"{verb} with {has} {volume}, as a new member: its old copy stays on node {node}"
    return f"{verb} with {has} {volume}: {earlier_data_text(volume, node)}"


def later_changes_text(volume: str, node: str) -> str:
    """Say what the old copy of a restored volume has, and how to be rid of it."""
    return (
        f"later changes are only in the old copy on node {node}; once you do not need them, remove that copy "
        f"(covey volume rm --force --node {node} {volume}), or the node if it is lost"
    )


def earlier_data_text(volume: str, node: str) -> str:
    """Say where the copy of a volume is that a service went on without, and how to go back."""
    if is_folder(volume):
        return f"its earlier data is on node {node}; to switch back, give it the constraint node.hostname=={node}"
    return f"its earlier data is on node {node}; to switch back: covey volume use {volume} --node {node}"


def borrowed_text(missing: MissingData) -> str:
    """Say that a one-off task cannot go to the data of a volume, and where that is."""
    has = "is empty" if missing.state is DataState.EMPTY else "is another copy"
    return (
        f"volume {missing.volume} {has} on the task's node: its data is on node {missing.node_name}, where the task "
        "cannot run; check its constraints, and those that --like takes from the service"
    )
