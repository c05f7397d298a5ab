"""How a part has ended, read from its exit code and output, and the table of all parts."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from tests.everything.parts import Part

_CLOSING_LINE = re.compile(r"^=+ .* in [\d.]+s.* =+$", re.MULTILINE)
_SEEDS_PASSED = re.compile(r"^(\d+) of (\d+) seeds from \d+ on passed", re.MULTILINE)
_OUTCOMES = ("passed", "failed", "skipped")


@dataclass(frozen=True)
class Result:
    exit_code: int
    counts: Counter[str]
    seconds: float

    @property
    def has_passed(self) -> bool:
        """A part that has tested nothing has not passed."""
        return self.exit_code == 0 and self.counts["passed"] > 0 and not self.counts["failed"]

    @property
    def verdict(self) -> str:
        return "passed" if self.has_passed else "FAILED"


def count_outcomes(output: str) -> Counter[str]:
    """Add up the closing lines of pytest and of the simulation."""
    counts = Counter[str]()
    for line in _CLOSING_LINE.findall(output):
        for number, outcome in re.findall(r"(\d+) (passed|failed|skipped|error)", line):
            counts["failed" if outcome == "error" else outcome] += int(number)
    for passed, all in _SEEDS_PASSED.findall(output):
        counts.update(passed=int(passed), failed=int(all) - int(passed))
    return counts


def table(parts: Sequence[Part], results: Mapping[str, Result]) -> str:
    """A row for each part, in Markdown. `results` are by target."""
    rows = [("command", "result", *_OUTCOMES, "minutes"), ("---",) * 6]
    for part in parts:
        cells = ("not finished", "", "", "", "")
        if result := results.get(part.target):
            counts = (str(result.counts[each]) for each in _OUTCOMES)
            cells = (result.verdict, *counts, f"{result.seconds / 60:.1f}")
        rows.append((f"`{part.command}`", *cells))
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)
