"""Since when a node is down, has each of its conditions, and reports each failing route. Pure."""

from msgspec.structs import replace

from covey.model.objects import Node, NodeCondition, RouteFault
from covey.model.states import NodeState

DOWN = "down"


def trouble_name(trouble: NodeCondition | RouteFault) -> str:
    """Return the key in `Node.troubles_began_ns`."""
    if isinstance(trouble, RouteFault):
        return f"route {trouble.route}"
    return f"{trouble.kind} {trouble.peer_id}".rstrip()


def with_beginnings(before: Node, after: Node, now_ns: int) -> Node:
    """Return `after` with the time of each trouble that is new. One that was there without a time gets none."""
    had = _troubles(before)
    began = {
        name: before.troubles_began_ns.get(name, 0) if name in had else now_ns
        for name in sorted(_troubles(after))
    }
    return replace(after, troubles_began_ns={name: at_ns for name, at_ns in began.items() if at_ns})


def _troubles(node: Node) -> set[str]:
    names = {
        *map(trouble_name, node.description.conditions),
        *map(trouble_name, node.description.route_faults),
    }
    return names | {DOWN} if node.status.state is NodeState.DOWN else names
