"""The time lines of a service's tasks, or of one, as charts."""

# shell: asks a manager for the tasks, because the change feed does not say since when they get connections

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from covey.model.names import node_name
from covey.wording.timeline import ShownStep, ShownTimeline, TimelineReader, step_rows

from ..charts import TimeAxis
from ..page import Html, Visit
from .service import network_names
from .service_view import visited_service

_DETAILED = 3
_TOGETHER = 40
_PAUSE_NS = 60_000_000_000  # what happened before a longer pause belongs to another change


class StepChart(NamedTuple):
    """The steps of a start or a stop: the cells of `covey service timeline`, and a bar for each."""

    title: str
    axis: TimeAxis
    rows: Sequence[tuple[ShownStep, Sequence[str], tuple[float, float]]]


async def timeline(visit: Visit) -> Html:
    """Show the last change of a service as a whole, and the steps of its newest tasks, or those of one task."""
    tasks = await visit.client().tasks(service_id=visited_service(visit).detail.service.id)
    view, now_ns = visited_service(visit), visit.now_ns
    nodes = {node.id: node_name(node) for node in visit.tables.node.values()}
    reader = TimelineReader(view.detail, tasks, view.revisions, nodes, network_names(visit))
    if task_id := visit.match.get("task"):
        chosen, recent = [task for task in tasks if task.id == task_id], []
    else:
        chosen = reader.newest(_DETAILED)
        recent = sorted(tasks, key=lambda task: max(task.status.at_ns, task.meta.created_at_ns))[-_TOGETHER:]
    detailed = [reader.read(task, now_ns) for task in chosen]
    axis, together = last_change([reader.read(task, now_ns) for task in recent])
    return Html(
        "service/timeline.html",
        view=view,
        task=view.visited_row(visit),
        axis=axis,
        together=[(each, list(_phases(each, axis))) for each in together],
        detailed=[(each, list(_step_charts(each))) for each in detailed],
    )


def _span(steps: Sequence[ShownStep]) -> tuple[int, int]:
    return steps[0].begun_at_ns, max(step.begun_at_ns + (step.took_ms or 0) * 1_000_000 for step in steps)


def _spans(timeline: ShownTimeline) -> list[tuple[int, int]]:
    """Return when a task started, from its creation on, and when it stopped."""
    return [_span(steps) for steps in (timeline.start[1:] or timeline.start, timeline.stop) if steps]


def last_change(timelines: Sequence[ShownTimeline]) -> tuple[TimeAxis, list[ShownTimeline]]:
    """Return the last stretch of time in which tasks started or stopped without a long pause, and those tasks."""
    spans = sorted((span for each in timelines for span in _spans(each)), key=lambda span: -span[1])
    begin_ns, end_ns = spans[0] if spans else (0, 0)
    for earlier_begin_ns, earlier_end_ns in spans:
        if earlier_end_ns >= begin_ns - _PAUSE_NS:
            begin_ns = min(begin_ns, earlier_begin_ns)
    within = [each for each in timelines if _spans(each)[-1][1] >= begin_ns]
    within.sort(key=lambda each: (len(each.name), each.name, each.start[-1].begun_at_ns))
    return TimeAxis(begin_ns, end_ns + (end_ns - begin_ns) // 20), within


def _phases(timeline: ShownTimeline, axis: TimeAxis) -> Iterator[tuple[str, tuple[float, float]]]:
    """Yield the bars of a task's start, its run and its stop, as far as they are on the axis."""
    start, *stop = _spans(timeline)
    phases = [("starting", *start)]
    if timeline.start[-1].done:
        phases.append(("running", start[1], stop[0][0] if stop else axis.end_ns))
    phases += [("failed" if timeline.state in ("failed", "rejected") else "stopping", *span) for span in stop]
    return ((name, axis.bar(begin, end)) for name, begin, end in phases if end >= axis.begin_ns)


def _step_charts(timeline: ShownTimeline) -> Iterator[StepChart]:
    cells = step_rows(timeline)
    first_stop = len(timeline.start)
    for title, steps, own in (
        ("Start", timeline.start, cells[:first_stop]),
        ("Stop", timeline.stop, cells[first_stop:]),
    ):
        if steps:
            axis = TimeAxis(*_span(steps))
            rows = [(step, row, axis.bar(*_span([step]))) for step, row in zip(steps, own, strict=True)]
            yield StepChart(title, axis, rows)
