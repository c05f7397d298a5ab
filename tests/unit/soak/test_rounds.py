"""The order of the steps of `make soak`."""

from itertools import islice

import pytest

from tests.soak.growth import SAMPLES_MIN
from tests.soak.rounds import FIRST_ROUNDS, Round, rounds

WORK, EVENTS, MANAGERS = "abcdef", "stuvwxyz!", ("m1", "m2", "m3")


def first(count: int, seed: int) -> list[Round]:
    return list(islice(rounds(seed, WORK, EVENTS, MANAGERS), count))


def test_a_seed_repeats_the_order() -> None:
    assert first(20, 1) == first(20, 1) != first(20, 2)


@pytest.mark.parametrize("seed", range(5))
def test_everything_happens_in_the_first_half_of_the_shortest_soak_and_again_later(seed: int) -> None:
    all_rounds = first(FIRST_ROUNDS + 2 * len(EVENTS), seed)
    assert all(sorted(name for name, _ in each.work) == list(WORK) for each in all_rounds)
    for part in (all_rounds[: SAMPLES_MIN // 2], all_rounds[FIRST_ROUNDS:]):
        assert {name for each in part for name in each.events} == set(EVENTS)
