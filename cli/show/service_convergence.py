"""Whether a service has converged. Pure: it takes the state at one moment and returns a `Convergence`."""

from enum import Enum, auto

from msgspec.structs import replace

from covey import limits
from covey.client.views import Progress
from covey.model.data_waits import counted_state
from covey.model.objects import Task
from covey.model.quantity import counted
from covey.model.reasons import pending_check
from covey.model.services.completing import completing_text, keeps_completing
from covey.model.services.failed_task import failed_task, rolled_back_tasks
from covey.model.services.serving import is_known_healthy
from covey.model.states import SilenceState, TaskState, UpdateState
from covey.model.updates.canaries import canary_count
from covey.model.updates.history import AUTOMATIC
from covey.wording.down_nodes import may_still_run
from covey.wording.tasks import is_global
from covey.wording.text import enum_text, short

from .convergence import (
    Convergence,
    SlotProgress,
    allocation_text,
    crash_loop_text,
    error_of,
    removal_text,
)
from .job_convergence import assess_job, assess_schedule

_FAILED_UPDATES = {
    UpdateState.PAUSED: "the update is paused",
    UpdateState.ROLLBACK_PAUSED: "the rollback is paused",
    UpdateState.ROLLBACK_COMPLETED: "the update failed and was rolled back",
}
_IN_PROGRESS = (UpdateState.UPDATING, UpdateState.ROLLBACK_STARTED)
_ENDED_BY_ITSELF = (TaskState.COMPLETE, TaskState.FAILED, TaskState.REJECTED)


class ConvergeGoal(Enum):
    """What to wait for. Stopped services and jobs are recognised by their own fields.

    * TASKS: all tasks run.
    * UPDATE: all tasks run the newest revision, until the managers report that the update is complete. (They do
      so a moment after the request returns.)
    * ROLLBACK: like UPDATE, but the revision is an older one, which some tasks may already run.
    """

    TASKS = auto()
    UPDATE = auto()
    ROLLBACK = auto()


def assess_service(progress: Progress, goal: ConvergeGoal, revision_before: int = 0) -> Convergence:
    """Assess the current state of a service.

    Each slot that should have a task counts with its newest one; with an UPDATE in progress, only if that has the
    newest revision. A slot whose last task has ended, and which gets no other one, counts as well: it is done if the
    task completed, and a problem if it failed.

    `revision_before` is the number of the revision that an update, a scale or a deploy found. Even if such a request
    needs no new tasks, it has failed if a rollout pauses or is rolled back: the service is not as it was asked for.
    """
    service = progress.detail.service
    if service.stopped:
        return _assess_stopped(progress)
    only_scaled = goal is ConvergeGoal.TASKS and not revision_before
    if service.hold and not (only_scaled and service.hold.serving_revision_id):
        return _assess_held(progress)
    if service.trial is not None:
        return _assess_trial(progress, goal)
    return _assess_tasks(progress, goal, revision_before)


def _assess_trial(progress: Progress, goal: ConvergeGoal) -> Convergence:
    """Assess a service that waits at its canaries. That is all there is to wait for, unless it promotes them itself.

    After a scale, the stable side must have its number too.
    """
    detail = progress.detail
    service, canary = detail.service, detail.revision.spec.canary
    own = replace(progress, tasks=tuple(task for task in progress.tasks if task.canary))
    status = service.update_status
    failure = (
        removal_text(detail) or allocation_text(detail) or (status.message if status.state.paused else "")
    )
    is_done = (
        service.trial is not None and service.trial.ready and canary is not None and not canary.promote_ns
    )
    if service.hold or not detail.desired:
        is_done = True  # no canary is to start
    if goal is ConvergeGoal.TASKS and detail.running != detail.desired:
        stable = replace(progress, tasks=tuple(task for task in progress.tasks if not task.canary))
        slots = _slots_with_task(stable, "")
        return Convergence(slots, detail.desired, False, failure or _problem(stable, slots, goal, 0))
    is_done = is_done and (goal is ConvergeGoal.TASKS or not _has_stopping_tasks(progress))
    return Convergence(
        _slots_with_task(own, ""),
        canary_count(detail.revision.spec),
        is_done,
        failure,
        summary=status.message,
    )


def _has_stopping_tasks(progress: Progress) -> bool:
    return any(
        not task.desired_state.wants_up
        and TaskState.STARTING <= task.status.state <= TaskState.RUNNING
        and task.node_id not in progress.down_nodes
        for task in progress.tasks
    )


