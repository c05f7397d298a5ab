"""Invariants of the data on the hosts, whatever managers and agents believe. They hold in the profile "data".

Each container with a volume stands for a database server: when it starts, it commits a row to the copy on its host.

* No two servers have one directory. Start-first, which people ask for, may have two of one service there,
  unless the files are those of a known database.
* The volume `SHARED` has uploads instead. All its writers find all of them, and the first serves before others start,
  unless it has turned unhealthy: its health check may need the others.
* A server finds every row that its slot has committed. The only exception is a slot that has left its data: somebody
  must have allowed that, and a task on the new node must have said so. If that task never started, the slot has no
  new volume yet, and its first server may be on another node.
"""

from collections import defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from covey.model.data_reports import left_data
from covey.model.objects import Node, Task
from covey.model.states import HealthState, TaskState
from covey.model.volumes import volume_name
from manager.store.transaction import Commit
from tests.sim.checkers import InvariantViolation

if TYPE_CHECKING:
    from tests.sim.containers import RunningContainer
    from tests.sim.world import World

SHARED = "uploads"
_DATABASES = ("db-", "ledger-", "queue-")

Copy = tuple[str, str]
"""(node, volume)"""


@dataclass
class VolumeChecker:
    """Keeps the rows that were committed, and checks each start of a server."""

    world: "World"
    committed: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))  # by volume
    may_leave: set[str] = field(default_factory=set)  # services, by name
    announced: set[Copy] = field(default_factory=set)  # where a task said that it does without its data
    between_nodes: set[str] = field(default_factory=set)  # volumes that were left, and had no server since
    departures: int = 0
    served: set[str] = field(default_factory=set)  # services with a task that ran or turned unhealthy, by id

    def on_commit(self, commit: Commit) -> None:
        for change in commit.changes:
            task = change.after
            if isinstance(task, Task) and (
                task.status.state is TaskState.RUNNING or task.status.health is HealthState.UNHEALTHY
            ):
                self.served.add(task.service_id)
            if isinstance(task, Task) and (left := left_data(task)) and change.before != task:
                was_placed = isinstance(change.before, Task) and change.before.node_id
                if not was_placed:
                    self._on_departure(task, left.volume)

    def _on_departure(self, task: Task, volume: str) -> None:
        name = self.world.history.name_of(task.service_id)
        if name not in self.may_leave and self.committed[volume]:
            raise InvariantViolation(f"{name}.{task.slot} leaves its volume {volume}, and nobody allowed it")
        self.announced.add((task.node_id, volume))
        self.between_nodes.add(volume)
        self.departures += 1

    def on_start(self, container: "RunningContainer") -> None:
        volume = _volume_of(container)
        if not volume:
            return
        if volume != SHARED:
            self._check_alone(container, volume)
        elif container.revision.spec.task.container.mounts[0].read_only:
            return
        else:
            self._check_first_has_served(container)
        if not self.world.history.tasks[container.task.id].desired_state.wants_up:
            return  # it was told to stop, and its agent does not know yet. No client reaches it
        copy, disk = (container.node, volume), self.world.agent(container.node).host.disk
        if lost := self.committed[volume] - disk.rows_of(volume):
            if copy not in self.announced and volume not in self.between_nodes:
                raise InvariantViolation(
                    f"task {container.task.id} starts on {container.node} without {len(lost)} rows of {volume}"
                )
            self.announced.discard(copy)
            self._expect_return(container, volume)
        self.between_nodes.discard(volume)
        disk.write(volume, container.task.id)
        self.committed[volume] = set(disk.rows_of(volume))

    def database_of(self, task_id: str) -> str:
        """Name the database whose files a task's container has."""
        container = self.world.containers.running.get(task_id)
        return "PostgreSQL" if container and _volume_of(container).startswith(_DATABASES) else ""

    def _check_first_has_served(self, container: "RunningContainer") -> None:
        if container.task.service_id in self.served or container.revision.number > 1:
            return
        for other in self.world.containers.running.values():
            if other.revision.id == container.revision.id and other.slot != container.slot:
                raise InvariantViolation(
                    f"task {container.task.id} starts before the first replica has served"
                )

    def _expect_return(self, container: "RunningContainer", volume: str) -> None:
        """A start-first task may fail to take over. Then the slot goes on with the server that still runs."""
        for other in self.world.containers.running.values():
            if (
                other.slot == container.slot
                and self.world.history.tasks[other.task.id].desired_state.wants_up
            ):
                self.announced.add((other.node, volume))

    def _check_alone(self, container: "RunningContainer", volume: str) -> None:
        service_id = container.task.service_id
        for other in self.world.containers.running.values():
            exempt = other.task.service_id == service_id and self.world.history.starts_first(service_id)
            exempt = exempt and not self.database_of(other.task.id)
            if other.node == container.node and _volume_of(other) == volume and not exempt:
                raise InvariantViolation(
                    f"tasks {container.task.id} and {other.task.id} both have volume {volume} on {other.node}"
                )


def _volume_of(container: "RunningContainer") -> str:
    spec = container.revision.spec
    return next((volume_name(each, spec, container.task, Node()) for each in spec.task.container.mounts), "")
