"""The leader's notifier: problems and what was sent go in, deliveries come out. Pure.

Its memory is ahead of the store: while nothing can be committed, as on a full disk, it still sends, and repeats nothing.

Problems that become due within 30 s share a message, and one that another explains is only mentioned with its cause. A
new leader waits the whole delay again. A failed delivery is retried after 30 s, with pauses that double up to an hour,
and whenever there is news; a retry tells the problems as they are then. One that reached some recipients is not retried.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from msgspec import Struct
from msgspec.structs import replace

from covey import limits
from covey.model.objects import Cluster, Meta, NotificationReceiver
from covey.model.problem import ClusterProblem
from covey.problems.notifications import failure_key
from covey.statemachine.backoff import doubled
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import View

from .messages import Message, news_message, recovery_message
from .news import QUIET_MAX_MS, Notice, after_sending, find_news
from .receivers import Receiver, receivers_in
from .sightings import Sightings

RETRY_MAX_MS = 3_600_000  # a receiver that takes messages and then fails gets the same one no more often
HEARTBEAT_FAILURES_MIN = 2  # in a row, before they are a problem


class Delivery(Struct, frozen=True):
    """Send a message, or call the heartbeat. Then tell `Notifier.finish`."""

    receiver: Receiver
    message: Message = Message()
    news: Notice = Notice()


class DeliveryResult(Struct, frozen=True):
    """`error` is empty if all recipients of the URL have the message. With `is_partial`, some have it all the same."""

    error: str = ""
    is_partial: bool = False

    @property
    def is_sent(self) -> bool:
        """Whether another attempt would repeat the message to somebody."""
        return not self.error or self.is_partial


@dataclass(slots=True)
class _Attempts:
    """`failed` is what the last one was about, if it has failed. Only that waits for `retry_at_ms`."""

    is_running: bool = False
    next_at_ms: int = 0
    failures: int = 0
    retry_at_ms: int = 0
    failed: frozenset[tuple[str, str]] = frozenset()


def is_notifying(cluster: Cluster) -> bool:
    """Tell whether a cluster sends notifications now."""
    return bool(cluster.spec.notify_secret) and not cluster.is_paused


class Notifier:
    """Decides for one term of a leader. It begins with what earlier leaders have stored."""

    def __init__(self, view: View) -> None:
        self._states = {each.id: replace(each, meta=Meta()) for each in view.all(NotificationReceiver)}
        self._attempts = dict[str, _Attempts]()
        self._seen = Sightings()
        self._delay_ms = limits.notify_after_s * 1000

    def plan(
        self, view: View, problems: Sequence[ClusterProblem], now_ms: int, now_ns: int
    ) -> list[Delivery]:
        """Return the deliveries to begin. Call it every few seconds; `problems` only count while `is_notifying`."""
        cluster, receivers = get_cluster(view), self.follow_receivers(view)
        is_on = is_notifying(cluster)
        self._attempts = {
            id: each
            for id, each in self._attempts.items()
            if each.is_running or (is_on and id in self._states)
        }
        self._delay_ms = (cluster.spec.notify_after_ns or limits.notify_after_s * 10**9) // 10**6
        self._seen.look(problems if is_on else (), now_ms, self._delay_ms, QUIET_MAX_MS)
        return [found for each in receivers if is_on and (found := self._next(each, cluster.id, now_ns))]

    def follow_receivers(self, view: View) -> list[Receiver]:
        """Return the receivers that the secret has now. Results for others are dropped from now on."""
        secret = get_cluster(view).spec.notify_secret
        receivers = receivers_in(view, secret)[1] if secret else []
        self._states = {
            each.id: replace(self._states.get(each.id) or NotificationReceiver(each.id), name=each.name)
            for each in receivers
        }
        return receivers

    def _next(self, receiver: Receiver, cluster_id: str, now_ns: int) -> Delivery | None:
        state, attempts = self._states[receiver.id], self._attempts.setdefault(receiver.id, _Attempts())
        seen = self._seen
        if attempts.is_running or seen.now_ms < attempts.next_at_ms:
            return None
        if receiver.is_heartbeat:
            attempts.is_running, attempts.next_at_ms = True, seen.now_ms + limits.notify_heartbeat_s * 1000
            return Delivery(receiver)
        news = find_news(seen, state.sent, failure_key(receiver.id), self._delay_ms, now_ns)
        # A new leader first has to see what lasts.
        may_retry = bool(state.failing_since_ns) and seen.now_ms >= max(attempts.retry_at_ms, self._delay_ms)
        if news.subjects <= attempts.failed and not may_retry:
            return None
        attempts.is_running, attempts.next_at_ms = True, seen.now_ms + self._delay_ms // 2
        if not news.subjects:
            return Delivery(receiver, recovery_message(cluster_id, state.failing_since_ns))
        return Delivery(receiver, news_message(news, seen.consequences, cluster_id, now_ns), news)

    def finish(self, delivery: Delivery, result: DeliveryResult, now_ns: int) -> None:
        """Take the result of a delivery."""
        id = delivery.receiver.id
        self._attempts[id].is_running = False
        self._attempts[id].failed = delivery.news.subjects
        self.note(delivery.receiver, result, now_ns)
        if result.is_sent and (state := self._states.get(id)):
            self._states[id] = replace(state, sent=after_sending(state.sent, delivery.news, now_ns))

    def note(self, receiver: Receiver, result: DeliveryResult, now_ns: int) -> None:
        """Take the result of any attempt, also of a test."""
        if (state := self._states.get(receiver.id)) is None:
            return
        attempts = self._attempts.setdefault(receiver.id, _Attempts())
        if result.is_sent:
            attempts.failures, attempts.failed = 0, frozenset()
            self._states[state.id] = replace(state, error=result.error, failing_since_ns=0)
            return
        attempts.retry_at_ms = self._seen.now_ms + doubled(
            self._delay_ms // 2, RETRY_MAX_MS, attempts.failures
        )
        attempts.failures += 1
        if not receiver.is_heartbeat or attempts.failures >= HEARTBEAT_FAILURES_MIN:
            self._states[state.id] = replace(
                state, error=result.error, failing_since_ns=state.failing_since_ns or now_ns
            )

    def is_stored(self, view: View) -> bool:
        """Tell whether `write` would change nothing."""
        return self._states == {
            each.id: replace(each, meta=Meta()) for each in view.all(NotificationReceiver)
        }

    def write(self, draft: Draft) -> None:
        """Store what was sent, and which deliveries fail."""
        stored = {each.id: each for each in draft.all(NotificationReceiver)}
        for id in stored.keys() - self._states.keys():
            draft.delete(NotificationReceiver, id)
        for id, state in self._states.items():
            draft.put(replace(state, meta=stored[id].meta) if id in stored else state)
