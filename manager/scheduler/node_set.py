"""All nodes, with what each has and what tasks reserve of it. A cache of the store."""

from bisect import bisect
from collections import Counter, defaultdict
from collections.abc import Collection, Generator, Iterable
from contextlib import contextmanager
from typing import NamedTuple

import numpy as np

from covey.model.names import node_name
from covey.model.nodes.conditions import for_planners, is_ranked_last, is_schedulable
from covey.model.objects import Node
from covey.model.specs import GenericResource
from covey.model.states import Protocol

from .demand import HostPort, Reservation
from .spread import IntArray

_CHANGES_KEPT = 1_000  # in `ChangeLog`, beyond two for each node


class NodeInfo:
    """One node, with what tasks reserve on it."""

    __slots__ = (
        "active_tasks",
        "away_from",
        "generic_in_use",
        "index",
        "node",
        "ports",
        "reserved_memory_bytes",
        "reserved_nano_cpus",
        "tasks_by_service",
    )

    def __init__(self, node: Node, index: int = 0) -> None:
        self.node = node
        self.index = index
        """Its index in `NodeSet.infos`."""
        self.active_tasks = 0
        self.tasks_by_service: dict[str, int] = {}
        self.away_from = Counter[str]()  # how many tasks here avoid a service, by its name
        self.reserved_nano_cpus = 0
        self.reserved_memory_bytes = 0
        self.ports: dict[tuple[Protocol, int], dict[str, set[str]]] = {}  # tasks by address, by port number
        self.generic_in_use = Counter[tuple[str, str]]()  # by kind, and name where the resource has one

    @property
    def name(self) -> str:
        """What people call the node."""
        return node_name(self.node)

    @property
    def is_schedulable(self) -> bool:
        """Tell whether new tasks may go to the node: it is ready, and neither paused nor drained."""
        return is_schedulable(self.node)

    @property
    def free_nano_cpus(self) -> int:
        """CPUs that no task has reserved."""
        return self.node.description.resources.nano_cpus - self.reserved_nano_cpus

    @property
    def free_memory_bytes(self) -> int:
        """Memory that no task has reserved."""
        return self.node.description.resources.memory_bytes - self.reserved_memory_bytes

    def free_generic(self, kind: str) -> int:
        """How many of a kind of generic resource no task has.

        Those that tasks got as a count also use up named ones, in case the host has named its resources since.
        """
        counted = sum(has.count for has in self._counted(kind)) - self.generic_in_use[kind, ""]
        return max(counted + len(self._free_names(kind)), 0)

    def total_generic(self, kind: str) -> int:
        """How many of a kind of generic resource there are, free or not."""
        return sum(each.count or 1 for each in self.node.description.resources.generic if each.kind == kind)

    def pick_generic(self, wanted: Iterable[tuple[str, int]]) -> tuple[GenericResource, ...]:
        """Choose free generic resources for a task; named ones in the order of their names."""
        picked: list[GenericResource] = []
        for kind, count in wanted:
            names = self._free_names(kind)[:count]
            picked += [GenericResource(kind=kind, value=name, count=1) for name in names]
            if count > len(names):
                picked.append(GenericResource(kind=kind, count=count - len(names)))
        return tuple(picked)

    def _counted(self, kind: str) -> list[GenericResource]:
        return [has for has in self.node.description.resources.generic if has.kind == kind and not has.value]

    def _free_names(self, kind: str) -> list[str]:
        resources = self.node.description.resources.generic
        names = {has.value for has in resources if has.kind == kind and has.value}
        return sorted(name for name in names if not self.generic_in_use[kind, name])

    def count_tasks(self, service_id: str) -> int:
        """How many tasks of a service are meant to run here."""
        return self.tasks_by_service.get(service_id, 0)

    def count_reservation(self, task_id: str, reservation: Reservation, sign: int) -> None:
        """Add a reservation (`sign` 1), or take it away (-1)."""
        if reservation.active:
            self._count_active(reservation.service_id, sign)
            for name in reservation.demand.away_from:
                self.away_from[name] += sign
        self.reserved_nano_cpus += sign * reservation.demand.nano_cpus
        self.reserved_memory_bytes += sign * reservation.demand.memory_bytes
        for given in reservation.generic:
            self.generic_in_use[given.kind, given.value] += sign * given.count
        for protocol, number, address in reservation.demand.ports:
            by_address = self.ports.setdefault((protocol, number), {})
            holders = by_address.setdefault(address, set())
            (holders.add if sign > 0 else holders.discard)(task_id)
            if not holders:
                del by_address[address]
            if not by_address:
                del self.ports[protocol, number]

    def _count_active(self, service_id: str, number: int) -> None:
        self.active_tasks += number
        left = self.tasks_by_service.get(service_id, 0) + number
        if left:
            self.tasks_by_service[service_id] = left
        else:
            del self.tasks_by_service[service_id]

    def port_holders(self, port: HostPort) -> set[str]:
        """Find the tasks that publish a port on an address of the node; a port without an address is on all of them."""
        protocol, number, address = port
        by_address = self.ports.get((protocol, number), {})
        met = [tasks for other, tasks in by_address.items() if not address or not other or other == address]
        return set[str]().union(*met)


