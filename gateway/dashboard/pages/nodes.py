"""The list of nodes, and one node: how full they are, and what fills them."""

# shell: asks nodes what they use

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from covey import limits
from covey.client.usage import TaskUsage
from covey.errors import NotFound
from covey.model.names import node_name
from covey.model.nodes.conditions import in_effect
from covey.model.objects import Node
from covey.model.states import Availability
from covey.v1.images_pb2 import DiskUsage
from covey.wording.nodes import availability_text, expired_warnings, manager_status, manager_word
from covey.wording.text import enum_text

from ..node_readings import MeasuredDisk
from ..node_use import NodeUse
from ..page import Html, Visit
from .node_loads import CountedRevisions, NodeLoad, ShownTask, node_loads, shown_task
from .service_view import state_word
from .states import TONES, Standing, by_name, current_failures, detail_of, node_standing, ordered_nodes

_RESOURCES = ("cpu", "memory", "disk")


class ShownNode(NamedTuple):
    """A node in the words of `covey node ls`. `conditions` are their kinds."""

    node: Node
    standing: Standing
    availability: str
    manager: str
    conditions: Sequence[str]
    load: NodeLoad


class NodeTaskRow(NamedTuple):
    """A task of a node. `disk_bytes` are its own files, its logs and its volumes; None if they are not measured."""

    shown: ShownTask
    state: str
    usage: TaskUsage | None
    disk_bytes: int | None


def _shown_nodes(visit: Visit, wanted: Sequence[Node]) -> Iterator[ShownNode]:
    loads, kinds = node_loads(visit.tables), dict[str, set[str]]()
    managers = {each.node_id: manager_word(each) for each in visit.status.managers}
    for each in in_effect(visit.tables.node.values()):
        kinds.setdefault(each.node.id, set()).add(each.condition.kind)
    for item in wanted:
        load, is_drained = loads[item.id], item.spec.availability is Availability.DRAIN
        availability = availability_text(item, {item.id: len(load.tasks) if is_drained else 0})
        conditions = sorted(kinds.get(item.id, ()))
        standing = node_standing(item, kinds)
        yield ShownNode(item, standing, availability, manager_status(item, managers), conditions, load)


async def nodes(visit: Visit) -> Html:
    """List the nodes. Only those on this page are asked how full they are, unless the list is sorted by that."""

    def is_wanted(shown: ShownNode) -> bool:
        item = shown.node
        labels = (f"{key}={value}" for key, value in item.spec.labels.items())
        words = (node_name(item), item.status.address, enum_text(item.role), shown.standing.word)
        return visit.wants(*words, *shown.conditions, *labels)

    found = list(filter(is_wanted, _shown_nodes(visit, ordered_nodes(visit.tables))))
    is_by_use = visit.query.get("sort", "").removeprefix("-") in _RESOURCES
    uses = await visit.readings.use(visit.client, (each.node for each in found)) if is_by_use else {}
    ordered = visit.ordered(
        found,
        name=lambda each: by_name(node_name(each.node)),
        state=lambda each: TONES.index(each.standing.tone),
        tasks=lambda each: len(each.load.tasks),
        cpu=lambda each: uses.get(each.node.id, NodeUse()).percent("cpu"),
        memory=lambda each: uses.get(each.node.id, NodeUse()).percent("memory"),
        disk=lambda each: uses.get(each.node.id, NodeUse()).percent("disk"),
    )
    paged = visit.paged(ordered)
    if not is_by_use:
        uses = await visit.readings.use(visit.client, (each.node for each in paged.rows))
    return Html("nodes.html", paged=paged, uses=uses)


async def node(visit: Visit) -> Html:
    """Show a node with its conditions and tasks. Its disk is measured only when the page is opened."""
    item = visited_node(visit)
    if not visit.memory.get("measured"):
        visit.memory["measured"] = True
        await visit.readings.measure_disks(visit.client, [item], visit.now_ns)
    use = (await visit.readings.use(visit.client, [item], tasks=True)).get(item.id, NodeUse())
    item, disk = visited_node(visit), visit.readings.disks.get(item.id)
    (shown,) = _shown_nodes(visit, [item])
    sizes = _task_sizes(disk.usage) if disk and disk.usage else {}
    rows = [
        NodeTaskRow(each, state_word(visit.tables, each.task), use.tasks.get(id), sizes.get(id))
        for each in _tasks(visit, shown)
        if (id := each.task.id)
    ]
    ordered = visit.ordered(
        rows,
        name=lambda each: by_name(each.shown.name),
        state=lambda each: TONES.index(each.shown.tone),
        since=lambda each: -each.shown.task.status.at_ns,
        cpu=lambda each: each.usage and each.usage.cpu_percent,
        memory=lambda each: each.usage and each.usage.memory_bytes,
        disk=lambda each: each.disk_bytes,
    )
    return Html(
        "node.html",
        shown=shown,
        use=use,
        of_tasks=(
            sum(each.cpu_percent for each in use.tasks.values()) / 100,
            sum(each.memory_bytes for each in use.tasks.values()),
        ),
        disk=disk,
        volumes=_largest_volumes(disk),
        conditions=[each for each in in_effect(visit.tables.node.values()) if item in (each.node, each.peer)],
        expired=expired_warnings([item], visit.now_ns),
        paged=visit.paged(ordered),
    )


def visited_node(visit: Visit) -> Node:
    """Return the node that the address names."""
    if (item := visit.tables.node.get(visit.match["id"])) is None:
        raise NotFound(f"there is no node with the id {visit.match['id']!r}; it may have been removed")
    return item


def _tasks(visit: Visit, shown: ShownNode) -> list[ShownTask]:
    """List the tasks of a node. Of those that have ended, only failures that are current."""
    tables, node_id, counted = visit.tables, shown.node.id, CountedRevisions(visit.tables)
    ended = {t.service_id for t in tables.task.values() if t.node_id == node_id and t.status.state.terminal}
    failures = [
        task
        for id in ended & tables.service.keys()
        for task in current_failures(tables, detail_of(tables, tables.service[id]), visit.now_ns)
        if task.node_id == node_id and task.revision_id in tables.revision
    ]
    tasks = [shown_task(tables, task, counted) for task in (*shown.load.tasks, *failures)]
    return sorted(tasks, key=lambda each: (by_name(each.name), each.task.meta.created_at_ns))


def _task_sizes(usage: DiskUsage) -> Mapping[str, int]:
    """A volume counts for each task that has it and has not ended."""
    sizes = dict(usage.task_bytes)
    for volume in usage.measured_volumes:
        for user in (each for each in volume.users if not each.ended):
            sizes[user.task_id] = sizes.get(user.task_id, 0) + max(volume.bytes, 0)
    return sizes


def _largest_volumes(disk: MeasuredDisk | None) -> list[tuple[str, int, list[str]]]:
    """Return the name, the size and the tasks of each. One without tasks fills the disk too."""
    volumes = sorted(disk.usage.measured_volumes if disk and disk.usage else (), key=lambda each: -each.bytes)
    return [
        (each.name, each.bytes, sorted({user.task_name for user in each.users if not user.ended}))
        for each in volumes[: limits.dashboard_overview_services]
        if each.bytes >= 0
    ]
