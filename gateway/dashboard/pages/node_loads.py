"""Which tasks each node has, and what they reserve. Pure."""

from collections import defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from covey.model.names import node_name, place_name
from covey.model.objects import Revision, Task
from covey.model.states import TaskState
from covey.model.updates.stable_revision import stable_revision

from ...read_model import StateTables, TablesView
from .states import Tone, task_tone


@dataclass(slots=True)
class NodeLoad:
    """The tasks of a node that have not ended, and their reservations."""

    tasks: list[Task] = field(default_factory=list[Task])
    nano_cpus: int = 0
    memory_bytes: int = 0


class ShownTask(NamedTuple):
    """A task with the revision that it counts as, and a name like `web.3`, or `agent.w1` if its service is global."""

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


class CountedRevisions:
    """Says which revision a task counts as. After a scale or a new label, it is as good as a task of the new one."""

    def __init__(self, tables: StateTables, service_id: str = "") -> None:
        self._kept = tables.revision
        own = (each for each in tables.revision.values() if service_id in ("", each.service_id))
        on_trial = (each for each in tables.service.values() if each.trial is not None)
        stable = (stable_revision(TablesView(tables), each) for each in on_trial)
        self._newest = {
            (each.service_id, each.restart_generation): each
            for each in (*sorted(own, key=lambda each: each.number), *stable)
        }

    def of(self, task: Task) -> Revision:
        """Return the newest revision that would not replace a task."""
        own = self._kept.get(task.revision_id, Revision())
        return self._newest.get((own.service_id, own.restart_generation), own)


def up_to_date(tables: StateTables, current: Revision) -> int:
    """Count the tasks that run as the current revision of their service demands."""
    return sum(
        task_tone(task) == "ok"
        and tables.revision.get(task.revision_id, Revision()).restart_generation == current.restart_generation
        for task in tables.tasks_of.get(current.service_id, {}).values()
    )


def has_logs(task: Task) -> bool:
    """Tell whether the program of a task may have run."""
    state = task.status.state
    return bool(task.node_id) and state >= TaskState.STARTING and state is not TaskState.REJECTED


def shown_task(tables: StateTables, task: Task, revisions: CountedRevisions) -> ShownTask:
    """Describe a task whose revision is there."""
    return ShownTask(task, revisions.of(task), name_of_task(tables, task), task_tone(task))


def name_of_task(tables: StateTables, task: Task) -> str:
    """Name a task whose revision is there, as all pages do."""
    spec, node = tables.revision[task.revision_id].spec, tables.node.get(task.node_id)
    place = node_name(node) if node and spec.mode.kind.everywhere else place_name(spec.mode.kind, task)
    return spec.name if spec.one_off else f"{spec.name}.{place}"
