"""Which failed tasks of a service still count."""

from collections.abc import Collection, Iterable

from covey import limits
from covey.model.objects import Node, Revision, Service, Task
from covey.model.services.schedules import last_run
from covey.model.services.slot_key import SlotKey, slot_key
from covey.model.states import Availability, NodeState, TaskState
from covey.model.stored_objects import StoredObjects

FAILED_STATES = (TaskState.FAILED, TaskState.REJECTED, TaskState.ORPHANED)
_RUNNING = TaskState.RUNNING  # enum lookups are slow


def current_failures(
    view: StoredObjects, service: Service, stable: Revision, tasks: Collection[Task], now_ns: int
) -> list[Task]:
    """List the last task that failed in each slot that has not recovered, the newest first.

    A slot has recovered once a later task has completed, was stopped, or runs. After failures in a row, it must run for
    as long as the managers demand before they forget those. Or the task that was to be replaced runs on.
    """
    if service.stopped or not any(task.status.state in FAILED_STATES for task in tasks):
        return []
    run = last_run(service)
    kind, found = stable.spec.mode.kind, dict[SlotKey, Task]()
    for task in in_order(tasks):
        key, state = slot_key(kind, task), task.status.state
        if state in FAILED_STATES:
            if is_still_wanted(view, service, stable, task) and (run is None or task.run == run.number):
                found[key] = task
        elif state.terminal or (state is _RUNNING and is_stable(task, now_ns)):
            found.pop(key, None)
    runs_on = dict[SlotKey, bool]()
    for task in tasks if found else ():
        if task.desired_state.wants_up and not task.status.state.terminal:
            key = slot_key(kind, task)
            runs_on[key] = (
                runs_on.get(key, True) and task.status.state is _RUNNING and is_stable(task, now_ns)
            )
    return sorted(
        (task for key, task in found.items() if not runs_on.get(key)), key=lambda each: -each.status.at_ns
    )


def crash_loops(tasks: Iterable[Task], now_ns: int) -> list[Task]:
    """List the live tasks that follow failures in a row. With a short task history, only they tell of a crash loop."""
    return [
        task
        for task in tasks
        if task.quick_ends > 1
        and task.desired_state.wants_up
        and not (task.status.state.terminal or (task.status.state is _RUNNING and is_stable(task, now_ns)))
    ]


def in_order(tasks: Iterable[Task]) -> list[Task]:
    """Sort tasks, the oldest first."""
    return sorted(tasks, key=lambda each: (each.meta.created_at_ns, each.meta.version))


def is_stable(task: Task, now_ns: int) -> bool:
    """Tell whether a running task is past the time in which those before it have failed."""
    return not task.quick_ends or now_ns - task.status.at_ns >= limits.restart_stable_ms * 1_000_000


def is_still_wanted(view: StoredObjects, service: Service, stable: Revision, task: Task) -> bool:
    """Tell whether the slot of a task is still one that the service should fill."""
    mode = stable.spec.mode
    if task.desired_state is TaskState.REMOVE or (task.canary and service.trial is None):
        return False
    if mode.kind.job:
        own = view.get(Revision, task.revision_id)
        is_current = own is not None and own.restart_generation == stable.restart_generation
        return is_current or stable.spec.schedule is not None
    if mode.kind.everywhere:
        node = view.get(Node, task.node_id)
        is_up = node is not None and node.status.state is not NodeState.DOWN
        return is_up and node is not None and node.spec.availability is Availability.ACTIVE
    return task.canary or task.slot <= mode.replicas
