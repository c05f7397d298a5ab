"""Scheduled jobs with their next and last runs. Pure."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from covey.model.objects import JobRun, ScheduleState
from covey.model.schedules import schedule_text
from covey.model.states import RunState
from covey.wording.runs import runs_rows

from ..page import Html, Visit
from .states import ShownService, Tone, shown_services

_RUN_TONES: Mapping[RunState, Tone] = {
    RunState.RUNNING: "busy",
    RunState.COMPLETE: "ok",
    RunState.FAILED: "bad",
}
_JOBS = 25  # each has a table


class ShownSchedule(NamedTuple):
    """A scheduled job. `coming` and each of `runs` have the cells of `covey service runs`; the newest run is first."""

    service: ShownService
    text: str
    next_ns: int
    coming: Sequence[str]
    runs: Sequence[tuple[JobRun, Tone, Sequence[str]]]


def schedules(visit: Visit) -> Html:
    """List the scheduled jobs."""
    found = list[ShownSchedule]()
    for service in shown_services(visit.tables, visit.now_ns):
        detail = service.detail
        if (schedule := detail.revision.spec.schedule) is not None and visit.wants(detail.service.name):
            state = detail.service.schedule or ScheduleState()
            coming, *rows = runs_rows(detail, schedule)
            runs: list[tuple[JobRun, Tone, Sequence[str]]] = [
                (run, _RUN_TONES.get(run.state, "idle"), row)
                for run, row in zip(reversed(state.runs), rows, strict=True)
            ]
            found.append(ShownSchedule(service, schedule_text(schedule), state.next_ns, coming, runs))
    return Html("schedules.html", paged=visit.paged(found, _JOBS))
