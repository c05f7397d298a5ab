"""Tests of the simulation itself: it must detect each of these bugs when it is planted in the Raft core.

A member votes twice in a term; an entry of an old term is committed by counting replicas; the disk acknowledges writes
that it has not synced; applied entries are truncated; a leader answers reads without asking a majority. Elections
ignore slow disks; leaders hand over to disks that are as slow; timers never shrink.
"""

import pytest

from covey import limits
from manager.raft.election import Election
from manager.raft.entry import NOBODY
from manager.raft.log import RaftLog
from manager.raft.messages import RequestVote
from manager.raft.pace import RaftPace
from manager.raft.reads import ReadRound
from manager.raft.ready import RaftRole
from manager.raft.replication import Leadership
from tests.sim.faults import Faults
from tests.sim.planted import LOST_ENTRY, Plant, assert_detected


def vote_twice(patch: pytest.MonkeyPatch) -> None:
    handle_request = Election.handle_request

    def patched(self: Election, vote: RequestVote) -> None:
        if not vote.pre and self._state.role is RaftRole.FOLLOWER:
            self._state.vote = NOBODY
        handle_request(self, vote)

    patch.setattr(Election, "handle_request", patched)


def commit_an_old_term_by_counting(patch: pytest.MonkeyPatch) -> None:
    def commit_index(self: Leadership) -> int:
        matches = {id: peer.match for id, peer in self.peers.items()}
        return max(self._majority_has(matches, self._state.log.durable), self._state.log.commit)

    patch.setattr(Leadership, "commit_index", commit_index)


def acknowledge_without_a_sync(patch: pytest.MonkeyPatch) -> None:
    init = Faults.__init__

    def patched(self: Faults, world: object) -> None:
        init(self, world)  # type: ignore[arg-type]
        self.disks_sync = False

    patch.setattr(Faults, "__init__", patched)


def truncate_applied_entries(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(RaftLog, "first_new", lambda self, entries: 0)


def read_without_a_majority(patch: pytest.MonkeyPatch) -> None:
    def confirmed(self: object, number: int) -> list[ReadRound]:
        done = list(self._rounds)  # type: ignore[attr-defined]
        self._rounds.clear()  # type: ignore[attr-defined]
        return done

    patch.setattr("manager.raft.reads.Reads.confirmed", confirmed)


def elect_at_a_fixed_pace(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(limits, "raft_election_ticks_max", limits.raft_election_ticks)
    patch.setattr(limits, "raft_silence_ticks_max", limits.raft_election_ticks)


def hand_over_to_any_disk(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(RaftPace, "has_faster_disk", lambda self, peer: True)


def never_forget_a_round_trip(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(limits, "raft_pace_memory_ticks", 10**9)


PLANTS = [
    (elect_at_a_fixed_pace, "slow", "no leader stays"),
    (hand_over_to_any_disk, "slow", "no leader stays"),
    (never_forget_a_round_trip, "slow", "still long"),
    (vote_twice, "elections", "both lead"),
    (commit_an_old_term_by_counting, "elections", LOST_ENTRY),
    (acknowledge_without_a_sync, "raft", LOST_ENTRY),
    (truncate_applied_entries, "raft", LOST_ENTRY),
    (read_without_a_majority, "raft", "a read of"),
]


@pytest.mark.parametrize(
    ("plant", "profile", "expected"), PLANTS, ids=[plant.__name__ for plant, *_ in PLANTS]
)
def test_a_bug_in_raft_is_detected(plant: Plant, profile: str, expected: str) -> None:
    assert_detected(plant, profile, expected)


def test_a_bug_that_no_seed_detects_fails_its_test(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tests.sim.planted._SEEDS_MAX", 2)
    with pytest.raises(pytest.fail.Exception, match="2 seeds miss acknowledge_without_a_sync"):
        assert_detected(acknowledge_without_a_sync, "raft", "a message that no check gives")
