"""The geometry of plots and time lines. Pure.

Positions are percentages of the drawing's width and height, so that it fits any screen while its text keeps its size.
"""

import math
from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from covey.model.quantity import elapsed_text

_GAP_NS = 4_000_000_000  # a line is interrupted where samples are missing for longer
_TIME_STEPS_MS = (
    *(1, 2, 5, 10, 20, 50, 100, 200, 500),
    *(seconds * 1000 for seconds in (1, 2, 5, 15, 30, 60, 120, 300, 900, 1800, 3600, 6 * 3600)),
)
_TICKS_MAX = 5


class AxisMark(NamedTuple):
    """A place on an axis, and its label."""

    at: float
    label: str


class TimeAxis(NamedTuple):
    """The times from the left edge of a drawing to its right."""

    begin_ns: int
    end_ns: int

    def at(self, time_ns: int) -> float:
        """Return the place of a time; that of the nearer edge if it is outside."""
        share = (time_ns - self.begin_ns) / max(self.end_ns - self.begin_ns, 1)
        return round(100 * min(max(share, 0), 1), 1)

    def bar(self, begin_ns: int, end_ns: int) -> tuple[float, float]:
        """Return where a bar begins, and its width. Even the shortest one can be seen."""
        left = min(self.at(begin_ns), 99.6)
        return left, round(max(self.at(end_ns) - left, 0.4), 1)

    def marks(self) -> list[AxisMark]:
        """Return a few round times since the beginning."""
        return [AxisMark(self.at(self.begin_ns + ms * 1_000_000), _round_time(ms)) for ms in self._steps()]

    def marks_back(self) -> list[AxisMark]:
        """Return a few round times before the end, which is now."""
        return [
            AxisMark(self.at(self.end_ns - ms * 1_000_000), f"-{_round_time(ms)}" if ms else "now")
            for ms in self._steps()
        ]

    def marks_by_clock(self) -> list[AxisMark]:
        """Return a few round times of day in UTC, and the date at midnight."""
        step_s, marks = self._steps().step // 1000, list[AxisMark]()
        for at_s in range(-(-self.begin_ns // 10**9 // step_s) * step_s, self.end_ns // 10**9 + 1, step_s):
            time = datetime.fromtimestamp(at_s, UTC)
            marks.append(
                AxisMark(self.at(at_s * 10**9), f"{time:%H:%M}" if at_s % 86_400 else f"{time:%b %d}")
            )
        return marks

    def _steps(self) -> range:
        span_ms = max(self.end_ns - self.begin_ns, 0) // 1_000_000
        days_ms = (span_ms // (_TICKS_MAX * 86_400_000) + 1) * 86_400_000
        step_ms = next((ms for ms in _TIME_STEPS_MS if span_ms <= ms * _TICKS_MAX), days_ms)
        return range(0, span_ms + 1, step_ms)


def _round_time(ms: int) -> str:
    return elapsed_text(ms).replace(".0s", "s").replace("m00s", "m").replace("h00m", "h") if ms else "0"


class PlotLine(NamedTuple):
    """The samples of one task or metric: times and values. `style` are its classes."""

    name: str
    style: str
    samples: Sequence[tuple[int, float]]


class Plot(NamedTuple):
    """What the template draws: lines with their SVG paths, the axes, and levels such as a limit."""

    paths: Sequence[tuple[PlotLine, str]]
    times: Sequence[AxisMark]
    values: Sequence[AxisMark]
    levels: Sequence[AxisMark]


def plot(
    lines: Sequence[PlotLine],
    axis: TimeAxis,
    levels: Iterable[tuple[str, float]],
    label: Callable[[float], str],
    *,
    binary: bool = False,
    step_ns: int = 0,
) -> Plot:
    """Lay out lines from zero upwards. A level so high that the lines would be flat is left out.

    With `step_ns`, each sample is the value for so long from its time on.
    """
    highest = max((value for line in lines for _, value in line.samples), default=0)
    shown = [(name, value) for name, value in levels if 0 < value <= highest * 10]
    top = max([highest, 2**20 if binary else 1, *(value * 1.05 for _, value in shown)])
    step = 2 ** math.ceil(math.log2(top / 4)) if binary else _decimal_step(top / 4)
    steps = math.ceil(top / step)

    def height(value: float) -> float:
        return round(100 - 100 * value / (steps * step), 1)

    def path(samples: Sequence[tuple[int, float]]) -> str:
        before_ns, parts = 0, list[str]()
        for at_ns, value in samples:
            parts.append(f"{'M' if at_ns - before_ns > _GAP_NS else 'L'}{axis.at(at_ns):g} {height(value):g}")
            before_ns = at_ns
        return "".join(parts)

    def stairs(samples: Sequence[tuple[int, float]]) -> str:
        end_ns, parts = 0, list[str]()
        for at_ns, value in samples:
            parts.append(f"{'V' if at_ns == end_ns else f'M{axis.at(at_ns):g} '}{height(value):g}")
            parts.append(f"H{axis.at(end_ns := at_ns + step_ns):g}")
        return "".join(parts)

    return Plot(
        [(line, (stairs if step_ns else path)(line.samples)) for line in lines],
        axis.marks_by_clock() if step_ns else axis.marks_back(),
        [AxisMark(height(number * step), label(number * step)) for number in range(steps + 1)],
        [AxisMark(height(value), f"{name} {label(value)}") for name, value in shown],
    )


def _decimal_step(least: float) -> float:
    power = 10.0 ** math.floor(math.log10(least))
    return next(factor * power for factor in (1, 2, 5, 10) if factor * power >= least)
