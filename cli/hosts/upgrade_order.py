"""Which node an upgrade takes next, whether a manager may restart, and whether a node is back. Pure."""

from collections.abc import Collection, Sequence

from covey.client.views import ClusterStatus, Reachability
from covey.model.names import node_name
from covey.model.objects import Node
from covey.model.states import NodeRole, NodeState
from covey.wording.text import enum_text


def is_manager(node: Node, status: ClusterStatus) -> bool:
    """Return whether a node is a manager, also while its role changes."""
    return node.role is NodeRole.MANAGER or any(each.node_id == node.id for each in status.managers)


def unreachable_managers(nodes: Sequence[Node], status: ClusterStatus) -> list[Node]:
    """Return the managers that are not known to answer."""
    answering = {each.node_id for each in status.managers if each.reachability is Reachability.REACHABLE}
    return [node for node in nodes if is_manager(node, status) and node.id not in answering]


def in_order(nodes: Sequence[Node], status: ClusterStatus, begun: Collection[str]) -> list[Node]:
    """Sort nodes: workers, managers, the leader.

    Before them come those that are in trouble, or at which an earlier run has `begun`. So a repeated run gets past
    the host that stopped it before it touches another one.
    """
    unreachable = {node.id for node in unreachable_managers(nodes, status)}
    leaders = {each.node_id for each in status.managers if each.leader}

    def rank(node: Node) -> tuple[bool, bool, bool, bool, str]:
        is_well = node.status.state is NodeState.READY and node.id not in begun
        return (
            node.id not in unreachable,
            node.id in leaders,
            is_well,
            is_manager(node, status),
            node_name(node),
        )

    return sorted(nodes, key=rank)


def blocking_managers(node: Node, nodes: Sequence[Node], status: ClusterStatus) -> list[str]:
    """Return the names of the managers because of which this node must not restart."""
    if not is_manager(node, status):
        return []
    return [node_name(each) for each in unreachable_managers(nodes, status) if each.id != node.id]


def why_not_back(node: Node, status: ClusterStatus, version: str = "", old_boot_id: str = "") -> str:
    """Return what a node lacks to be ready and, as a manager, reachable; nothing if it is back.

    If they are given, it must also run `version`, and have booted since its kernel had `old_boot_id`.
    """
    if node.status.state is not NodeState.READY:
        return f"it is {enum_text(node.status.state)}"
    if old_boot_id and node.description.boot_id.startswith(old_boot_id):
        return "it has not rebooted"
    if version and node.description.engine_version != version:
        return f"it runs {node.description.engine_version}, not {version}"
    if unreachable_managers([node], status):
        return "its manager is unreachable"
    if any(each.node_id == node.id and not each.voter for each in status.managers):
        return "its manager does not vote yet"
    return ""
