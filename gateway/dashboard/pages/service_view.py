"""One service as all of its pages need it: its state, and which of its tasks count now. Pure."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from covey.client.views import ServiceDetail
from covey.errors import NotFound
from covey.model.names import node_name
from covey.model.objects import Node, Revision, Task
from covey.model.problem import ClusterProblem
from covey.model.services.schedules import last_run
from covey.model.stacks import stack_of
from covey.model.states import NodeState, TaskState
from covey.model.updates.history import rollback_target
from covey.model.updates.paused_releases import paused_stack
from covey.problems.routes import failing
from covey.wording import tasks as wording

from ...read_model import StateTables
from ..page import Visit
from .node_loads import CountedRevisions, has_logs, name_of_task
from .problems import facts_of
from .states import Standing, by_name, current_failures, shown_service, task_tone, tasks_of


class TaskRow(NamedTuple):
    """A task with what a row says of it. One that is `past` is history, and does not count any more.

    It has its own `revision`. The others have the one that they count as.
    """

    task: Task
    name: str
    node: str
    revision: Revision
    tone: str
    state: str
    error: str
    past: bool

    @property
    def has_logs(self) -> bool:
        """Whether its program may have run."""
        return has_logs(self.task)


@dataclass(frozen=True, slots=True)
class ServiceView:
    """A service at one moment; templates have it as `view`.

    `current` are the tasks that count now, by slot; among them the `failures` from which it has not recovered. `past` are
    the others, the last one first.
    """

    tables: StateTables
    detail: ServiceDetail
    standing: Standing
    revisions: Sequence[Revision]
    current: Sequence[Task]
    failures: Sequence[Task]
    past: Sequence[Task]
    counted: CountedRevisions

    def route_problems(self, now_ns: int) -> list[ClusterProblem]:
        """Return the problems of its routes that fail. The manager's explanation does not have them."""
        return [each for each in failing(facts_of(self.tables, now_ns)) if each.service == self.name]

    @property
    def name(self) -> str:
        """The name of the service."""
        return self.detail.service.name

    @property
    def is_in_failed_release(self) -> bool:
        """Whether the rollback of its stack undoes its paused update."""
        return bool(paused_stack(self.detail.service, self.detail.revision))

    @property
    def stack(self) -> str:
        """The name of its stack, if any."""
        return stack_of(self.detail.revision.spec.labels)

    @property
    def rollback_target(self) -> Revision | None:
        """The revision that a rollback would restore, if any."""
        return rollback_target(self.detail.service, self.revisions)

    def task_name(self, task: Task) -> str:
        """Name one of its tasks as all pages do."""
        return name_of_task(self.tables, task) if task.revision_id in self.tables.revision else self.name

    def visited_row(self, visit: Visit) -> TaskRow | None:
        """Return the task that the address names; None on the pages of the whole service."""
        if "task" not in visit.match:
            return None
        task = visited_task(visit)
        return self.shown([task], past=all(each.id != task.id for each in self.current))[0]

    def shown(self, tasks: Iterable[Task], *, past: bool = False) -> list[TaskRow]:
        """Return the rows of some of its tasks."""
        return [
            TaskRow(
                task,
                self.task_name(task),
                node_name(node) if (node := self.tables.node.get(task.node_id)) else "",
                self.tables.revision.get(task.revision_id, Revision()) if past else self.counted.of(task),
                "idle" if past else "ok" if task.status.state is TaskState.COMPLETE else task_tone(task),
                state_word(self.tables, task),
                wording.task_reason(task),
                past,
            )
            for task in tasks
        ]


def visited_service(visit: Visit) -> ServiceView:
    """Return the service that the address names, by its name or its id, or that of its task."""
    tables = visit.tables
    if "task" in visit.match:
        return _view_of(tables, visited_task(visit).service_id, visit.now_ns)
    name = visit.match["name"]
    for service in tables.service.values():
        if name == service.id or (name == service.name and not service.pending_delete):
            return _view_of(tables, service.id, visit.now_ns)
    raise NotFound(f"there is no service {name!r}; `covey service ls` lists them")


def visited_task(visit: Visit) -> Task:
    """Return the task that the address names."""
    id = visit.match["task"]
    task = visit.tables.task.get(id)
    if task is None or task.service_id not in visit.tables.service:
        raise NotFound(
            f"there is no task {id!r}; of those that have ended, only the last few of each slot are kept"
        )
    return task


def _view_of(tables: StateTables, service_id: str, now_ns: int) -> ServiceView:
    detail, standing, _ = shown_service(tables, tables.service[service_id], now_ns)
    failures = current_failures(tables, detail, now_ns)
    failed, current, past = {task.id for task in failures}, list[Task](), list[Task]()
    tasks = wording.newest_first(tasks_of(tables, service_id), wording.service_names([detail]))
    if detail.revision.spec.mode.kind.everywhere:
        tasks.sort(key=lambda task: by_name(node_name(tables.node.get(task.node_id, Node()))))
    for task in tasks:
        is_there = not (task.status.state.terminal or _is_given_up(tables, task))
        counts = is_there or task.id in failed or _is_result(tables, detail, task)
        (current if counts else past).append(task)
    past.sort(key=lambda task: -task.status.at_ns)
    revisions = [each for each in tables.revision.values() if each.service_id == service_id]
    return ServiceView(
        tables, detail, standing, revisions, current, failures, past, CountedRevisions(tables, service_id)
    )


def _is_given_up(tables: StateTables, task: Task) -> bool:
    """Tell whether a task should stop, but its node is down, and so cannot report that."""
    if task.desired_state.wants_up or task.status.state.terminal:
        return False
    node = tables.node.get(task.node_id)
    return node is not None and node.status.state is NodeState.DOWN


def state_word(tables: StateTables, task: Task) -> str:
    """Rows have no column for the desired state, so a task that should end does not count as running."""
    if task.status.state is TaskState.READY and task.desired_state < TaskState.RUNNING:
        return "Waiting to restart" if task.quick_ends else "Waiting to start"
    if task.desired_state.wants_up or task.status.state.terminal:
        return wording.state_word(task)
    return "Abandoned (its node is down)" if _is_given_up(tables, task) else "Stopping"


def _is_result(tables: StateTables, detail: ServiceDetail, task: Task) -> bool:
    """Tell whether a task has completed in the last run of a job."""
    if task.status.state is not TaskState.COMPLETE or not detail.revision.spec.mode.kind.job:
        return False
    if (run := last_run(detail.service)) is not None:
        return task.run == run.number
    revision = tables.revision.get(task.revision_id, Revision())
    return revision.restart_generation == detail.revision.restart_generation
