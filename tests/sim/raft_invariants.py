"""Invariants of a Raft member, which the simulation checks after every step.

`check` is quick. `check_log` reads the whole log in memory.
"""

from manager.raft import progress
from manager.raft.core import Raft
from manager.raft.entry import NOBODY
from manager.raft.progress import PeerProgress, ProgressState
from manager.raft.ready import RaftRole


def check(raft: Raft) -> None:
    """Check the invariants that are quick to check."""
    state, log, leadership = raft.state, raft.log, raft.leadership
    assert 0 <= log.base_index <= log.applying <= log.commit <= log.last_index
    assert log.durable <= log.persisting <= log.last_index
    assert log.last_term <= state.term, "an entry of a term that has not come yet"
    assert log.base_index <= state.snapshot.index <= log.commit, (
        "entries between snapshot and log are missing"
    )
    assert state.memberships.latest_index <= log.last_index, "a membership that is in no entry"
    assert (state.role is RaftRole.LEADER) == (leadership is not None)
    if state.role is RaftRole.LEADER:
        assert state.leader == state.id
    elif state.role is RaftRole.FOLLOWER:
        assert state.leader != state.id, "a follower of itself"
    else:
        assert state.leader == NOBODY, "a candidate that has a leader"
    if state.role in (RaftRole.LEADER, RaftRole.CANDIDATE):
        assert state.vote == state.id, "campaigns without its own vote"
    if leadership is not None:
        assert state.is_persisted, "leads in a term that is not on disk"
        assert log.last_term == state.term, "a leader without an entry of its term"
        assert log.term_at(leadership.first_index) in (state.term, None)
        assert leadership.peers.keys() == {member.id for member in state.membership.members} - {state.id}
        for peer in leadership.peers.values():
            check_progress(peer, log.last_index)


def check_progress(peer: PeerProgress, last_index: int) -> None:
    """Check what a leader knows of one member."""
    assert 0 <= peer.match <= last_index, f"member {peer.id} has entries that the leader lacks"
    assert peer.match < peer.next <= last_index + 1
    assert len(peer.inflight) <= progress.RAFT_INFLIGHT_MESSAGES_MAX
    assert list(peer.inflight) == sorted(peer.inflight)
    if peer.state is ProgressState.REPLICATE:
        assert not peer.paused
        assert all(peer.match < index < peer.next for index in peer.inflight)
    else:
        assert not peer.inflight, "entries in flight while it is not known where the logs agree"
        assert peer.inflight_bytes == 0
    assert (peer.state is ProgressState.SNAPSHOT) == (peer.snapshot_index > 0)


def check_log(raft: Raft) -> None:
    """Check that the log has no gap, and that terms never fall from one entry to the next."""
    log = raft.log
    index, term = log.base_index, log.base_term
    for entry in log.between(log.base_index, log.last_index):
        assert entry.index == index + 1, f"entry {entry.index} follows {index}"
        assert entry.term >= term, f"term {entry.term} follows {term}"
        index, term = entry.index, entry.term
    assert (index, term) == (log.last_index, log.last_term)
