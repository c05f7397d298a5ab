"""When a schedule is due, for jobs and backups; scheduled jobs as people read them, and their current run. Pure.

An update of such a job starts nothing. The leader begins a *run* when an instant of the schedule has come, or somebody
has asked for one (`manager.orchestrator.schedules`). A run keeps its revision once a node has got a task of it, and
its tasks have its number.
"""

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.objects import JobRun, ScheduleState, Service
from covey.model.specs import Schedule
from covey.model.states import Overlap, RunState

CLOCK_WAS_WRONG_NS = 86_400 * 10**9  # a last run this far in the future was timed by a wrong clock


def following(state: ScheduleState, schedule: Schedule, now_ns: int, *, stopped: bool) -> ScheduleState:
    """Compute the next due time again if the schedule or the clock has changed. None while suspended or `stopped`."""
    if state.last_ns > now_ns + CLOCK_WAS_WRONG_NS:
        state = replace(state, last_ns=0, times="")
    times = "" if schedule.suspended or stopped else f"{schedule.cron} {schedule.zone}"
    if not times:
        return replace(state, times="", next_ns=0, error="")
    anew = _with_next(replace(state, times=times), schedule, max(now_ns, state.last_ns))
    clock_was_ahead = 0 < anew.next_ns < state.next_ns
    return anew if times != state.times or state.error or clock_was_ahead else state


def due_ns(state: ScheduleState, now_ns: int) -> int:
    """Return the instant that has come and has not begun a run; 0 if there is none."""
    return state.next_ns if state.next_ns <= now_ns else 0


def past_due(state: ScheduleState, schedule: Schedule, now_ns: int) -> ScheduleState:
    """Advance to the first instant after now, so that all that were missed count as one."""
    return _with_next(replace(state, last_ns=now_ns), schedule, now_ns)


def _with_next(state: ScheduleState, schedule: Schedule, after_ns: int) -> ScheduleState:
    from .cron import next_instant_ns  # here, because commands that only show runs need no time zones

    begun = {run.due_ns for run in state.runs}  # ahead of time, if a clock was wrong
    try:
        while (next_ns := next_instant_ns(schedule, after_ns)) in begun:
            after_ns = next_ns
        return replace(state, next_ns=next_ns, error="")
    except InvalidArgument as error:  # this manager lacks the time zone; the one that validated it had it
        return replace(state, next_ns=0, error=str(error))


def last_run(service: Service) -> JobRun | None:
    """Return the latest run of a scheduled job."""
    return service.schedule.runs[-1] if service.schedule is not None and service.schedule.runs else None


def running_run(service: Service) -> JobRun | None:
    """Return the run of a scheduled job that has not ended."""
    run = last_run(service)
    return run if run is not None and run.state is RunState.RUNNING else None


def changed_runs(before: Service, after: Service) -> list[JobRun]:
    """Return the runs that a change of a service has begun or ended, oldest first."""
    if after.schedule is None or after.schedule == before.schedule:
        return []
    known = {run.number: run.state for run in before.schedule.runs} if before.schedule else {}
    return [run for run in after.schedule.runs if known.get(run.number) is not run.state]


def schedule_text(schedule: Schedule) -> str:
    """Return a schedule as `--schedule` takes it, without defaults, and say if it is suspended."""
    parts = (
        schedule.cron,
        schedule.zone and f"zone={schedule.zone}",
        schedule.overlap is not Overlap.SKIP and f"overlap={schedule.overlap.name.lower()}",
        schedule.suspended and "(suspended)",
    )
    return " ".join(part for part in parts if part)


def explained_run_text(run: JobRun) -> str:
    """Say how a run stands, and why it has failed if its tasks do not tell."""
    return f"{run_text(run)}: {run.error}" if run.error else run_text(run)


def run_text(run: JobRun) -> str:
    """Say how a run stands: `run 3 has failed`."""
    return f"run {run.number} {_RUN_STATES[run.state]}"


_RUN_STATES = {
    RunState.RUNNING: "is running",
    RunState.COMPLETE: "is complete",
    RunState.FAILED: "has failed",
    RunState.REPLACED: "was replaced by the next one",
    RunState.STOPPED: "was stopped",
}
