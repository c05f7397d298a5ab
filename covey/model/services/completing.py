"""Recognizes a service whose command is not one that keeps running."""

from collections.abc import Sequence

from covey.model.objects import Task
from covey.model.specs import ServiceSpec
from covey.model.stacks import stack_of
from covey.model.states import TaskState


def keeps_completing(spec: ServiceSpec, task: Task, earlier: Sequence[Task]) -> bool:
    """Tell whether the tasks before this one in its slot, oldest first, completed soon after their start.

    One is enough if the next one comes later than the monitor period. Else it takes two in a row, since some programs
    end once after they have set themselves up. A task is created when the one before it ends, so the managers' clock
    shows how long that one took.
    """
    delay_ns, monitor_ns = spec.task.restart.delay_ns, spec.update.monitor_ns
    last = [each for each in earlier if each.revision_id == task.revision_id][-2:]
    if not last or any(each.status.state is not TaskState.COMPLETE for each in last):
        return False
    if len(last) == 1:
        return delay_ns > monitor_ns
    return task.meta.created_at_ns - last[-1].meta.created_at_ns <= delay_ns + monitor_ns


def completing_text(spec: ServiceSpec, place: str) -> str:
    """Describe the slot of such a service, and say what to do."""
    remedy = (
        "set deploy.mode: replicated-job, or deploy.restart_policy.condition: on-failure"
        if stack_of(spec.labels)
        else "use --mode replicated-job, or --restart-condition on-failure"
    )
    return (
        f"the command of task {spec.name}.{place} exits with code 0, and the service restarts it each "
        f"time. If it is meant to exit, {remedy}"
    )
