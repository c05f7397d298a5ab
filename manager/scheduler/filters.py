"""Filters: each rules nodes out for one reason, and can say so. A new one is a class and a line in `FILTERS`.

A `Reason` is read in two places: in the line of a pending task, behind "no suitable node", and in `covey service why`,
beside the name of the filter and those of the nodes.
"""

from collections import Counter
from collections.abc import Hashable, Sequence
from typing import NamedTuple, Protocol

import numpy as np

from covey import limits
from covey.feature_level import BASELINE, needed_by_agents, newest
from covey.model.containers import node_access
from covey.model.images.platforms import made_for
from covey.model.names import listed, node_name
from covey.model.networks.network_options import LAN_DRIVERS, encrypted, parent
from covey.model.nodes.conditions import DEVICE_UNUSABLE, excluding
from covey.model.objects import Node
from covey.model.placement.constraint import Constraint
from covey.model.quantity import memory_text
from covey.model.specs import Platform
from covey.model.states import Availability, NodeState
from covey.wording.down_nodes import bring_back_text
from manager.store.lookup import is_single_node, name_of_node

from .demand import Demand, format_cpus, format_distinct
from .node_set import NodeInfo
from .spread import IntArray
from .task_group import Confinement, DataNodes, TaskGroup

UNLIMITED = 1 << 40
OTHER_FILES_REMEDY = "remove files that you do not need (covey volume rm --node NODE VOLUME)"


class Reason(NamedTuple):
    """Why some nodes were ruled out, and what would help (empty if nothing simple would)."""

    detail: str
    remedy: str = ""


class Filter(Hashable, Protocol):
    """One reason for which a node cannot take a task."""

    name: str

    def prepare(self, group: TaskGroup) -> Hashable:
        """Read what a group asks for, and return that; something false if this filter does not apply to it.

        Whenever it returns the same, `capacity` must say the same of a node that has not changed: the answers are cached.
        """
        ...

    def capacity(self, info: NodeInfo) -> int:
        """Say how many more tasks of the group a node can take."""
        ...

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Say why these nodes (at least one) can take none."""
        ...


class VolumeFilter:
    """The node has the task's volumes, and no other files under their names. `volume_placement` says which nodes do."""

    name = "volume"
    _nodes = DataNodes()

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to tasks whose volumes exist somewhere."""
        self._view, self._nodes = group.view, group.data_nodes or self._nodes
        return group.data_nodes

    def capacity(self, info: NodeInfo) -> int:
        """Nothing on other nodes."""
        ids, closed = self._nodes.ids, self._nodes.closed
        if (ids is not None and info.node.id not in ids) or (info.node.id in closed and info.is_schedulable):
            return 0
        return 1 if self._nodes.one_each else UNLIMITED

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Name the nodes that have the data, or the names that are taken."""
        if self._nodes.ids is None:
            return Reason(
                f"{self._nodes.names} has other files there", f"add a node, or {OTHER_FILES_REMEDY}"
            )
        if not self._nodes.ids:
            return Reason("no node has all of its volumes", "bring them together: covey volume move")
        return Reason(
            f"its data is on {listed(sorted(name_of_node(self._view, id) for id in self._nodes.ids))}"
        )


class SidecarFilter:
    """The node has the task's owner, or the data of its sidecars."""

    name = "sidecar"
    _to = Confinement(frozenset(), "", "")

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to sidecars, and to owners whose sidecars have data."""
        self._to = group.confinement or self._to
        return group.confinement

    def capacity(self, info: NodeInfo) -> int:
        """All or nothing. Of a node that is down or drained, `ReadyFilter` has the better reason."""
        return UNLIMITED if info.node.id in self._to.ids or not info.is_schedulable else 0

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Name the other service, and its node."""
        return Reason(self._to.detail, self._to.remedy)


