"""When nodes are marked down, and when not."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from covey.statemachine import Tick
from manager.dispatcher.events import LoopLagged
from manager.dispatcher.liveness import (
    Liveness,
    MarkDown,
    NodeExpected,
    NodeForgotten,
    NodeHeard,
    heartbeat_period_ms,
)


def test_a_silent_node_is_marked_down_once() -> None:
    liveness = Liveness(period_ms=10, margin_ms=0)
    liveness.step(NodeHeard("a"))
    assert liveness.step(Tick(10)) == []
    assert liveness.step(Tick(20)) == []
    assert liveness.step(Tick(30)) == [MarkDown("a")]
    assert liveness.step(Tick(40)) == []


def test_a_stall_of_the_manager_moves_all_deadlines() -> None:
    liveness = Liveness(period_ms=10, margin_ms=0)
    liveness.step(NodeHeard("a"))
    assert liveness.step(Tick(500)) == []
    assert liveness.step(Tick(510)) == []
    assert liveness.step(Tick(520)) == [MarkDown("a")]


def test_a_removed_node_is_never_marked_down() -> None:
    liveness = Liveness(period_ms=10, margin_ms=0)
    liveness.step(NodeHeard("a"))
    liveness.step(NodeForgotten("a"))
    assert [liveness.step(Tick(now)) for now in range(10, 100, 10)] == [[]] * 9


@given(st.lists(st.one_of(st.sampled_from("abc"), st.integers(0, 30)), max_size=50))
def test_no_node_is_marked_down_within_its_grace_period(script: list[str | int]) -> None:
    liveness, now, last = Liveness(period_ms=10, margin_ms=0), 0, dict[str, int]()
    for item in script:
        if isinstance(item, str):
            liveness.step(NodeHeard(item))
            last[item] = now
        else:
            now += item
            for effect in liveness.step(Tick(now)):
                assert now - last.pop(effect.node_id) >= 30


def test_many_nodes_send_heartbeats_less_often() -> None:
    assert heartbeat_period_ms(3, 1000) == 1000
    assert heartbeat_period_ms(5000, 1000) == 10_000


def test_time_in_which_the_manager_lagged_does_not_count() -> None:
    liveness = Liveness(period_ms=10, margin_ms=0)
    liveness.step(NodeHeard("a"))
    for now in range(10, 110, 10):  # no gap between two ticks is a stall
        liveness.step(LoopLagged(9))
        assert liveness.step(Tick(now)) == []
    assert [liveness.step(Tick(now)) for now in (110, 120)] == [[], [MarkDown("a")]]


@pytest.mark.parametrize(("nodes", "last_back_ms", "down_ms"), [(3, 14_000, 15_000), (1000, 40_000, 62_000)])
def test_a_new_leader_of_many_nodes_waits_while_they_keep_coming_back(
    nodes: int, last_back_ms: int, down_ms: int
) -> None:
    liveness, back, down = Liveness(), list[str](), dict[str, int]()
    for number in range(nodes):
        liveness.step(NodeExpected(f"n{number}"))
    for now in range(1_000, 65_000, 1_000):
        down |= {each.node_id: now for each in liveness.step(Tick(now))}
        if now <= last_back_ms and len(back) < nodes - 1:
            back.append(f"n{len(back)}")
        for node_id in back:
            liveness.step(NodeHeard(node_id))
    assert down == {f"n{number}": down_ms for number in range(len(back), nodes)}
