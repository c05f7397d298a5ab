"""Adds samples up to the sums and peaks of a minute. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from covey import limits
from covey.usage_metrics import DISK_FREE, MEMORY, METRICS

NODE = ""
"""The name under which the node's own figures are kept."""

HistorySample = Mapping[str, Mapping[str, float]]
"""By service and metric: a level, or the increase of a counter. A service has `memory` if a task of it runs."""

_PLACES = {metric.name: (1 + 2 * place, metric.is_level) for place, metric in enumerate(METRICS)}


@dataclass(slots=True)
class Minute:
    """`rows` has for each service the milliseconds sampled, and then the sum and the peak of each metric."""

    at_s: int
    rows: dict[str, list[int]] = field(default_factory=dict[str, list[int]])

    def add(self, sample: HistorySample, elapsed_s: float) -> None:
        """Add a sample that was taken so long after the one before."""
        periods = elapsed_s / limits.usage_history_period_s
        for name, values in sample.items():
            if (row := self.rows.get(name)) is None:
                row = self.rows[name] = [0] * (1 + 2 * len(METRICS))
            for metric, value in values.items():
                place, is_level = _PLACES[metric]
                peak = round(value if is_level else value / periods)
                if metric == DISK_FREE.name:
                    row[place + 1] = min(peak, row[place + 1]) if row[place] else peak
                elif peak > row[place + 1]:
                    row[place + 1] = peak
                row[place] += round(value * elapsed_s if is_level else value)
            if MEMORY.name in values:
                row[0] += round(elapsed_s * 1000)
