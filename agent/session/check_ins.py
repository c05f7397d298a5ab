"""Finds a way to the leader when the session is silent, or the leader does not answer. Pure.

A *check-in* is a call on a new connection, which any manager passes on to the leader. It counts as a heartbeat, and its
answer proves a way. The session's own connection cannot do that after an outage: TCP doubles its pauses, so it may stay
silent for as long again.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from covey import limits
from covey.model.nodes.conditions import LEADER_UNREACHABLE
from covey.model.objects import NodeCondition

from .events import LeaderReached

# TCP repeats an attempt to connect after a second, which is half-way between two later rounds.
ROUND_MS_MIN = 400
# After the first answer, for the session to recover or the leader to answer directly. Twice the time that the answer
# took is added, so that a slow leader is not taken for a broken path.
BETTER_WAY_MS = 1_500


@dataclass(slots=True)
class CheckIns:
    """When to check in with whom, and where the session should move.

    `leader` is the one of the session, or the one that has failed. `relay` is the way of the present stream, unless
    that is direct. `found` is the best way so far, which is taken at `move_at_ms`.
    """

    leader: str = ""
    relay: LeaderReached | None = None
    found: LeaderReached | None = None
    rounds: int = 0  # since the session was last heard
    round_at_ms: int | None = None
    move_at_ms: int | None = None
    return_at_ms: int | None = None  # when a relayed session tries the direct way

    @property
    def wake_ms(self) -> int | None:
        """When something is due next."""
        wakes = (self.round_at_ms, self.move_at_ms, self.return_at_ms)
        return min((at for at in wakes if at is not None), default=None)

    def session_started(self, address: str, now_ms: int) -> None:
        """The stream to `address` has become a session."""
        self.leader = self.relay.leader if self.relay else address
        self.return_at_ms = now_ms + limits.relay_return_ms if self.relay else None

    def heard(self, now_ms: int, period_ms: int, *, is_large: bool) -> None:
        """The session works. Check-ins begin when the answer to its next heartbeat is late."""
        self.found, self.move_at_ms, self.rounds = None, None, 0
        self.round_at_ms = now_ms + period_ms + max(period_ms if is_large else period_ms // 2, ROUND_MS_MIN)

    def stream_ended(self) -> None:
        """There is no session to keep alive. Answers that are on their way still count."""
        self.relay = self.round_at_ms = self.return_at_ms = None

    def look_for(self, leader: str) -> None:
        """The agent checks in with a manager which names a leader that has failed."""
        self.leader = leader
        self.rounds += 1

    def take_due(
        self, now_ms: int, period_ms: int, managers: Sequence[str], *, is_large: bool
    ) -> Sequence[str]:
        """Return the managers to check in with now.

        The leader of a large cluster may be silent because it is busy. There, agents ask one manager in a period, and
        the leader last.
        """
        if self.round_at_ms is not None and now_ms >= self.round_at_ms:
            self.round_at_ms = now_ms + max(period_ms if is_large else period_ms // 4, ROUND_MS_MIN)
            self.rounds += 1
            if self.found is not None:  # only to keep the node alive
                self.round_at_ms = now_ms + period_ms
                return [self.found.address]
            if not is_large:
                return managers
            silent = (self.leader, self.relay.address if self.relay else "")
            return [sorted(managers, key=silent.__contains__)[(self.rounds - 1) % len(managers)]]
        if self.return_at_ms is not None and now_ms >= self.return_at_ms:
            self.return_at_ms = now_ms + limits.relay_return_ms
            return [self.leader]
        return ()

    def answered(self, way: LeaderReached, now_ms: int, *, has_session: bool) -> Sequence[str]:
        """Take the answer to a check-in. Returns the managers to check in with now."""
        if not (self.rounds or (self.relay and way.is_direct)):
            return ()  # the session has recovered
        if way.leader != self.leader or (way.is_direct and (self.relay or not has_session)):
            self.found, self.move_at_ms = LeaderReached(way.leader, way.leader, way.leader_id), now_ms
        elif self.found is None:
            self.found, self.move_at_ms = way, now_ms + BETTER_WAY_MS + 2 * way.took_ms
            return () if way.is_direct else [way.leader]
        elif way.is_direct:
            self.found = way
        return ()

    def take_way(self, now_ms: int) -> LeaderReached | None:
        """Return the way to which the session moves now, if any."""
        if self.move_at_ms is None or now_ms < self.move_at_ms:
            return None
        way, self.found, self.move_at_ms, self.rounds = self.found, None, None, 0
        return way

    def conditions(self) -> tuple[NodeCondition, ...]:
        """The condition, while the session is relayed."""
        if (way := self.relay) is None:
            return ()
        cause = (
            f"it cannot reach the leader at {way.leader}, so the manager at {way.address} relays its session"
        )
        remedy = (
            "check the routes and firewalls between the two; the node reconnects directly as soon as it can"
        )
        return (NodeCondition(LEADER_UNREACHABLE, cause, remedy, way.leader_id),)
