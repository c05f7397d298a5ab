"""Turns the usage history into plots, with marks for releases, restarts and kills. Pure."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from covey import usage_metrics as metrics
from covey.client.usage_history import Usage
from covey.model.quantity import counted, first_few
from covey.usage_metrics import UsageMetric
from covey.wording.usage_history import minute_text, value_text

from .charts import Plot, PlotLine, TimeAxis, plot

_SECOND = 10**9
_PLOTS = (
    ("CPU", "one busy processor is 100%", (metrics.CPU,), metrics.CPU_LIMIT),
    ("Memory", "", (metrics.MEMORY,), metrics.MEMORY_LIMIT),
    ("Network", "", (metrics.RECEIVED, metrics.SENT), None),
    ("Disk", "", (metrics.READ, metrics.WRITTEN), None),
    ("Requests", "of routes", (metrics.REQUESTS, metrics.SERVER_ERRORS), None),
    ("Free disk", "", (metrics.DISK_FREE,), None),
)
_ONLY_IF_USED = (metrics.REQUESTS, metrics.DISK_FREE)


class UsageEvent(NamedTuple):
    """Something that plots mark. `kind` is `release`, `restart` or `kill`."""

    at_s: int
    kind: str
    text: str


class HistoryPlot(NamedTuple):
    """`keys` are the classes and the words of its legend."""

    title: str
    hint: str
    drawn: Plot
    keys: Sequence[tuple[str, str]]


def history_plots(usage: Usage, axis: TimeAxis, step_s: int) -> Iterator[HistoryPlot]:
    """Lay out means as lines, and peaks as thin lines. A limit so high that they would be flat is only named."""
    for title, hint, shown, limit in _PLOTS:
        if shown[0] in _ONLY_IF_USED and not any(map(usage.has, shown)):
            continue
        lines, keys, highest = list[PlotLine](), list[tuple[str, str]](), 0.0
        for metric, colour in zip(shown, ("c0", "c4"), strict=False):
            if whole := usage.summary(metric):
                means, peaks = _samples(usage, metric, step_s)
                lines += [
                    PlotLine(metric.title, f"{colour} peak", peaks),
                    PlotLine(metric.title, colour, means),
                ]
                mean, peak = value_text(metric, whole.mean), value_text(metric, whole.peak)
                word = "lowest" if metric is metrics.DISK_FREE else "peak"
                keys.append(
                    (colour, f"{metric.title}: mean {mean}, {word} {peak} at {minute_text(whole.at_s)}")
                )
                highest = max(highest, whole.peak)
        if limit and usage.has(limit) and (levels := [e for e in _samples(usage, limit, step_s)[1] if e[1]]):
            lines.append(PlotLine(limit.title, "limit", [e for e in levels if e[1] <= highest * 10]))
            keys.append(("limit", f"{limit.title} of all tasks: {value_text(limit, levels[-1][1])}"))
        label, binary = partial(value_text, shown[0]), shown[0] is metrics.MEMORY
        drawn = plot(lines, axis, (), label, binary=binary, step_ns=step_s * _SECOND)
        yield HistoryPlot(title, hint, drawn, keys)


def _samples(
    usage: Usage, metric: UsageMetric, step_s: int
) -> tuple[list[tuple[int, float]], list[tuple[int, float]]]:
    points = list(usage.points(metric, step_s))
    return [(e.at_s * _SECOND, e.mean) for e in points], [(e.at_s * _SECOND, e.peak) for e in points]


def task_events(usage: Usage, services: Mapping[str, Usage]) -> Iterator[UsageEvent]:
    """Yield the restarts and kills. They are named after those of the `services` that had some at about that time."""
    for metric, kind, words in (
        (metrics.RESTARTS, "restart", ("restart", "restarts")),
        (metrics.OOM_KILLS, "kill", ("kill for memory", "kills for memory")),
    ):
        names, step_s = dict[int, list[str]](), max((each.step_s for each in services.values()), default=1)
        for name, each in services.items():
            for point in each.points(metric) if each.has(metric) else ():
                names.setdefault(point.at_s, []).extend([name] if point.total else [])
        for point in (e for e in usage.points(metric) if e.total) if usage.has(metric) else ():
            of = names.get(point.at_s - point.at_s % step_s)
            yield UsageEvent(
                point.at_s, kind, counted(int(point.total), *words) + (f": {first_few(of)}" if of else "")
            )


def event_marks(events: Iterable[UsageEvent], axis: TimeAxis) -> list[tuple[float, str, str]]:
    """Return the place, the kind and the text of each mark. Events of a kind that are close together share one."""
    groups = dict[tuple[int, str], list[UsageEvent]]()
    for each in events:
        groups.setdefault((round(axis.at(each.at_s * _SECOND)), each.kind), []).append(each)
    return [
        (axis.at(first.at_s * _SECOND), kind, f"{minute_text(first.at_s)} {first.text}{_more(len(others))}")
        for (_, kind), (first, *others) in groups.items()
    ]


def _more(number: int) -> str:
    return f", and {number} more" if number else ""
