"""Which task shows best why a service fails."""

from collections.abc import Iterable, Sequence

from covey.model.objects import Service, Task
from covey.model.reasons import pending_check
from covey.model.services.jobs import has_timed_out
from covey.model.specs import ServiceSpec
from covey.model.states import HealthState, RestartCondition, RunState, TaskState, UpdateState

from .slot_key import slot_key


def failed_task(service: Service, spec: ServiceSpec, tasks: Iterable[Task]) -> Task | None:
    """Return the task that ended a rollout, else the last one that failed, else one that is not healthy yet.

    Failures of earlier releases do not count, except those of an update that was just rolled back.
    """
    if service.stopped or service.hold or service.pending_delete:
        return None
    ordered = sorted(tasks, key=lambda task: (task.meta.created_at_ns, task.meta.version))
    if named := [task for task in ordered if f"task {task.id}" in service.update_status.message]:
        return named[-1]
    last = {slot_key(spec.mode.kind, task): task for task in ordered}
    if spec.mode.kind.job:
        ordered = [
            task
            for task in ordered
            if last[slot_key(spec.mode.kind, task)].status.state is not TaskState.COMPLETE
        ]
    current = [task for task in ordered if task.revision_id == service.revision_id]
    if service.update_status.state is UpdateState.ROLLBACK_COMPLETED:
        others = rolled_back_tasks(service, ordered)
    else:  # scaling makes a revision too, and leaves the tasks as they are
        revisions = {task.revision_id for task in last.values()}
        is_replacing = service.update_status.state.unfinished or (
            spec.mode.kind.job and spec.schedule is None
        )
        others = [] if is_replacing else [task for task in ordered if task.revision_id in revisions]
    for group in (current, others):
        found = [task for task in group if has_failed(service, spec, task)]
        if found := found or [task for task in group if _never_got_healthy(service, task)]:
            return found[-1]
    return None


def rolled_back_tasks(service: Service, tasks: Sequence[Task]) -> list[Task]:
    """List the tasks of the revision that a rollback has replaced."""
    others = [task for task in tasks if task.revision_id != service.revision_id]
    newest = max(others, key=lambda task: task.meta.created_at_ns, default=None)
    return [task for task in others if newest is not None and task.revision_id == newest.revision_id]


def has_failed(service: Service, spec: ServiceSpec, task: Task) -> bool:
    """Tell whether a task has failed, has exited although it should keep running, or has exceeded a job's time limit."""
    state = task.status.state
    if state is TaskState.COMPLETE:
        return not spec.mode.kind.job and spec.task.restart.condition is RestartCondition.ANY
    if state in (TaskState.FAILED, TaskState.REJECTED) or task.status.health is HealthState.UNHEALTHY:
        return True
    runs = service.schedule.runs if service.schedule else ()
    return has_timed_out(service) or any(
        run.number == task.run and run.state is RunState.FAILED for run in runs
    )


def _never_got_healthy(service: Service, task: Task) -> bool:
    status = task.status
    is_relevant = task.desired_state.wants_up or service.update_status.state.rollback
    return is_relevant and status.health is HealthState.STARTING and bool(status.err or pending_check(status))