def _assess_held(progress: Progress) -> Convergence:
    """Assess a service that a deploy holds until other services are ready. It has failed if one of those has.

    If somebody must promote one of them first, there is nothing to wait for.
    """
    detail = progress.detail
    hold, status = detail.service.hold, detail.service.update_status
    what = "not updated" if hold and hold.serving_revision_id else "not started"
    failure = removal_text(detail) or (f"{what}: it {status.message}" if status.state.paused else "")
    return Convergence((), detail.desired, bool(detail.awaited_promotions), failure, summary=status.message)


def _assess_tasks(progress: Progress, goal: ConvergeGoal, revision_before: int) -> Convergence:
    detail = progress.detail
    if detail.revision.spec.schedule is not None:
        return assess_schedule(
            progress, after_update=detail.revision.number != revision_before and goal is ConvergeGoal.UPDATE
        )
    if detail.revision.spec.mode.kind.job:
        return assess_job(progress)
    update = detail.service.update_status
    replaces_tasks = goal is not ConvergeGoal.TASKS
    any_revision = goal is not ConvergeGoal.UPDATE or update.state is UpdateState.COMPLETED
    only_revision = "" if any_revision else detail.service.revision_id

    slots = _slots_with_task(progress, only_revision)
    ended = _slots_without_task(progress, only_revision, {slot.name for slot in slots})
    if is_global(detail):
        desired = detail.desired + len(ended)
    else:  # after scaling down, slots that are no longer wanted do not matter
        desired, ended = detail.desired, ended[: max(0, detail.desired - len(slots))]
    slots += ended

    problem = _problem(progress, slots, goal, revision_before)
    old_tasks_running = replaces_tasks and _has_stopping_tasks(progress)
    rolls_out = update.state in _IN_PROGRESS and not detail.service.hold
    settled = not (rolls_out or old_tasks_running or problem or detail.awaited_data)
    # A global service may match no node at all. Then nothing is desired, and it has converged with no tasks.
    ok = sum(slot.ok for slot in slots)
    complete = ok == desired and len(slots) <= max(desired, ok) and not progress.unplanned
    return Convergence(
        slots,
        desired,
        settled and complete,
        problem,
        restarted_at_ns=_last_restart_ns(progress),
    )


def _last_restart_ns(progress: Progress) -> int:
    """Return when a task last began to run after one that failed soon after its start; 0 if none did."""
    restarted = (task for task in progress.tasks if task.quick_ends and task.desired_state.wants_up)
    return max((task.status.at_ns for task in restarted), default=0)


def _failed_rollout(progress: Progress, goal: ConvergeGoal, revision_before: int) -> str:
    """Say why the requested rollout has failed, if it has. A rollback from before the request does not matter."""
    update, revision = progress.detail.service.update_status, progress.detail.revision
    problem = _FAILED_UPDATES.get(update.state, "")
    rolled_back_as_requested = (
        goal is ConvergeGoal.ROLLBACK and update.state is UpdateState.ROLLBACK_COMPLETED
    )
    if not problem or rolled_back_as_requested:
        return ""
    rolled_back_since = revision.restores and revision.number > revision_before
    if goal is ConvergeGoal.TASKS and not (revision_before and (update.state.paused or rolled_back_since)):
        return ""
    if update.state is UpdateState.ROLLBACK_COMPLETED:
        if revision.restores and revision.author not in ("", AUTOMATIC):
            return f"the update was rolled back by {revision.author}"
        return problem + _last_failure(progress)
    cause = update.message.removeprefix("update paused due to ").removeprefix("rollback paused due to ")
    return f"{problem}: {cause}" if cause else problem


def _last_failure(progress: Progress) -> str:
    """Say why the tasks of the failed revision did not run; the status of the rollback does not have it."""
    service, per_node = progress.detail.service, is_global(progress.detail)
    last = failed_task(service, progress.detail.revision.spec, progress.tasks) or max(
        (task for task in rolled_back_tasks(service, progress.tasks) if task.status.err),
        key=lambda task: task.status.at_ns,
        default=None,
    )
    if last is None:
        return f"; `covey service ps {service.name}` shows what happened to its tasks"
    why = last.status.err or pending_check(last.status) or f"exit code {last.status.exit_code}"
    return f"; last failed task {_name(last, per_node)}: {why}"


def _assess_stopped(progress: Progress) -> Convergence:
    """Assess a service that is being stopped: which tasks still have to end?"""
    per_node = is_global(progress.detail)
    slots = tuple(
        SlotProgress(_name(task, per_node), task.status.state, ok=False, error=task.status.err)
        for task in progress.tasks
        if TaskState.ASSIGNED <= task.status.state <= TaskState.RUNNING
        and task.node_id not in progress.down_nodes
    )
    problem = removal_text(progress.detail)
    still = counted(len(slots), "task has", "tasks have")
    summary = f"overall progress: {still} yet to stop"
    return Convergence(slots, 0, not slots, problem, summary=summary, final=True)


