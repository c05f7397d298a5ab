"""Placement: which nodes can take tasks of a group, and in which order they get them."""

from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from operator import attrgetter
from types import MappingProxyType
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from covey.model.objects import Node, Service
from covey.model.placement.placement_rules import describe_rules
from covey.model.updates.stable_revision import current_revision

from .filters import FILTERS, UNLIMITED, Filter, ResourceFilter
from .node_set import START, Cursor, NodeInfo, NodeSet
from .preferences import PackTightly, Preference, applying_to
from .spread import Bins, IntArray, label_value, spread_by_label
from .task_group import TaskGroup

RESULTS_CACHED = 128  # arrays, each for one key, such as a filter with a requirement
_UNASKED = (START, np.zeros(0, np.int64))

RejectedNodes = Mapping[Filter, Sequence[NodeInfo]]
"""Nodes by the filter that ruled them out, in the order of the filters."""

_NONE: Mapping[str, int] = MappingProxyType({})


def reject(group: TaskGroup, nodes: Iterable[NodeInfo]) -> RejectedNodes:
    """Run the filters on some nodes, and return those that are infeasible for a task of the group."""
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


class Staying(NamedTuple):
    """For a task that runs already: its `own` node wins ties, and it may only go to the nodes that are `allowed`.

    `followers` tasks on its own node do not count against that node.
    """

    own: int
    allowed: NDArray[np.bool_]
    followers: int

    def order(self, feasible: IntArray, labels: list[IntArray]) -> tuple[IntArray, list[IntArray]]:
        """Return the allowed nodes and the ranks of labels, with those of the own node first."""
        feasible = feasible[self.allowed[feasible]]
        ranks = [np.where(each == each[self.own], -1, each) for each in labels]
        return feasible[np.argsort(feasible != self.own, kind="stable")], ranks


class AnswerCache:
    """An LRU cache of the results of filters and preferences, as arrays with a number for each node.

    Each is evaluated again only for nodes that have changed. So with 10,000 nodes, placing a task costs a few calls of
    filters, not 10,000.
    """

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


class Placer:
    """Chooses nodes for the tasks of one group after another."""

    def __init__(self, nodes: NodeSet) -> None:
        self._nodes = nodes
        self._filters = [make() for make in FILTERS]
        self._answers = AnswerCache(nodes)
        self._label_values: dict[str, int] = {}  # interned as numbers, for numpy

    def prepare(self, group: TaskGroup) -> None:
        """Give a group what its preferences need to know of the nodes and their tasks."""
        group.ranked_last = self._nodes.ranked_last
        group.is_avoided = group.service.name in self._nodes.avoided

    def place(
        self,
        group: TaskGroup,
        amount: int,
        replaced: Mapping[str, int] = _NONE,
        staying: Staying | None = None,
    ) -> NodeChoice:
        """Choose nodes for a number of tasks.

        `replaced` is how many tasks on each node are about to be replaced by those to be placed. They still take up
        capacity, but do not count for spreading: otherwise each rollout would leave the service less even.
        """
        infos, order = self._nodes.infos, self._nodes.order
        self.prepare(group)
        capacities = self._capacities(group)
        feasible = self._by_last_failure(order[capacities[order] > 0], group.last_failure_ms)
        of_service = np.zeros(len(infos), np.int64)
        total = self._answers.get("tasks", attrgetter("active_tasks")).copy()
        for info in self._nodes.nodes_of_service(group.service.id):
            of_service[info.index] = info.count_tasks(group.service.id)
        for node_id, number in replaced.items():
            if (known := self._nodes.nodes.get(node_id)) is not None:  # else it was removed
                of_service[known.index] -= number
                total[known.index] -= number
        labels = [self._label_ranks(each.spread) for each in group.placement.preferences]
        if staying is not None:
            feasible, labels = staying.order(feasible, labels)
            total[staying.own] -= staying.followers
        bins = Bins(of_service, total, capacities)
        chosen: list[NodeInfo] = []
        for tier in self._tiers(feasible, applying_to(group), staying):
            picks = spread_by_label(bins.select(tier), [each[tier] for each in labels], amount - len(chosen))
            chosen += [infos[tier[index]] for _, _, index in picks]
            if len(chosen) == amount:
                break
        return NodeChoice(chosen, len(feasible))

    def _capacities(self, group: TaskGroup) -> IntArray:
        """Return how many more tasks of a group each node can take."""
        capacities = np.full(len(self._nodes.infos), UNLIMITED, np.int64)
        for filter in self._filters:
            if not (requirement := filter.prepare(group)):
                continue
            if isinstance(filter, ResourceFilter):  # few services reserve the same, so a cache would not help
                cpus = self._answers.get("free cpus", lambda info: max(info.free_nano_cpus, 0))
                memory = self._answers.get("free memory", lambda info: max(info.free_memory_bytes, 0))
                answers = filter.capacities(cpus, memory)
            else:
                answers = self._answers.get((filter, requirement), filter.capacity)
            np.minimum(capacities, answers, out=capacities)
        return capacities

    def _label_ranks(self, spread: str) -> IntArray:
        """Return a number for each node's value of a label. The numbers sort as the values do."""
        known = self._label_values
        numbers = self._answers.get(
            ("label", spread), lambda info: known.setdefault(label_value(info.node, spread), len(known))
        )
        ranks: IntArray = np.argsort([known[value] for value in sorted(known)])
        return ranks[numbers]

    def _tiers(
        self, indexes: IntArray, preferences: Sequence[tuple[Preference, Hashable]], staying: Staying | None
    ) -> Iterator[IntArray]:
        """Split the indexes of nodes by the tiers of the preferences, the best tier first."""
        if not preferences:
            yield indexes
            return
        preference, requirement = preferences[0]
        tiers = self._answers.get((type(preference), requirement), preference.tier)[indexes]
        if staying is not None and isinstance(preference, PackTightly):
            tiers[indexes == staying.own] &= ~PackTightly.TIE_BITS
        for tier in np.unique(tiers):
            yield from self._tiers(indexes[tiers == tier], preferences[1:], staying)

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
        order: NDArray[np.intp] = np.argsort(failed_ms[indexes], kind="stable")
        return indexes[order]