class Cursor(NamedTuple):
    """How far a reader has followed the changes."""

    resets: int
    changes: int


START = Cursor(-1, 0)
"""The cursor of a reader that has seen nothing yet."""


class ChangeLog:
    """The indexes of changed nodes, newest last. Each reader has a cursor; one that lags too far must read all nodes."""

    __slots__ = ("_dropped", "_indexes", "_resets")

    def __init__(self) -> None:
        self._resets = 0
        self._indexes: list[int] = []
        self._dropped = 0  # how many there were before those

    def reset(self) -> None:
        """Start again: a node was removed, so others have new indexes."""
        self._resets += 1

    def note(self, index: int, nodes: int) -> None:
        """Note that one of so many nodes has changed, or is new."""
        self._indexes.append(index)
        if len(self._indexes) > 2 * (nodes + _CHANGES_KEPT):
            dropped = len(self._indexes) // 2
            del self._indexes[:dropped]
            self._dropped += dropped

    def since(self, cursor: Cursor) -> tuple[Iterable[int] | None, Cursor]:
        """Return the indexes of the nodes that have changed (None if all may have), and the cursor for the next call."""
        now = Cursor(self._resets, self._dropped + len(self._indexes))
        first = cursor.changes - self._dropped
        if cursor.resets != self._resets or first < 0:
            return None, now
        return set(self._indexes[first:]), now


