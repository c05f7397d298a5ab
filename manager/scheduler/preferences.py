"""Preferences: which of the feasible nodes are filled first. A new one is a class and a line in `PREFERENCES`.

Each puts nodes into tiers. A tier is used only once those before it are full; within a tier, tasks are spread evenly. So
a rule that packs tasks tightly, or keeps good nodes for those who need them, is one more class here.
"""

from collections.abc import Collection, Hashable
from typing import Protocol

from .node_set import NodeInfo
from .task_group import TaskGroup


class Preference(Protocol):
    """One reason to fill some nodes before others."""

    def prepare(self, group: TaskGroup) -> Hashable:
        """Read what a group asks for, and return that; something false if this preference does not apply to it.

        Whenever it returns the same, `tier` must say the same of a node that has not changed: the answers are cached.
        """
        ...

    def tier(self, info: NodeInfo) -> int:
        """Say in which tier a node is; tier 0 is filled first."""
        ...


class AvoidFailingNodes:
    """Prefers nodes on which the group's tasks have not kept failing recently."""

    def __init__(self) -> None:
        self._failing: frozenset[str] = frozenset()

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to groups whose tasks fail somewhere."""
        self._failing = group.failing_nodes
        return self._failing

    def tier(self, info: NodeInfo) -> int:
        """Nodes where they fail come last."""
        return int(info.node.id in self._failing)


class AvoidNodesWithConditions:
    """Prefers nodes that report nothing wrong (`covey.model.conditions`)."""

    def __init__(self) -> None:
        self._last: Collection[str] = ()

    def prepare(self, group: TaskGroup) -> bool:
        """It applies while some node has a condition with an effect."""
        self._last = group.ranked_last
        return bool(self._last)

    def tier(self, info: NodeInfo) -> int:
        """Those nodes come last."""
        return int(info.node.id in self._last)


PREFERENCES: tuple[type[Preference], ...] = (AvoidFailingNodes, AvoidNodesWithConditions)
"""The first one that puts two nodes into different tiers decides."""


def applying_to(group: TaskGroup) -> list[tuple[Preference, Hashable]]:
    """List the preferences that apply to a group, each with what the group asks of it."""
    return [(each, asked) for make in PREFERENCES if (asked := (each := make()).prepare(group))]
