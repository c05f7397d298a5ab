"""Planted bugs in elections, membership, the store and a new leader's state. Each is detected by another check.

More bugs of the Raft core are in `test_planted_bugs.py`.
"""

import pytest

from manager.allocator.addresses import AddressPools
from manager.dispatcher.liveness import Liveness, NodeHeard
from manager.dispatcher.mass_silence import MassSilence
from manager.raft.log import RaftLog
from manager.raft.membership import Memberships
from manager.raft.outbox import RaftOutbox
from manager.store.tables import Tables
from tests.sim.planted import LOST_ENTRY, Plant, assert_detected


def elect_any_log(patch: pytest.MonkeyPatch) -> None:
    """Members vote for a candidate whose log is behind their own (Raft paper, section 5.4.1)."""
    patch.setattr(RaftLog, "newer_than", lambda self, index, term: False)


def reply_before_writing(patch: pytest.MonkeyPatch) -> None:
    """A vote or an acknowledgement that is sent before it is written."""
    patch.setattr(RaftOutbox, "send_after_write", RaftOutbox.send)


def keep_a_truncated_membership(patch: pytest.MonkeyPatch) -> None:
    """A membership stays in force though its entry was truncated (Raft thesis, section 4.1)."""
    patch.setattr(Memberships, "truncate", lambda self, index: None)


def apply_nondeterministically(patch: pytest.MonkeyPatch) -> None:
    """Applying an entry is not deterministic: each member uses another timestamp."""
    apply, calls = Tables.apply, [0]

    def patched(self: Tables, transaction: object, index: int, at_ns: int) -> object:
        calls[0] += 1
        return apply(self, transaction, index, at_ns + calls[0])  # type: ignore[arg-type]

    patch.setattr(Tables, "apply", patched)


def forget_assigned_addresses(patch: pytest.MonkeyPatch) -> None:
    """A new leader does not know which addresses the last one gave to services."""
    patch.setattr(AddressPools, "observe_service", lambda self, id, service: None)


def mark_nodes_down_early(patch: pytest.MonkeyPatch) -> None:
    """A new leader marks the last missing node as down before it has had time to reconnect."""
    step = Liveness.step

    def patched(self: Liveness, event: object) -> object:
        effects = step(self, event)  # type: ignore[arg-type]
        if isinstance(event, NodeHeard) and len(self.expected) == 1:
            self._set_deadline(*self.expected, 30)
        return effects

    patch.setattr(Liveness, "step", patched)


def evict_in_a_mass_silence(patch: pytest.MonkeyPatch) -> None:
    """Tasks are replaced although all nodes went silent at once."""
    patch.setattr(MassSilence, "_is_mass", lambda self, silent, up: False)


PLANTS = [
    (elect_any_log, "raft", LOST_ENTRY),
    (reply_before_writing, "elections", "not on disk"),
    (keep_a_truncated_membership, "members", "a membership that is in no entry"),
    (apply_nondeterministically, "raft", "different tables"),
    (forget_assigned_addresses, "cluster", "is held 2 times"),
    (mark_nodes_down_early, "cluster", "stopped for no reason"),
    (evict_in_a_mass_silence, "cluster", "stopped for no reason|filled twice"),
]


@pytest.mark.parametrize(
    ("plant", "profile", "expected"), PLANTS, ids=[plant.__name__ for plant, *_ in PLANTS]
)
def test_a_bug_in_a_manager_is_detected(plant: Plant, profile: str, expected: str) -> None:
    assert_detected(plant, profile, expected)
