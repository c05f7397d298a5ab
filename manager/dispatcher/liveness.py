"""Finds nodes that are down because their heartbeats stopped.

Every message of an agent counts as a heartbeat, and moves the node's deadline. A node whose deadline passes is marked
down. If this manager itself stalled or lagged, it heard nobody meanwhile: it then moves all deadlines by that time.
(Docker Swarm marks nodes down by mistake when a manager is under load.) And for as long as a new leader's nodes keep
coming back, it waits for the others.

From 50 nodes on, agents that have lost the leader spread their attempts to reconnect. A new leader then waits up to 12
s, plus 10 s for every 1,000 nodes, after the last node has come back.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from covey import limits
from covey.statemachine import StateMachine, Tick
from manager.dispatcher.events import LeaderLost, LoopLagged

# Agents that lost their manager may first try one that is down, and come back with backoff.
_ATTEMPT_MS = limits.manager_answer_ms + limits.search_pause_ms_max


@dataclass(frozen=True, slots=True)
class NodeHeard:
    """A message came from a node."""

    node_id: str


@dataclass(frozen=True, slots=True)
class NodeRegistered:
    """A node asked for a session. Its agent sends nothing more until it has the answer."""

    node_id: str


@dataclass(frozen=True, slots=True)
class NodeExpected:
    """A node is up according to the store. It gets a first grace period after this manager started to lead."""

    node_id: str


@dataclass(frozen=True, slots=True)
class ConnectionClosed:
    """A node closed its connection. So its host is up, and its agent may be restarting."""

    node_id: str


@dataclass(frozen=True, slots=True)
class NodeSearching:
    """A node without a session has checked in, so its agent is about to register."""

    node_id: str


@dataclass(frozen=True, slots=True)
class NodeForgotten:
    """A node was removed from the cluster, or is known to be down."""

    node_id: str


LivenessEvent = (
    NodeHeard
    | NodeRegistered
    | NodeExpected
    | ConnectionClosed
    | NodeSearching
    | NodeForgotten
    | LeaderLost
    | LoopLagged
)


@dataclass(frozen=True, slots=True)
class MarkDown:
    """Commit that a node is down."""

    node_id: str


@dataclass(slots=True)
class Liveness:
    """A deadline for each node that is up. All deadlines are later than `now_ms`.

    `expected` are the nodes that have not come back yet; none of them is down before `expected_until_ms`.
    """

    period_ms: int = limits.heartbeat_period_ms
    margin_ms: int = limits.heartbeat_margin_ms
    now_ms: int = 0
    deadline_ms: dict[str, int] = field(default_factory=dict[str, int])
    heard_ms: dict[str, int] = field(default_factory=dict[str, int])
    was_late_ms: dict[str, int] = field(default_factory=dict[str, int])  # when a node was heard after a gap
    expected: set[str] = field(default_factory=set[str])
    expected_until_ms: int = 0
    _extended: set[str] = field(default_factory=set[str])  # by `NodeSearching`, since they were last heard
    _searched: set[str] = field(default_factory=set[str])  # have checked in without a session, at any time
    _lag_ms: int = 0  # since the last tick
    _earliest_ms: int = 0  # no deadline is earlier, so most ticks look at none

    @property
    def grace_ms(self) -> int:
        """How long a node may send nothing."""
        return self.period_ms * limits.heartbeat_grace_periods + self.margin_ms

    @property
    def _search_ms(self) -> int:
        """The time of two attempts to connect. With many nodes, agents both wait and pause longer by the spread."""
        return 2 * (_ATTEMPT_MS + 2 * reconnect_spread_ms(len(self.deadline_ms)))

    @property
    def _is_large(self) -> bool:
        return len(self.deadline_ms) >= limits.large_cluster_nodes

    def step(self, event: LivenessEvent | Tick) -> Sequence[MarkDown]:
        """Process one event. Returns the nodes whose deadline has passed, ordered by id."""
        match event:
            case NodeRegistered(node_id) if self._is_large:
                # The answer may queue behind those to hundreds of others, where this manager cannot see it.
                self._hear(node_id, max(self.grace_ms, self._search_ms))
            case NodeHeard(node_id) | NodeRegistered(node_id):
                self._hear(node_id, self.grace_ms)
                if node_id in self.expected:
                    self.expected.remove(node_id)
                    if self._is_large:
                        # Another agent may just have given up waiting for its turn.
                        self.expected_until_ms = self.now_ms + self._search_ms
            case NodeExpected(node_id):
                self._set_deadline(node_id, self.grace_ms - self.margin_ms + 2 * _ATTEMPT_MS)
                self.expected.add(node_id)
            case ConnectionClosed(node_id):
                # Only a host that is up closes a connection; one without power or link just stops sending.
                self._set_deadline(
                    node_id, max(self.grace_ms, limits.agent_restart_grace_ms, self._search_ms)
                )
            case NodeSearching(node_id):
                self._wait_for_search(node_id)
            case LeaderLost(node_id):
                self._stop_expecting(node_id)
            case NodeForgotten(node_id):
                self._extended.discard(node_id)
                self._searched.discard(node_id)
                self.deadline_ms.pop(node_id, None)
                self.heard_ms.pop(node_id, None)
                self.was_late_ms.pop(node_id, None)
                self.expected.discard(node_id)
            case LoopLagged(lag_ms):
                self._lag_ms += lag_ms
            case Tick(now_ms):
                return self._expire(now_ms)
        return ()

    def _wait_for_search(self, node_id: str) -> None:
        """Extend a deadline that is near. Only once: a node that can call, but never gets a session, is of no use."""
        self._searched.add(node_id)
        left_ms = self.deadline_ms.get(node_id, 0) - self.now_ms
        if 0 < left_ms < self.grace_ms and node_id not in self._extended:
            self._extended.add(node_id)
            self._set_deadline(node_id, left_ms + self.grace_ms)

    def _stop_expecting(self, node_id: str) -> None:
        """Let a node be down at the next tick, unless its agent has reached this leader in any way.

        A new leader waits long because agents need time to find it. A host that is gone has no agent that searches.
        """
        if node_id in self.expected and node_id not in self.heard_ms and node_id not in self._searched:
            self.expected.remove(node_id)
            self._set_deadline(node_id, 1)

    def _hear(self, node_id: str, grace_ms: int) -> None:
        if node_id in self.deadline_ms and self._is_late(node_id):
            self.was_late_ms[node_id] = self.now_ms
        self.heard_ms[node_id] = self.now_ms
        self._extended.discard(node_id)
        self._set_deadline(node_id, grace_ms)

    def _set_deadline(self, node_id: str, after_ms: int) -> None:
        self.deadline_ms[node_id] = self.now_ms + after_ms
        self._earliest_ms = min(self._earliest_ms, self.now_ms + after_ms)

    def late(self) -> set[str]:
        """Find the nodes that are up, but are silent for half of the time that they may, or were a moment ago.

        So are those that this leader has never heard.
        """
        lately = {id for id, ms in self.was_late_ms.items() if ms + self.grace_ms > self.now_ms}
        return {id for id in self.deadline_ms if id in lately or id not in self.heard_ms or self._is_late(id)}

    def _is_late(self, node_id: str) -> bool:
        return node_id in self.heard_ms and self.now_ms - self.heard_ms[node_id] >= self.grace_ms // 2

    def _expire(self, now_ms: int) -> Sequence[MarkDown]:
        assert now_ms >= self.now_ms, "time runs forward"
        passed_ms = now_ms - self.now_ms
        stall_ms = max(passed_ms - self.period_ms, min(self._lag_ms, passed_ms))
        self.now_ms, self._lag_ms = now_ms, 0
        if stall_ms > 0:
            self.deadline_ms = {node: deadline + stall_ms for node, deadline in self.deadline_ms.items()}
            self.heard_ms = {node: heard + stall_ms for node, heard in self.heard_ms.items()}
            self.expected_until_ms += stall_ms
        if now_ms < self._earliest_ms:
            return []
        for node_id in self.expected:
            self.deadline_ms[node_id] = max(self.deadline_ms[node_id], self.expected_until_ms)
        late = sorted(node for node, deadline in self.deadline_ms.items() if deadline <= now_ms)
        for node_id in late:
            del self.deadline_ms[node_id]
            self.expected.discard(node_id)
        self._earliest_ms = min(self.deadline_ms.values(), default=now_ms)
        return [MarkDown(node_id) for node_id in late]


_: type[StateMachine[LivenessEvent, MarkDown]] = Liveness


def heartbeat_period_ms(nodes: int, configured_ms: int) -> int:
    """Return the heartbeat period with which `nodes` agents stay below the rate that a manager can take."""
    return max(configured_ms, nodes * 1000 // limits.heartbeats_per_s_max)


def reconnect_spread_ms(nodes: int) -> int:
    """Return the time over which the agents of so many nodes spread their attempts to connect; 0 if they are few."""
    return nodes * 1000 // limits.reconnects_per_s_max if nodes >= limits.large_cluster_nodes else 0
