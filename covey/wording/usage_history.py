"""The figures of `covey stats --since`. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime

from covey.client.usage_history import Usage, UsageHistory
from covey.model.names import node_name
from covey.model.objects import Node
from covey.model.quantity import counted, data_size, elapsed_text, first_few, memory_size
from covey.usage_metrics import (
    ANSWERS,
    CPU,
    DISK_FREE,
    LIMITS,
    MEMORY,
    METRICS,
    OOM_KILLS,
    REQUESTS,
    RESPONSE_TIME,
    RESTARTS,
    UsageMetric,
)

FIELD_HEADERS: Mapping[str, str] = {
    "Kind": "KIND",
    "Name": "NAME",
    "Metric": "METRIC",
    "Mean": "MEAN",
    "Peak": "PEAK",
    "PeakAt": "PEAK AT (UTC)",
    "Total": "TOTAL",
}
SUM_NOTE = "a peak of several nodes is the least that they used at once; it may have been higher"
_GAP_NOTES = 5
_SHOWN = [each for each in METRICS if each not in (ANSWERS, RESPONSE_TIME)]
_SHOWN.insert(_SHOWN.index(REQUESTS) + 1, RESPONSE_TIME)


def value_text(metric: UsageMetric, value: float) -> str:
    """Format a mean or a peak."""
    match metric.unit:
        case "percent":
            return f"{round(value, 2 if value < 10 else 1):g}%"
        case "bytes":
            return data_size(value) if metric is DISK_FREE else memory_size(round(value))
        case "bytes/s":
            return f"{data_size(round(value, 1))}/s"
        case "ms":
            return f"{value / 1000:,.2f}s" if value >= 1000 else f"{round(value, 1 if value < 10 else 0):g}ms"
        case _:
            return f"{value:,.0f}/s" if value >= 100 else f"{round(value, 3):.3g}/s"


def total_text(metric: UsageMetric, total: float) -> str:
    """Format the increase of a counter; empty for other metrics."""
    if not metric.has_total:
        return ""
    if metric is CPU:
        return elapsed_text(round(total * 1000))
    return data_size(total) if metric.unit == "bytes/s" else f"{total:,.0f}"


def minute_text(at_s: int) -> str:
    """Format the beginning of a step, in UTC."""
    return f"{datetime.fromtimestamp(at_s, UTC):%Y-%m-%d %H:%M}"


def history_rows(kind: str, usages: Mapping[str, Usage]) -> Iterator[dict[str, str]]:
    """Yield cells by the keys of `FIELD_HEADERS`, metric by metric. The highest mean is first, or the fullest disk."""
    has = {name: _metrics(usage) for name, usage in usages.items()}
    for metric in (each for each in _SHOWN if each not in LIMITS):
        points = {n: point for n in usages if metric in has[n] and (point := usages[n].summary(metric))}
        for name, point in sorted(
            points.items(), key=lambda each: each[1].mean, reverse=metric is not DISK_FREE
        ):
            is_rare = metric in (RESTARTS, OOM_KILLS)  # a rate would say nothing
            mean, peak = ("" if is_rare else value_text(metric, each) for each in (point.mean, point.peak))
            cells = (kind, name, metric.title, mean, peak, minute_text(point.at_s))
            yield dict(zip(FIELD_HEADERS, (*cells, total_text(metric, point.total)), strict=True))


def among_read(history: UsageHistory) -> str:
    """Return the end of a sentence that calls something missing, which nodes that were not read may have."""
    return (
        f", unless it is on {first_few(history.unread)}, whose history cannot be read"
        if history.unread
        else ""
    )


def table_notes(total: Usage, unless: str = "") -> Iterator[str]:
    """Say where the table covers less than was asked for, or is less exact than it looks. See `among_read`."""
    first = next(total.points(CPU), None)
    if first is None:
        yield f"nothing is recorded in this range{unless}"
    elif first.at_s > total.start_s + total.step_s:
        yield f"nothing is recorded in this range before {minute_text(first.at_s)}{unless}"
    if total.step_s > 60:
        yield f"PEAK AT is the beginning of a step of {total.step_s // 60} minutes"


def range_notes(total: Usage, since_s: int, until_s: int, now_s: int) -> Iterator[str]:
    """Name the range that whole steps cover, if it is more than a fifth longer than the one that was asked for."""
    added_s = max(since_s - total.start_s, 0) + max(min(total.end_s, now_s) - until_s - 1, 0)
    if 5 * added_s > until_s + 1 - since_s:
        end = "now" if total.end_s > now_s else minute_text(total.end_s)
        yield (
            f"the figures are from {minute_text(total.start_s)} to {end}, because the history has steps of "
            f"{counted(total.step_s // 60, 'minute')}"
        )


def gap_text(usage: Usage, begin_s: int, end_s: int) -> str:
    """Say when a gap was. One that lasts has no end."""
    begin = minute_text(begin_s)
    return f"since {begin}" if end_s == usage.end_s else f"from {begin} to {minute_text(end_s)}"


def gap_notes(history: UsageHistory, nodes: Sequence[Node]) -> list[str]:
    """Name those of `nodes` that lack a part of the range, longest gap first, so that no sum is taken for whole."""
    first = next(history.total.points(CPU), None) if history.total else None
    found = list[tuple[int, str]]()
    for node, usage in ((each, history.nodes[each.id]) for each in nodes if each.id in history.nodes):
        gaps = usage.gaps(node.meta.created_at_ns // 10**9)
        # `table_notes` speaks of the time before any node has recorded.
        if gaps := [each for each in gaps if first and each[1] > first.at_s + usage.step_s]:
            begin_s, end_s = max(gaps, key=lambda gap: gap[1] - gap[0])
            more = f", and in {counted(len(gaps) - 1, 'other gap')}" if gaps[1:] else ""
            times = gap_text(usage, begin_s, end_s) + more
            found.append((begin_s - end_s, f"node {node_name(node)} has no figures {times}"))
    notes = [text for _, text in sorted(found)]
    left = len(notes) - _GAP_NOTES
    return notes if left <= 1 else [*notes[:_GAP_NOTES], f"{left:,} more nodes have gaps"]


def history_json(kind: str, name: str, usage: Usage) -> dict[str, object]:
    """Return all figures, with every point."""
    metrics = dict[str, object]()
    for metric in _metrics(usage):
        if whole := usage.summary(metric):
            points = [
                {"at": _date(each.at_s), **_figures(metric, *each[1:])} for each in usage.points(metric)
            ]
            summary = {"unit": metric.unit, **_figures(metric, *whole[1:]), "peak_at": _date(whole.at_s)}
            metrics[metric.name] = summary | {"points": points}
    return {"kind": kind, "name": name, "step_s": usage.step_s, "metrics": metrics}


def _metrics(usage: Usage) -> list[UsageMetric]:
    return [each for each in _SHOWN if each in (CPU, MEMORY) or usage.has(each)]


def _figures(metric: UsageMetric, mean: float, peak: float, total: float) -> dict[str, float]:
    return {"mean": round(mean, 4), "peak": round(peak, 4)} | ({"total": total} if metric.has_total else {})


def _date(at_s: int) -> str:
    return f"{minute_text(at_s).replace(' ', 'T')}:00Z"
