"""Placement: which nodes can take tasks of a group, and in which order they get them."""

from collections.abc import Iterable, Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

import numpy as np

from .capacities import CapacityCache
from .filters import FILTERS, Filter
from .node_set import NodeInfo, NodeSet
from .preferences import Tiers
from .spread import Bins, IntArray, fill_order, spread_by_label
from .task_group import TaskGroup

RejectedNodes = Mapping[Filter, Sequence[NodeInfo]]
"""Nodes by the filter that ruled them out, in the order of the filters."""

_NONE: Mapping[str, int] = MappingProxyType({})


def reject(group: TaskGroup, nodes: Iterable[NodeInfo]) -> RejectedNodes:
    """Ask the filters about some nodes, and return those that cannot take a task of the group."""
    filters = [filter for make in FILTERS if (filter := make()).prepare(group)]
    ruled_out: dict[Filter, list[NodeInfo]] = {filter: [] for filter in filters}
    for info in nodes:
        by = next((filter for filter in filters if filter.capacity(info) <= 0), None)
        if by is not None:
            ruled_out[by].append(info)
    return {filter: infos for filter, infos in ruled_out.items() if infos}


class NodeChoice(NamedTuple):
    """The nodes that tasks get, one after another, and how many nodes could take one."""

    nodes: Sequence[NodeInfo]
    feasible: int


class Placer:
    """Chooses nodes for the tasks of one group after another."""

    def __init__(self, nodes: NodeSet) -> None:
        self._nodes = nodes
        self._capacities = CapacityCache(nodes, [make() for make in FILTERS])

    def place(self, group: TaskGroup, amount: int, replaced: Mapping[str, int] = _NONE) -> NodeChoice:
        """Choose nodes for a number of tasks.

        `replaced` is how many tasks on each node are about to be replaced by those to be placed. They still take up
        capacity, but do not count for spreading: otherwise each rollout would leave the service less even.
        """
        infos = self._nodes.sorted()
        capacities = self._capacities.get(group)
        group.ranked_last = self._nodes.ranked_last
        feasible = self._by_last_failure(np.flatnonzero(capacities), group.last_failure_ms)
        of_service, total = np.zeros(len(infos), np.int64), self._nodes.active_tasks.copy()
        for info in self._nodes.nodes_of_service(group.service.id):
            of_service[info.index] = info.count_tasks(group.service.id)
        for node_id, number in replaced.items():
            if (known := self._nodes.nodes.get(node_id)) is not None:  # else it was removed
                of_service[known.index] -= number
                total[known.index] -= number
        bins, preferences = Bins(of_service, total, capacities), group.placement.preferences
        chosen: list[NodeInfo] = []
        for tier in _split_into_tiers(infos, feasible, Tiers(group)):
            nodes = [infos[index].node for index in tier.tolist()] if preferences else ()
            tier_bins = bins.select(tier)
            given = spread_by_label(nodes, tier_bins, preferences, amount - len(chosen))
            chosen += [infos[index] for index in tier[fill_order(tier_bins, given)].tolist()]
        return NodeChoice(chosen, len(feasible))

    def _by_last_failure(self, indexes: IntArray, last_failure_ms: Mapping[str, int]) -> IntArray:
        """Sort nodes so that those where a task failed come last, the latest failure at the end.

        Spreading breaks ties by this order. So a task that failed is retried on another node, if one is as empty.
        """
        if not last_failure_ms:
            return indexes
        failed_ms = np.full(len(self._nodes.nodes), np.iinfo(np.int64).min)
        for node_id, at_ms in last_failure_ms.items():
            if (info := self._nodes.nodes.get(node_id)) is not None:
                failed_ms[info.index] = at_ms
        return indexes[np.argsort(failed_ms[indexes], kind="stable")]


def _split_into_tiers(infos: Sequence[NodeInfo], indexes: IntArray, tiers: Tiers) -> Iterable[IntArray]:
    """Split the indexes of nodes by the tiers of the preferences, the best tier first."""
    if not tiers:
        return (indexes,)  # almost always
    by_tier: dict[tuple[int, ...], list[int]] = {}
    for index in indexes.tolist():
        by_tier.setdefault(tiers.tier_of(infos[index]), []).append(index)
    return [np.array(by_tier[tier], np.int64) for tier in sorted(by_tier)]


def describe_choice(group: TaskGroup, feasible: int, nodes: int) -> str:
    """Say for people why tasks of a group got their nodes. `feasible` is how many of all `nodes` could take one."""
    if feasible == 1:
        return f"the only one of {nodes} nodes that fits" if nodes > 1 else "the only node"
    labels = ", ".join(each.spread for each in group.placement.preferences)
    where = f"all {nodes} nodes" if feasible == nodes else f"the {feasible} of {nodes} nodes that fit"
    text = f"tasks are spread {f'by {labels}' if labels else 'evenly'} over {where}"
    last = {"with a condition": group.ranked_last, "where they keep failing": group.failing_nodes}
    which = " or ".join(words for words, ids in last.items() if ids)
    return f"{text}; those {which} come last" if which else text