class ReadyFilter:
    """The node is ready, and neither paused nor drained."""

    name = "availability"

    def prepare(self, group: TaskGroup) -> bool:
        """It applies to every task."""
        return True

    def capacity(self, info: NodeInfo) -> int:
        """All or nothing."""
        return UNLIMITED if info.is_schedulable else 0

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Count the nodes by their state or availability."""
        counts = Counter(self._state_text(info) for info in nodes)
        if len(counts) == 1:
            detail = next(iter(counts))
        else:
            detail = ", ".join(f"{number} {matter}" for matter, number in sorted(counts.items()))
        inactive = next((h for h in nodes if h.node.status.state is NodeState.READY), None)
        if inactive is not None:
            return Reason(detail, f"covey node update --availability active {inactive.name}")
        return Reason(detail, bring_back_text(nodes[0].node, nodes[0].name))

    def _state_text(self, info: NodeInfo) -> str:
        state, availability = info.node.status.state, info.node.spec.availability
        if state is not NodeState.READY:
            return state.name.lower()
        return {Availability.DRAIN: "drained", Availability.PAUSE: "paused"}.get(availability, "busy")


class ConditionFilter:
    """The node reports no condition under which a new task cannot work."""

    name = "condition"

    def prepare(self, group: TaskGroup) -> bool:
        """It applies to every task."""
        return True

    def capacity(self, info: NodeInfo) -> int:
        """All or nothing."""
        return UNLIMITED if excluding(info.node) is None else 0

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Give cause and remedy of the first node, in its own words."""
        condition = excluding(nodes[0].node)
        assert condition is not None, "the node was ruled out by this filter"
        others = "; `covey system audit` has the others" if nodes[1:] else ""
        return Reason(f"{nodes[0].name}: {condition.cause}{others}", condition.remedy)


class UsableDeviceFilter:
    """The node can pass in the devices that it offers by CDI names, if the task reserves their kind."""

    name = "device"

    def __init__(self) -> None:
        self._kinds: tuple[str, ...] = ()

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to tasks that reserve generic resources."""
        self._kinds = tuple(kind for kind, _ in group.demand.generic)
        return self._kinds

    def capacity(self, info: NodeInfo) -> int:
        """All or nothing."""
        if self._reason(info) is None:
            return UNLIMITED
        offered = info.node.description.resources.generic
        passed_in = any(each.kind in self._kinds and node_access.is_cdi_name(each.value) for each in offered)
        return 0 if passed_in else UNLIMITED

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Give cause and remedy of the first node, in its own words."""
        reason = self._reason(nodes[0])
        assert reason is not None, "the node was ruled out by this filter"
        return reason

    def _reason(self, info: NodeInfo) -> Reason | None:
        found = (each for each in info.node.description.conditions if each.kind == DEVICE_UNUSABLE)
        return next((Reason(f"{info.name}: {each.cause}", each.remedy) for each in found), None)


class ResourceFilter:
    """The CPUs and the memory that the task reserves are free on the node."""

    name = "resources"

    def __init__(self) -> None:
        self._demand = Demand()

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to tasks that reserve some."""
        self._demand = group.demand
        amounts = group.demand.nano_cpus, group.demand.memory_bytes
        return amounts if any(amounts) else None

    def capacity(self, info: NodeInfo) -> int:
        """How many times the reservation fits into the free resources."""
        demand, room = self._demand, UNLIMITED
        if demand.nano_cpus:
            room = info.free_nano_cpus // demand.nano_cpus
        if demand.memory_bytes:
            room = min(room, info.free_memory_bytes // demand.memory_bytes)
        return max(room, 0)

    def capacities(self, free_nano_cpus: IntArray, free_memory_bytes: IntArray) -> IntArray:
        """The same for many nodes at once."""
        demand = self._demand
        if not demand.nano_cpus:
            return free_memory_bytes // demand.memory_bytes
        room = free_nano_cpus // demand.nano_cpus
        return np.minimum(room, free_memory_bytes // demand.memory_bytes) if demand.memory_bytes else room

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Name what is missing, and the node that has the most of it."""
        demand = self._demand
        cpus = max(nodes, key=lambda info: info.free_nano_cpus)
        memory = max(nodes, key=lambda info: info.free_memory_bytes)
        details: list[str] = []
        if cpus.free_nano_cpus < demand.nano_cpus:
            free = max(cpus.free_nano_cpus, 0)
            details.append(
                f"needs {format_cpus(demand.nano_cpus)} cpus, the most available is {format_cpus(free)} on {cpus.name}"
            )
        if memory.free_memory_bytes < demand.memory_bytes:
            needed, best = format_distinct(demand.memory_bytes, max(memory.free_memory_bytes, 0))
            details.append(f"needs {needed} memory, the most available is {best} on {memory.name}")
        if not details:
            needs = f"{format_cpus(demand.nano_cpus)} cpus and {memory_text(demand.memory_bytes)} memory"
            details.append(f"needs {needs}, and no node has both free")
        return Reason(" and ".join(details), self._remedy(nodes))

    def _remedy(self, nodes: Sequence[NodeInfo]) -> str:
        """Say what to free on a node that is large enough; if none is, say so."""
        demand = self._demand
        large = [
            info
            for info in nodes
            if info.node.description.resources.nano_cpus >= demand.nano_cpus
            and info.node.description.resources.memory_bytes >= demand.memory_bytes
        ]
        if not large:
            return "reserve less, or add a larger node: all of them are too small, even when empty"
        info = min(large, key=self._shortage)
        lacks: list[str] = []
        if (cpus := demand.nano_cpus - info.free_nano_cpus) > 0:
            lacks.append(f"{format_cpus(cpus)} cpus")
        if (memory := demand.memory_bytes - info.free_memory_bytes) > 0:
            lacks.append(f"{memory_text(memory)} memory")
        return f"free {' and '.join(lacks)} on {info.name}"

    def _shortage(self, info: NodeInfo) -> float:
        """What is missing on a node, as a share of what is needed."""
        demand = self._demand
        cpus = max(demand.nano_cpus - info.free_nano_cpus, 0) / max(demand.nano_cpus, 1)
        return cpus + max(demand.memory_bytes - info.free_memory_bytes, 0) / max(demand.memory_bytes, 1)


