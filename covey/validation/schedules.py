"""Checks the schedule of a job."""

from covey.model.cron import next_instant_ns
from covey.model.specs import ServiceSpec
from covey.option import checking

from .errors import invalid

_SOME_TIME_NS = (
    1_700_000_000 * 10**9
)  # the calendar repeats itself, so any time shows whether a schedule is ever due
_CRON_CHARS_MAX = 500


def check_schedule(spec: ServiceSpec) -> None:
    """Check that a service can have a schedule, and that this one has instants."""
    if (schedule := spec.schedule) is None:
        return
    if spec.one_off is not None or not spec.mode.kind.job:
        raise invalid("schedule", schedule.cron, "is only for jobs; use mode replicated-job or global-job")
    if len(schedule.cron) > _CRON_CHARS_MAX:
        raise invalid(
            "schedule", schedule.cron, f"is longer than {_CRON_CHARS_MAX} characters; use ranges and steps"
        )
    with checking("schedule"):
        next_instant_ns(schedule, _SOME_TIME_NS)
