"""The map: nodes with their tasks, on which one watches a rollout or a failover."""

# shell: asks the nodes that it shows how full they are

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from covey import limits
from covey.model.names import node_name
from covey.model.nodes.conditions import in_effect
from covey.model.objects import Node, Task
from covey.wording.nodes import manager_word

from ..page import Html, Visit
from .node_loads import CountedRevisions, ShownTask, node_loads, shown_task
from .states import (
    TONES,
    ShownService,
    Standing,
    by_name,
    current_failures,
    node_standing,
    ordered_nodes,
    shown_services,
    task_tone,
)

_FILTERS = 12


class MapBox(NamedTuple):
    """A node, or without one the tasks that have none. `more` counts the tasks that are left out."""

    node: Node | None
    standing: Standing
    tasks: Sequence[ShownTask]
    more: int


async def cluster_map(visit: Visit) -> Html:
    """Show all tasks, or those of `service`. If there are more nodes than fit, those with trouble come first."""
    tables, chosen = visit.tables, visit.query.get("service", "")
    services, loads, counted = (
        shown_services(tables, visit.now_ns),
        node_loads(tables),
        CountedRevisions(tables),
    )
    tasks = {id: load.tasks for id, load in loads.items()}
    for service in (each for each in services if each.failure is not None):
        for task in current_failures(tables, service.detail, visit.now_ns):
            tasks.setdefault(task.node_id, []).append(task)
    if chosen:
        ids = {id for id, each in tables.service.items() if each.name == chosen}
        tasks = {node: [task for task in own if task.service_id in ids] for node, own in tasks.items()}

    impaired = {each.node.id for each in in_effect(tables.node.values())}
    nodes = [
        node for node in ordered_nodes(tables) if visit.wants(node_name(node), *node.spec.labels.values())
    ]
    standings = {node.id: node_standing(node, impaired) for node in nodes}
    cells = list[tuple[Node, str]]()
    if len(nodes) > limits.dashboard_map_nodes:
        nodes = [node for node in nodes if not chosen or tasks.get(node.id)]
        tones = {node.id: _worst(standings[node.id], tasks.get(node.id, ())) for node in nodes}
        cells = [(node, tones[node.id]) for node in nodes[: limits.dashboard_map_cells]]
        nodes.sort(key=lambda node: tones[node.id] not in ("bad", "warn"))

    def box(node: Node | None, standing: Standing) -> MapBox:
        id = node.id if node else ""
        shown, more = _first_tasks(visit, tasks.get(id, ()), counted)
        return MapBox(node, standing, shown, more)

    paged = visit.paged(nodes, limits.dashboard_map_nodes)
    homeless = [box(None, Standing("warn", "Pending"))] if tasks.get("") else []
    return Html(
        "map.html",
        boxes=[*(box(node, standings[node.id]) for node in paged.rows), *homeless],
        paged=paged,
        cells=cells,
        chosen=chosen,
        service=next((each for each in services if each.detail.service.name == chosen), None),
        filters=_filters(visit, services, chosen),
        services=len(services),
        revisions=_revisions(counted, (task for own in tasks.values() for task in own)) if chosen else [],
        managers={each.node_id: manager_word(each) for each in visit.status.managers},
        uses=await visit.readings.use(visit.client, paged.rows),  # last: the tables change meanwhile
    )


def _worst(node: Standing, tasks: Iterable[Task]) -> str:
    return min((node.tone, *(tone for tone in map(task_tone, tasks) if tone != "idle")), key=TONES.index)


def _first_tasks(
    visit: Visit, tasks: Sequence[Task], counted: CountedRevisions
) -> tuple[list[ShownTask], int]:
    """Choose the tasks that a box shows, those that do not just run first, and order them by name."""
    known = [task for task in tasks if task.revision_id in visit.tables.revision]
    first = sorted(known, key=lambda task: (task_tone(task) == "ok", task.id))[: limits.dashboard_map_tasks]
    shown = [shown_task(visit.tables, task, counted) for task in first]
    shown.sort(key=lambda each: (by_name(each.name), each.task.meta.created_at_ns))
    return shown, len(known) - len(first)


def _filters(visit: Visit, services: Sequence[ShownService], chosen: str) -> list[ShownService]:
    """Choose the services to offer: the chosen one, those in which something happens, and then those that run."""

    def rank(each: ShownService) -> tuple[bool, int, bool]:
        return each.detail.service.name != chosen, TONES.index(each.standing.tone), not each.detail.running

    most = limits.dashboard_page_rows if visit.query.get("services") == "all" else _FILTERS
    return sorted(sorted(services, key=rank)[:most], key=lambda each: by_name(each.detail.service.name))


def _revisions(counted: CountedRevisions, tasks: Iterable[Task]) -> list[tuple[int, int]]:
    """Count the running tasks of each revision, by its number."""
    return sorted(Counter(counted.of(task).number for task in tasks if task_tone(task) == "ok").items())
