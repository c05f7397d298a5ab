"""How many more tasks of a group each node can take, as the filters say, for all nodes.

A filter is asked about a node once, and again when the node or what it runs has changed. So with 10,000 nodes, placing a
task costs a few calls of filters, not 10,000.
"""

from collections.abc import Hashable, Sequence

import numpy as np

from .change_log import START, Cursor
from .filters import UNLIMITED, Filter
from .node_set import NodeSet
from .spread import IntArray
from .task_group import TaskGroup

SCHEDULER_CAPACITIES_KEPT = 64  # pairs of a filter and a requirement for which the answers are cached


class CapacityCache:
    """What each filter says about all nodes, for the requirements that were used last (an LRU cache)."""

    def __init__(self, nodes: NodeSet, filters: Sequence[Filter]) -> None:
        self._nodes = nodes
        self._filters = filters
        self._cached: dict[tuple[Filter, Hashable], tuple[Cursor, IntArray]] = {}

    def get(self, group: TaskGroup) -> IntArray:
        """Return how many more tasks of a group each node of `NodeSet.sorted` can take."""
        capacities = np.full(len(self._nodes.sorted()), UNLIMITED, np.int64)
        for filter in self._filters:
            if requirement := filter.prepare(group):
                capacities = np.minimum(capacities, self._answers(filter, requirement))
        return capacities

    def _answers(self, filter: Filter, requirement: Hashable) -> IntArray:
        """Return what a prepared filter says about each node. It is only asked about those that have changed."""
        infos = self._nodes.sorted()
        cursor, answers = self._cached.pop((filter, requirement), (START, np.zeros(0, np.int64)))
        changed, cursor = self._nodes.changes.since(cursor)
        if changed is None:
            answers = np.array([filter.capacity(info) for info in infos], np.int64)
        else:
            for index in changed:
                answers[index] = filter.capacity(infos[index])
        self._cached[filter, requirement] = cursor, answers
        if len(self._cached) > SCHEDULER_CAPACITIES_KEPT:
            del self._cached[next(iter(self._cached))]
        return answers
