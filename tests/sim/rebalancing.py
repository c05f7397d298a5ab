"""Rebalancing, and what must hold for its moves. In the profile "automatic".

* Few moves are under way at a time, and one for each service.
* Only tasks of replicated services without mounts move, to the node that the move names.
* Once faults have stopped, the moves end: the cluster has converged only after a while without any.
"""

from typing import TYPE_CHECKING

from covey import limits
from covey.model.objects import Revision, Service, Task
from covey.model.states import ServiceModeKind
from manager.store.tables import Tables
from manager.store.transaction import Commit
from tests.sim.checkers import InvariantViolation

if TYPE_CHECKING:
    from tests.sim.world import World

AFTER_NS = 2 * 10**9
QUIET_MS = 3 * AFTER_NS / 1e6


class RebalanceChecker:
    """Follows all moves."""

    def __init__(self, world: "World") -> None:
        self.world = world
        self.moved: set[str] = set()
        """The old tasks of all moves."""
        self._last_ms = self.faults_stopped_ms = 0.0

    def committed(self, commit: Commit, tables: Tables) -> None:
        for change in commit.changes:
            if isinstance(task := change.after, Task) and task.move is not None and change.before is None:
                self._check_begin(task, tables)
                self.moved.add(task.move.task_id)
                self._last_ms = self.world.clock.now_ms

    def _check_begin(self, task: Task, tables: Tables) -> None:
        moving = [each.service_id for each in _moving(tables)]
        if len(moving) > limits.rebalance_moves_max or len(set(moving)) < len(moving):
            raise InvariantViolation(f"tasks of {moving} move at the same time")
        service, spec = tables.get(Service, task.service_id), tables.get(Revision, task.revision_id).spec
        if spec.mode.kind is not ServiceModeKind.REPLICATED or spec.task.container.mounts:
            raise InvariantViolation(f"a task of {service.name} moves, which never may")
        if task.node_id != task.move.to_node or task.move.from_node == task.node_id:
            raise InvariantViolation(f"task {task.id} is on {task.node_id} for {task.move}")

    def problem(self, tables: Tables) -> str:
        if moving := _moving(tables):
            return f"a task is still being moved: {moving[0].move}"
        quiet_ms = self.world.clock.now_ms - max(self._last_ms, self.faults_stopped_ms)
        return "tasks still move" if self.world.profile == "automatic" and quiet_ms < QUIET_MS else ""


def _moving(tables: Tables) -> list[Task]:
    return [task for task in tables.all(Task) if task.move is not None and not task.move.ended]
