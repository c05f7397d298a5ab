"""What one receiver has yet to be told. Pure.

A problem is told when it has lasted for the delay, once more if it then becomes critical, again every 12 hours, and when
it has been gone for the delay. Each time that it comes back, it must be gone four times as long, up to an hour. So one
that flaps stays open, and makes at most two messages an hour. A backup that has shrunk is told only once,
and so is a newer image.
"""

from collections.abc import Sequence

from msgspec import Struct
from msgspec.structs import replace

from covey import limits
from covey.model.images.newer_images import NEWS_KIND
from covey.model.objects import SentProblem
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.statemachine.backoff import doubled

from .sightings import Sightings

QUIET_MAX_MS = 3_600_000
TITLE_CHARS_MAX = 200
_REPEAT_NS = limits.notify_repeat_s * 10**9


class Notice(Struct, frozen=True):
    """The content of a message."""

    begun: tuple[ClusterProblem, ...] = ()
    worse: tuple[ClusterProblem, ...] = ()
    lasting: tuple[ClusterProblem, ...] = ()
    ended: tuple[SentProblem, ...] = ()

    @property
    def subjects(self) -> frozenset[tuple[str, str]]:
        """What it is about, without the texts, which change."""
        parts: dict[str, Sequence[ClusterProblem | SentProblem]] = {
            "begun": self.begun,
            "worse": self.worse,
            "lasting": self.lasting,
            "ended": self.ended,
        }
        return frozenset((name, each.key) for name, part in parts.items() for each in part)


def find_news(
    seen: Sightings, sent: Sequence[SentProblem], own_key: str, delay_ms: int, now_ns: int
) -> Notice:
    """Return nothing unless something is due; then also what is due within half of the delay.

    `own_key` is the problem that this receiver fails, which is no news to it.
    """
    told = {each.key: each for each in sent if not each.has_ended}
    if not _due(seen, told, own_key, delay_ms, 0, now_ns).subjects:
        return Notice()
    return _due(seen, told, own_key, delay_ms, delay_ms // 2, now_ns)


def _due(
    seen: Sightings, told: dict[str, SentProblem], own_key: str, delay_ms: int, early_ms: int, now_ns: int
) -> Notice:
    begun, worse, lasting = list[ClusterProblem](), list[ClusterProblem](), list[ClusterProblem]()
    for key, each in seen.present.items():
        if key not in told:
            room = limits.notify_problems_max // (1 if _is_critical(each.problem) else 2)
            if key != own_key and each.lasted_ms + early_ms >= delay_ms and len(told) + len(begun) < room:
                begun.append(each.problem)
        elif not told[key].is_critical and each.critical_ms + early_ms >= delay_ms:
            worse.append(each.problem)
        elif not _is_told_once(key):
            lasting.append(each.problem)
    if not any(_is_old(told[each.key], now_ns) for each in lasting):
        lasting = []  # else all of them, so that there is one reminder and not one for each
    ended = (
        each
        for each in told.values()
        if not _is_told_once(each.key)
        and seen.gone_ms(each.key) + early_ms >= doubled(delay_ms, QUIET_MAX_MS, 2 * each.returns)
    )
    return Notice(tuple(begun), tuple(worse), tuple(lasting), tuple(ended))


def after_sending(sent: Sequence[SentProblem], news: Notice, now_ns: int) -> tuple[SentProblem, ...]:
    """Return what a receiver has been told once it has the news."""
    kept = {each.key: each for each in sent if not _is_forgotten(each, now_ns)}
    for problem in (*news.begun, *news.worse, *news.lasting):
        before = kept.get(problem.key, SentProblem())
        is_critical = _is_critical(problem) or (before.is_critical and not before.has_ended)
        title, returns = problem.title[:TITLE_CHARS_MAX], before.returns + (1 if before.has_ended else 0)
        kept[problem.key] = SentProblem(problem.key, title, is_critical, now_ns, returns=returns)
    for each in news.ended:
        kept[each.key] = replace(each, title="", sent_at_ns=now_ns, has_ended=True)
    ordered = sorted(kept.values(), key=lambda each: (each.has_ended, -each.sent_at_ns))
    return tuple(ordered[: limits.notify_problems_max])


def _is_told_once(key: str) -> bool:
    return key.startswith((f"{ProblemKind.BACKUP_SHRUNK}:", f"{NEWS_KIND}:"))


def _is_forgotten(sent: SentProblem, now_ns: int) -> bool:
    if _is_told_once(sent.key):  # by then, it is no longer listed
        return abs(now_ns - sent.sent_at_ns) >= limits.problem_event_shown_s * 10**9
    return sent.has_ended and _is_old(sent, now_ns)


def _is_critical(problem: ClusterProblem) -> bool:
    return problem.severity == ProblemSeverity.CRITICAL


def _is_old(sent: SentProblem, now_ns: int) -> bool:
    return abs(now_ns - sent.sent_at_ns) >= _REPEAT_NS  # the last leader's clock may have been far ahead
