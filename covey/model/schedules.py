"""Scheduled jobs as people read them, and which run is the current one. Pure.

An update of such a job starts nothing. The leader begins a *run* when an instant of the schedule has come, or somebody
has asked for one (`manager.orchestrator.schedules`). A run keeps its revision once a node has got a task of it, and
its tasks have its number.
"""

from .objects import JobRun, Service
from .specs import Schedule
from .states import Overlap, RunState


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
