"""The committed history, recorded when the first manager applies each entry. It includes deleted objects."""

from dataclasses import dataclass, field

from covey.model.objects import Node, Revision, Service, Task
from covey.model.states import NodeState
from manager.store.tables import Tables
from manager.store.transaction import Commit
from manager.store.view import BY_NODE
from tests.sim.containers import starts_first


@dataclass
class History:
    """The last version of every service, revision and task that ever existed."""

    services: dict[str, Service] = field(default_factory=dict)
    revisions: dict[str, Revision] = field(default_factory=dict)
    tasks: dict[str, Task] = field(default_factory=dict)
    lost_tasks: set[str] = field(default_factory=set)  # tasks that were live when their node was marked down
    unplaced: set[str] = field(default_factory=set)  # tasks that found no node at first
    created_ms: dict[str, float] = field(default_factory=dict)  # when each task was created
    index: int = 0
    _start_first: set[str] = field(default_factory=set)

    def committed(self, commit: Commit, tables: Tables, now_ms: float) -> bool:
        """Record a commit. Return False if another manager has applied it already."""
        if tables.index <= self.index:
            return False
        self.index = tables.index
        for change in commit.changes:
            match change.after:
                case Task() as task:
                    self.created_ms.setdefault(task.id, now_ms)
                    self.tasks[task.id] = task
                    if task.status.err and not task.node_id:
                        self.unplaced.add(task.id)
                    node = tables.get(Node, task.node_id) if task.node_id else None
                    if task.node_id and not task.status.state.terminal and _is_down(node):
                        self.lost_tasks.add(task.id)
                case Service() as service:
                    self.services[service.id] = service
                case Revision() as revision:
                    self.revisions[revision.id] = revision
                    if (
                        starts_first(revision) or revision.spec.canary
                    ):  # canaries may be promoted while they start
                        self._start_first.add(revision.service_id)
                case _:
                    pass
            if change.kind is Node and (change.after is None or _is_down(change.after)):
                lost = tables.find(Task, BY_NODE, change.id)
                self.lost_tasks.update(task.id for task in lost if not task.status.state.terminal)
        return True

    def starts_first(self, service_id: str) -> bool:
        """Whether a service ever had the order start-first, which allows two tasks in one slot."""
        return service_id in self._start_first

    def name_of(self, service_id: str) -> str:
        """Return a service's name, even if it was removed."""
        service = self.services.get(service_id)
        return service.name if service is not None else service_id


def _is_down(node: object) -> bool:
    return not isinstance(node, Node) or node.status.state is NodeState.DOWN
