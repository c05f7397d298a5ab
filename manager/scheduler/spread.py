"""Spreading a number of tasks over nodes: evenly, or evenly over the values of a label first.

`spread_evenly` finds the level up to which every node can be filled, fills all to it, and gives what is left, one task
each, to the least loaded nodes at that level. It needs a few passes over the nodes, however many tasks there are, done
by numpy: 100,000 nodes take milliseconds.
"""

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from covey.model.objects import Node
from covey.model.specs import SpreadPreference

IntArray = NDArray[np.int64]


class Bins(NamedTuple):
    """What tasks are spread over, one number for each: nodes, or all nodes with one value of a label."""

    tasks: IntArray
    """Tasks of the service that are there already."""
    total: IntArray
    """Tasks of all services."""
    capacity: IntArray
    """How many more tasks of the service there is room for."""

    def select(self, indexes: IntArray) -> "Bins":
        """Give some of them."""
        return Bins(self.tasks[indexes], self.total[indexes], self.capacity[indexes])


def spread_by_label(
    nodes: Sequence[Node], bins: Bins, preferences: Sequence[SpreadPreference], amount: int
) -> IntArray:
    """Say how many tasks each node gets.

    They are spread over the values of the first preference's label, then within each over those of the next one, and in
    the end over nodes. A node without the label has the value "".
    """
    if not preferences:
        return spread_evenly(bins, amount)
    labels = [_label_value(node, preferences[0].spread) for node in nodes]
    bin_of_value = {value: number for number, value in enumerate(sorted(set(labels)))}
    bin_of_node = np.array([bin_of_value[value] for value in labels], np.int64)
    given = np.zeros(len(nodes), np.int64)
    shares = spread_evenly(_combined(bins, bin_of_node, len(bin_of_value)), amount)
    for number, share in enumerate(shares.tolist()):
        if share:
            indexes = np.flatnonzero(bin_of_node == number)
            inside = [nodes[index] for index in indexes.tolist()]
            given[indexes] = spread_by_label(inside, bins.select(indexes), preferences[1:], share)
    return given


def _combined(bins: Bins, into: IntArray, count: int) -> Bins:
    """Add bins up into `count` larger ones. `into` has, for each bin, the index of the larger one."""
    combined = Bins(*(np.zeros(count, np.int64) for _ in bins))
    for sums, numbers in zip(combined, bins, strict=True):
        np.add.at(sums, into, numbers)
    return combined


def _label_value(node: Node, spread: str) -> str:
    for prefix, labels in (
        ("node.labels.", node.spec.labels),
        ("engine.labels.", node.description.engine_labels),
    ):
        if spread.lower().startswith(prefix):
            return labels.get(spread[len(prefix) :], "")
    return ""  # the API accepts no other key


def spread_evenly(bins: Bins, amount: int) -> IntArray:
    """Say how many tasks each bin gets, so that all end up with as equal a number as their capacity allows.

    The sum is less than `amount` only if there is no more capacity. Of two equal bins the first one is served first.
    """
    tasks, total, capacity = bins
    amount = min(amount, int(capacity.sum()))
    if amount <= 0:
        return np.zeros(len(tasks), np.int64)
    with_room = tasks[capacity > 0]
    low = int(with_room.min())  # filling to this level takes nothing
    high = int(with_room.max()) + amount + 1  # filling to this level takes too much
    step = 1
    while high - low > 1:
        middle = min((low + high) // 2, low + step)  # the level is usually near `low`, so look there first
        step *= 2
        if int(_given_at_level(bins, middle).sum()) <= amount:
            low = middle
        else:
            high = middle
    given = _given_at_level(bins, low)
    if left := amount - int(given.sum()):
        at_level = np.flatnonzero((tasks <= low) & (given < capacity))
        emptiest = np.argsort((total + given)[at_level], kind="stable")[:left]
        given[at_level[emptiest]] += 1
    assert int(given.sum()) == amount, "everything that has capacity is used"
    return given


def _given_at_level(bins: Bins, level: int) -> IntArray:
    return np.minimum(bins.capacity, np.maximum(level - bins.tasks, 0))


def fill_order(bins: Bins, given: IntArray) -> IntArray:
    """List the bins once for each task they get, in the order in which they would get them one by one."""
    index = np.repeat(np.arange(len(given)), given)
    nth = np.arange(len(index)) - np.repeat(np.cumsum(given) - given, given)
    return index[np.lexsort((index, bins.total[index] + nth, bins.tasks[index] + nth))]
