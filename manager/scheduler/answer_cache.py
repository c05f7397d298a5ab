"""What filters and preferences say about all nodes, as arrays.

A question is asked about a node once, and again when the node or what it runs has changed. So with 10,000 nodes, placing
a task costs a few calls of filters, not 10,000.
"""

from collections.abc import Callable, Hashable

import numpy as np

from .change_log import START, Cursor
from .node_set import NodeInfo, NodeSet
from .spread import IntArray

SCHEDULER_QUESTIONS_KEPT = 128  # such as a filter with a requirement, for which the answers are cached

_UNASKED = (START, np.zeros(0, np.int64))


class AnswerCache:
    """A number for each node, for the questions that were asked last (an LRU cache)."""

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
        if len(self._cached) > SCHEDULER_QUESTIONS_KEPT:
            del self._cached[next(iter(self._cached))]
        return answers
