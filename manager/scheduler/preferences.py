"""Preferences: which of the feasible nodes are filled first. A new one is a class and a line in `PREFERENCES`.

Each ranks nodes in tiers. A tier is used only once those before it are full; within a tier, tasks are spread evenly.

Nodes come last where tasks of the revision have failed five times within five minutes, or where one waits for a disk.
Next to last are those with a condition whose effect is `rank-last`. `away` wins over a node with an empty copy of the
task's volume, but not over one with its data. In a stack, `near=cache` also matches the service `STACK_cache`.
"""

from collections.abc import Collection, Hashable
from typing import Protocol
from zlib import crc32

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


class SuitsNewVolumes:
    """Prefers the nodes that suit the other services that are to use a new volume."""

    def __init__(self) -> None:
        self._nodes: tuple[frozenset[str], ...] = ()

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies while such a volume is placed."""
        self._nodes = group.preferred_nodes[:62]  # each is a bit of the tier
        return self._nodes

    def tier(self, info: NodeInfo) -> int:
        """Each set of nodes counts more than all later ones."""
        return sum((info.node.id not in ids) << bit for bit, ids in enumerate(reversed(self._nodes)))


class NearDataOfSidecars:
    """Prefers the nodes with the data of sidecars, also of those that are stopped or would not wait for it."""

    def __init__(self) -> None:
        self._nodes: tuple[frozenset[str], ...] = ()
        self._closed: frozenset[str] = frozenset()

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to owners whose sidecars have data, or cannot get new volumes everywhere."""
        self._nodes = tuple(each.data_nodes for each in group.sidecars if each.data_nodes)
        self._closed = frozenset[str]().union(*(each.closed_nodes for each in group.sidecars))
        return (self._nodes, self._closed) if self._nodes or self._closed else None

    def tier(self, info: NodeInfo) -> int:
        """Count the sidecars whose data a node lacks. One on which a sidecar cannot run comes last."""
        if info.node.id in self._closed:
            return len(self._nodes) + 1
        return sum(info.node.id not in ids for ids in self._nodes)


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
    """Prefers nodes that report nothing wrong (`covey.model.nodes.conditions`)."""

    def __init__(self) -> None:
        self._last: Collection[str] = ()

    def prepare(self, group: TaskGroup) -> bool:
        """It applies while some node has a condition with an effect."""
        self._last = group.ranked_last
        return bool(self._last)

    def tier(self, info: NodeInfo) -> int:
        """Those nodes come last."""
        return int(info.node.id in self._last)


class AwayFromServices:
    """Soft anti-affinity: prefers nodes without the services that the group avoids, or that avoid the group."""

    def __init__(self) -> None:
        self._services: frozenset[str] = frozenset()
        self._own_name = ""

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to both sides, so it does not matter which of two services is placed later."""
        rules = group.placement.rules
        self._services = frozenset[str]().union(*map(group.services_named, rules.away if rules else ()))
        self._own_name = group.service.name if group.is_avoided else ""
        return (self._services, self._own_name) if self._services or self._own_name else None

    def tier(self, info: NodeInfo) -> int:
        """Nodes with any such task come last."""
        return int(any(map(info.count_tasks, self._services)) or info.away_from[self._own_name] > 0)


class NearServices:
    """Soft affinity: prefers nodes that have tasks of the services that the group wants to be near."""

    def __init__(self) -> None:
        self._wanted: tuple[frozenset[str], ...] = ()

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to groups that name some."""
        rules = group.placement.rules
        self._wanted = tuple(map(group.services_named, rules.near if rules else ()))
        return self._wanted

    def tier(self, info: NodeInfo) -> int:
        """Count the services that a node lacks."""
        return sum(not any(map(info.count_tasks, ids)) for ids in self._wanted)


class PackTightly:
    """Bin packing: prefers the node with the smallest share of its CPUs and memory unreserved."""

    TIE_BITS = (1 << 32) - 1
    """The part of a tier that only orders equal nodes. No running task moves because of it."""

    def prepare(self, group: TaskGroup) -> bool:
        """It applies to groups that ask for it."""
        return group.placement.rules is not None and group.placement.rules.pack

    def tier(self, info: NodeInfo) -> int:
        """Each node has a tier of its own, so that equal ones are filled one after another."""
        has = info.node.description.resources
        free = info.free_nano_cpus / max(has.nano_cpus, 1) + info.free_memory_bytes / max(has.memory_bytes, 1)
        return round(max(free, 0) * 1_000_000) << 32 | crc32(info.node.id.encode())


PREFERENCES: tuple[type[Preference], ...] = (
    NearDataOfSidecars,
    SuitsNewVolumes,
    AvoidFailingNodes,
    AvoidNodesWithConditions,
    AwayFromServices,
    NearServices,
    PackTightly,
)
"""The first one that puts two nodes into different tiers decides."""


def applying_to(group: TaskGroup) -> list[tuple[Preference, Hashable]]:
    """List the preferences that apply to a group, each with what the group asks of it."""
    return [(each, asked) for make in PREFERENCES if (asked := (each := make()).prepare(group))]