class GenericResourceFilter:
    """The generic resources that the task reserves are free on the node."""

    name = "generic resources"

    def __init__(self) -> None:
        self._wanted: tuple[tuple[str, int], ...] = ()

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to tasks that reserve some."""
        self._wanted = group.demand.generic
        return self._wanted

    def capacity(self, info: NodeInfo) -> int:
        """As many as the scarcest kind allows."""
        return min(info.free_generic(kind) // count for kind, count in self._wanted)

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Name a kind that no node has enough of, and the node that has the most."""
        for kind, count in self._wanted:
            best = max(nodes, key=lambda info: info.free_generic(kind))
            if best.free_generic(kind) >= count:
                continue
            most = max(nodes, key=lambda info: info.total_generic(kind))
            if not most.total_generic(kind):
                return Reason(f"needs {count} {kind}, which no node has", f"add a node with {kind}")
            detail = f"needs {count} {kind}, the most available is {best.free_generic(kind)} on {best.name}"
            if most.total_generic(kind) < count:
                return Reason(
                    detail,
                    f"reserve {most.total_generic(kind)} {kind} at most, or add a node with {count} {kind}",
                )
            large = max(
                (info for info in nodes if info.total_generic(kind) >= count),
                key=lambda info: info.free_generic(kind),
            )
            return Reason(detail, f"free {count - large.free_generic(kind)} {kind} on {large.name}")
        wanted = " and ".join(f"{count} {kind}" for kind, count in self._wanted)
        return Reason(f"needs {wanted}, and no node has them all free", "add a node that has")


class FeatureFilter:
    """The node's agent knows all options of the service and of its networks."""

    name = "release"

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to services with options that older agents would ignore."""
        self._feature = newest(map(needed_by_agents, group.specs))
        for network in group.networks:
            self._feature = newest((self._feature, needed_by_agents(network.spec)))
        return self._feature is not BASELINE and self._feature.level

    def capacity(self, info: NodeInfo) -> int:
        """All or nothing."""
        return UNLIMITED if info.node.description.feature_level >= self._feature.level else 0

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Name the option."""
        return Reason(f"an older release of Covey, without {self._feature.name}", f"upgrade {nodes[0].name}")


