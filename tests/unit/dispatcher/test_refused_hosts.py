"""Agents that are ahead of the log, and hosts that have the identity of another."""

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.networks.tables import NetworkTable
from covey.model.objects import ClusterVersion, NodeHost, NodeStatus
from covey.model.states import NodeState
from covey.problems.nodes import clones, lost_log
from covey.statemachine import Tick
from manager.control.clusters import accept_loss
from manager.dispatcher import events
from manager.store.draft import Draft
from tests.support.planners.dispatchers import CLONE, ORIGINAL, DispatchingLeader
from tests.support.planners.problems import texts_of


def test_an_agent_that_is_ahead_is_refused_also_when_the_log_has_grown_past_it() -> None:
    leader = DispatchingLeader()
    seen = ClusterVersion(1, leader.tables.index + 3)
    leader.grow(10)
    for attempt in range(6):
        assert not leader.register(f"s{attempt}", seen=seen)
        leader.wait(8)
        assert leader.status.state is NodeState.UNKNOWN, "its tasks are not replaced"
        if attempt == 2:
            leader.elect()
    assert not any(isinstance(each, events.SendUpdate) for each in leader.effects)
    assert "host1 has seen newer" in texts_of(lost_log, leader.tables)[0]
    assert leader.register("other", node="n2"), "one node shuts out only itself"


def test_a_node_that_is_ahead_and_dies_is_down_and_still_ahead() -> None:
    leader = DispatchingLeader()
    seen = ClusterVersion(1, leader.tables.index + 1)
    leader.register("s", seen=seen)
    leader.elect()
    leader.wait(20)
    assert leader.status.state is NodeState.DOWN
    leader.elect()
    assert not leader.register("again", seen=seen)


@pytest.mark.parametrize("seen", [ClusterVersion(1, 500), ClusterVersion(2, 0)])
def test_agents_follow_once_the_loss_is_accepted(seen: ClusterVersion) -> None:
    leader = DispatchingLeader()
    with pytest.raises(FailedPrecondition, match="no loss to accept"):
        accept_loss(Draft(leader.tables), 0)
    assert leader.register("before")
    assert not leader.register("s", seen=seen)
    assert leader.status.lost_after is not None
    draft = Draft(leader.tables)
    assert len(accept_loss(draft, 77 * 10**9)) == 1
    leader.commit(draft)
    assert leader.register("after", seen=seen)
    table = leader.effects[-1]
    assert isinstance(table, events.SendUpdate)
    assert isinstance(table.message, NetworkTable)
    assert table.message.version.epoch == 77
    assert texts_of(lost_log, leader.tables) == []


def test_what_this_or_an_earlier_leader_has_sent_is_not_ahead() -> None:
    leader = DispatchingLeader()
    leader.register("s1")
    leader.grow(5)
    assert leader.register("s2", seen=ClusterVersion(1, leader.tables.index))
    leader.grow(5)
    leader.elect()
    assert leader.register("s3", seen=ClusterVersion(1, leader.tables.index))


def with_clone(original: NodeHost = ORIGINAL, clone: NodeHost = CLONE) -> DispatchingLeader:
    leader = DispatchingLeader()
    leader.register("first", original)
    leader.wait(1)
    assert not leader.register("second", clone)
    leader.wait(3)
    return leader


@pytest.mark.parametrize(
    "hosts", [(ORIGINAL, CLONE), (NodeHost("192.0.2.1"), NodeHost("192.0.2.7"))], ids=["boot ids", "0.1.0"]
)
def test_the_second_host_is_refused_and_both_are_named(hosts: tuple[NodeHost, NodeHost]) -> None:
    leader = with_clone(*hosts)
    assert leader.sessions.session_id_of("n1") == "first"
    assert "192.0.2.1 is the node, and the one at 192.0.2.7 is refused" in leader.refusals()["second"]
    assert texts_of(clones, leader.tables) == [leader.refusals()["second"]]
    leader.step(events.SignedOff("n1", "192.0.2.7"))
    leader.wait(31)
    assert leader.status == NodeStatus(NodeState.READY, address="192.0.2.1")


def test_a_known_clone_stays_refused_under_a_new_leader_and_while_the_node_is_down() -> None:
    leader = with_clone()
    leader.elect()
    for attempt in range(6):
        assert not leader.register(f"clone{attempt}", CLONE)
        leader.wait(8)
    assert leader.status.state is NodeState.DOWN
    assert leader.register("rebooted", replace(CLONE, boot_id="boot 8"))


@pytest.mark.parametrize("clone", [CLONE, replace(CLONE, boot_id=ORIGINAL.boot_id)], ids=["disk", "memory"])
def test_the_original_wins_if_the_clone_finds_a_new_leader_first(clone: NodeHost) -> None:
    leader = DispatchingLeader()
    leader.register("first")
    leader.elect()
    assert leader.register("clone", clone)
    leader.register("original")
    leader.wait(3)
    assert leader.sessions.session_id_of("n1") == "original"
    assert leader.status.clones == (clone,)
    assert not leader.register("again", clone)


@pytest.mark.parametrize(
    ("host", "silent_s", "waits_s"),
    [
        (ORIGINAL, 0, 0),
        (replace(ORIGINAL, address="192.0.2.2"), 0, 0),
        (replace(ORIGINAL, boot_id="boot 2"), 1, 0),
        (replace(ORIGINAL, boot_id="boot 2"), 0, 1),
    ],
    ids=["agent restart", "new address", "reboot", "reboot within a second"],
)
def test_the_node_itself_is_no_clone(host: NodeHost, silent_s: int, waits_s: int) -> None:
    leader = DispatchingLeader()
    leader.register("first")
    leader.wait(2)
    leader.beating.clear()
    leader.wait(silent_s)
    leader.register("second", host)
    leader.wait(waits_s)
    assert leader.sessions.session_id_of("n1") == "second"
    assert not leader.refusals()


def test_heartbeats_that_were_under_way_prove_no_clone() -> None:
    leader = DispatchingLeader()
    leader.register("first")
    leader.wait(1)
    leader.register("second", replace(ORIGINAL, boot_id="boot 2"))
    leader.step(events.HeartbeatReceived("first"))
    leader.step(events.HeartbeatReceived("first"))
    leader.step(events.SessionClosed("first"))
    leader.step(Tick(leader.now_ms))
    assert leader.sessions.session_id_of("n1") == "second"
