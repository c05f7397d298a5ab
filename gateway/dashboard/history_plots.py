"""Turns the usage history into plots, with marks for releases, restarts and kills. Pure."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from covey import usage_metrics as metrics
from covey.client.usage_history import Usage, UsagePoint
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
    ("Response time", "until a task begins to answer", (metrics.RESPONSE_TIME,), None),
    ("Free disk", "", (metrics.DISK_FREE,), None),
)
_ONLY_IF_USED = (metrics.REQUESTS, metrics.RESPONSE_TIME, metrics.DISK_FREE)


class UsageEvent(NamedTuple):
    """Something that plots mark. `kind` is `release`, `restart` or `kill`."""

    at_s: int
    kind: str
    text: str


class HistoryPlot(NamedTuple):
    """`keys` are the classes, the words and the times of its legend."""

    title: str
    hint: str
    drawn: Plot
    keys: Sequence[tuple[str, str, str]]


def history_plots(usage: Usage, axis: TimeAxis, step_s: int) -> Iterator[HistoryPlot]:
    """Lay out means as lines, and peaks as thin lines. A limit so high that they would be flat is only named."""
    for title, hint, shown, limit in _PLOTS:
        if shown[0] in _ONLY_IF_USED and not any(map(usage.has, shown)):
            continue
        lines, keys, highest = list[PlotLine](), list[tuple[str, str, str]](), 0.0
        for metric, colour in zip(shown, ("c0", "c4"), strict=False):
            if whole := usage.summary(metric):
                means, peaks = _samples(usage, metric, step_s)
                lines += [
                    PlotLine(metric.title, f"{colour} peak", peaks),
                    PlotLine(metric.title, colour, means),
                ]
                mean, peak = value_text(metric, whole.mean), value_text(metric, whole.peak)
                word = "lowest" if metric is metrics.DISK_FREE else "peak"
                text = f"{metric.title}: mean {mean}, {word} {peak}"
                keys.append(
                    (colour, text, f"at {minute_text(whole.at_s)}" if whole.peak or word == "lowest" else "")
                )
                highest = max(highest, whole.peak)
        if limit and usage.has(limit) and (levels := [e for e in _samples(usage, limit, step_s)[1] if e[1]]):
            lines.append(PlotLine(limit.title, "limit", [e for e in levels if e[1] <= highest * 10]))
            keys.append(_limit_key(usage, limit))
        label, binary = partial(value_text, shown[0]), shown[0] is metrics.MEMORY
        drawn = plot(lines, axis, (), label, binary=binary, step_ns=step_s * _SECOND)
        yield HistoryPlot(title, hint, drawn, keys or [("", "no task ran when a sample was taken", "")])


def _limit_key(usage: Usage, limit: UsageMetric) -> tuple[str, str, str]:
    points = list(usage.points(limit))
    last = next(each for each in reversed(points) if each.peak)
    ended = "" if last is points[-1] else f"until {minute_text(last.at_s + usage.step_s)}"
    return "limit", f"{limit.title} of all tasks: {value_text(limit, last.peak)}", ended


def _samples(
    usage: Usage, metric: UsageMetric, step_s: int
) -> tuple[list[tuple[int, float]], list[tuple[int, float]]]:
    points = list(usage.points(metric, step_s))
    return [(e.at_s * _SECOND, e.mean) for e in points], [(e.at_s * _SECOND, e.peak) for e in points]


def task_events(usage: Usage, services: Mapping[str, Usage], pause_s: int = 0) -> Iterator[UsageEvent]:
    """Yield the restarts and kills. Those of the same services count as one event if at most `pause_s` apart."""
    for metric, kind, words in (
        (metrics.RESTARTS, "restart", ("restart", "restarts")),
        (metrics.OOM_KILLS, "kill", ("process killed for memory", "processes killed for memory")),
    ):
        runs = dict[str, list[list[UsagePoint]]]()
        for point, names in _named_points(usage, services, metric):
            own = runs.setdefault(names, [])
            if not own or point.at_s - own[-1][-1].at_s > pause_s:
                own.append([])
            own[-1].append(point)
        for names, run in ((names, run) for names, own in runs.items() for run in own):
            number = counted(int(sum(each.total for each in run)), *words)
            last = f" (the last at {minute_text(run[-1].at_s)})" if len(run) > 1 else ""
            yield UsageEvent(run[0].at_s, kind, f"{number}{names}{last}")


def _named_points(
    usage: Usage, services: Mapping[str, Usage], metric: UsageMetric
) -> Iterator[tuple[UsagePoint, str]]:
    names = dict[int, list[str]]()
    for name, each in services.items():
        for point in (e for e in each.points(metric) if e.total) if each.has(metric) else ():
            names.setdefault(point.at_s, []).append(name)
    for point in (e for e in usage.points(metric) if e.total) if usage.has(metric) else ():
        yield point, f": {first_few(names[point.at_s])}" if point.at_s in names else ""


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
