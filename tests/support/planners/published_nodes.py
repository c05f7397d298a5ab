"""Nodes for tests of address records. Node `nN` is at 192.0.2.N."""

from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Node, NodeDescription, NodeNetworking, NodeReboot, NodeStatus
from covey.model.states import NodeState


def serving_node(number: int, address: str = "") -> Node:
    description = NodeDescription(
        hostname=f"h{number}",
        data_address=address or f"192.0.2.{number}",
        networking=NodeNetworking(serves_routes=True),
        feature_level=FEATURE_LEVEL,
        boot_id="first agent",
    )
    return Node(f"n{number}", description=description, status=NodeStatus(NodeState.READY))


def down(node: Node, *, keeps_tasks: bool = False) -> Node:
    return replace(node, status=NodeStatus(NodeState.DOWN, keeps_tasks=keeps_tasks))


def up(node: Node) -> Node:
    return replace(node, status=NodeStatus(NodeState.READY))


def with_setting(node: Node, dns_address: str | None) -> Node:
    return replace(node, spec=replace(node.spec, dns_address=dns_address))


def with_reboot(node: Node) -> Node:
    return replace(node, reboot=NodeReboot(boot_id=node.description.boot_id.split()[0]))


def rebooted(node: Node) -> Node:
    return replace(node, description=replace(node.description, boot_id=f"x{node.description.boot_id}"))
