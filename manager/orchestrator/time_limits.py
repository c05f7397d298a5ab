"""Time limits of jobs: a run that takes longer is stopped, and has failed.

The limit covers the whole run, with its restarts and its waits for nodes. When the run began is in the store, so a new
leader goes on counting: in the `JobRun` of a scheduled job (`schedules`), and in `Service.job_timer` of any other.

Without a schedule, the timer starts when the job's dependencies are up, and from zero after `service stop` and `start`.
A new limit on a scheduled job also applies to the current run, so it can end one that hangs.
"""

from msgspec.structs import replace

from covey.model.objects import JobTimer
from covey.model.services.jobs import time_limit_text

from . import jobs
from .service_context import ServiceContext

CLOCK_CHECK_MS = 10_000  # timers are monotonic, and the time of day may be set meanwhile

_MS = 1_000_000


def is_over(ctx: ServiceContext, started_at_ns: int, limit_ns: int) -> bool:
    """Tell whether a run has used up its limit; 0 is none. If not, set a timer for then.

    What this leader has seen pass counts in any case, so a clock that was ahead or is set back lifts no limit.
    """
    plan, tracker = ctx.plan, ctx.tracker
    if not limit_ns:
        return False
    if tracker.run_seen_ms is None or tracker.run_seen_ms[0] != started_at_ns:
        tracker.run_seen_ms = (started_at_ns, plan.now_ms)
    left_ns = limit_ns - max(plan.now_ns - started_at_ns, (plan.now_ms - tracker.run_seen_ms[1]) * _MS)
    if left_ns > 0:
        plan.wake_at(plan.now_ms + min(left_ns // _MS + 1, CLOCK_CHECK_MS))
    return left_ns <= 0


def run_limited_job(ctx: ServiceContext) -> None:
    """Run a job that has a time limit and no schedule.

    Its timer runs while it has work and may do it. So it begins after the wait for other services, and anew when a
    stopped job is started, or a node joins after a global job was complete.
    """
    service, limit_ns = ctx.service, ctx.revision.spec.time_limit_ns
    timer = service.job_timer
    if timer is not None and timer.revision_id != service.revision_id:
        timer = None
    if timer is not None and is_over(ctx, timer.started_at_ns, limit_ns) and not service.stopped:
        timer = replace(timer, expired=True)
    if timer is not None and timer.expired and not jobs.is_complete(ctx):
        jobs.stop_all(ctx, f"stopped: the job {time_limit_text(limit_ns)}")
    elif service.stopped:
        jobs.stop_all(ctx)
        timer = None
    else:
        jobs.run_job(ctx)
        if ctx.must_wait(ctx.revision) or not (ctx.plan.exhausted or jobs.is_working(ctx)):
            timer = None
        elif timer is None or timer.expired:
            timer = JobTimer(service.revision_id, ctx.plan.now_ns)
            is_over(ctx, timer.started_at_ns, limit_ns)
    if timer != service.job_timer:
        ctx.service = replace(service, job_timer=timer)
        ctx.plan.draft.put(ctx.service)
