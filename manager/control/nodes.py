"""Changes and removes nodes, as people ask."""

from collections.abc import Iterator

from msgspec.structs import replace

from covey.derived.known_copies import is_up
from covey.derived.lost_data import last_standbys_on, services_needing
from covey.errors import Conflict, FailedPrecondition, NotFound
from covey.model.names import listed, node_name
from covey.model.objects import Cluster, Node, NodeReboot, Volume
from covey.model.routing.address_records import AUTO, dns_address_setting
from covey.model.specs import NodeSpec
from covey.model.standbys import is_complete, standby_node
from covey.model.states import NodeRole, NodeState
from covey.wording.nodes import unfinished_reboot_text
from manager.ca.admission import check_feature_level
from manager.group.roles import quorum
from manager.group.roles.raft_group import GroupState
from manager.images.catalog import only_copies_on
from manager.raft.entry import Member
from manager.store.draft import Draft
from manager.store.lookup import name_of_node
from manager.store.view import BY_NODE, View
from manager.volumes.reports import node_removed

from .volumes.switch_plan import without_standby


def update_node(
    draft: Draft,
    node_id: str,
    version: int,
    spec: NodeSpec,
    group: GroupState | None = None,
    *,
    reboot: NodeReboot | None = None,
    ends_reboot: bool = False,
) -> Node:
    """Change a node's spec. `group` is the state of the Raft group; None if the state is in etcd.

    Whoever changes the availability without a `reboot` takes the node over, which ends the stored one.
    """
    node = _get_node(draft, node_id)
    if node.meta.version != version:
        raise Conflict(f"node {node_id} changed since it was read; repeat the command")
    if spec.role is not node.spec.role:
        if spec.role is NodeRole.MANAGER:
            _check_promotion(draft, node)
        else:
            _check_demotion(draft, node, group)
    is_denied = node.spec.routes_denied if spec.routes_denied is None else spec.routes_denied
    # None is from a client that does not know the setting.
    stated = node.spec.dns_address if spec.dns_address is None else dns_address_setting(spec.dns_address)
    spec = replace(spec, routes_denied=is_denied or None, dns_address=None if stated == AUTO else stated)
    if reboot is None and not ends_reboot and spec.availability is node.spec.availability:
        reboot = node.reboot
    changed = replace(node, spec=spec, reboot=reboot)
    draft.touch(changed)  # also an update without changes raises the version, as with Docker
    return changed


def check_one_reboot(draft: Draft, node_id: str) -> None:
    """Refuse to begin the reboot of a node while that of another one has not ended."""
    for other in draft.all(Node):
        if other.reboot is not None and other.id != node_id:
            raise FailedPrecondition(unfinished_reboot_text(other))


def remove_node(draft: Draft, node_id: str, force: bool) -> list[Volume]:
    """Remove a node from the cluster. Its certificate is refused from then on.

    Returns its volumes that have data, as they were. The tasks that are bound to them go on waiting.
    """
    node = _get_node(draft, node_id)
    name = node_name(node)
    if NodeRole.MANAGER in (node.role, node.spec.role):
        if node.spec.role is NodeRole.WORKER:
            remedy = "it is being demoted, so wait until it is a worker"
        else:
            remedy = f"demote it first: covey node demote {name}"
        raise FailedPrecondition(f"node {name} is a manager; {remedy}")
    if node.status.state is NodeState.READY and not force:
        remedy = "run `covey leave` on it or stop it first, or use --force"
        raise FailedPrecondition(f"node {name} is still up; {remedy}")
    if not force and (images := only_copies_on(draft, node_id)):
        raise FailedPrecondition(
            f"node {name} has the only copy of {listed([f'image {each.title}' for each in images])}; start "
            "the node until another one has a copy, load the image again, or use --force to lose it"
        )
    _check_standbys(draft, node, force=force)
    lost = node_removed(draft, node)
    draft.delete(Node, node_id)
    return sorted(lost, key=lambda each: each.name)


