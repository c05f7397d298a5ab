"""Scheduled jobs with their next and last runs. Pure."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from covey.client.views import ServiceDetail
from covey.model.objects import JobRun, ScheduleState
from covey.model.services.schedules import schedule_text
from covey.model.states import RunState
from covey.problems.failures import FAILED_STATES
from covey.wording.runs import runs_rows

from ...read_model import StateTables
from ..page import Html, Visit
from .node_loads import has_logs
from .states import ShownService, Tone, shown_services, tasks_of

_RUN_TONES: Mapping[RunState, Tone] = {
    RunState.RUNNING: "busy",
    RunState.COMPLETE: "ok",
    RunState.FAILED: "bad",
}
_JOBS = 25  # each has a table


class ShownRun(NamedTuple):
    """A run with its cells in `covey service runs`. `error` is its own, or that of its last task that failed."""

    run: JobRun
    tone: Tone
    cells: Sequence[str]
    error: str
    has_logs: bool


class ShownSchedule(NamedTuple):
    """A schedule. `coming` has the cells of the next run; the newest of `runs` is first."""

    text: str
    next_ns: int
    coming: Sequence[str]
    runs: Sequence[ShownRun]


def shown_schedule(tables: StateTables, detail: ServiceDetail) -> ShownSchedule | None:
    """Describe the schedule of a service, if it has one."""
    if (schedule := detail.revision.spec.schedule) is None:
        return None
    state, (coming, *rows) = detail.service.schedule or ScheduleState(), runs_rows(detail, schedule)
    tasks = sorted(tasks_of(tables, detail.service.id), key=lambda task: task.status.at_ns)
    errors = {task.run: task.status.err for task in tasks if task.status.state in FAILED_STATES}
    logged = {task.run for task in tasks if has_logs(task)}
    runs = [
        ShownRun(
            run,
            _RUN_TONES.get(run.state, "idle"),
            row,
            run.error or (errors.get(run.number, "") if run.state is RunState.FAILED else ""),
            run.number in logged,
        )
        for run, row in zip(reversed(state.runs), rows, strict=True)
    ]
    return ShownSchedule(schedule_text(schedule), state.next_ns, coming, runs)


def schedules(visit: Visit) -> Html:
    """List the scheduled jobs."""
    found: list[tuple[ShownService, ShownSchedule]] = [
        (service, schedule)
        for service in shown_services(visit.tables, visit.now_ns)
        if visit.wants(service.detail.service.name)
        and (schedule := shown_schedule(visit.tables, service.detail))
    ]
    return Html("schedules.html", paged=visit.paged(found, _JOBS))
