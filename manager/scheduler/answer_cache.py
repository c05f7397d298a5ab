"""Caches the results of filters and preferences for all nodes, as arrays.

Each is evaluated once for a node, and again when the node or its tasks change. So with 10,000 nodes, placing
a task costs a few calls of filters, not 10,000.
"""

from collections.abc import Callable, Hashable

import numpy as np

from .change_log import START, Cursor
from .node_set import NodeInfo, NodeSet
from .spread import IntArray

RESULTS_CACHED = 128  # arrays, each for one key, such as a filter with a requirement

_UNASKED = (START, np.zeros(0, np.int64))


class AnswerCache:
    """An LRU cache of arrays that have a number for each node."""

    def __init__(self, nodes: NodeSet) -> None:
        self._nodes = nodes
        self._cached: dict[Hashable, tuple[Cursor, IntArray]] = {}

    def get(self, question: Hashable, ask: Callable[[NodeInfo], int]) -> IntArray:
        """Return what `ask` says about each node of `NodeSet.infos`. Do not change the array: it is the cache's own.

        For the same `question`, `ask` must say the same of a node that has not changed.
        """
        infos = self._nodes.infos
        cursor, answers = self._cached.pop(question, _UNASKED)
        changed, cursor = self._nodes.changes.since(cursor)
        if changed is None:
            answers = np.array([ask(info) for info in infos], np.int64)
        else:
            if len(answers) < len(infos):  # nodes have joined, and are among the changed ones
                answers = np.resize(answers, len(infos))
            for index in changed:
                answers[index] = ask(infos[index])
        self._cached[question] = cursor, answers
        if len(self._cached) > RESULTS_CACHED:
            del self._cached[next(iter(self._cached))]
        return answers
