"""The schedules of `raft_schedule.py` must detect each of these planted bugs.

Bugs that need a rare chain of events are covered by `tests/unit/raft` and by the simulation in `tests/sim`.
"""

from collections.abc import Callable, Sequence

import pytest
from msgspec.structs import replace

from covey import errors
from manager.raft import roles
from manager.raft.election import Election
from manager.raft.entry import NOBODY, RaftEntry
from manager.raft.log import RaftLog
from manager.raft.member_state import MemberState
from manager.raft.messages import AnyMessage, RequestVote
from manager.raft.outbox import RaftOutbox
from manager.raft.ready import RaftRole
from manager.raft.replication import Leadership
from tests.support.store.raft_schedule import Schedule

Plant = Callable[[pytest.MonkeyPatch], None]


def vote_twice(patch: pytest.MonkeyPatch) -> None:
    answer = Election.handle_request

    def patched(self: Election, vote: RequestVote) -> None:
        if not vote.pre and self._state.role is RaftRole.FOLLOWER:
            self._state.vote = NOBODY
        answer(self, vote)

    patch.setattr(Election, "handle_request", patched)


def elect_any_log(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(RaftLog, "newer_than", lambda self, index, term: False)


def commit_without_a_majority(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(Leadership, "commit_index", lambda self: self._state.log.durable)


def reply_before_writing(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(RaftOutbox, "send_after_write", lambda self, message: self.send(message))


def truncate_matching_entries(patch: pytest.MonkeyPatch) -> None:
    def first_new(self: RaftLog, entries: Sequence[RaftEntry]) -> int:
        return 0

    patch.setattr(RaftLog, "first_new", first_new)


def skip_the_consistency_check(patch: pytest.MonkeyPatch) -> None:
    take = roles.handle_append

    def patched(local: MemberState, message: AnyMessage) -> None:
        term_at = local.log.term_at
        known = term_at(message.previous_index)  # type: ignore[union-attr]
        if known is not None and known != message.previous_term:  # type: ignore[union-attr]
            message = replace(message, previous_term=known)
        take(local, message)  # type: ignore[arg-type]

    patch.setattr(roles, "handle_append", patched)


PLANTS = [
    vote_twice,
    elect_any_log,
    commit_without_a_majority,
    reply_before_writing,
    truncate_matching_entries,
    skip_the_consistency_check,
]


@pytest.mark.parametrize("plant", PLANTS, ids=lambda plant: plant.__name__)
@pytest.mark.campaign
def test_a_planted_bug_is_found(plant: Plant, monkeypatch: pytest.MonkeyPatch) -> None:
    plant(monkeypatch)
    for seed in range(400):
        try:
            Schedule(seed, (3, 4, 5)[seed % 3]).run(4000)
        except (AssertionError, errors.PeerFault):
            return
    raise AssertionError(f"{plant.__name__} is not detected")
