"""A busy leader and its agents wait long enough for each other: their real sessions against its real deadlines."""

from collections.abc import Iterator, Sequence
from itertools import islice
from random import Random

import pytest

from agent.session.events import MessageReceived, OpenStream, StreamClosed, StreamOpened
from agent.session.manager_session import ManagerSession, SessionPhase
from agent.session.messages import Redirect
from covey import limits
from covey.model.objects import NodeDescription
from covey.statemachine import Tick
from manager.dispatcher.liveness import (
    ConnectionClosed,
    Liveness,
    NodeExpected,
    NodeHeard,
    NodeRegistered,
    heartbeat_period_ms,
    reconnect_spread_ms,
)

MANAGERS = DEAD, FOLLOWER, LEADER = "10.0.0.1:2377", "10.0.0.2:2377", "10.0.0.3:2377"
AGENTS = 100


def attempts(seed: int, nodes: int, lost: str, managers=MANAGERS) -> Iterator[tuple[int, int]]:
    """From when to when an agent that has lost a manager waits for the leader, which never answers."""
    session = ManagerSession(
        NodeDescription(),
        managers,
        Random(seed),
        phase=SessionPhase.OPEN,
        address=lost,
        spread_ms=reconnect_spread_ms(nodes),
    )
    session.step(StreamClosed(session.number, "silent"))
    for _ in range(1_000):
        if OpenStream(session.number + 1, FOLLOWER) in session.step(Tick(session.wake_ms)):
            session.step(StreamOpened(session.number))
            session.step(MessageReceived(session.number, Redirect(leader=LEADER, managers=MANAGERS)))
        if session.phase is SessionPhase.CONNECTING and session.address == LEADER:
            yield session.now_ms, session.deadline_ms
        elif session.phase is SessionPhase.CONNECTING:
            session.step(Tick(min(session.now_ms + limits.connect_timeout_ms, session.deadline_ms)))
            session.step(StreamClosed(session.number, "cannot connect"))


def search_ms(seed: int, nodes: int, lost: str, busy_ms: int) -> int:
    """When an agent registers with a leader that has no time for it until `busy_ms`."""
    return next(max(begin, busy_ms) for begin, end in attempts(seed, nodes, lost) if end > busy_ms)


def marked_down(back_ms: Sequence[int], *events: type) -> list[str]:
    """The nodes that are given up before they are back."""
    liveness = Liveness(heartbeat_period_ms(len(back_ms), limits.heartbeat_period_ms))
    for kind in (NodeHeard, *events):
        for node in range(len(back_ms)):
            liveness.step(kind(str(node)))
    down = []
    for now_ms in range(0, max(back_ms), 1_000):
        down += [each.node_id for each in liveness.step(Tick(now_ms))]
        for node, at_ms in enumerate(back_ms):
            if at_ms <= now_ms:
                liveness.step(NodeHeard(str(node)))
    return down


@pytest.mark.parametrize("busy_ms", [0, 15_000, 40_000])
@pytest.mark.parametrize("nodes", [100, 1_000, 3_000])
def test_a_busy_new_leader_waits_for_the_agent_that_it_had_no_time_for(nodes: int, busy_ms: int) -> None:
    others = [busy_ms * each // nodes for each in range(1, nodes)]
    slowest = max(search_ms(seed, nodes, DEAD, busy_ms) for seed in range(AGENTS))
    assert marked_down([*others, slowest], NodeExpected) == [], slowest


@pytest.mark.parametrize("nodes", [3, 1_000, 3_000])
def test_a_leader_waits_for_the_agent_that_took_it_for_dead(nodes: int) -> None:
    slowest = max(search_ms(seed, nodes, LEADER, 0) for seed in range(AGENTS))
    assert marked_down([*[0] * (nodes - 1), slowest], ConnectionClosed) == [], slowest


@pytest.mark.parametrize("event", [NodeRegistered, ConnectionClosed])
def test_a_leader_of_many_waits_for_an_agent_that_has_no_answer_yet(event: type) -> None:
    assert marked_down([*[0] * 998, 20_000, 25_000], event) == ["999"]


def test_a_new_leader_waits_for_an_agent_whose_first_session_came_to_nothing() -> None:
    back_ms = [*range(0, 40_000, 40), 70_000]
    assert marked_down(back_ms, NodeExpected, NodeRegistered, ConnectionClosed) == ["1000"]


def test_a_leader_of_few_gives_a_new_session_no_extra_time() -> None:
    assert marked_down([0, 4_000, 6_000], NodeRegistered) == ["2"]


@pytest.mark.parametrize("managers", [MANAGERS, (LEADER,)], ids=["three", "one"])
@pytest.mark.parametrize("nodes", [0, 1_000], ids=["just started", "paced"])
def test_agents_outwait_a_long_queue_at_the_leader(nodes: int, managers: tuple[str, ...]) -> None:
    """If all gave up before their turn and queued again, the queue would never get shorter."""
    for seed in range(AGENTS):
        waits = [end - begin for begin, end in islice(attempts(seed, nodes, LEADER, managers), 10)]
        assert 45_000 < waits[-1] <= limits.leader_answer_ms_max + reconnect_spread_ms(nodes)
