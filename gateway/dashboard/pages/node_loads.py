"""Which tasks each node has, and what they reserve. Pure."""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from covey.model.names import node_name, place_name
from covey.model.objects import Revision, Task
from covey.model.states import NodeState

from ...read_model import StateTables
from .states import Tone, task_tone


@dataclass(slots=True)
class NodeLoad:
    """The tasks of a node that have not ended, and their reservations."""

    tasks: list[Task] = field(default_factory=list[Task])
    nano_cpus: int = 0
    memory_bytes: int = 0


class ClusterLoad(NamedTuple):
    """What the ready nodes have together, and what is reserved of it."""

    nano_cpus: int
    all_nano_cpus: int
    memory_bytes: int
    all_memory_bytes: int


class ShownTask(NamedTuple):
    """A task with its revision, and a name like `web.3`, or `agent.w1` if its service is global."""

    task: Task
    revision: Revision
    name: str
    tone: Tone


def node_loads(tables: StateTables) -> defaultdict[str, NodeLoad]:
    """Return the load of each node by its id. Tasks without a node are under the empty id."""
    loads = defaultdict[str, NodeLoad](NodeLoad)
    for task in tables.task.values():
        if not task.status.state.terminal and (revision := tables.revision.get(task.revision_id)) is not None:
            load, reserved = loads[task.node_id], revision.spec.task.resources.reservations
            load.tasks.append(task)
            load.nano_cpus += reserved.nano_cpus
            load.memory_bytes += reserved.memory_bytes
    return loads


def total_load(tables: StateTables, loads: Mapping[str, NodeLoad]) -> ClusterLoad:
    """Add up the nodes that are ready."""
    ready = [node for node in tables.node.values() if node.status.state is NodeState.READY]
    used = [loads[node.id] for node in ready if node.id in loads]
    return ClusterLoad(
        sum(each.nano_cpus for each in used),
        sum(node.description.resources.nano_cpus for node in ready),
        sum(each.memory_bytes for each in used),
        sum(node.description.resources.memory_bytes for node in ready),
    )


def shown_task(tables: StateTables, task: Task) -> ShownTask:
    """Name a task whose revision is there."""
    revision = tables.revision[task.revision_id]
    spec, node = revision.spec, tables.node.get(task.node_id)
    place = node_name(node) if node and spec.mode.kind.everywhere else place_name(spec.mode.kind, task)
    return ShownTask(task, revision, spec.name if spec.one_off else f"{spec.name}.{place}", task_tone(task))
