"""Decides when each agent is sent the changes of its tables.

A message costs the leader far more than a row in it, and one change may concern every node. So a change only marks the
sessions that follow the table as *outdated*. Each gets all that it lacks, of all its tables, at the first of these times:

* when it is sent assignments or the answer to a heartbeat anyway;
* at once, if an endpoint is to get no more connections: a task waits for that, or requests are being lost. Only when
  many nodes die are there more such deltas than the leader may send;
* when it has its turn. Turns are rationed. A small cluster never uses them up. In a large and busy one, changes merge
  while they wait, and networks with few nodes go first. Those with so many that heartbeats are quicker get no turns.

A session whose stream is backlogged gets no deltas until it has caught up, and then one for each table.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from heapq import heappop, heappush

from covey import limits
from covey.model.objects import ClusterVersion, Endpoint, Network
from manager.dispatcher.agent_session import AgentSession
from manager.dispatcher.dirty_set import DirtyRows
from manager.dispatcher.events import SendUpdate
from manager.dispatcher.versioned_table import VersionedTable
from manager.store.view import BY_NETWORK, View

URGENT_DELTAS_MAX = 250  # sent in one pass; then other work has a turn


@dataclass(slots=True)
class _Ration:
    """A token bucket. It holds as many as come in a second."""

    per_s: int
    left: float = 0
    _filled_ms: int | None = None

    def fill(self, now_ms: int) -> None:
        passed_s = 1 if self._filled_ms is None else (now_ms - self._filled_ms) / 1000
        self.left, self._filled_ms = min(self.per_s, self.left + self.per_s * passed_s), now_ms


@dataclass(slots=True)
class _Followed:
    """A table, and by id the sessions that follow it; `current` are those that were sent its newest version."""

    table: VersionedTable
    followers: dict[str, AgentSession] = field(default_factory=dict[str, AgentSession])
    current: dict[str, AgentSession] = field(default_factory=dict[str, AgentSession])


class TableDelivery:
    """The tables that agents follow, and who lacks what. `view` and `sessions` (by id) are only read."""

    def __init__(self, view: View, sessions: Mapping[str, AgentSession]) -> None:
        self._view = view
        self._sessions = sessions
        self._followed: dict[str, _Followed] = {}
        self._urgent: dict[str, AgentSession] = {}
        self._turns: list[tuple[int, str]] = []  # a heap; an entry counts if it is its session's `turn`
        self._turn_ration = _Ration(limits.table_turns_per_s_max)
        self._urgent_ration = _Ration(limits.urgent_deltas_per_s_max)

    def tables(self) -> dict[str, VersionedTable]:
        """Return the tables by network id."""
        return {id: each.table for id, each in self._followed.items()}

    def version_of(self, network_id: str) -> ClusterVersion | None:
        """Return the newest version of a network's table; None if no agent was sent one."""
        followed = self._followed.get(network_id)
        return followed.table.version if followed is not None else None

    def followers(self, network_id: str) -> Iterator[AgentSession]:
        """List the sessions that were sent a network's table."""
        if (followed := self._followed.get(network_id)) is not None:
            yield from followed.followers.values()

    @property
    def is_urgent(self) -> bool:
        """Whether sessions wait for a change that cannot wait, and may be sent it now."""
        return bool(self._urgent) and self._urgent_ration.left > 0

    @property
    def has_work(self) -> bool:
        """Whether `take_due` will have something to send."""
        return bool(self._urgent or self._turns)

    def follow(
        self,
        session: AgentSession,
        version: ClusterVersion,
        held: Mapping[str, ClusterVersion],
        digests: Mapping[str, bytes],
    ) -> list[SendUpdate]:
        """Send the tables of the networks that a node has come onto, and forget those that it has left.

        `held` and `digests` describe the tables that its agent has from earlier sessions.
        """
        networks = {network.id: network for network in session.assigned.networks}
        for id in session.sent_tables.keys() - networks.keys():
            self._unfollow(session, id)
        effects = list[SendUpdate]()
        for id in sorted(networks.keys() - session.sent_tables.keys()):
            if id not in self._followed:
                self._followed[id] = _Followed(VersionedTable(self._view, networks[id], version))
            followed = self._followed[id]
            followed.followers[session.id] = followed.current[session.id] = session
            session.sent_tables[id] = followed.table.version
            if (missing := followed.table.missing_since(held.get(id), digests.get(id, b""))) is not None:
                effects.append(SendUpdate(session.id, missing))
        return effects

    def session_ended(self, session: AgentSession) -> None:
        """Forget a session."""
        for id in list(session.sent_tables):
            self._unfollow(session, id)
        self._urgent.pop(session.id, None)

    def _unfollow(self, session: AgentSession, network_id: str) -> None:
        del session.sent_tables[network_id]
        session.applied_tables.pop(network_id, None)
        session.outdated_tables.discard(network_id)
        if (followed := self._followed.get(network_id)) is not None:
            followed.followers.pop(session.id, None)
            followed.current.pop(session.id, None)

    def update(
        self, dirty: Mapping[str, DirtyRows], version: ClusterVersion, now_ms: int, period_ms: int
    ) -> None:
        """Bring the tables up to date, and mark the sessions that follow changed ones. `period_ms`: of heartbeats."""
        for id in sorted(dirty.keys() & self._followed.keys()):
            followed, network = self._followed[id], self._view.get(Network, id)
            if network is None:
                del self._followed[id]
            elif followed.table.update(network, dirty[id], version):
                self._mark_outdated(id, followed, now_ms, period_ms)

    def forget_unused(self, network_ids: Mapping[str, object]) -> None:
        """Forget the tables of networks that no node is on. Their services would else cost as much as if they ran."""
        for id in network_ids.keys() & self._followed.keys():
            if not self._followed[id].followers and not self._view.find(Endpoint, BY_NETWORK, id):
                del self._followed[id]

    def _mark_outdated(self, network_id: str, followed: _Followed, now_ms: int, period_ms: int) -> None:
        round_ms = len(followed.followers) * 1000 // limits.table_turns_per_s_max
        turn = now_ms + round_ms
        for session in followed.current.values():
            session.outdated_tables.add(network_id)
            needs_turn = round_ms < period_ms
            if needs_turn and (session.turn is None or turn < session.turn):
                session.turn = turn
                heappush(self._turns, (turn, session.id))
        followed.current.clear()
        if followed.table.withdrawn_at == followed.table.version:
            self._urgent.update(followed.followers)

    def catch_up(self, session: AgentSession) -> list[SendUpdate]:
        """Send a session all the changes that it lacks."""
        session.turn = None
        self._urgent.pop(session.id, None)
        if session.is_backlogged or not session.outdated_tables:
            return []
        effects = list[SendUpdate]()
        for id in sorted(session.outdated_tables):
            if (followed := self._followed.get(id)) is not None:  # else the network was removed
                followed.current[session.id] = session
                if (missing := followed.table.missing_since(session.sent_tables[id])) is not None:
                    effects.append(SendUpdate(session.id, missing))
                session.sent_tables[id] = followed.table.version
        session.outdated_tables.clear()
        return effects

    def lagged(self, lag_ms: int) -> None:
        """Take note that the leader was overloaded: that time earns no turns."""
        ration = self._turn_ration
        ration.left -= ration.per_s * lag_ms / 1000

    def take_due(self, now_ms: int) -> list[SendUpdate]:
        """Send what is urgent, and then to as many sessions as have a turn."""
        effects = list[SendUpdate]()
        self._urgent_ration.fill(now_ms)
        self._turn_ration.fill(now_ms)
        while self.is_urgent and len(effects) < URGENT_DELTAS_MAX:
            effects += (updates := self.catch_up(next(iter(self._urgent.values()))))
            self._urgent_ration.left -= len(updates)
        while self._turns and not self.is_urgent and self._turn_ration.left > 0:
            turn, session_id = heappop(self._turns)
            session = self._sessions.get(session_id)
            if session is not None and session.turn == turn and (updates := self.catch_up(session)):
                effects += updates
                self._turn_ration.left -= 1
        return effects