class AccessFilter:
    """The node's settings allow the privileges and devices of the task."""

    name = "access"

    def __init__(self) -> None:
        self._needs: tuple[str, ...] = ()

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to tasks that need some."""
        self._needs = tuple({need: 0 for e in group.specs for need in node_access.needs_of(e.task.container)})
        return self._needs

    def capacity(self, info: NodeInfo) -> int:
        """All or nothing."""
        return 0 if self._lacking(info) else UNLIMITED

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Name the node that lacks the least, and what it would have to allow."""
        info = min(nodes, key=lambda each: len(self._lacking(each)))
        lacking = self._lacking(info)
        return Reason(
            f"{info.name} does not allow {node_access.flags_text(lacking)}",
            node_access.remedy(lacking, info.name),
        )

    def _lacking(self, info: NodeInfo) -> list[str]:
        return node_access.not_allowed(self._needs, info.node.description.allowed)


class ConstraintFilter:
    """The node satisfies the constraints of the service."""

    name = "constraint"

    def __init__(self) -> None:
        self._constraints: tuple[Constraint, ...] = ()
        self._files_node: Node | None = None

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to services with constraints."""
        self._constraints = group.constraints
        # The group has one more than its service if a one-off task must stay with its files.
        self._files_node = (
            group.files_node if len(group.constraints) > len(group.placement.constraints) else None
        )
        return self._constraints

    def capacity(self, info: NodeInfo) -> int:
        """All or nothing."""
        return UNLIMITED if all(c.holds(info.node) for c in self._constraints) else 0

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Name the constraints that fail on any of them."""
        if (home := self._files_node) is not None:
            lacks = " and ".join(str(c) for c in self._constraints if not c.holds(home))
            return Reason(
                f"its files are on node {node_name(home)}" + (f", which needs {lacks}" if lacks else ""), ""
            )
        failing = [c for c in self._constraints if not all(c.holds(info.node) for info in nodes)]
        remedies = (_label_of(c) for c in failing if c.equal)
        return Reason(f"needs {' and '.join(str(c) for c in failing)}", next(filter(None, remedies), ""))


class PlatformFilter:
    """The image is made for the node's operating system and architecture."""

    name = "platform"

    def __init__(self) -> None:
        self._platforms: tuple[tuple[Platform, ...], ...] = ()  # of each image

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to services whose platforms are known."""
        self._platforms = tuple(filter(None, (each.task.placement.platforms for each in group.specs)))
        return self._platforms

    def capacity(self, info: NodeInfo) -> int:
        """All or nothing."""
        return UNLIMITED if all(made_for(each, info.node) for each in self._platforms) else 0

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Name the platforms of the image and of the nodes."""
        theirs = sorted({_platform(info.node.description.platform) for info in nodes})
        ours = ", ".join(map(_platform, min(self._platforms, key=lambda each: made_for(each, nodes[0].node))))
        return Reason(f"the image is for {ours}, not {', '.join(theirs)}", f"add a node of {ours}")


class HostPortFilter:
    """The node's own ports that the task publishes on are free."""

    name = "host port"

    def __init__(self) -> None:
        self._group: TaskGroup | None = None

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to services with ports in host mode."""
        self._group = group
        return group.demand.ports

    def capacity(self, info: NodeInfo) -> int:
        """One at most: two tasks cannot share a port."""
        assert self._group is not None, "a filter is set before it is asked"
        return 0 if any(info.port_holders(port) for port in self._group.demand.ports) else 1

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Name a port, a node and the task that has it."""
        assert self._group is not None, "a filter is set before it is asked"
        info = nodes[0]
        ports = self._group.demand.ports
        port = next((each for each in ports if info.port_holders(each)), ports[0])
        holder = min(info.port_holders(port) or {""})
        text = f"{port[1]}/{port[0].name.lower()}"
        detail = f"{text} is taken on {info.name} by {self._group.task_name(holder)}"
        return Reason(detail, "publish another port, or add a node")


