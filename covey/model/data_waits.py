"""Tells from a task's status whether it waits for its data. `covey.derived.waits` tells why. Pure."""

from msgspec.structs import replace

from .objects import Task, Volume
from .reasons import TaskReason
from .released_texts import task_reason
from .states import TaskState


def awaits_data(task: Task) -> bool:
    """Tell whether a task waits for a volume: it has no node yet, or its node is silent or lacks the files."""
    is_wanted = task.desired_state.wants_up and not task.status.state.terminal
    return is_wanted and task_reason(task.status) in (TaskReason.AWAITS_DATA, TaskReason.AWAITS_DATA_FOREVER)


def waits_for_ever(task: Task) -> bool:
    """Tell whether a task waits for its data until somebody acts."""
    return awaits_data(task) and task_reason(task.status) == TaskReason.AWAITS_DATA_FOREVER


def is_only_stamped(before: object, after: object) -> bool:
    """Tell whether a change is only that of a volume's stamp, which rises each minute and concerns no planner."""
    if not (isinstance(before, Volume) and isinstance(after, Volume)):
        return False
    return replace(before, stamp=after.stamp, meta=after.meta) == after


def counted_state(task: Task) -> TaskState:
    """Return the state in which a task is counted, and shown to programs.

    That is pending while it is cut off with its node, and starting while it is kept although it is unhealthy.
    """
    status = task.status
    if task.silence and not status.state.terminal:
        return TaskState.PENDING
    return TaskState.STARTING if status.kept_unhealthy and not status.state.terminal else status.state
