"""Judges the samples of a soak: what still grows in the second half, and what is above its bound. Pure.

The second half is cut into thirds, and each third counts with its lowest reading, so that nothing counts that only
passes by. Something *grows* if both steps between these three are above its tolerance. One step alone is a pool that has
got another thread, or a manager that has become the leader.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from itertools import pairwise

from covey import limits
from covey.model.quantity import memory_size

KIB, MIB = 1024, 1024 * 1024
SAMPLES_MIN = 5  # three of them are in the second half

TOLERANCES = {
    "memory bytes": 2 * MIB,
    "descriptors": 2,
    "threads": 2,
    "loop tasks": 2,
    "processes": 2,
    "cgroups": 2,
    "files": 4,
    "mounts": 2,
    "links": 2,
    "rules": 4,
    "disk bytes": 1 * MIB,
}
"""By how much something may rise from one third to the next."""

# A manager keeps its latest commits, and the log since its last snapshot. Until these are full, each commit adds.
MANAGER_BYTES_PER_COMMIT = 8 * KIB
COMMITS_KEPT = max(limits.feed_commits_kept, limits.log_entries_between_snapshots)


@dataclass(frozen=True)
class Reading:
    """A measure of a subject, such as `m1` or `m1 agent`. With a `bound`, it may grow up to that."""

    subject: str
    measure: str
    value: int
    pid: int = 0
    bound: int | None = None


@dataclass(frozen=True)
class Sample:
    """What was read at one quiet moment. `commits` is the index of the cluster's log."""

    at_s: float
    commits: int
    readings: tuple[Reading, ...]


class Outcome(Enum):
    STEADY = "steady"
    GROWS = "GROWS"
    WITHIN = "within its bound"
    ABOVE = "ABOVE ITS BOUND"
    RESTARTED = "restarted"  # not judged: a new process grows, and its end has freed what the old one held


@dataclass(frozen=True)
class Verdict:
    """`values` are the lowest of each third, or for something with a bound the reading that came closest to it."""

    subject: str
    measure: str
    outcome: Outcome
    values: tuple[int, ...] = ()
    allowed: int = 0

    @property
    def fails(self) -> bool:
        return self.outcome in (Outcome.GROWS, Outcome.ABOVE)


def judge(samples: Sequence[Sample]) -> list[Verdict]:
    """Return a verdict for each measure of each subject. Raises ValueError if the samples do not allow that."""
    if len(samples) < SAMPLES_MIN:
        raise ValueError(f"{len(samples)} samples are too few to judge; it takes {SAMPLES_MIN}")
    series = defaultdict[tuple[str, str], list[Reading]](list)
    for sample in samples:
        for each in sample.readings:
            series[each.subject, each.measure].append(each)
    if gaps := [name for name, readings in series.items() if len(readings) != len(samples)]:
        raise ValueError(f"these are not in every sample once: {gaps}")
    commits = [sample.commits for sample in samples]
    return [_verdict(readings, commits) for readings in series.values()]


def _verdict(readings: Sequence[Reading], commits: Sequence[int]) -> Verdict:
    subject, measure = readings[0].subject, readings[0].measure
    if bounded := [
        (each.value - each.bound, each.value, each.bound) for each in readings if each.bound is not None
    ]:
        excess, value, bound = max(bounded)
        return Verdict(subject, measure, Outcome.ABOVE if excess > 0 else Outcome.WITHIN, (value,), bound)
    if len({each.pid for each in readings}) > 1:
        return Verdict(subject, measure, Outcome.RESTARTED)
    lowest = [min(third, key=lambda at: readings[at].value) for third in _thirds(len(readings))]
    steps = [
        (
            readings[later].value - readings[earlier].value,
            _allowed(readings[0], commits[earlier], commits[later]),
        )
        for earlier, later in pairwise(lowest)
    ]
    outcome = Outcome.GROWS if all(rise > allowed for rise, allowed in steps) else Outcome.STEADY
    values = tuple(readings[at].value for at in lowest)
    return Verdict(subject, measure, outcome, values, max(allowed for _, allowed in steps))


def _thirds(count: int) -> list[range]:
    """The positions of the samples in each third of the second half."""
    half = count // 2
    return [range(*ends) for ends in pairwise(half + (count - half) * third // 3 for third in range(4))]


def _allowed(reading: Reading, commits_before: int, commits_after: int) -> int:
    allowed = TOLERANCES[reading.measure]
    if reading.measure == "memory bytes" and reading.subject.endswith(" manager"):
        kept = min(commits_after, COMMITS_KEPT) - min(commits_before, COMMITS_KEPT)
        allowed += kept * MANAGER_BYTES_PER_COMMIT
    return allowed


def table(verdicts: Sequence[Verdict]) -> str:
    """The verdicts as text, with one line for a process that was restarted."""
    rows = [("subject", "measure", "second half", "allowed", "verdict")]
    for each in verdicts:
        shown = memory_size if each.measure.endswith("bytes") else str
        if each.outcome is Outcome.RESTARTED:
            rows.append((each.subject, "", "", "", each.outcome.value))
        else:
            allowed = ("+" if len(each.values) > 1 else "") + shown(each.allowed)
            values = ", ".join(map(shown, each.values))
            rows.append((each.subject, each.measure, values, allowed, each.outcome.value))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join("  ".join(map(str.ljust, row, widths)).rstrip() for row in dict.fromkeys(rows))