def describe_choice(group: TaskGroup, feasible: int, nodes: int) -> str:
    """Tell users why tasks of a group got their nodes. `feasible` is how many of all `nodes` could take one."""
    if feasible == 1:
        return f"the only one of {nodes} nodes that fits" if nodes > 1 else "the only node"
    labels = ", ".join(each.spread for each in group.placement.preferences)
    where = f"all {nodes} nodes" if feasible == nodes else f"the {feasible} of {nodes} nodes that fit"
    text = f"tasks are spread {f'by {labels}' if labels else 'evenly'} over {where}"
    if (rules := group.placement.rules) is not None:
        text = f"of {where}, {describe_rules(rules)}"
    last = {"with a condition": group.ranked_last, "where they keep failing": group.failing_nodes}
    which = " or ".join(words for words, ids in last.items() if ids)
    return f"{text}; those {which} come last" if which else text


# --- a better node for a running task, for rebalancing ---


def _count_followers(group: TaskGroup, info: NodeInfo) -> int:
    """Count the tasks of other services on a node that go where tasks are: those with `pack` or `near`.

    If a task left for an emptier node because of them, they could follow it, and it would leave again.
    """
    count = 0
    for id, tasks in info.tasks_by_service.items():
        if id == group.service.id or (service := group.view.get(Service, id)) is None:
            continue
        rules = current_revision(group.view, service).spec.task.placement.rules
        if rules is not None and (rules.pack or rules.near):
            count += tasks
    return count


def find_better_node(
    placer: Placer, nodes: NodeSet, group: TaskGroup, own: NodeInfo, avoided: Collection[str]
) -> Node | None:
    """Place a running task again; `nodes` must leave it out. None if it gets its `own` node, which wins ties."""
    allowed = np.ones(len(nodes.infos), np.bool_)
    allowed[[nodes.nodes[id].index for id in avoided if id in nodes.nodes]] = False
    allowed[own.index] = True
    followers = _count_followers(group, own)
    while True:  # once more for each label at most
        chosen = placer.place(group, 1, staying=Staying(own.index, allowed, followers)).nodes
        if not chosen or chosen[0] is own:
            return None
        label = _label_not_improved(nodes, group, own.node, chosen[0].node)
        if not label:
            return chosen[0].node
        value = label_value(own.node, label)
        allowed &= np.array([label_value(info.node, label) == value for info in nodes.infos])


def _label_not_improved(nodes: NodeSet, group: TaskGroup, own: Node, other: Node) -> str:
    """Name a spread label whose value the move would change without making the spread more even; empty if none.

    `Placer` counts only the tasks on feasible nodes. By that count alone, tasks would oscillate between nodes.
    """
    infos, service_id = list(nodes.nodes_of_service(group.service.id)), group.service.id
    for label in (each.spread for each in group.placement.preferences):
        here, there = label_value(own, label), label_value(other, label)
        if here != there:
            tasks = Counter[str]()
            for info in infos:
                tasks[label_value(info.node, label)] += info.count_tasks(service_id)
            return "" if tasks[there] < tasks[here] else label
        infos = [info for info in infos if label_value(info.node, label) == here]
    return ""
