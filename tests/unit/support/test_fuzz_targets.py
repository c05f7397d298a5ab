"""The targets of `make fuzz` work on their seeds, and its check of growth tells linear from quadratic cost."""

from random import Random

import pytest

from tests.fuzz import growth
from tests.fuzz.target import NAMES, load


@pytest.mark.parametrize("name", NAMES)
def test_a_target_has_no_fault_on_its_seeds_and_accepts_many(name: str) -> None:
    target = load(name)
    accepted = [target.accepts(seed) for seed in target.seeds()]
    assert sum(accepted) > len(accepted) / 4


def test_quadratic_cost_is_found() -> None:
    nest = growth.Repetition((b"", b"(", b"x", b")", b""))
    assert nest.of_size(6) == b"(((x)))"
    assert growth.grows_too_fast(lambda data: len(data) * 1e-7 + len(data) ** 2 * 1e-12, nest)
    assert not growth.grows_too_fast(lambda data: len(data) * 1e-5, nest)


def test_the_pieces_of_a_repetition_are_the_input() -> None:
    for seed in range(50):
        assert b"".join(growth.choose(b"A=${B:-c}\0\0", Random(seed)).pieces) == b"A=${B:-c}\0\0"