def _check_standbys(draft: Draft, node: Node, *, force: bool) -> None:
    """Refuse to remove a node whose needed volume has a standby to switch to, or that keeps the standby of a lost one.

    A cluster that is recovered on new hosts removes all old nodes by force, and they may keep each other's standbys.
    """
    unheard = {id for cluster in draft.all(Cluster) for id in cluster.unheard_nodes}
    for volume in draft.find(Volume, BY_NODE, node.id):
        if force and {node.id, standby_node(volume)} <= unheard:
            continue
        if is_complete(volume) and (services := services_needing(draft, volume)):
            name, service, keeper = node_name(node), services[0], standby_node(volume)
            if not any(is_up(draft, id) and id not in unheard for id in (node.id, keeper)):
                raise FailedPrecondition(
                    f"node {name} has volume {volume.name} of service {service}, whose standby is on node "
                    f"{name_of_node(draft, keeper)}, which does not answer either; start one of them. If both are "
                    f"lost, first {without_standby(draft, [volume])}"
                )
            keep = f"covey node update --availability drain --move-volumes {name}"
            give_up = f"covey service update --standby off {service}"
            if node.status.state is not NodeState.READY:
                keep, give_up = f"covey node recover {name}", f"covey service start --empty {service}"
            raise FailedPrecondition(
                f"node {name} has volume {volume.name} of service {service}, which has a standby; switch to that "
                f"first ({keep}), or give it up ({give_up})"
            )
    if not force and (sources := last_standbys_on(draft, node.id)):
        raise FailedPrecondition(
            f"node {node_name(node)} has the standby of volume {sources[0].name}, which may be its last copy; first "
            f"run `covey restore {services_needing(draft, sources[0])[0]}`, or use --force to give it up"
        )


def _check_promotion(draft: Draft, node: Node) -> None:
    for cluster in draft.all(Cluster):
        check_feature_level(cluster, node_name(node), node.description.feature_level)
    if node.status.state is not NodeState.READY:
        state = node.status.state.name.lower()
        raise FailedPrecondition(
            f"role: node {node_name(node)} is {state}, and only a ready node can become a manager; start it, or promote "
            "another one"
        )


def _check_demotion(draft: Draft, node: Node, group: GroupState | None) -> None:
    """Refuse to demote the last manager, or one without which no majority of managers would answer."""
    others = [
        other for other in draft.all(Node) if other.spec.role is NodeRole.MANAGER and other.id != node.id
    ]
    for other in others:
        draft.require(other)  # so that the last two managers cannot be demoted at the same time
    if not others:
        raise FailedPrecondition(
            f"role: node {node_name(node)} is the last manager; promote another node first: covey node promote NODE"
        )
    if group is None:
        if all(other.status.state is not NodeState.READY for other in others):
            missing = ", ".join(sorted(node_name(other) for other in others))
            raise FailedPrecondition(
                f"role: node {node_name(node)} is the only ready manager; start one of the others first: {missing}"
            )
        return
    if all(member.node_id != node.id for member in group.membership.members):
        return
    staying = {other.id for other in others}
    voters = [member for member in group.membership.members if member.voter and member.node_id in staying]
    if not voters:
        waiting = ", ".join(sorted(node_name(other) for other in others))
        raise FailedPrecondition(
            f"role: node {node_name(node)} is the only manager with a vote, as these have not caught up yet: {waiting}; "
            "wait until `covey cluster status` shows that one has"
        )
    answering = quorum.reachable(group.status)
    if not quorum.is_majority([member.id for member in voters], answering):
        missing = ", ".join(_missing(draft, voters, answering))
        present = sum(member.id in answering for member in voters)
        raise FailedPrecondition(
            f"role: without node {node_name(node)} only {present} of {len(voters)} managers would answer, "
            f"which is not a majority; start these again, or demote them first: {missing}"
        )


def _missing(view: View, members: list[Member], answering: frozenset[int]) -> Iterator[str]:
    for member in members:
        if member.id not in answering:
            node = view.get(Node, member.node_id)
            yield f"{node_name(node) if node is not None else member.node_id} ({member.address})"


def _get_node(draft: Draft, node_id: str) -> Node:
    node = draft.get(Node, node_id)
    if node is None:
        raise NotFound(f"there is no node {node_id!r}; `covey node ls` lists them")
    return node
