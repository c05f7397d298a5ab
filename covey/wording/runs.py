"""Formats the runs of a scheduled job. Pure."""

from covey.client.views import ServiceDetail
from covey.model.objects import JobRun, ScheduleState
from covey.model.quantity import duration_text
from covey.model.services.cron import local_text
from covey.model.specs import Schedule

from .text import date, enum_text, table

_SECOND_NS = 1_000_000_000
_HEADERS = ("RUN", "STATE", "BEGUN", "TOOK", "STARTED BY", "SKIPPED")


def runs_table(detail: ServiceDetail, schedule: Schedule) -> str:
    """Format the next run and the last ones, newest first. If the leader has failed any, a last column says why."""
    rows = runs_rows(detail, schedule)
    errors = ["", *(run.error for run in reversed((detail.service.schedule or ScheduleState()).runs))]
    if not any(errors):
        return table(_HEADERS, rows)
    return table((*_HEADERS, "ERROR"), [(*row, error) for row, error in zip(rows, errors, strict=True)])


def runs_rows(detail: ServiceDetail, schedule: Schedule) -> list[tuple[str, ...]]:
    """Return the cells of that table: run, state, begun, took, started by, skipped."""
    state = detail.service.schedule or ScheduleState()
    if state.next_ns:
        coming = ("next", "due", local_text(schedule, state.next_ns), "", "schedule", "")
    else:
        why = "suspended" if schedule.suspended else "stopped" if detail.service.stopped else state.error
        coming = ("next", why or "being planned", "", "", "", "")
    return [coming, *(_row(run, schedule) for run in reversed(state.runs))]


def _row(run: JobRun, schedule: Schedule) -> tuple[str, ...]:
    took_ns = max(run.ended_at_ns - run.started_at_ns, 0) // _SECOND_NS * _SECOND_NS
    return (
        str(run.number),
        enum_text(run.state),
        local_text(schedule, run.started_at_ns),
        duration_text(took_ns) if run.ended_at_ns else "",
        run.requested_by or "schedule",
        str(run.skipped or ""),
    )


def runs_json(detail: ServiceDetail) -> dict[str, object]:
    """Return the same for JSON."""
    state = detail.service.schedule or ScheduleState()
    runs = [
        {
            "run": run.number,
            "state": enum_text(run.state),
            "due_at": date(run.due_ns),
            "started_at": date(run.started_at_ns),
            "ended_at": date(run.ended_at_ns),
            "requested_by": run.requested_by,
            "skipped": run.skipped,
            "reason": run.reason,
            "error": run.error,
        }
        for run in reversed(state.runs)
    ]
    return {"next_at": date(state.next_ns), "error": state.error, "runs": runs}
