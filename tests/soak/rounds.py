"""The order of a soak's steps, from a seed. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import count, islice
from random import Random

FIRST_ROUNDS = (
    2  # these have all events between them, so that nothing is done for the first time in the second half
)


@dataclass(frozen=True)
class Round:
    """All kinds of `work`, each with the manager that it calls, and then some `events`: rotations and faults."""

    number: int
    work: tuple[tuple[str, str], ...]
    events: tuple[str, ...]


def rounds(seed: int, work: Sequence[str], events: Sequence[str], managers: Sequence[str]) -> Iterator[Round]:
    """Yield rounds without end. No event comes again before all others have come."""
    rng = Random(seed)
    coming = (each for _ in count() for each in rng.sample(events, len(events)))
    for number in count(1):
        order = tuple((each, rng.choice(managers)) for each in rng.sample(work, len(work)))
        how_many = -(-len(events) // FIRST_ROUNDS) if number <= FIRST_ROUNDS else 1
        yield Round(number, order, tuple(islice(coming, how_many)))
