"""What the role manager needs of a manager's Raft replica."""

from typing import Protocol

from msgspec import Struct

from manager.raft.entry import RaftMembership
from manager.raft.ready import Status


class RaftGroup(Protocol):
    """The Raft group, as one of its members knows it."""

    @property
    def membership(self) -> RaftMembership:
        """The membership in force: the newest in this member's log, committed or not (thesis 4.1)."""
        ...

    @property
    def committed_membership(self) -> RaftMembership:
        """The newest committed membership. While it differs from `membership`, a change is in progress."""
        ...

    def status(self) -> Status:
        """What this member knows of itself, and of the others if it leads."""
        ...

    async def change(self, membership: RaftMembership) -> None:
        """Change one member; returns once the new membership is committed.

        Raises `FailedPrecondition` with the reason if that is not allowed, or not now (another change is in progress);
        `NotLeader` if this member does not lead; `Unavailable` if the outcome is unknown.
        """
        ...

    async def transfer(self, to: int) -> None:
        """Transfer leadership to a voter. Raises `Unavailable` if it did not take the lead."""
        ...


class GroupState(Struct, frozen=True):
    """The state of a group at one moment."""

    membership: RaftMembership
    committed: RaftMembership
    status: Status


def group_state(group: RaftGroup) -> GroupState:
    """Read the present state of a group."""
    return GroupState(group.membership, group.committed_membership, group.status())
