"""Which members answer, and which can be removed without losing the majority (thesis 4.1)."""

from collections.abc import Collection

from msgspec.structs import replace

from covey import limits
from manager.raft.entry import Member, RaftMembership
from manager.raft.ready import RaftRole, Status

SILENT_TICKS_MAX = limits.member_silent_ms_max // limits.raft_tick_ms
PRESENT_TICKS_MAX = 2 * limits.raft_heartbeat_ticks


def present(status: Status) -> frozenset[int]:
    """The members that answered the leader's last heartbeats, and the leader itself.

    For removals: one is in force as soon as it is in the log, and cannot be undone if the rest turns out to have no
    majority. So only members count that answer right now.
    """
    late = {peer.id for peer in status.peers if peer.silent_ticks > PRESENT_TICKS_MAX}
    return reachable(status) - late


def reachable(status: Status) -> frozenset[int]:
    """The members that the leader has heard lately, and the leader itself.

    For a new leader nobody has been silent yet, so only members count that have confirmed an entry.
    """
    answering = {
        peer.id
        for peer in status.peers
        if peer.silent_ticks <= max(SILENT_TICKS_MAX, peer.silent_ticks_max)
        and (peer.match or peer.snapshotting)
    }
    return frozenset({status.id} | answering)


def is_majority(voters: Collection[int], answering: Collection[int]) -> bool:
    """Whether those that answer are a majority of the voters."""
    return 2 * len(set(voters) & set(answering)) > len(set(voters))


def can_remove(membership: RaftMembership, id: int, answering: Collection[int]) -> bool:
    """Whether a member can be removed: there are other voters, and a majority of them answers. A learner always can."""
    if id not in membership.voters:
        return True
    rest = membership.voters - {id}
    return is_majority(rest, answering)


def without(membership: RaftMembership, id: int) -> RaftMembership:
    """Give the membership without a member, whose id can never be used again."""
    members = tuple(member for member in membership.members if member.id != id)
    removed = (*membership.removed, id)[-limits.raft_removed_ids_max :]
    return replace(membership, members=members, removed=removed)


def with_member(membership: RaftMembership, member: Member) -> RaftMembership:
    """Give the membership with a member added or replaced."""
    others = [other for other in membership.members if other.id != member.id]
    return replace(membership, members=tuple(sorted([*others, member], key=lambda each: each.id)))


def leads(status: Status) -> bool:
    """Whether the member that `status` describes leads."""
    return status.soft_state.role is RaftRole.LEADER
