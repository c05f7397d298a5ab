"""Keeps coveyd up to date with this node's role, the managers' addresses, and the roots to trust."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from covey.statemachine.backoff import Backoff

from .events import ApplyMembership
from .messages import NodeMembership

FOLLOW_RETRY_MS_MIN = 200  # between two requests of an agent to its coveyd to apply a change of roles
FOLLOW_RETRY_MS_MAX = 5_000


@dataclass(slots=True)
class MembershipSync:
    """What coveyd has `applied`, what the managers `wanted` last, and when to tell coveyd.

    One request is under way at a time. coveyd may refuse for a while (when it is just joining or leaving), so it is asked
    again until it has applied the change.
    """

    applied: NodeMembership
    wanted: NodeMembership | None = None
    under_way: NodeMembership | None = None
    due_ms: int | None = None
    backoff_ms: Backoff[int] = field(
        default_factory=lambda: Backoff(FOLLOW_RETRY_MS_MIN, FOLLOW_RETRY_MS_MAX)
    )

    def update(self, membership: NodeMembership) -> Sequence[ApplyMembership]:
        """A manager has sent the node's membership."""
        self.wanted = _sorted(membership)
        self.backoff_ms.reset()
        return self._go()

    def finished(self, ok: bool, now_ms: int) -> Sequence[ApplyMembership]:
        """Coveyd has answered."""
        asked, self.under_way = self.under_way, None
        if ok and asked is not None:
            self.applied = asked
            return self._go()
        self.due_ms = now_ms + self.backoff_ms.take()
        return ()

    def tick(self, now_ms: int) -> Sequence[ApplyMembership]:
        """Ask coveyd again when it is time."""
        return self._go() if self.due_ms is not None and now_ms >= self.due_ms else ()

    def _go(self) -> Sequence[ApplyMembership]:
        if self.under_way is not None:
            return ()
        self.due_ms = None
        if self.wanted is None or self.wanted == self.applied:
            return ()
        self.under_way = self.wanted
        return (ApplyMembership(self.wanted),)


def start_sync(known: NodeMembership) -> MembershipSync:
    """Start from what coveyd told this process when it started it."""
    return MembershipSync(_sorted(known))


def _sorted(membership: NodeMembership) -> NodeMembership:
    return NodeMembership(membership.role, tuple(sorted(membership.managers)), membership.trust)