def unconfirmed_stops(progress: Progress) -> list[str]:
    """Name the nodes that are down and had tasks of a stopped service. Nobody waits for these to report."""
    return may_still_run(progress.detail.service.name, progress.tasks, progress.down_nodes)


def _problem(
    progress: Progress, slots: tuple[SlotProgress, ...], goal: ConvergeGoal, revision_before: int
) -> str:
    """Say why waiting longer does not help, if so: every slot that is not ok has failed for good."""
    detail = progress.detail
    if problem := removal_text(detail):
        return problem
    if problem := _failed_rollout(progress, goal, revision_before):
        return problem
    if problem := allocation_text(detail):
        return problem
    failing = [slot for slot in slots if not slot.ok]
    if not failing or not all(slot.gave_up or slot.crash_loops or slot.keeps_completing for slot in failing):
        return ""
    first = failing[0]
    if first.keeps_completing:
        return completing_text(detail.revision.spec, first.name)
    if first.crash_loops:
        return crash_loop_text(first, detail.service.name)
    why = f": {first.error}" if first.error else ""
    return f"task {first.name} {enum_text(first.state)}, and the restart policy prevents a restart{why}"


def _slots_with_task(progress: Progress, only_revision: str) -> tuple[SlotProgress, ...]:
    """Return the slots that should have a running task, each with its newest one."""
    per_node = is_global(progress.detail)
    newest: dict[str, Task] = {}
    earlier: dict[str, list[Task]] = {}
    for task in sorted(progress.tasks, key=lambda task: (task.meta.created_at_ns, task.id)):
        key = task.node_id if per_node else f"{task.slot:06d}"
        if task.desired_state.wants_up and task.silence is not SilenceState.REPLACEABLE:
            newest[key] = task
        else:
            earlier.setdefault(key, []).append(task)
    failures = _failures(progress, per_node)
    return tuple(
        _slot(
            task,
            failures.get((key, task.revision_id), ""),
            per_node,
            only_revision,
            keeps_completing=keeps_completing(progress.detail.revision.spec, task, earlier.get(key, [])),
        )
        for key, task in sorted(newest.items())
    )


def _slots_without_task(progress: Progress, only_revision: str, filled: set[str]) -> tuple[SlotProgress, ...]:
    """Return the slots whose last task has ended by itself, and which get no other one."""
    per_node = is_global(progress.detail)
    last: dict[str, Task] = {}
    for task in sorted(progress.tasks, key=lambda task: (task.meta.created_at_ns, task.id)):
        last[_name(task, per_node)] = task
    return tuple(
        SlotProgress(
            name, task.status.state, task.status.state is TaskState.COMPLETE, task.status.err, gave_up=True
        )
        for name, task in sorted(last.items())
        if name not in filled
        and task.desired_state is TaskState.SHUTDOWN
        and task.status.state in _ENDED_BY_ITSELF
        and only_revision in ("", task.revision_id)
    )


def _name(task: Task, per_node: bool) -> str:
    return short(task.node_id) if per_node else str(task.slot)


def _slot(
    task: Task, failure: str, per_node: bool, only_revision: str, *, keeps_completing: bool
) -> SlotProgress:
    state, error = counted_state(task), error_of(task)
    previous = not error and bool(failure) and state < TaskState.RUNNING
    return SlotProgress(
        name=_name(task, per_node),
        state=state,
        ok=is_known_healthy(task) and only_revision in ("", task.revision_id),
        error=failure if previous else error,
        error_is_previous=previous,
        crash_loops=task.quick_ends if task.quick_ends >= limits.converge_quick_ends else 0,
        keeps_completing=keeps_completing,
        kept_unhealthy=task.status.kept_unhealthy and only_revision in ("", task.revision_id),
    )


def _failures(progress: Progress, per_node: bool) -> dict[tuple[str, str], str]:
    """Return the last error by slot and revision, to be shown while the next task is not running yet."""
    found = {}
    for task in sorted(progress.tasks, key=lambda task: (task.status.at_ns, task.id)):
        if task.status.state in (TaskState.FAILED, TaskState.REJECTED) and task.status.err:
            key = task.node_id if per_node else f"{task.slot:06d}"
            found[key, task.revision_id] = task.status.err
    return found
