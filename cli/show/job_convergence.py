"""Whether a job is complete. Pure, like `service_convergence` for other services."""

from msgspec.structs import replace

from covey import limits
from covey.client.views import Progress, ServiceDetail
from covey.model.data_waits import counted_state
from covey.model.objects import ScheduleState, Task
from covey.model.services.jobs import has_timed_out, time_limit_text
from covey.model.services.schedules import explained_run_text, run_text
from covey.model.states import RunState, TaskState
from covey.wording.tasks import wanted_completions
from covey.wording.text import short

from .convergence import Convergence, SlotProgress, allocation_text, crash_loop_text, error_of, removal_text


def assess_job(progress: Progress) -> Convergence:
    """Assess the current state of a job. Only tasks of the newest revision count, because each revision is a new run."""
    detail = progress.detail
    per_node = detail.revision.spec.mode.kind.everywhere
    slots = _slots(progress, per_node)
    wanted = len(slots) if per_node else wanted_completions(detail)
    done = sum(slot.ok for slot in slots)
    failed = [slot for slot in slots if slot.gave_up]
    active = [slot for slot in slots if not slot.ok and not slot.gave_up]
    return Convergence(
        slots,
        wanted,
        done >= wanted and not progress.unplanned,
        _problem(detail, failed, active, wanted),
        summary=f"job progress: {done} out of {wanted} complete",
        final=not per_node,  # more nodes may be found for a global job
    )


def assess_schedule(progress: Progress, *, after_update: bool) -> Convergence:
    """Assess a scheduled job. There is nothing to wait for, unless the update has asked for a run."""
    service = progress.detail.service
    state = service.schedule or ScheduleState()
    if after_update and state.requested_by:
        return Convergence(
            (), 0, False, removal_text(progress.detail), summary="waiting for the previous run to finish"
        )
    asked = (
        each for each in reversed(state.runs) if each.requested_by and each.revision_id == service.revision_id
    )
    run = next(asked, None)  # the next one may begin in the moment in which it ends
    if not after_update or run is None:
        return Convergence((), 0, True, "", final=True)
    own = replace(progress, tasks=tuple(task for task in progress.tasks if task.run == run.number))
    slots = _slots(own, progress.detail.revision.spec.mode.kind.everywhere)
    logs = f"`covey service logs --run {run.number} {service.name}` shows its output"
    failure = f"{explained_run_text(run)}; {logs}"
    failed = run.state not in (RunState.RUNNING, RunState.COMPLETE)
    return Convergence(
        slots,
        len(slots),
        run.state is RunState.COMPLETE,
        failure if failed else "",
        summary=run_text(run),
        final=True,
    )


def _slots(progress: Progress, per_node: bool) -> tuple[SlotProgress, ...]:
    """Return the slots that have had a task, each with its completed task, or else the newest one."""
    current = progress.detail.service.revision_id
    counts: dict[tuple[int, str], Task] = {}
    failures: dict[tuple[int, str], str] = {}
    for task in sorted(progress.tasks, key=lambda task: (task.meta.created_at_ns, task.id)):
        if task.revision_id != current:
            continue
        key = (0, task.node_id) if per_node else (task.slot, "")
        if key not in counts or counts[key].status.state is not TaskState.COMPLETE:
            counts[key] = task
        if task.status.state in (TaskState.FAILED, TaskState.REJECTED):
            failures[key] = task.status.err
    return tuple(_slot(counts[key], failures.get(key, ""), per_node) for key in sorted(counts))


def _slot(task: Task, failure: str, per_node: bool) -> SlotProgress:
    state = counted_state(task)
    return SlotProgress(
        name=short(task.node_id) if per_node else str(task.slot),
        state=state,
        ok=state is TaskState.COMPLETE,
        error=error_of(task) or (failure if state < TaskState.RUNNING else ""),
        error_is_previous=not task.status.err,
        # A task that was shut down is replaced. One that has failed and is not desired any more is not replaced.
        gave_up=state in (TaskState.FAILED, TaskState.REJECTED) and not task.desired_state.wants_up,
        crash_loops=task.quick_ends if task.quick_ends >= limits.converge_quick_ends else 0,
    )


def _problem(
    detail: ServiceDetail, failed: list[SlotProgress], active: list[SlotProgress], wanted: int
) -> str:
    name = detail.service.name
    if problem := removal_text(detail):
        return problem
    if problem := allocation_text(detail):
        return problem
    if has_timed_out(detail.service):
        return (
            f"{name} {time_limit_text(detail.revision.spec.time_limit_ns)}, and was stopped; `covey service "
            f"update --time-limit DURATION {name}` runs it again with another limit"
        )
    looping = [slot for slot in active if slot.crash_loops]
    if looping and len(looping) == len(active):
        return crash_loop_text(looping[0], name)
    begun = detail.completed + len(failed)
    if not failed or active or begun < wanted:
        return ""
    why = f" ({failed[0].error})" if failed[0].error else ""
    return (
        f"{len(failed)} of {wanted} tasks failed, and the restart policy prevents a restart: "
        f"{name}.{failed[0].name}{why}; a new image runs the job again, and an operator can repeat it with "
        f"`covey service update --force {name}`"
    )
