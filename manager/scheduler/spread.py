"""Spreading a number of tasks over nodes: evenly, or evenly over the values of a label first.

Each task goes to the node with the fewest tasks of its service, then with the fewest in all. So ten tasks can only go to
the ten emptiest nodes. numpy finds those in one pass, which takes a millisecond for 100,000 nodes; a heap does the rest.
"""

from collections import Counter
from collections.abc import Sequence
from heapq import heapify, heappop, heapreplace
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from covey.model.objects import Node

IntArray = NDArray[np.int64]
Pick = tuple[int, int, int]
"""A bin that gets a task: how many of the service it has by then, how many in all, and its index."""


class Bins(NamedTuple):
    """What tasks are spread over, one number for each: nodes, or all nodes with one value of a label."""

    tasks: IntArray
    """Tasks of the service that are there already."""
    total: IntArray
    """Tasks of all services."""
    capacity: IntArray
    """How many more tasks of the service there is room for; at least one."""

    def select(self, indexes: IntArray) -> "Bins":
        """Return the bins with these indexes."""
        return Bins(self.tasks[indexes], self.total[indexes], self.capacity[indexes])


def spread_by_label(bins: Bins, labels: Sequence[IntArray], amount: int) -> list[Pick]:
    """Choose a bin for each task, the emptiest first.

    Tasks are spread over the values of the first label, then within each over those of the next one, and in the end
    over nodes. Each of `labels` has a number for the value of each bin; the lowest wins ties.
    """
    if not labels:
        return spread_evenly(bins, amount)
    values, value_of_bin = np.unique(labels[0], return_inverse=True)
    shares = Counter(
        value for _, _, value in spread_evenly(_combined(bins, value_of_bin, len(values)), amount)
    )
    picks: list[Pick] = []
    for value, share in shares.items():
        indexes = np.flatnonzero(value_of_bin == value)
        inside = spread_by_label(bins.select(indexes), [each[indexes] for each in labels[1:]], share)
        picks += [(tasks, total, int(indexes[index])) for tasks, total, index in inside]
    return sorted(picks)


def _combined(bins: Bins, into: IntArray, count: int) -> Bins:
    """Add bins up into `count` larger ones. `into` has, for each bin, the index of the larger one."""
    combined = Bins(*(np.zeros(count, np.int64) for _ in bins))
    for sums, numbers in zip(combined, bins, strict=True):
        np.add.at(sums, into, numbers)
    return combined


def label_value(node: Node, spread: str) -> str:
    """Return the value of the label that a preference names; "" if the node lacks it."""
    for prefix, labels in (
        ("node.labels.", node.spec.labels),
        ("engine.labels.", node.description.engine_labels),
    ):
        if spread.lower().startswith(prefix):
            return labels.get(spread[len(prefix) :], "")
    return ""  # the API accepts no other key


def spread_evenly(bins: Bins, amount: int) -> list[Pick]:
    """Choose a bin for each task, so that all end up with as equal a number as their capacity allows.

    There are fewer than `amount` only if there is no more capacity. The lower index wins ties.
    """
    indexes = _emptiest(bins, amount)
    tasks, total, capacity = (numbers[indexes].tolist() for numbers in bins)
    heap: list[tuple[int, int, int, int]] = list(zip(tasks, total, indexes.tolist(), capacity, strict=True))
    heapify(heap)
    picks: list[Pick] = []
    while heap and len(picks) < amount:
        of_service, of_all, index, room = heap[0]
        picks.append((of_service, of_all, index))
        if room > 1:
            heapreplace(heap, (of_service + 1, of_all + 1, index, room - 1))
        else:
            heappop(heap)
    return picks


def _emptiest(bins: Bins, most: int) -> IntArray:
    """Return the indexes of the `most` emptiest bins, in any order."""
    count = len(bins.tasks)
    indexes = np.arange(count)
    if count <= most:
        return indexes
    ranks = (bins.tasks * (bins.total.max() + 1) + bins.total) * count + indexes
    return np.partition(ranks, most)[:most] % count
