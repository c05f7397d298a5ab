"""Names nodes in messages and commands. Pure."""

from collections import Counter
from collections.abc import Iterable

from .names import node_name
from .objects import Node


class NodeNames:
    """Names nodes in messages. If several nodes have the same name, as after a host has joined again, it uses ids."""

    def __init__(self, nodes: Iterable[Node]) -> None:
        self._names = {node.id: node_name(node) for node in nodes}
        self._times = Counter(self._names.values())

    def typed(self, node_id: str) -> str:
        """Return a node as a user types it in a command: its name, or its id if the name is ambiguous."""
        name = self._names.get(node_id, node_id)
        return name if self._times[name] == 1 else node_id

    def shown(self, node_id: str) -> str:
        """Return a node as a sentence shows it: its name, followed by its id if the name is ambiguous."""
        name = self._names.get(node_id, node_id)
        return name if self._times[name] <= 1 else f"{name} ({node_id})"
