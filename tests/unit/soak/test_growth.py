"""The judgement of `make soak` finds what grows, and raises no false alarm."""

from collections.abc import Sequence

import pytest

from tests.soak.growth import (
    COMMITS_KEPT,
    KIB,
    MIB,
    SAMPLES_MIN,
    TOLERANCES,
    Outcome,
    Reading,
    Sample,
    judge,
    table,
)


def samples(readings: Sequence[Reading], commits: Sequence[int] = ()) -> list[Sample]:
    commits = commits or [0] * len(readings)
    return [Sample(at, commits[at], (each,)) for at, each in enumerate(readings)]


def outcome(
    values: Sequence[int],
    measure: str = "descriptors",
    subject: str = "w1 agent",
    commits: Sequence[int] = (),
) -> Outcome:
    (verdict,) = judge(samples([Reading(subject, measure, each) for each in values], commits))
    assert verdict.fails == (verdict.outcome is Outcome.GROWS)
    return verdict.outcome


@pytest.mark.parametrize("measure", TOLERANCES)
def test_only_what_rises_by_more_than_its_tolerance_grows(measure: str) -> None:
    for step, expected in ((TOLERANCES[measure], Outcome.STEADY), (TOLERANCES[measure] + 1, Outcome.GROWS)):
        assert outcome([step * at for at in range(SAMPLES_MIN)], measure) is expected


@pytest.mark.parametrize("count", range(18, 70))
def test_one_descriptor_in_each_round_is_found(count: int) -> None:
    assert outcome(range(count)) is Outcome.GROWS


def test_noise_hides_no_leak() -> None:
    assert outcome([at + (500 if at % 3 else 0) for at in range(60)]) is Outcome.GROWS


@pytest.mark.parametrize(
    "values",
    [
        pytest.param([min(at, 30) * 10 for at in range(60)], id="it warms up in the first half"),
        pytest.param([10 if at % 5 == 0 else 10 * at for at in range(60)], id="it always returns"),
        pytest.param([600 - 10 * at for at in range(60)], id="it falls"),
    ],
)
def test_what_does_not_keep_growing_is_steady(values: list[int]) -> None:
    assert outcome(values) is Outcome.STEADY


def test_one_step_is_no_growth_wherever_it_is() -> None:
    assert {outcome([10] * at + [90] * (60 - at)) for at in range(60)} == {Outcome.STEADY}


def test_a_manager_may_grow_with_its_commits_until_it_keeps_no_more() -> None:
    commits = [1_500 * at for at in range(6)]
    memory = [4 * KIB * each for each in commits]
    assert outcome(memory, "memory bytes", "m1 manager", commits) is Outcome.STEADY
    assert outcome(memory, "memory bytes", "m1 agent", commits) is Outcome.GROWS
    assert outcome([4 * each for each in memory], "memory bytes", "m1 manager", commits) is Outcome.GROWS
    later = [COMMITS_KEPT + each for each in commits]
    assert outcome(memory, "memory bytes", "m1 manager", later) is Outcome.GROWS


@pytest.mark.parametrize(("peak", "expected"), [(100, Outcome.WITHIN), (101, Outcome.ABOVE)])
def test_what_has_a_bound_may_grow_but_never_be_above_it(peak: int, expected: Outcome) -> None:
    (verdict,) = judge(samples([Reading("m1", "log", each, bound=100) for each in (peak, 0, 30, 60, 90)]))
    assert (verdict.outcome, verdict.values, verdict.fails) == (expected, (peak,), peak > 100)


def test_a_process_that_was_restarted_is_named_and_not_judged() -> None:
    (verdict,) = judge(samples([Reading("w2 agent", "threads", 9 * at, pid=min(at, 1)) for at in range(9)]))
    assert (verdict.outcome, verdict.fails) == (Outcome.RESTARTED, False)


def test_too_few_samples_and_gaps_are_no_success() -> None:
    whole = samples([Reading("m1", "files", 1)] * SAMPLES_MIN)
    with pytest.raises(ValueError, match="too few"):
        judge(whole[1:])
    with pytest.raises(ValueError, match="not in every sample"):
        judge([*whole, Sample(9, 0, ())])


def test_the_table_has_values_tolerances_and_bounds() -> None:
    def sample(at: int) -> Sample:
        restarted = (Reading("w2 dns", measure, 1, pid=at) for measure in ("threads", "descriptors"))
        kept = (Reading("m1 dns", "memory bytes", 3 * MIB * at), Reading("m1", "snapshots", 2, bound=3))
        return Sample(at, 0, (*kept, *restarted))

    assert [" ".join(line.split()) for line in table(judge([*map(sample, range(5))])).splitlines()] == [
        "subject measure second half allowed verdict",
        "m1 dns memory bytes 6MiB, 9MiB, 12MiB +2MiB GROWS",
        "m1 snapshots 2 3 within its bound",
        "w2 dns restarted",
    ]
