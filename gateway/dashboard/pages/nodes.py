"""The list of nodes, and one node. Pure."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from covey.errors import NotFound
from covey.model.conditions import in_effect
from covey.model.names import node_name
from covey.model.objects import Node
from covey.model.states import Availability
from covey.wording.nodes import availability_text, expired_warnings, manager_status, manager_word
from covey.wording.tasks import state_text
from covey.wording.text import enum_text

from ..page import Html, Visit
from .node_loads import NodeLoad, node_loads, shown_task
from .states import Standing, by_name, current_failures, detail_of, node_standing, ordered_nodes


class ShownNode(NamedTuple):
    """A node in the words of `covey node ls`. `conditions` are their kinds."""

    node: Node
    standing: Standing
    availability: str
    manager: str
    conditions: Sequence[str]
    load: NodeLoad


def _shown_nodes(visit: Visit, wanted: Sequence[Node]) -> Iterator[ShownNode]:
    loads, kinds = node_loads(visit.tables), dict[str, set[str]]()
    managers = {each.node_id: manager_word(each) for each in visit.status.managers}
    for each in in_effect(visit.tables.node.values()):
        kinds.setdefault(each.node.id, set()).add(each.condition.kind)
    for item in wanted:
        load, is_drained = loads[item.id], item.spec.availability is Availability.DRAIN
        availability = availability_text(item, {item.id: len(load.tasks) * is_drained})
        conditions = sorted(kinds.get(item.id, ()))
        standing = node_standing(item, kinds)
        yield ShownNode(item, standing, availability, manager_status(item, managers), conditions, load)


def nodes(visit: Visit) -> Html:
    """List the nodes."""

    def is_wanted(shown: ShownNode) -> bool:
        item = shown.node
        labels = (f"{key}={value}" for key, value in item.spec.labels.items())
        words = (node_name(item), item.status.address, enum_text(item.role), shown.standing.word)
        return visit.wants(*words, *shown.conditions, *labels)

    found = list(filter(is_wanted, _shown_nodes(visit, ordered_nodes(visit.tables))))
    return Html("nodes.html", paged=visit.paged(found))


def node(visit: Visit) -> Html:
    """Show a node with its conditions and tasks. Of tasks that have ended, only failures that are current."""
    tables = visit.tables
    item = tables.node.get(visit.match["id"])
    if item is None:
        raise NotFound(f"there is no node with the id {visit.match['id']!r}; it may have been removed")
    (shown,) = _shown_nodes(visit, [item])
    ended = {t.service_id for t in tables.task.values() if t.node_id == item.id and t.status.state.terminal}
    failures = [
        task
        for id in ended & tables.service.keys()
        for task in current_failures(tables, detail_of(tables, tables.service[id]), visit.now_ns)
        if task.node_id == item.id and task.revision_id in tables.revision
    ]
    tasks = [shown_task(tables, task) for task in (*shown.load.tasks, *failures)]
    tasks.sort(key=lambda each: (by_name(each.name), each.task.meta.created_at_ns))
    return Html(
        "node.html",
        shown=shown,
        conditions=[each for each in in_effect(tables.node.values()) if item in (each.node, each.peer)],
        expired=expired_warnings([item], visit.now_ns),
        paged=visit.paged(tasks),
        state_text=state_text,
    )
