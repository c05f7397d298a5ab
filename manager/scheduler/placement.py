"""Placement: which nodes can take tasks of a group, and in which order they get them."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from heapq import heappop, heapreplace
from types import MappingProxyType
from typing import NamedTuple

import numpy as np

from .capacities import CapacityCache, PreparedFilter, ServiceTasks
from .filters import FILTERS, Filter
from .node_set import NodeInfo, NodeSet
from .preferences import Tiers
from .spread import Bins, IntArray, fill_order, spread_by_label
from .task_group import TaskGroup

NODES_TRIED_PER_TASK = 16  # for a task that is placed alone; then all nodes are asked

RejectedNodes = Mapping[Filter, Sequence[NodeInfo]]
"""Nodes by the filter that ruled them out, in the order of the filters."""

_NONE: Mapping[str, int] = MappingProxyType({})


def _make_filters() -> list[Filter]:
    return [make() for make in FILTERS]


def _prepare(filters: Iterable[Filter], group: TaskGroup) -> list[PreparedFilter]:
    """Prepare filters for a group, and list those that apply to it."""
    return [PreparedFilter(filter, asks) for filter in filters if (asks := filter.prepare(group))]


def reject(group: TaskGroup, nodes: Iterable[NodeInfo]) -> RejectedNodes:
    """Ask the filters about some nodes, and return those that cannot take a task of the group."""
    filters = [each.filter for each in _prepare(_make_filters(), group)]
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
        self._filters = _make_filters()  # prepared anew for each group
        self._last: TaskGroup | None = None  # for which they are prepared
        self._prepared: list[PreparedFilter] = []
        self._capacities = CapacityCache(nodes)
        self._service_tasks = ServiceTasks("")  # of the last service, as a large one is placed in many passes

    def place_each(self, group: TaskGroup, service_ids: Sequence[str]) -> list[NodeInfo]:
        """Choose nodes for one task of each service: the emptiest that have none of it. Spreading would choose them, too.

        `group` is that of the first service, and the others ask for the same. Returns nothing if they have tasks already,
        and fewer nodes if there are no more, or too many had to be asked to find one.
        """
        infos = self._nodes.sorted()
        taken, amount = self._nodes.nodes_of_service(group.service.id), len(service_ids)
        if len(taken) >= len(infos) or group.placement.preferences:
            return []
        if amount > 1 and (
            group.placement.max_replicas_per_node or any(map(self._nodes.nodes_of_service, service_ids))
        ):
            return []
        prepared, tiers = self._prepare(group), Tiers(group)
        # What tasks reserve differs from service to service, so those filters are only asked about the best nodes.
        known = self._capacities.get([each for each in prepared if each.of_node_alone])
        others = [each.filter for each in prepared if not each.of_node_alone]
        places = known.places
        if taken:
            places = places[np.isin(places, [info.place for info in taken], invert=True)]
        emptiest, chosen, given = self._emptiest(places, amount), list[NodeInfo](), Counter[NodeInfo]()
        while emptiest and len(chosen) < amount:
            rank, place = emptiest[0]
            info = infos[place]
            fits = not others or all(filter.capacity(info) > given[info] for filter in others)
            if fits and tiers.is_first_choice(info):
                chosen.append(info)
                given[info] += 1
                heapreplace(emptiest, (self._nodes.next_rank(rank, len(chosen)), place))
            else:
                heappop(emptiest)
        return chosen

    def _emptiest(self, places: IntArray, amount: int) -> list[tuple[int, int]]:
        """Give a heap of the nodes that come first for so many tasks, and some more, as not all of them may fit."""
        ranks, enough = self._nodes.ranks[places], amount + NODES_TRIED_PER_TASK
        if enough < len(ranks):
            first = ranks.argpartition(enough)[:enough]
            ranks, places = ranks[first], places[first]
        return sorted(zip(ranks.tolist(), places.tolist(), strict=True))

    def _prepare(self, group: TaskGroup) -> list[PreparedFilter]:
        """Prepare the filters for a group, unless the last one asked for the same, as many small services do."""
        if self._last is None or not group.asks_like(self._last):
            self._prepared = _prepare(self._filters, group)
        self._last = group
        return self._prepared

    def place(self, group: TaskGroup, amount: int, replaced: Mapping[str, int] = _NONE) -> NodeChoice:
        """Choose nodes for a number of tasks.

        `replaced` is how many tasks on each node are about to be replaced by those to be placed. They still take up
        capacity, but do not count for spreading: otherwise each rollout would leave the service less even.
        """
        infos = self._nodes.sorted()
        known = self._capacities.get(self._prepare(group))
        places = known.places
        if self._service_tasks.service_id != group.service.id:
            self._service_tasks = ServiceTasks(group.service.id)
        self._service_tasks.update(self._nodes)
        less = np.zeros(len(infos), np.int64)
        for node_id, number in replaced.items():
            if (info := self._nodes.nodes.get(node_id)) is not None:  # else it was removed
                less[info.place] = number
        bins = Bins(self._service_tasks.numbers - less, self._nodes.totals - less, known.capacity).select(
            places
        )
        order = _order(infos, places, bins, group, amount)
        return NodeChoice([infos[place] for place in places[order].tolist()], len(places))


def _order(
    infos: Sequence[NodeInfo], places: IntArray, bins: Bins, group: TaskGroup, amount: int
) -> IntArray:
    """List the nodes at some places in the order in which they get a task.

    That is tier by tier, and within a tier the emptiest first.
    """
    preferences = group.placement.preferences
    order = np.zeros(0, np.int64)
    for inside in _sort_into_tiers(infos, places, Tiers(group)):
        nodes = [infos[place].node for place in places[inside].tolist()] if preferences else ()
        tier = bins.select(inside)
        given = spread_by_label(nodes, tier, preferences, amount - len(order))
        order = np.concatenate((order, inside[fill_order(tier, given)]))
    return order


def _sort_into_tiers(infos: Sequence[NodeInfo], places: IntArray, tiers: Tiers) -> Iterable[IntArray]:
    if not tiers:
        return (np.arange(len(places)),)  # almost always
    by_tier: dict[tuple[int, ...], list[int]] = {}
    for index, place in enumerate(places.tolist()):
        by_tier.setdefault(tiers.tier_of(infos[place]), []).append(index)
    return [np.array(by_tier[tier], np.int64) for tier in sorted(by_tier)]


def describe_choice(group: TaskGroup, feasible: int, nodes: int) -> str:
    """Say for people why tasks of a group got their nodes. `feasible` is how many of all `nodes` could take one."""
    if feasible == 1:
        return f"the only one of {nodes} nodes that fits" if nodes > 1 else "the only node"
    labels = ", ".join(each.spread for each in group.placement.preferences)
    where = f"all {nodes} nodes" if feasible == nodes else f"the {feasible} of {nodes} nodes that fit"
    text = f"tasks are spread {f'by {labels}' if labels else 'evenly'} over {where}"
    return f"{text}; those where they keep failing come last" if group.failing_nodes else text
