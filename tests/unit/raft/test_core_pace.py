"""Raft's timers on slow links and disks, and that slow transfers are not begun anew."""

import pytest

from covey import limits
from manager.api.forwarding.wait_deadline import WaitDeadline
from manager.raft.core import RAFT_WRITE_TICKS_MAX, Raft
from manager.raft.entry import SnapshotMark
from manager.raft.messages import AppendEntries, HeartbeatReply, InstallSnapshot, RaftHeartbeat, VoteReply
from manager.raft.pace import RAFT_ROUND_TRIP_SAMPLES, RaftPace
from manager.raft.peer_stream import PeerStream
from manager.raft.ready import RaftRole
from tests.support.store.raft_network import RaftNetwork, drain, member, members

SHORTEST = limits.raft_election_ticks


def measure(pace: RaftPace, peer: int, round_trip_ms: float, write_ms: int = 0) -> None:
    for _ in range(RAFT_ROUND_TRIP_SAMPLES):
        for _ in range(int(round_trip_ms / limits.raft_tick_ms)):
            pace.tick()
        pace.measured(peer, round_trip_ms, write_ms)


def led_by_1(*far: int) -> RaftNetwork:
    """Three members. Round trips to the far ones take half a second."""
    network = RaftNetwork(3)
    network.elect(1)
    for id in far:
        for other in network.members.keys() - {id}:
            measure(network[id].core.pace, other, 500)
            measure(network[other].core.pace, id, 500)
    return network


def ticks_to_pre_vote(raft: Raft) -> int:
    for ticks in range(1, 2 * limits.raft_election_ticks_max):
        raft.tick()
        if drain(raft):
            return ticks
    raise AssertionError("it waits for longer than the bound")


def grant_pre_vote(raft: Raft) -> None:
    raft.step(VoteReply(sender=2, to=1, term=raft.state.term + 1, granted=True, pre=True))


@pytest.mark.parametrize(("round_trip_ms", "ticks"), [(1, 16), (80, 16), (150, 30), (5_000, 200)])
def test_the_timeout_follows_the_round_trip_and_returns(round_trip_ms: float, ticks: int) -> None:
    pace = RaftPace(1)
    measure(pace, 2, round_trip_ms)
    assert (pace.silence_ticks(2), pace.silence_ticks(3)) == (ticks, SHORTEST)
    for _ in range(limits.raft_pace_memory_ticks):
        pace.tick()
    assert pace.silence_ticks(2) == SHORTEST
    assert pace.round_trip_ms(2) is None


@pytest.mark.parametrize(("ticks", "samples"), [(60, (3_000, 1, 1, 3_000, 1)), (0, (1, 1_400, 1_100, 800))])
def test_one_stall_or_outage_does_not_slow_the_failover(ticks: int, samples: tuple[int, ...]) -> None:
    pace = RaftPace(1)
    for round_trip_ms in samples:
        for _ in range(ticks):
            pace.tick()
        pace.measured(2, round_trip_ms, 0)
        assert pace.silence_ticks(2) == SHORTEST


def test_a_round_trip_needs_no_common_clock() -> None:
    here, there = PeerStream(2, 1, now=10), PeerStream(1, 1, now=900)
    here.split(7)
    there.split(7)
    assert (question := here.take_times(10)) is not None
    assert there.note_times(question, 900.125) is None
    assert (answer := there.take_times(901.125)) is not None
    assert here.note_times(answer, 11.25) == 250


def test_far_members_bear_a_longer_silence() -> None:
    network = led_by_1(1, 2, 3)
    network.isolate(1)
    network.tick(99)
    assert [each.core.soft_state.leader for each in network.members.values()] == [1, 1, 1]
    network.tick(101)
    assert network.leader.id != 1


def test_a_far_member_does_not_slow_the_failover_of_a_near_one() -> None:
    network = led_by_1(3)
    network.crash(1)
    network.tick(2 * SHORTEST)
    assert network.leader.id == 2


