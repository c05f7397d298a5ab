"""Which answers fail an update, and how the limit is written."""

from collections.abc import Callable
from random import Random

import pytest

from covey.errors import InvalidArgument
from covey.model.objects import AnswerCounts
from covey.model.specs import ErrorLimit
from covey.model.updates.error_limits import RouteAnswers, WatchOutcome, limit_text
from covey.parse.error_limit import error_limit
from manager.releases.error_judge import ErrorJudge
from manager.releases.route_counts import RouteCounts, added

LIMIT, NONE = ErrorLimit(5), AnswerCounts()
PASSED, FAILED, NOT_JUDGED = WatchOutcome.PASSED, WatchOutcome.FAILED, WatchOutcome.NOT_JUDGED


def judge(
    share: Callable[[int], float],
    per_s: float = 10,
    before: AnswerCounts = NONE,
    down: range = range(0),
    seed: int = 1,
) -> tuple[WatchOutcome, int]:
    """Return the outcome and its second. Counts arrive every 5 s, as from a node."""
    rng, total, reported, made = Random(seed), NONE, NONE, ErrorJudge(before, NONE, 0)
    for second in range(1, 1000):
        requests = int(second * per_s) - total.requests
        total = added(
            total, AnswerCounts(requests, sum(rng.random() < share(second) for _ in range(requests)))
        )
        reported = total if second % 5 == seed % 5 else reported
        if outcome := made.step(LIMIT, reported, "db" if second in down else "", second * 1000):
            return outcome, second
    raise AssertionError("the watch has no bound")


def test_errors_that_persist_fail_it_soon() -> None:
    assert judge(lambda _: 0.9) == (FAILED, 20)
    assert judge(lambda _: 0.1, per_s=200)[0] is FAILED
    assert judge(lambda _: 0) == (PASSED, 60)


def test_errors_that_begin_late_extend_the_watch() -> None:
    assert judge(lambda second: second > 50)[0] is FAILED


@pytest.mark.parametrize("start", range(1, 60, 3))
def test_a_burst_does_not_count(start: int) -> None:
    assert judge(lambda second: start <= second < start + 10)[0] is PASSED


def test_too_few_requests_judge_nothing() -> None:
    assert judge(lambda _: 0, per_s=0.5) == (NOT_JUDGED, 60)
    assert judge(lambda _: 1, per_s=0.2)[0] is NOT_JUDGED


@pytest.mark.parametrize("per_s", [1, 3, 50])
@pytest.mark.parametrize("share", [0.02, 0.1, 0.5, 1])
def test_as_many_errors_as_before_do_not_fail_it(share: float, per_s: float) -> None:
    before = AnswerCounts(200, int(200 * share))
    assert FAILED not in {judge(lambda _: share, per_s, before, seed=seed)[0] for seed in range(30)}


def test_clearly_more_errors_than_before_fail_it() -> None:
    assert judge(lambda _: 0.6, before=AnswerCounts(200, 20))[0] is FAILED
    assert judge(lambda _: 0.9, before=AnswerCounts(1, 1))[0] is FAILED, "one request excuses nothing"


def test_errors_do_not_count_around_the_outage_of_a_dependency() -> None:
    assert judge(lambda second: 5 <= second < 60, down=range(17, 50))[0] is PASSED
    assert judge(lambda _: 1, down=range(1000)) == (NOT_JUDGED, 180)
    assert judge(lambda _: 1, down=range(5, 50))[0] is FAILED, "they outlast it"


def test_the_baseline_is_recent_and_leaves_out_a_failed_update() -> None:
    counts = RouteCounts()
    counts.track("web")
    for second in range(0, 600, 5):
        counts.record(
            [RouteAnswers("web", 50, 50 * (second >= 540)), RouteAnswers("gone", 1, 1)], second * 1000
        )
    assert counts.baseline("web", 600_000) == AnswerCounts(600, 600)
    assert counts.baseline("web", 800_000) == AnswerCounts(100, 100), (
        "further back, if the last minute has too few"
    )
    assert counts.baseline("web", 900_000) == counts.total("gone") == NONE
    counts.exclude_from_baseline("web", 660_000)
    counts.record([RouteAnswers("web", 50, 50)], 610_000)
    counts.record([RouteAnswers("web", 50, 0)], 660_000)
    assert counts.baseline("web", 661_000) == AnswerCounts(50, 0)


@pytest.mark.parametrize("text", ["5%,watch=1m", "0%,watch=30s", "0.25%,watch=1h"])
def test_a_limit_is_shown_as_it_is_written(text: str) -> None:
    assert limit_text(error_limit(text) or ErrorLimit(99)) == text


@pytest.mark.parametrize(
    "text", ["", "5", "0.05", "100%", "-1%", "nan%", "5%,watch", "5%,for=1m", "5%,watch=1m,watch=2m"]
)
def test_other_texts_are_refused(text: str) -> None:
    with pytest.raises(InvalidArgument, match="as in 5%,watch=2m"):
        error_limit(text)
