"""Divides files into batches. A batch is one process of pytest: its files share clusters, and a kill loses its passes."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from tests.everything.parts import BACKGROUND, SHARED, Part
from tests.support.runs.sharing import CPU_BOUND, recorded

_BATCH_S = 300
_WITHOUT_CLUSTERS = ("tests/shape/", "tests/unit/", "tests/integration/", *CPU_BOUND)


@dataclass
class Batch:
    part: Part
    queue: str
    files: list[str] = field(default_factory=list)
    expected_s: float = 0


def batches_of(part: Part, files: Sequence[str]) -> list[Batch]:
    """Return the longest batch first, so that none is left for the end."""
    seconds = recorded()["campaign" if part.is_long else "test"]
    batches = list[Batch]()
    for file in files:
        queue = BACKGROUND if part.queue == SHARED and file.startswith(CPU_BOUND) else part.queue
        guess_s = (3 if file.startswith(_WITHOUT_CLUSTERS) else 20) * (5 if part.is_long else 1)
        expected_s = 0 if part.is_one_batch else seconds.get(file, guess_s)
        fitting = (
            each for each in batches if each.queue == queue and each.expected_s + expected_s <= _BATCH_S
        )
        if (batch := next(fitting, None)) is None:
            batches.append(batch := Batch(part, queue))
        batch.files.append(file)
        batch.expected_s += expected_s
    return sorted(batches, key=lambda each: -each.expected_s)
