"""Invariants of tasks that linger, whichever leaders come and go meanwhile.

* A healthy task that lingers gets no stop signal.
* It lingers for its whole time, unless at some moment it or all other tasks of its service did not serve, or the
  service was removed. Previews do not serve, nor do tasks on nodes that are down or unreachable. A task that has only
  just begun to serve does not count either: the plan may be older than that.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from agent.tasks.lifecycle import Goal
from covey.model.objects import Service, Task
from covey.model.states import HealthState, TaskState
from covey.model.updates.lingering import linger_of
from manager.store.tables import Tables
from manager.store.transaction import Commit
from manager.store.view import BY_SERVICE
from tests.sim.checkers import InvariantViolation
from tests.sim.rollouts import is_on_reachable_node, is_reached

if TYPE_CHECKING:
    from tests.sim.world import World

_PLAN_AGE_MS = 100


@dataclass
class LingerChecker:
    """Knows which tasks have begun to linger, and until when they must."""

    world: "World"
    began: set[str] = field(default_factory=set)
    until_ms: dict[str, float] = field(default_factory=dict)
    others_since_ms: dict[str, dict[str, float]] = field(
        default_factory=dict
    )  # since when each of them serves

    def committed(self, commit: Commit, tables: Tables) -> None:
        """Check a commit that the tables have applied."""
        now_ms = self.world.clock.now_ms
        for change in commit.changes:
            before, after = change.before, change.after
            if isinstance(after, Task) and after.lingers and isinstance(before, Task) and not before.lingers:
                self.began.add(after.id)
                spec = self.world.history.revisions[after.revision_id].spec
                self.until_ms[after.id] = now_ms + linger_of(spec).ns / 1e6
                self.others_since_ms[after.id] = dict.fromkeys(_lingers_for(after, tables), 0)
        for id, until_ms in list(self.until_ms.items()):
            task = tables.get(Task, id)
            known = self.others_since_ms.pop(id, {})
            others = {each: known.get(each, now_ms) for each in _lingers_for(task, tables)} if task else {}
            if not others:
                del self.until_ms[id]
            elif task.lingers:
                self.others_since_ms[id] = others
            else:
                is_certain = any(since_ms <= now_ms - _PLAN_AGE_MS for since_ms in others.values())
                if is_certain and now_ms < until_ms - 1:
                    raise InvariantViolation(f"task {id} stops lingering {until_ms - now_ms:.0f} ms early")
                del self.until_ms[id]

    def on_stop_signal(self, node: str, id: str) -> None:
        """Check that an agent was not told to stop a task that lingers."""
        record = self.world.agent(node).tasks.records.get(id)
        if id in self.until_ms and record is not None and record.goal is Goal.STOP:
            raise InvariantViolation(f"task {id} gets its stop signal while it lingers")


def _lingers_for(task: Task, tables: Tables) -> list[str]:
    """The other tasks that serve; none if this one need not linger anyway."""
    service = tables.get(Service, task.service_id)
    if service is None or service.pending_delete or not is_on_reachable_node(task, tables):
        return []
    if task.status.state is not TaskState.RUNNING or task.status.health is HealthState.UNHEALTHY:
        return []
    others = tables.find(Task, BY_SERVICE, service.id)
    return [other.id for other in others if is_reached(other, tables)]
