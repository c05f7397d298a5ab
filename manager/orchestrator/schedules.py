"""Scheduled jobs: when a run begins, and when it has ended. `jobs` does the run itself.

The next due time is stored in the service, and advances in the transaction that begins its run. So each due time starts
at most one run, across elections and clock changes. It advances to the first one after *now*, so missed runs are
coalesced into one. Due times are skipped while the job is suspended or stopped.
"""

from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.model.cron import next_instant_ns
from covey.model.objects import JobRun, ScheduleState
from covey.model.schedules import running_run
from covey.model.specs import Schedule
from covey.model.states import Overlap, RunState

from . import jobs
from .service_context import ServiceContext

CLOCK_CHECK_MS = 10_000  # timers are monotonic, and the time of day may be set meanwhile
CLOCK_WAS_WRONG_NS = 86_400 * 10**9  # a last run this far in the future was timed by a wrong clock

_MS = 1_000_000


def run_on_schedule(ctx: ServiceContext, schedule: Schedule) -> None:
    """Go on with the current run, and begin the next one if it is due."""
    before = ctx.service
    _advance_run(ctx)
    _update_due_time(ctx, schedule)
    if _begin_due_run(ctx, schedule):
        _advance_run(ctx)
    if (left_ns := _state(ctx).next_ns - ctx.plan.now_ns) > 0:
        ctx.plan.wake_at(ctx.plan.now_ms + min(left_ns // _MS + 1, CLOCK_CHECK_MS))
    if ctx.service != before:
        ctx.plan.draft.put(ctx.service)


def _state(ctx: ServiceContext) -> ScheduleState:
    return ctx.service.schedule or ScheduleState()


def _set(ctx: ServiceContext, state: ScheduleState) -> None:
    ctx.service = replace(ctx.service, schedule=state)


def _end_run(ctx: ServiceContext, run: JobRun, outcome: RunState) -> None:
    ended = replace(run, state=outcome, ended_at_ns=ctx.plan.now_ns)
    _set(ctx, replace(_state(ctx), runs=(*_state(ctx).runs[:-1], ended)))


def _advance_run(ctx: ServiceContext) -> None:
    if (run := running_run(ctx.service)) is None or ctx.service.stopped:
        jobs.stop_all(ctx)
        if run is not None:
            _end_run(ctx, run, RunState.STOPPED)
    else:
        jobs.run_job(ctx)
        if not ctx.plan.exhausted and not jobs.is_working(ctx):
            _end_run(ctx, run, RunState.COMPLETE if jobs.is_complete(ctx) else RunState.FAILED)


def _update_due_time(ctx: ServiceContext, schedule: Schedule) -> None:
    """Compute the next due time again if the schedule has changed."""
    state, now_ns = _state(ctx), ctx.plan.now_ns
    if ctx.service.stopped:
        state = replace(state, requested_by="")
    if state.last_ns > now_ns + CLOCK_WAS_WRONG_NS:
        state = replace(state, last_ns=0, times="")
    times = "" if schedule.suspended or ctx.service.stopped else f"{schedule.cron} {schedule.zone}"
    if not times:
        state = replace(state, times="", next_ns=0, error="")
    elif times != state.times or state.error:
        state = _with_next(replace(state, times=times), schedule, max(now_ns, state.last_ns))
    _set(ctx, state)


def _with_next(state: ScheduleState, schedule: Schedule, after_ns: int) -> ScheduleState:
    try:
        return replace(state, next_ns=next_instant_ns(schedule, after_ns), error="")
    except InvalidArgument as error:  # this manager lacks the time zone; the one that validated it had it
        return replace(state, next_ns=0, error=str(error))


def _begin_due_run(ctx: ServiceContext, schedule: Schedule) -> bool:
    """Begin a run if one is due and may begin. Tells whether it has."""
    state, now_ns, running = _state(ctx), ctx.plan.now_ns, running_run(ctx.service)
    due_ns = state.next_ns if state.next_ns <= now_ns else 0
    if not (due_ns or state.requested_by) or (running and schedule.overlap is Overlap.WAIT):
        return False
    if due_ns:
        _set(ctx, state := _with_next(replace(state, last_ns=now_ns), schedule, now_ns))
    if running and schedule.overlap is Overlap.SKIP:  # a run that people ask for waits
        _set(
            ctx,
            replace(state, runs=(*state.runs[:-1], replace(running, skipped=running.skipped + bool(due_ns)))),
        )
        return False
    if running:
        _end_run(ctx, running, RunState.REPLACED)
    runs = _state(ctx).runs
    number = 1 + max(
        [*(run.number for run in runs), *(t.run for slot in ctx.slots.values() for t in slot.tasks), 0]
    )
    run = JobRun(number, ctx.service.revision_id, due_ns, state.requested_by, now_ns)
    _set(ctx, replace(state, requested_by="", runs=(*runs, run)[-limits.job_runs_kept :]))
    ctx.revision = ctx.plan.revision(run.revision_id)
    return True