class NodeSet:
    """All nodes. `version` rises whenever a pending task might find a node that it did not find before."""

    def __init__(self) -> None:
        self.nodes: dict[str, NodeInfo] = {}
        self.infos: list[NodeInfo] = []
        """All nodes. New ones are appended, so that what is cached of the others stays valid."""
        self.version = 0
        self.changes = ChangeLog()
        """Nodes that have changed, or what they run."""
        self.ranked_last: set[str] = set()
        """The nodes with a condition that has an effect."""
        self.avoided: set[str] = set()
        """The names of the services that any task has ever avoided."""
        self._reservations: dict[str, Reservation] = {}
        self._slots: dict[str, dict[int, tuple[str, ...]]] = {}  # tasks by service and slot
        self._nodes_of_service: dict[str, set[NodeInfo]] = {}
        # Tasks on nodes that are not known (yet)
        self._of_unknown_nodes: defaultdict[str, set[str]] = defaultdict(set)
        self._order: IntArray | None = None

    def sorted(self) -> list[NodeInfo]:
        """All nodes in the order of their ids."""
        return [self.infos[index] for index in self.order.tolist()]

    @property
    def order(self) -> IntArray:
        """The indexes of `infos` in the order of the nodes' ids. It breaks ties in the same way on every leader."""
        if self._order is None:
            self._order = np.array([self.nodes[id].index for id in sorted(self.nodes)], np.int64)
        return self._order

    def nodes_of_service(self, service_id: str) -> Collection[NodeInfo]:
        """List the nodes on which tasks of a service are meant to run."""
        return self._nodes_of_service.get(service_id, ())

    def observe_node(self, id: str, node: Node | None) -> None:
        """Take note of a node as it is now; None if it was removed."""
        info = self.nodes.get(id)
        (self.ranked_last.add if node is not None and is_ranked_last(node) else self.ranked_last.discard)(id)
        if node is None:
            if info is not None:
                self._remove(info)
        elif info is None:
            self._add(node)
        else:
            if _for_placement(info.node) != _for_placement(node):
                self.version += 1
            info.node = node
            self.changes.note(info.index, len(self.infos))

    def _add(self, node: Node) -> None:
        info = self.nodes[node.id] = NodeInfo(node, len(self.infos))
        self.infos.append(info)
        self.changes.note(info.index, len(self.infos))
        for task_id in self._of_unknown_nodes.pop(node.id, ()):
            self._count_reservation(info, task_id, self._reservations[task_id], 1)
        if self._order is not None:
            at = bisect(self._order, node.id, key=lambda index: self.infos[index].node.id)
            self._order = np.insert(self._order, at, info.index)
        self.version += 1

    def _remove(self, info: NodeInfo) -> None:
        id = info.node.id
        del self.nodes[id]
        for infos in [self._nodes_of_service[service_id] for service_id in info.tasks_by_service]:
            infos.discard(info)
        self._of_unknown_nodes[id].update(t for t, held in self._reservations.items() if held.node_id == id)
        last = self.infos.pop()
        if last is not info:
            last.index = info.index
            self.infos[last.index] = last
        self.changes.reset()
        self._order = None
        self.version += 1  # the explanation changes, if nothing else

    def observe_reservation(self, task_id: str, reservation: Reservation | None) -> None:
        """Take note of what a task reserves now; None if it reserves nothing."""
        before = self._reservations.get(task_id)
        if before == reservation:
            return
        if before is not None:
            del self._reservations[task_id]
            self._leave_slot(task_id, before)
            info = self.nodes.get(before.node_id)
            if info is not None:
                self._count_reservation(info, task_id, before, -1)
            else:
                self._of_unknown_nodes[before.node_id].discard(task_id)
            self.version += 1
        if reservation is not None:
            self._reservations[task_id] = reservation
            self.avoided.update(reservation.demand.away_from)
            if reservation.slot and reservation.active:
                slots = self._slots.setdefault(reservation.service_id, {})
                slots[reservation.slot] = (*slots.get(reservation.slot, ()), task_id)
            info = self.nodes.get(reservation.node_id)
            if info is not None:
                self._count_reservation(info, task_id, reservation, 1)
            else:
                self._of_unknown_nodes[reservation.node_id].add(task_id)

    @contextmanager
    def without(self, task_id: str) -> Generator[None]:
        """Leave out a task's reservation within the block. `version` is restored, so no pending task is retried."""
        reservation, version = self._reservations.get(task_id), self.version
        self.observe_reservation(task_id, None)
        try:
            yield
        finally:
            self.observe_reservation(task_id, reservation)
            self.version = version

    def _count_reservation(self, info: NodeInfo, task_id: str, reservation: Reservation, sign: int) -> None:
        info.count_reservation(task_id, reservation, sign)
        self.changes.note(info.index, len(self.infos))
        if reservation.active:
            service_id = reservation.service_id
            if service_id in info.tasks_by_service:
                self._nodes_of_service.setdefault(service_id, set()).add(info)
            elif infos := self._nodes_of_service.get(service_id):
                infos.discard(info)
                if not infos:
                    del self._nodes_of_service[service_id]

    def _leave_slot(self, task_id: str, reservation: Reservation) -> None:
        if reservation.slot and reservation.active:
            slots = self._slots[reservation.service_id]
            slots[reservation.slot] = tuple(id for id in slots[reservation.slot] if id != task_id)
            if not slots[reservation.slot]:
                del slots[reservation.slot]
            if not slots:
                del self._slots[reservation.service_id]

    def nodes_of_slots(self, service_id: str, slots: Iterable[int]) -> Counter[str]:
        """Count the tasks that some slots have already, by node. A rollout is about to replace them."""
        held = self._slots.get(service_id)
        if not held:
            return Counter()
        tasks = (task_id for slot in held.keys() & set(slots) for task_id in held[slot])
        return Counter(self._reservations[task_id].node_id for task_id in tasks)


def _for_placement(node: Node) -> object:
    return node.spec, for_planners(node.description), node.status, node.role
