"""The results of one run of the benchmarks, as they are stored in JSON, and how a table of them is written."""

import os
import statistics
from collections.abc import Sequence

from msgspec import Struct, field
from msgspec.structs import replace

QUICK = os.environ.get("COVEY_BENCH_QUICK", "") not in ("", "0")
REPEATS = 1 if QUICK else 3

COVEY, DOCKER, NOMAD = "Covey", "Docker Swarm", "Nomad"
NOT_RUN, SKIPPED = "the run ended before it", "it was skipped"


class Figure(Struct):
    """One cell of a table, with a value for each time that it was measured."""

    row: str
    column: str
    unit: str
    values: list[int | float]  # a count stays an int in JSON


class Benchmark(Struct):
    """The table of one test. A test that fails keeps what it has measured until then."""

    file: str
    test: str
    workload: str = ""
    problem: str = NOT_RUN  # empty if the test passed
    beside: str = ""  # another test, whose table shows these figures in more columns
    origin: str = ""  # the run that measured it, if that is an earlier one
    figures: list[Figure] = field(default_factory=list)

    def add(self, row: str, column: str, unit: str, *values: float) -> None:
        """Add measurements to a cell. Rows and columns are shown in the order in which they first appear."""
        figure = self.find(row, column)
        if figure is None:
            self.figures.append(figure := Figure(row, column, unit, []))
        figure.values += [value if isinstance(value, int) else float(f"{value:.4g}") for value in values]

    def find(self, row: str, column: str) -> Figure | None:
        return next((each for each in self.figures if (each.row, each.column) == (row, column)), None)


class Run(Struct):
    """One run of `make bench`."""

    date: str
    commit: str
    machine: str
    load: float  # the load average of the minute before the run
    quick: bool
    minutes: float = 0.0
    versions: dict[str, str] = field(default_factory=dict)
    benchmarks: list[Benchmark] = field(default_factory=list)

    def origin(self) -> str:
        """Return the words that tell this run from others."""
        return f"{self.date}, commit `{self.commit}`, load average {self.load:.1f}"

    def keep_others(self, earlier: "Run") -> None:
        """Take from an earlier run the tables of the files that are not part of this one."""
        files = {each.file for each in self.benchmarks}
        others = [each for each in earlier.benchmarks if each.file not in files]
        if others and not earlier.quick:
            self.benchmarks += [replace(each, origin=each.origin or earlier.origin()) for each in others]
            self.versions = earlier.versions | self.versions


def table(benchmark: Benchmark) -> list[str]:
    """Return the lines of a table in Markdown."""
    columns = list(dict.fromkeys(each.column for each in benchmark.figures))
    lines = [table_row("", *columns), "|---" * (1 + len(columns)) + "|"]
    for row in dict.fromkeys(each.row for each in benchmark.figures):
        found = [benchmark.find(row, column) for column in columns]
        lines.append(table_row(row, *(median(each) + _range(each.values) if each else "" for each in found)))
    return lines


def table_row(*cells: str) -> str:
    return "|" + "|".join(f" {cell} " if cell else " " for cell in cells) + "|"


def median(figure: Figure) -> str:
    """Return the median with its unit."""
    return f"{_number(statistics.median(figure.values))} {figure.unit}".rstrip()


def _range(values: Sequence[float]) -> str:
    low, high = _number(min(values)), _number(max(values))
    return "" if low == high else f" ({low} to {high})"


def _number(value: float) -> str:
    """A count in full, a measurement with two or three significant digits."""
    if isinstance(value, int):
        return f"{value:,}"
    if abs(value) >= 100:
        return f"{float(f'{value:.3g}'):,.0f}"
    return f"{value:.1f}" if abs(value) >= 1 else f"{value:.2f}" if abs(value) >= 0.1 else f"{value:.3f}"