def test_failed_elections_take_ever_longer_until_there_is_a_leader() -> None:
    raft = member(1)
    ticks_to_pre_vote(raft)
    for shortest in (16, 32, 64, 128, 256, 400, 400):
        grant_pre_vote(raft)
        drain(raft)
        assert shortest <= ticks_to_pre_vote(raft) < 2 * shortest
    assert ticks_to_pre_vote(raft) < 2 * SHORTEST, "pre-votes stay quick"
    raft.step(RaftHeartbeat(sender=2, to=1, term=raft.state.term, commit=0))
    drain(raft)
    assert ticks_to_pre_vote(raft) < 2 * SHORTEST
    grant_pre_vote(raft)
    drain(raft)
    assert ticks_to_pre_vote(raft) < 2 * SHORTEST


def test_a_candidate_waits_for_its_own_disk_and_then_for_the_voters() -> None:
    raft = member(1)
    ticks_to_pre_vote(raft)
    grant_pre_vote(raft)
    raft.ready()
    for _ in range(60):
        raft.tick()
    raft.advance()
    assert raft.soft_state.role is RaftRole.CANDIDATE
    assert ticks_to_pre_vote(raft) > 120


@pytest.mark.parametrize(("write_ms_of_3", "leader"), [(3_000, 1), (0, 3)])
def test_a_slow_leader_hands_over_only_to_a_faster_disk(write_ms_of_3: int, leader: int) -> None:
    network = led_by_1()
    measure(network[1].core.pace, 2, 1, 3_000)
    measure(network[1].core.pace, 3, 1, write_ms_of_3)
    network[1].slow_disk = True
    network.propose(1, b"a")
    network.tick(2 * RAFT_WRITE_TICKS_MAX)
    assert network.leader.id == leader


@pytest.mark.parametrize(("ticks", "stays"), [(1, True), (30, False)])
def test_only_slow_writes_add_up_to_a_handover(ticks: int, stays: bool) -> None:
    network = led_by_1()
    for _ in range(60 // ticks):
        network[1].slow_disk = True
        network.propose(1, b"a")
        network.tick(ticks)
        network[1].disk_done()
    assert network[1].leads == stays


def test_entries_in_flight_are_not_sent_again_after_a_silence() -> None:
    network = led_by_1()
    network.sent.clear()
    network.isolate(3)
    network.propose(1, b"large")
    network.tick(SHORTEST + 1)
    network.heal()
    network.drop = lambda message: isinstance(message, AppendEntries)  # they are still on their way
    network.tick(SHORTEST)
    assert sum(len(each.entries) for each in network.appends(3)) == 1


def test_a_probe_is_not_sent_again_while_it_is_written() -> None:
    network = led_by_1()
    network.sent.clear()
    network[1].core.connection_lost(3)
    network[3].slow_disk = True
    network.propose(1, b"large")
    network.tick(SHORTEST)
    assert sum(len(each.entries) for each in network.appends(3)) == 1


def test_heartbeats_are_answered_while_a_snapshot_is_installed() -> None:
    raft = member(1, term=1)
    raft.step(InstallSnapshot(sender=2, to=1, term=1, mark=SnapshotMark(9, 1, members(1, 2, 3))))
    assert raft.ready().snapshot
    raft.step(RaftHeartbeat(sender=2, to=1, term=1, commit=0))
    assert raft.take_messages() == (HeartbeatReply(sender=1, to=2, term=1),)


def test_requests_wait_for_as_long_as_a_slow_election_takes() -> None:
    extra_s = limits.raft_election_ticks_max * limits.raft_tick_ms / 1000
    assert WaitDeadline(0, extra_s=lambda: extra_s).left_s(limits.forward_wait_s) == extra_s
    assert limits.gateway_read_timeout_s > limits.raft_read_timeout_s + extra_s
