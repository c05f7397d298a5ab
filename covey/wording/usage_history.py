"""The figures of `covey stats --since`. Pure."""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime

from covey.client.usage_history import Usage
from covey.model.quantity import data_size, elapsed_text, memory_size
from covey.usage_metrics import CPU, DISK_FREE, LIMITS, MEMORY, METRICS, OOM_KILLS, RESTARTS, UsageMetric

FIELD_HEADERS: Mapping[str, str] = {
    "Kind": "KIND",
    "Name": "NAME",
    "Metric": "METRIC",
    "Mean": "MEAN",
    "Peak": "PEAK",
    "PeakAt": "PEAK AT (UTC)",
    "Total": "TOTAL",
}


def value_text(metric: UsageMetric, value: float) -> str:
    """Format a mean or a peak."""
    match metric.unit:
        case "percent":
            return f"{round(value, 2 if value < 10 else 1):g}%"
        case "bytes":
            return data_size(value) if metric is DISK_FREE else memory_size(round(value))
        case "bytes/s":
            return f"{data_size(round(value, 1))}/s"
        case _:
            return f"{value:,.0f}/s" if value >= 100 else f"{round(value, 3):.3g}/s"


def total_text(metric: UsageMetric, total: float) -> str:
    """Format the increase of a counter; empty for a level."""
    if metric.is_level:
        return ""
    if metric is CPU:
        return elapsed_text(round(total * 1000))
    return data_size(total) if metric.unit == "bytes/s" else f"{total:,.0f}"


def minute_text(at_s: int) -> str:
    """Format the beginning of a step, in UTC."""
    return f"{datetime.fromtimestamp(at_s, UTC):%Y-%m-%d %H:%M}"


def history_rows(kind: str, name: str, usage: Usage) -> Iterator[dict[str, str]]:
    """Yield the cells for each metric that has figures, by the keys of `FIELD_HEADERS`."""
    for metric in (each for each in _metrics(usage) if each not in LIMITS):
        if point := usage.summary(metric):
            is_rare = metric in (RESTARTS, OOM_KILLS)  # a rate would say nothing
            mean, peak = ("" if is_rare else value_text(metric, each) for each in (point.mean, point.peak))
            cells = (kind, name, metric.title, mean, peak, minute_text(point.at_s))
            yield dict(zip(FIELD_HEADERS, (*cells, total_text(metric, point.total)), strict=True))


def table_notes(total: Usage) -> Iterator[str]:
    """Say where the table covers less than was asked for, or is less exact than it looks."""
    first = next(total.points(CPU), None)
    if first is None:
        yield "nothing is recorded in this range"
    elif first.at_s > total.start_s + total.step_s:
        yield f"nothing is recorded in this range before {minute_text(first.at_s)}"
    if total.step_s > 60:
        yield f"PEAK AT is the beginning of a step of {total.step_s // 60} minutes"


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
    return [each for each in METRICS if each in (CPU, MEMORY) or usage.has(each)]


def _figures(metric: UsageMetric, mean: float, peak: float, total: float) -> dict[str, float]:
    return {"mean": round(mean, 4), "peak": round(peak, 4)} | ({} if metric.is_level else {"total": total})


def _date(at_s: int) -> str:
    return f"{minute_text(at_s).replace(' ', 'T')}:00Z"
