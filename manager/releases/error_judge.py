"""Decides from the answers of a service's routes whether an update has failed.

Answers are taken in *periods*, each long enough in time and in requests. The update has failed once several periods in a
row have too many errors. So a burst does not count, however large it is. Crashes of what the update has changed are no
bursts: after one, the errors of the whole watch count together.
"""

from math import sqrt

from covey import limits
from covey.model.objects import AnswerCounts
from covey.model.specs import ErrorLimit
from covey.model.updates.error_limits import WatchOutcome

from .route_counts import added, since

REQUESTS_MIN = limits.error_periods_min * limits.error_period_requests_min
_NONE = AnswerCounts()


def allowed_errors(limit: ErrorLimit, before: AnswerCounts, requests: int) -> float:
    """Return how many of these requests may fail: the limit's share, or clearly more than had failed `before`.

    That is twice the earlier share, or half the way to all requests, and two standard deviations for chance.
    """
    share = min(before.errors / max(before.requests, limits.error_period_requests_min), 1)
    as_before = min(2 * share, (1 + share) / 2) * requests + 2 * sqrt(requests * share * (1 - share))
    return max(limit.percent / 100 * requests, as_before)


class ErrorJudge:
    """One watch, from when its update has replaced all tasks. `total` is what the leader has counted for the service.

    `counted` has the answers that count. `down` names the last service that was down, while time is missing for that.
    """

    def __init__(self, before: AnswerCounts, total: AnswerCounts, now_ms: int) -> None:
        self.counted, self.down = _NONE, ""
        self._before, self._total = before, total
        self._begun_ms = self._last_ms = self._counts_from_ms = now_ms
        self._watched_ms = 0
        self._period, self._period_since_ms = _NONE, now_ms
        self._streak, self._streak_periods = _NONE, 0
        self._good_periods = 0

    @property
    def looks_good(self) -> bool:
        """Tell whether the last two periods were within the limit. The first may have late counts of the old tasks."""
        return self._good_periods >= 2

    def step(
        self, limit: ErrorLimit, total: AnswerCounts, down: str, now_ms: int, crashes: int = 0
    ) -> WatchOutcome | None:
        """Take the next reading, and what `Outages` has found. Returns the outcome once it is known."""
        answers, elapsed_ms = since(self._total, total), now_ms - self._last_ms
        self._total, self._last_ms = total, now_ms
        if down:
            self.down, self._counts_from_ms = down, now_ms + limits.error_recovery_ms
        if now_ms < self._counts_from_ms:
            # A dependency fails a moment before anybody knows, so the errors directly before are dropped too.
            self.counted = since(added(self._streak, self._period), self.counted)
            self._period, self._period_since_ms = _NONE, now_ms
            self._streak, self._streak_periods = _NONE, 0
        else:
            self._watched_ms += elapsed_ms
            self.counted, self._period = added(self.counted, answers), added(self._period, answers)
            self._end_period(limit, now_ms)
        return self._outcome(limit, now_ms, crashes)

    def _end_period(self, limit: ErrorLimit, now_ms: int) -> None:
        period = self._period
        is_long = now_ms - self._period_since_ms >= limits.error_period_ms
        if not is_long or period.requests < limits.error_period_requests_min:
            return
        self._period, self._period_since_ms = _NONE, now_ms
        # An answer may be counted a period later than its request.
        if min(period.errors, period.requests) > allowed_errors(limit, self._before, period.requests):
            self._streak, self._streak_periods = added(self._streak, period), self._streak_periods + 1
            self._good_periods = 0
        else:
            self._good_periods += 1
            self._streak, self._streak_periods = _NONE, 0

    def _outcome(self, limit: ErrorLimit, now_ms: int, crashes: int) -> WatchOutcome | None:
        if self._streak_periods >= limits.error_periods_min and self._streak.errors >= limits.error_count_min:
            return WatchOutcome.FAILED
        watch_ms = limit.watch_ns // 1_000_000
        is_whole = self._watched_ms >= watch_ms
        self.down = "" if is_whole else self.down
        if crashes and self._fails_by_crashes(limit, crashes, is_whole=is_whole):
            return WatchOutcome.FAILED
        is_overdue = now_ms - self._begun_ms >= watch_ms + limits.error_watch_extension_ms_max
        if not is_overdue and (not is_whole or self._streak_periods):
            return None
        is_clear = is_whole and not self._streak_periods and self.counted.requests >= REQUESTS_MIN
        return WatchOutcome.PASSED if is_clear else WatchOutcome.NOT_JUDGED

    def _fails_by_crashes(self, limit: ErrorLimit, crashes: int, *, is_whole: bool) -> bool:
        """With too few requests, repeated crashes decide alone, unless there were errors before."""
        requests, errors = self.counted.requests, self.counted.errors
        is_repeated = crashes >= limits.error_crashes_min
        if requests < REQUESTS_MIN:
            return is_whole and is_repeated and not self._before.errors
        is_over = errors >= limits.error_count_min and errors > allowed_errors(limit, self._before, requests)
        return is_over and (is_whole or is_repeated)
