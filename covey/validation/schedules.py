"""Checks the schedule and the time limit of a job."""

from covey.model.quantity import duration_text
from covey.model.services.cron import next_instant_ns, oversized_steps
from covey.model.specs import Schedule, ServiceSpec
from covey.option import checking

from .errors import invalid

# The calendar repeats itself, so any time shows whether a schedule is ever due.
_SOME_TIME_NS = 1_700_000_000 * 10**9
_CRON_CHARS_MAX = 500
_ONLY_JOBS = "is only for jobs; use mode replicated-job or global-job"


def check_schedule(spec: ServiceSpec) -> None:
    """Check that a service can have a schedule, and that this one has instants."""
    if (schedule := spec.schedule) is None:
        return
    if spec.one_off is not None or not spec.mode.kind.job:
        raise invalid("schedule", schedule.cron, _ONLY_JOBS)
    check_times("schedule", schedule)


def check_times(label: str, schedule: Schedule) -> None:
    """Check that a schedule has instants. `label` names its option."""
    if len(schedule.cron) > _CRON_CHARS_MAX:
        raise invalid(
            label, schedule.cron, f"is longer than {_CRON_CHARS_MAX} characters; use ranges and steps"
        )
    with checking(label):
        next_instant_ns(schedule, _SOME_TIME_NS)


def check_time_limit(spec: ServiceSpec) -> None:
    """Check that a service with a time limit is a job."""
    if spec.time_limit_ns and (spec.one_off is not None or not spec.mode.kind.job):
        raise invalid("time-limit", duration_text(spec.time_limit_ns), _ONLY_JOBS)


def schedule_doubts(spec: ServiceSpec) -> list[str]:
    """Return the `step_doubts` about the schedule of a job."""
    return step_doubts(spec.schedule.cron if spec.schedule else "")


def step_doubts(cron: str) -> list[str]:
    """Say which steps of a schedule do not do what they seem to."""
    return [
        f"the step of {term!r} is larger than its field, so it is not every {step} {unit}: steps begin again "
        f"with each {period}; use a step of at most {most}, or list the times"
        for term, step, (unit, period, most) in oversized_steps(cron)
    ]
