"""How many more tasks of a group each node can take, as the filters say, for all nodes.

A filter is asked about a node once, and again when the node or what it runs has changed. So with 10,000 nodes, placing a
task costs a few questions, not 10,000.
"""

from collections.abc import Hashable, Sequence
from typing import NamedTuple

import numpy as np

from .change_log import BEGIN
from .filters import OF_NODE_ALONE, UNLIMITED, Filter
from .node_set import NodeInfo, NodeSet
from .spread import IntArray

SCHEDULER_CAPACITIES_KEPT = 16  # kinds of tasks for which it is known how many more each node can take


class PreparedFilter(NamedTuple):
    """A filter that applies to a group, and what the group asks of it."""

    filter: Filter
    asks: Hashable

    @property
    def of_node_alone(self) -> bool:
        """Tell whether it does not matter to the filter what tasks a node has."""
        return type(self.filter) in OF_NODE_ALONE


class Capacities:
    """The answers of some filters about every node, in the order of `NodeSet.sorted`."""

    def __init__(self, nodes: NodeSet, prepared: Sequence[PreparedFilter]) -> None:
        self._nodes = nodes
        self._log = nodes.own_changes if all(each.of_node_alone for each in prepared) else nodes.changes
        self._seen = BEGIN
        self.capacity: IntArray = np.zeros(0, np.int64)
        self.places: IntArray = self.capacity
        """The nodes that can take a task."""

    def update(self, prepared: Sequence[PreparedFilter]) -> None:
        """Ask about the nodes that have changed since the last time."""
        infos = self._nodes.sorted()
        changed, self._seen = self._log.since(self._seen)
        if changed == ():
            return
        filters = [each.filter for each in prepared]
        if changed is None:
            self.capacity = np.array([_ask(filters, info) for info in infos], np.int64)
        else:
            for place in changed:
                self.capacity[place] = _ask(filters, infos[place])
        self.places = np.flatnonzero(self.capacity)


def _ask(filters: Sequence[Filter], info: NodeInfo) -> int:
    """Return the capacity of a node."""
    capacity = UNLIMITED
    for filter in filters:
        allowed = filter.capacity(info)
        if allowed <= 0:
            return 0
        capacity = min(capacity, allowed)
    return capacity


class ServiceTasks:
    """How many active tasks of one service each node has, in the order of `NodeSet.sorted`."""

    def __init__(self, service_id: str) -> None:
        self.service_id = service_id
        self._seen = BEGIN
        self.numbers: IntArray = np.zeros(0, np.int64)

    def update(self, nodes: NodeSet) -> None:
        """Count anew on the nodes that have changed since the last time."""
        infos = nodes.sorted()
        changed, self._seen = nodes.changes.since(self._seen)
        if changed is None:
            self.numbers = np.zeros(len(infos), np.int64)
            changed = [info.place for info in nodes.nodes_of_service(self.service_id)]
        for place in changed:
            self.numbers[place] = infos[place].count_tasks(self.service_id)


class CapacityCache:
    """The capacities for the groups that were placed last."""

    def __init__(self, nodes: NodeSet) -> None:
        self._nodes = nodes
        self._known: dict[Hashable, Capacities] = {}

    def get(self, prepared: Sequence[PreparedFilter]) -> Capacities:
        """Give what these filters say now."""
        key = tuple([(type(each.filter), each.asks) for each in prepared])
        known = self._known.pop(key, None) or Capacities(self._nodes, prepared)
        known.update(prepared)
        self._known[key] = known
        if len(self._known) > SCHEDULER_CAPACITIES_KEPT:
            del self._known[next(iter(self._known))]
        return known
