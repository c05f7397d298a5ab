"""Collects which managers there are, and whether they answer."""

from collections.abc import Iterable, Iterator, Mapping
from types import MappingProxyType

from msgspec.structs import replace

from covey import limits
from covey.client.views import Reachability
from covey.model.objects import Node
from covey.model.states import NodeRole
from covey.problems.manager_facts import ManagerInfo
from manager.group.roles import quorum
from manager.group.roles.raft_group import GroupState
from manager.raft.entry import Member
from manager.store.log.log import LeaderStatus
from manager.store.view import BY_ROLE, View


def describe_managers(
    view: View,
    group: GroupState | None,
    leader: LeaderStatus,
    own_id: str,
    live: Mapping[str, str] = MappingProxyType({}),
) -> tuple[ManagerInfo, ...]:
    """List all managers, as far as one of them knows them, ordered by name.

    Without a Raft group `group` is None, and `live` has the addresses of the managers that answer, by node id.
    """
    members = () if group is None else group.membership.members
    found = [_member(view, group, leader, own_id, member) for member in members if group is not None]
    joined = {member.node_id for member in members}
    for node in view.find(Node, BY_ROLE, NodeRole.MANAGER):
        if node.role is NodeRole.MANAGER and node.id not in joined:
            leads = bool(leader.leader) and leader.leader == node.id
            answers = group is None and (leads or node.id == own_id or node.id in live)
            silent = Reachability.UNREACHABLE if live else Reachability.UNKNOWN
            found.append(
                ManagerInfo(
                    node.id,
                    node.description.hostname,
                    leader.address if leads else live.get(node.id, ""),
                    leader=leads,
                    voter=group is None,
                    reachability=Reachability.REACHABLE if answers else silent,
                    departs=node.spec.role is NodeRole.WORKER,
                )
            )
    return tuple(sorted(found, key=lambda manager: (manager.hostname, manager.node_id)))


def _member(view: View, group: GroupState, leader: LeaderStatus, own_id: str, member: Member) -> ManagerInfo:
    """Describe one member of the Raft group. Only the leader knows how the others are."""
    node = view.get(Node, member.node_id)
    manager = ManagerInfo(
        member.node_id,
        node.description.hostname if node is not None else "",
        member.address,
        member.id,
        leader=leader.leader == member.node_id,
        voter=member.voter,
        departs=node is None or node.spec.role is NodeRole.WORKER,
    )
    if member.node_id == own_id:
        behind = 0 if leader.leads else -1
        return replace(manager, reachability=Reachability.REACHABLE, silent_ms=0, behind_entries=behind)
    peer = next((peer for peer in group.status.peers if peer.id == member.id), None)
    if peer is None or not quorum.leads(group.status):
        return manager
    answers = member.id in quorum.reachable(group.status)
    return replace(
        manager,
        reachability=Reachability.REACHABLE if answers else Reachability.UNREACHABLE,
        silent_ms=peer.silent_ticks * limits.raft_tick_ms,
        # A new leader knows nothing of the log of a member that has not answered it.
        behind_entries=max(group.status.last_index - peer.match, 0) if peer.match or answers else -1,
        round_trip_us=round((peer.round_trip_ms or 0) * 1000),
        election_timeout_ms=peer.silent_ticks_max * limits.raft_tick_ms,
    )


def with_answers(managers: Iterable[ManagerInfo], answers: Mapping[str, bool]) -> Iterator[ManagerInfo]:
    """Add whether managers answered when they were asked. `answers` is by node id."""
    for manager in managers:
        if manager.node_id in answers:
            answered = answers[manager.node_id]
            reachability = Reachability.REACHABLE if answered else Reachability.UNREACHABLE
            manager = replace(manager, reachability=reachability)
        yield manager
