"""The answers of each service's routes, summed over all proxies. They are only in the leader's memory."""

from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass, field

from covey import limits
from covey.model.objects import AnswerCounts
from covey.model.updates.error_limits import RouteAnswers

_MARK_MS = 5_000
_BASELINE_REQUESTS = 100  # with fewer in the usual time, the baseline reaches further back


@dataclass(slots=True)
class _Counter:
    """`marks` has times with the total that was reached before them. The next one is due at `next_mark_ms`."""

    total: AnswerCounts = field(default_factory=AnswerCounts)
    marks: deque[tuple[int, AnswerCounts]] = field(
        default_factory=lambda: deque(maxlen=limits.error_baseline_ms_max // _MARK_MS)
    )
    next_mark_ms: int = 0


class RouteCounts:
    """By the name of the service. The dispatcher records; the planner, perhaps in another thread, does the rest."""

    def __init__(self) -> None:
        self._counters = dict[str, _Counter | None]()  # None until its first request

    def track(self, name: str) -> None:
        """Accept counts for a service from now on."""
        self._counters.setdefault(name, None)

    def forget(self, name: str) -> None:
        """Drop a service that was removed."""
        self._counters.pop(name, None)

    def record(self, answers: Iterable[RouteAnswers], now_ms: int) -> None:
        """Add what a node has reported."""
        for each in answers:
            if each.service_name not in self._counters or min(each.requests, each.errors) < 0:
                continue
            counter = self._counters[each.service_name] = self._counters.get(each.service_name) or _Counter()
            if now_ms >= counter.next_mark_ms:
                counter.marks.append((now_ms, counter.total))
                counter.next_mark_ms = now_ms + _MARK_MS
            counter.total = added(counter.total, AnswerCounts(each.requests, each.errors))

    def total(self, name: str) -> AnswerCounts:
        """Return all that this leader has counted."""
        counter = self._counters.get(name)
        return AnswerCounts() if counter is None else counter.total

    def baseline(self, name: str, now_ms: int) -> AnswerCounts:
        """Return the answers of the last minute, or of a longer time if those are few."""
        counter, found = self._counters.get(name), AnswerCounts()
        for at_ms, then in reversed(tuple(counter.marks)) if counter else ():
            has_enough = found.requests >= _BASELINE_REQUESTS
            if now_ms - at_ms > (limits.error_baseline_ms if has_enough else limits.error_baseline_ms_max):
                break
            found = since(then, self.total(name))
        return found

    def exclude_from_baseline(self, name: str, until_ms: int) -> None:
        """Keep the errors of a failed update, and of its rollback, from excusing those of the next one."""
        if (counter := self._counters.get(name)) is not None:
            counter.next_mark_ms = until_ms
            counter.marks.clear()


def added(first: AnswerCounts, second: AnswerCounts) -> AnswerCounts:
    """Return the sum. It can be stored, whatever nodes have reported."""
    most = limits.reported_number_max
    return AnswerCounts(min(first.requests + second.requests, most), min(first.errors + second.errors, most))


def since(earlier: AnswerCounts, later: AnswerCounts) -> AnswerCounts:
    """Return what was counted between two totals."""
    return AnswerCounts(later.requests - earlier.requests, later.errors - earlier.errors)