class EncryptionFilter:
    """The node can encrypt, if a network of the task is encrypted. Nothing is sent in plaintext instead."""

    name = "encryption"

    def __init__(self) -> None:
        self._network = ""

    def prepare(self, group: TaskGroup) -> bool:
        """It applies to tasks on encrypted networks, unless there is no other node to send to."""
        self._network = next((each.spec.name for each in group.networks if encrypted(each.spec.options)), "")
        return bool(self._network) and not is_single_node(group.view)

    def capacity(self, info: NodeInfo) -> int:
        """All or nothing."""
        return UNLIMITED if info.node.description.networking.encryption else 0

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Name the network and a node, and say where to read why."""
        detail = f"network {self._network} is encrypted, and {nodes[0].name} cannot encrypt"
        remedy = (
            f"it needs WireGuard and an MTU of {limits.tunnel_underlay_mtu_min} "
            f"(covey node inspect {nodes[0].name} says what is wrong)"
        )
        return Reason(detail, remedy)


class IPv6Filter:
    """The node has IPv6, if a network of the task has nothing else."""

    name = "IPv6"

    def __init__(self) -> None:
        self._network = ""

    def prepare(self, group: TaskGroup) -> bool:
        """It applies to tasks on networks without IPv4."""
        self._network = next((each.spec.name for each in group.networks if not each.spec.ipv4), "")
        return bool(self._network)

    def capacity(self, info: NodeInfo) -> int:
        """All or nothing."""
        return 0 if info.node.description.networking.without_ipv6 else UNLIMITED

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Name the network and a node."""
        detail = f"network {self._network} has only IPv6, and {nodes[0].name} has none"
        return Reason(
            detail, "enable IPv6 there (ipv6.disable=1 turns it off), or make the network with IPv4"
        )


class ParentInterfaceFilter:
    """The node has the parent interfaces of the task's macvlan and ipvlan networks."""

    name = "interface"

    def __init__(self) -> None:
        self._needed: dict[str, str] = {}

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to tasks on such networks."""
        specs = [each.spec for each in group.networks if each.spec.driver in LAN_DRIVERS]
        self._needed = {parent(spec.options): spec.name for spec in specs}
        return tuple(self._needed)

    def capacity(self, info: NodeInfo) -> int:
        """All or nothing. If a node has not said yet which interfaces it has, its agent decides."""
        has = info.node.description.networking.interfaces
        return UNLIMITED if not has or all(name in has for name in self._needed) else 0

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Name an interface that is missing, and the network."""
        has = nodes[0].node.description.networking.interfaces
        name = next((each for each in self._needed if each not in has), next(iter(self._needed)))
        detail = f"network {self._needed[name]} needs interface {name}, which {nodes[0].name} does not have"
        return Reason(
            detail, f"create {name} there, outside of any bridge, or use a network with another parent"
        )


class MaxReplicasFilter:
    """The node has fewer tasks of the service than its placement allows."""

    name = "max replicas per node"

    def __init__(self) -> None:
        self._most = 0
        self._service_id = ""

    def prepare(self, group: TaskGroup) -> Hashable:
        """It applies to services with such a maximum."""
        self._most, self._service_id = group.placement.max_replicas_per_node, group.service.id
        return (self._most, self._service_id) if self._most else None

    def capacity(self, info: NodeInfo) -> int:
        """What is left up to the maximum."""
        return max(self._most - info.count_tasks(self._service_id), 0)

    def explain(self, nodes: Sequence[NodeInfo]) -> Reason:
        """Name the maximum."""
        return Reason(f"runs at most {self._most} per node", "add a node, or raise --replicas-max-per-node")


FILTERS: tuple[type[Filter], ...] = (
    VolumeFilter,
    SidecarFilter,
    ConstraintFilter,
    PlatformFilter,
    FeatureFilter,
    AccessFilter,
    EncryptionFilter,
    IPv6Filter,
    ParentInterfaceFilter,
    ReadyFilter,
    ConditionFilter,
    UsableDeviceFilter,
    ResourceFilter,
    GenericResourceFilter,
    HostPortFilter,
    MaxReplicasFilter,
)
"""In the order in which they are asked. A node counts under the first one that rules it out.

Permanent properties come first, so that no hint says to free resources on a node that is excluded anyway.
"""


def _label_of(constraint: Constraint) -> str:
    """Say which label would satisfy a constraint; empty if it asks for something else."""
    for prefix, how in (
        ("node.labels.", "label a node {}"),
        ("engine.labels.", "set label {} in the coveyd settings of a host"),
    ):
        if constraint.key.startswith(prefix):
            return how.format(f"{constraint.key.removeprefix(prefix)}={constraint.value}")
    return ""


def _platform(platform: Platform) -> str:
    return "/".join(part for part in (platform.os, platform.architecture) if part) or "an unknown platform"
