"""What people are told of a scheduled job."""

from covey.model.cron import local_text
from covey.model.objects import ScheduleState, Service
from covey.model.schedules import last_run, run_text, schedule_text
from covey.model.specs import ServiceSpec
from covey.model.states import RunState


def schedule_notes(service: Service, spec: ServiceSpec) -> list[str]:
    """Say when a job runs next, and how its last run stands; nothing if it has no schedule."""
    if (schedule := spec.schedule) is None:
        return []
    state, name = service.schedule or ScheduleState(), service.name
    if schedule.suspended:
        when = f"`covey service resume {name}` lets it run again"
    else:
        when = (
            f"the next run is due at {local_text(schedule, state.next_ns)}" if state.next_ns else state.error
        )
    notes = ["; ".join(filter(None, (f"it runs on the schedule {schedule_text(schedule)}", when)))]
    if (run := last_run(service)) is not None:
        skipped = f", and {run.skipped} more were skipped because of it" if run.skipped else ""
        logs = f"; `covey service logs --run {run.number} {name}` shows its output" * (
            run.state is RunState.FAILED
        )
        notes.append(f"{run_text(run)} (begun at {local_text(schedule, run.started_at_ns)}){skipped}{logs}")
    if state.requested_by:
        notes.append(f"{state.requested_by} has asked for a run, which begins when that one has ended")
    return notes
