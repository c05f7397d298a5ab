"""Keeps the reason why a task is delayed or stopped when its status changes."""

from msgspec.structs import replace

from covey.model.objects import Task, TaskStatus
from covey.model.states import TaskState

UNTIL_REMOVED = "which is being removed; it is free when the tasks of that service have ended"
"""The end of an allocation error that passes by itself, so that commands go on waiting."""


def with_reason(task: Task, status: TaskStatus) -> TaskStatus:
    """Return the new status of `task`, with the reasons in its old status that still apply.

    The planner or agent that writes the next status does not know why the task is delayed after
    failures in its slot, or why it was stopped.
    """
    if task.quick_ends and task.desired_state < TaskState.RUNNING and status.state <= TaskState.READY:
        return replace(status, message=task.status.message)
    if task.status.err and not status.err and not task.desired_state.wants_up:
        return replace(status, err=task.status.err)
    return status
