"""Plans the next steps towards the desired roles. Pure: it reads, and returns steps as data.

No step ever leaves the group without a majority that answers. What would is not planned, and `RolePlan.waiting` says why.
One change of the group is planned at a time, and the next one once that is committed.
"""

from collections.abc import Iterator

from msgspec import Struct

from covey.model.objects import Node
from covey.model.states import NodeRole
from manager.raft.entry import Member
from manager.raft.ready import PeerStatus
from manager.store.view import BY_ROLE, View

from . import quorum
from .raft_group import GroupState

RAFT_CAUGHT_UP_ENTRIES = 1_000  # a learner that is at most this far behind may become a voter


class SetRole(Struct, frozen=True):
    """Set a node's actual role."""

    node_id: str
    role: NodeRole
    reason: str


class RemoveMember(Struct, frozen=True):
    """Remove a member from the group."""

    id: int
    reason: str


class PromoteLearner(Struct, frozen=True):
    """Make a learner a voter."""

    id: int
    reason: str


class TransferLeadership(Struct, frozen=True):
    """Transfer leadership to another voter."""

    to: int
    reason: str


MembershipChange = RemoveMember | PromoteLearner | TransferLeadership


class RolePlan(Struct, frozen=True):
    """What to do now, and what has to wait, with a reason each."""

    roles: tuple[SetRole, ...] = ()
    change: MembershipChange | None = None
    waiting: tuple[str, ...] = ()

    @property
    def settled(self) -> bool:
        """Whether everything is as desired."""
        return not (self.roles or self.change or self.waiting)


def plan(view: View, group: GroupState | None) -> RolePlan:
    """Plan the next steps. `group` is None where no Raft group keeps the log: roles are all there is then."""
    roles = tuple(_roles(view, group))
    if group is None or not quorum.leads(group.status):
        return RolePlan(roles)
    if group.membership != group.committed:
        return RolePlan(roles, waiting=("a change of the managers is being committed",))
    waiting: list[str] = []
    for step in (*_removals(view, group), *_promotions(view, group)):
        if not isinstance(step, str):
            return RolePlan(roles, step, tuple(waiting))
        waiting.append(step)
    return RolePlan(roles, None, tuple(waiting))


def _roles(view: View, group: GroupState | None) -> Iterator[SetRole]:
    """A node becomes a manager as soon as that is desired, and a worker once it is no member of the group."""
    members = () if group is None else (*group.membership.members, *group.committed.members)
    in_group = {member.node_id for member in members}
    nodes = view.find(Node, BY_ROLE, NodeRole.MANAGER)
    managers = sum(node.role is NodeRole.MANAGER for node in nodes)
    for node in nodes:
        if node.role is node.spec.role:
            continue
        if node.spec.role is NodeRole.MANAGER:
            yield SetRole(node.id, NodeRole.MANAGER, "it was promoted")
        elif node.id not in in_group and managers > 1:
            managers -= 1
            yield SetRole(node.id, NodeRole.WORKER, "it was demoted, and is no longer a member of the group")


def _removals(view: View, group: GroupState) -> Iterator[MembershipChange | str]:
    """Remove members that should leave. Those that do not answer come first, since the group is safer without them."""
    answering = quorum.present(group.status)
    leaving = {member.id: reason for member, reason in _members_to_remove(view, group)}
    for id in sorted(leaving, key=lambda id: (id in answering, id in group.membership.voters, id)):
        reason = leaving[id]
        if not quorum.can_remove(group.membership, id, answering):
            yield f"{_name(view, group, id)} cannot be removed yet ({reason}): no majority of the others answers"
        elif id != group.status.id:
            yield RemoveMember(id, reason)
        elif (target := _transfer_target(group, leaving)) is not None:
            yield TransferLeadership(target, f"{_name(view, group, id)} is being removed ({reason})")
        else:
            yield f"{_name(view, group, id)} cannot be removed yet ({reason}): no other manager can become the leader"


def _members_to_remove(view: View, group: GroupState) -> Iterator[tuple[Member, str]]:
    silence = {group.status.id: 0} | {peer.id: peer.silent_ticks for peer in group.status.peers}
    for member in group.membership.members:
        node = view.get(Node, member.node_id)
        if node is None:
            yield member, "its node was removed from the cluster"
        elif node.spec.role is NodeRole.WORKER:
            yield member, "its node was demoted"
        else:
            mine = silence.get(member.id, 0)
            newer = [each.id for each in group.membership.members if each.node_id == member.node_id]
            if any(silence.get(id, 0) <= quorum.SILENT_TICKS_MAX < mine for id in newer):
                yield member, "its node joined again under a new id"


def _transfer_target(group: GroupState, leaving: dict[int, str]) -> int | None:
    """The voter that should lead next: it stays, answers, and has most of the log (thesis 3.10)."""
    fit = [
        peer
        for peer in group.status.peers
        if peer.id in group.membership.voters and peer.id not in leaving and _is_close(peer, group)
    ]
    return max(fit, key=lambda peer: (peer.match, -peer.silent_ticks, -peer.id)).id if fit else None


def _promotions(view: View, group: GroupState) -> Iterator[MembershipChange | str]:
    """Make voters of learners that have caught up (thesis 4.2.1)."""
    leaving = {member.id for member, _ in _members_to_remove(view, group)}
    peers = {peer.id: peer for peer in group.status.peers}
    for member in group.membership.members:
        if member.voter or member.id in leaving:
            continue
        peer = peers.get(member.id)
        if peer is not None and _is_close(peer, group):
            yield PromoteLearner(member.id, "it has caught up")
        elif peer is not None and peer.silent_ticks <= quorum.SILENT_TICKS_MAX:
            behind = group.status.commit - peer.match
            yield f"{_name(view, group, member.id)} is catching up: {behind} entries behind"
        else:
            yield f"{_name(view, group, member.id)} has joined, but does not answer"


def _is_close(peer: PeerStatus, group: GroupState) -> bool:
    near = peer.match + RAFT_CAUGHT_UP_ENTRIES >= group.status.commit
    return near and not peer.snapshotting and peer.match > 0 and peer.silent_ticks <= quorum.SILENT_TICKS_MAX


def _name(view: View, group: GroupState, id: int) -> str:
    member = group.membership.get(id)
    assert member is not None, "asked for members only"
    node = view.get(Node, member.node_id)
    return (
        (node.description.hostname or node.id) if node is not None else f"{member.node_id} ({member.address})"
    )
