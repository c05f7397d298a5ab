"""Scheduled jobs: when a run begins, and when it has ended. `jobs` does the run itself.

The next due time is stored in the service, and advances in the transaction that begins its run. So each due time starts
at most one run, across elections and clock changes. It advances to the first one after *now*, so missed runs are
coalesced into one. Due times are skipped while the job is suspended or stopped.

No run keeps the schedule from going on once the cause is mended. A run follows updates until a node has got a task of
it. One that only waits for nodes fails when the next is due (`stalled_runs`). One that hangs ends at its time limit, if
it has one (`time_limits`).

A run that is asked for by hand waits for the active one, and is never skipped. A stalled run fails whatever `overlap`
says, so one unavailable node cannot keep a global job from the others; that never stops a running task, nor shortens a
limited wait for a volume's node. If the leader's clock was a day or more ahead and is corrected, the schedule continues
from the corrected time, and skips only the times of the runs that are still listed. The cluster's task history limit is
the least number of runs whose output is kept.
"""

from msgspec.structs import replace

from covey import limits
from covey.model.objects import JobRun, ScheduleState
from covey.model.reasons import RunReason
from covey.model.services.jobs import time_limit_text
from covey.model.services.schedules import due_ns, following, past_due, running_run
from covey.model.specs import Schedule
from covey.model.states import Overlap, RunState, TaskState

from . import jobs, stalled_runs
from .service_context import ServiceContext
from .time_limits import CLOCK_CHECK_MS, is_over

_MS = 1_000_000


def run_on_schedule(ctx: ServiceContext, schedule: Schedule) -> None:
    """Go on with the current run, and begin the next one if it is due."""
    before = ctx.service
    _update_due_time(ctx, schedule)
    if (run := running_run(ctx.service)) is not None:
        _cut_run_short(ctx, run, schedule)
    if (run := running_run(ctx.service)) is not None:
        _follow_update(ctx, run)
    _advance_run(ctx)
    if _begin_due_run(ctx, schedule):
        _advance_run(ctx)
    if (left_ns := _state(ctx).next_ns - ctx.plan.now_ns) > 0:
        ctx.plan.wake_at(ctx.plan.now_ms + min(left_ns // _MS + 1, CLOCK_CHECK_MS))
    elif running_run(ctx.service) is not None:  # no pass follows when a task of it finds no node
        ctx.plan.wake_at(ctx.plan.now_ms + CLOCK_CHECK_MS)
    if ctx.service != before:
        ctx.plan.draft.put(ctx.service)


def _state(ctx: ServiceContext) -> ScheduleState:
    return ctx.service.schedule or ScheduleState()


def _set(ctx: ServiceContext, state: ScheduleState) -> None:
    ctx.service = replace(ctx.service, schedule=state)


def _put_run(ctx: ServiceContext, run: JobRun) -> None:
    _set(ctx, replace(_state(ctx), runs=(*_state(ctx).runs[:-1], run)))


def _end_run(ctx: ServiceContext, run: JobRun, outcome: RunState) -> None:
    _put_run(ctx, replace(run, state=outcome, ended_at_ns=ctx.plan.now_ns))


def _fail_run(ctx: ServiceContext, run: JobRun, reason: RunReason, error: str) -> None:
    jobs.stop_all(ctx, f"stopped: run {run.number} has failed: {error}")
    _end_run(ctx, replace(run, reason=reason, error=error), RunState.FAILED)


def _is_next_wanted(ctx: ServiceContext) -> bool:
    return bool(due_ns(_state(ctx), ctx.plan.now_ns) or _state(ctx).requested_by)


def _cut_run_short(ctx: ServiceContext, run: JobRun, schedule: Schedule) -> None:
    """End a run that is out of time, or has to make way for the next one. So it gets no task in its last pass."""
    limit_ns = ctx.plan.revision(ctx.service.revision_id).spec.time_limit_ns
    stalled = stalled_runs.find_stalled(ctx) if _is_next_wanted(ctx) else []
    has_settled = stalled_runs.has_settled(ctx, stalled)
    if ctx.service.stopped:
        _end_run(ctx, run, RunState.STOPPED)
    elif jobs.is_complete(ctx):
        return
    elif is_over(ctx, run.started_at_ns, limit_ns):
        _fail_run(ctx, run, RunReason.TIME_LIMIT, f"it {time_limit_text(limit_ns)}")
    elif has_settled:
        _fail_run(ctx, run, RunReason.NO_NODE, stalled_runs.describe(ctx, stalled))
    elif not stalled and _is_next_wanted(ctx) and schedule.overlap is Overlap.REPLACE:
        _end_run(ctx, run, RunState.REPLACED)


def _follow_update(ctx: ServiceContext, run: JobRun) -> None:
    """Give a run the current revision if no node has got a task of it. The update may mend what it waits for."""
    if run.revision_id == ctx.service.revision_id or ctx.tracker.stalled_since_ms is not None:
        return  # in the latter case the next run takes its place
    own = [(slot, task) for slot in ctx.slots.values() for task in slot.tasks if task.run == run.number]
    if any(task.status.state >= TaskState.ASSIGNED for _, task in own):
        return
    for slot, task in own:
        ctx.removing.append(ctx.plan.set_desired(task, TaskState.REMOVE))
        slot.drop(task)
    _put_run(ctx, replace(run, revision_id=ctx.service.revision_id))
    ctx.revision = ctx.plan.revision(ctx.service.revision_id)


def _advance_run(ctx: ServiceContext) -> None:
    if (run := running_run(ctx.service)) is None:
        jobs.stop_all(ctx)
        return
    jobs.run_job(ctx)
    if ctx.plan.exhausted or jobs.is_working(ctx):
        return
    if jobs.is_complete(ctx):
        _end_run(ctx, run, RunState.COMPLETE)
    elif any(task.run == run.number for slot in ctx.slots.values() for task in slot.tasks):
        _end_run(ctx, run, RunState.FAILED)
    else:
        _fail_run(ctx, run, RunReason.NO_NODE, "no node can run it")


def _update_due_time(ctx: ServiceContext, schedule: Schedule) -> None:
    stopped = ctx.service.stopped
    state = replace(_state(ctx), requested_by="") if stopped else _state(ctx)
    _set(ctx, following(state, schedule, ctx.plan.now_ns, stopped=stopped))


def _begin_due_run(ctx: ServiceContext, schedule: Schedule) -> bool:
    """Begin a run if one is due and may begin. Tells whether it has."""
    state, now_ns, running = _state(ctx), ctx.plan.now_ns, running_run(ctx.service)
    if not _is_next_wanted(ctx):
        return False
    if running and (schedule.overlap is not Overlap.SKIP or ctx.tracker.stalled_since_ms is not None):
        return False  # it stays due
    if instant_ns := due_ns(state, now_ns):
        _set(ctx, state := past_due(state, schedule, now_ns))
    if running:  # a run that people ask for waits
        _put_run(ctx, replace(running, skipped=running.skipped + (1 if instant_ns else 0)))
        return False
    runs = _state(ctx).runs
    number = 1 + max(
        [*(run.number for run in runs), *(t.run for slot in ctx.slots.values() for t in slot.tasks), 0]
    )
    run = JobRun(number, ctx.service.revision_id, instant_ns, state.requested_by, now_ns)
    _set(ctx, replace(state, requested_by="", runs=(*runs, run)[-limits.job_runs_kept :]))
    ctx.revision = ctx.plan.revision(run.revision_id)
    return True
