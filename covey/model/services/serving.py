"""Whether a task serves. Planners, dry runs, the list of problems and backups all use this definition.

Planners, plans, problems and backups all ask here. If each decided by itself, a drain could count tasks that no client
reaches, and stop the last one that they do.
"""

from covey.model.nodes.conditions import is_unreachable
from covey.model.objects import Node, Revision, Service, Task
from covey.model.states import HealthState, NodeState, TaskState
from covey.model.stored_objects import StoredObjects
from covey.model.updates.canaries import preview_name
from covey.model.updates.lingering import desired_on_node

_RUNNING, _GOOD = TaskState.RUNNING, (HealthState.NONE, HealthState.HEALTHY)  # enum lookups are slow


def serves(view: StoredObjects, task: Task) -> bool:
    """Tell whether the clients of a service can count on a task now."""
    return is_healthy(task) and is_open_to_clients(view, task)


def is_healthy(task: Task) -> bool:
    """Tell whether a task runs, has passed its health check if it has one, and its node is not told to stop it.

    This goes by the node's last report, which may be old.
    """
    return task.status.state is _RUNNING and task.status.health in _GOOD and desired_on_node(task).wants_up


def is_known_healthy(task: Task) -> bool:
    """Tell whether a task is healthy, and is not marked as silent, which would make that report an old one."""
    return is_healthy(task) and not task.silence


def is_given_up(task: Task) -> bool:
    """Tell whether its node stops a task because it is unhealthy."""
    return task.status.health is HealthState.UNHEALTHY and not task.status.kept_unhealthy


def is_open_to_clients(view: StoredObjects, task: Task) -> bool:
    """Tell whether requests would reach a task if it were healthy.

    They do not if its node is down or unreachable, if it is a preview, or while a dump is being loaded into its slot.
    A task that keeps its endpoints in a mass silence does not count either, because nobody knows whether it answers.
    """
    node = view.get(Node, task.node_id)
    if task.silence or node is None or node.status.state is NodeState.DOWN or is_unreachable(node):
        return False
    return not (is_preview(view, task) or awaits_dump(view, task))


def is_preview(view: StoredObjects, task: Task) -> bool:
    """Tell whether a task is a canary that gets none of the service's traffic."""
    revision = view.get(Revision, task.revision_id) if task.canary else None
    return revision is not None and bool(preview_name(revision.spec, task))


def awaits_dump(view: StoredObjects, task: Task) -> bool:
    """Tell whether a restore has yet to load a dump into the slot of a task."""
    service = view.get(Service, task.service_id)
    return service is not None and (str(task.slot) in service.unloaded or task.node_id in service.unloaded)
