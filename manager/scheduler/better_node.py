"""Whether a task that runs would be strictly better off on another node, by the rules that place new tasks."""

from collections import Counter
from collections.abc import Collection

import numpy as np

from covey.model.objects import Node

from .node_set import NodeInfo, NodeSet
from .placement import Placer, Staying
from .spread import label_value
from .task_group import TaskGroup


def find_better_node(
    placer: Placer, nodes: NodeSet, group: TaskGroup, own: NodeInfo, avoided: Collection[str]
) -> Node | None:
    """Place a running task again; `nodes` must leave it out. None if it gets its `own` node, which wins ties."""
    allowed = np.ones(len(nodes.infos), np.bool_)
    allowed[[nodes.nodes[id].index for id in avoided if id in nodes.nodes]] = False
    allowed[own.index] = True
    while True:  # once more for each label at most
        chosen = placer.place(group, 1, staying=Staying(own.index, allowed)).nodes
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
