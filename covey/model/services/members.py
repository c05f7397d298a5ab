"""What a drain leaves of a service whose replicas are members of a cluster (`covey.model.volumes.has_members`)."""

from collections.abc import Iterable, Sequence

from covey.model.names import node_name
from covey.model.objects import Node, Task
from covey.model.quantity import duration_text
from covey.model.specs import ServiceSpec
from covey.model.states import Availability, NodeState, TaskState
from covey.model.stored_objects import StoredObjects
from covey.model.volumes import has_members

from .serving import serves


def serving_slots(view: StoredObjects, tasks: Iterable[Task]) -> set[int]:
    """Return the slots in which one of these tasks serves, and is not about to stop."""
    return {task.slot for task in tasks if _is_running_replica(task) and serves(view, task)}


def lacks_other_member(view: StoredObjects, spec: ServiceSpec, tasks: Iterable[Task], slot: int) -> bool:
    """Tell whether a service has members, and one other than that of `slot` does not serve."""
    return has_members(spec) and len(serving_slots(view, tasks) - {slot}) < spec.mode.replicas - 1


def running_on(node: Node, tasks: Iterable[Task]) -> list[Task]:
    """List the replicas that a drain of `node` would have to stop."""
    is_up = node.status.state is not NodeState.DOWN
    return [task for task in tasks if is_up and task.node_id == node.id and _is_running_replica(task)]


def drain_warning(view: StoredObjects, spec: ServiceSpec, tasks: Sequence[Task], node: Node) -> str:
    """Warn if a service lacks more than one member once `node` is drained; empty otherwise.

    That also happens if all members serve now, but two of them are on this node or on nodes that are being drained.
    """
    if not has_members(spec) or not running_on(node, tasks):
        return ""
    drained = {node.id, *(each.id for each in view.all(Node) if each.spec.availability is Availability.DRAIN)}
    left = len(serving_slots(view, (task for task in tasks if task.node_id not in drained)))
    if left >= spec.mode.replicas - 1:
        return ""
    name, deadline_ns = node_name(node), node.spec.drain_deadline_ns
    when = (
        f"while a replica is missing, those on {name} keep running until the drain deadline "
        f"({duration_text(deadline_ns)})"
        if deadline_ns
        else f"its replicas on {name} stop at once"
    )
    return (
        f"draining {name} leaves {spec.name} with {left} of {spec.mode.replicas} replicas, so it may lose its quorum; "
        f"{when}; to cancel the drain: covey node update --availability active {name}"
    )


def _is_running_replica(task: Task) -> bool:
    return task.status.state is TaskState.RUNNING and task.desired_state.wants_up and not task.canary
