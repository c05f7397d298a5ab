"""Invariants of the containers that actually run on the hosts, whatever managers and agents believe.

* No task is started twice, and no two tasks run in one slot (for a global service: on one node) at a time. A
  start-first service may have two in a slot, if their restart generations differ or one is leaving a drained node.
  *Lost* tasks, whose node was marked down, are exempt: managers cannot stop a task on a partitioned node.
* A node runs no more tasks of a service than its placement allows, not counting those that its agent is stopping.
* A job does not run a completed slot again in the same iteration, nor exceed its concurrency. Lost tasks are exempt
  here too: managers do not learn that a task completed on a partitioned node.
* A task gets the versions of secrets that its revision pins, or newer ones if those were revoked.
* A task that serves connections gets no stop signal until its agent is told that it is withdrawn, or
  `withdrawal_wait_ms` have passed, or its volume is superseded. No agent is told so while a ready node still
  routes to the task.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from agent.tasks.lifecycle import Goal
from covey import limits
from covey.model.objects import Endpoint, Node, Revision, Task
from covey.model.states import EndpointState, HealthState, NodeState, TaskState, UpdateOrder
from manager.store.tables import Tables
from manager.store.view import BY_NODE
from tests.sim.checkers import InvariantViolation

if TYPE_CHECKING:
    from tests.sim.history import History
    from tests.sim.world import World

SlotKey = tuple[str, int, str]
"""(service, slot, "") or (service, 0, node)."""


@dataclass
class RunningContainer:
    """A running container."""

    task: Task
    node: str
    revision: Revision

    @property
    def slot(self) -> SlotKey:
        """The slot of its task."""
        return slot_key(self.task, self.revision)


def iteration_of(task: Task, revision: Revision) -> int:
    """Identify the iteration of a job's task: its run, if the job has a schedule."""
    return task.run or revision.restart_generation


def slot_key(task: Task, revision: Revision) -> SlotKey:
    """Identify a task's slot."""
    everywhere = revision.spec.mode.kind.everywhere
    return (
        task.service_id,
        0 if everywhere else -task.slot if task.canary else task.slot,
        task.node_id if everywhere else "",
    )


@dataclass
class ContainerChecker:
    """Records and checks every start and exit of a container."""

    world: "World"
    trace: Callable[[str, str, str, str], None] = lambda what, node, id, how: None
    node_of: dict[str, str] = field(default_factory=dict)
    running: dict[str, RunningContainer] = field(default_factory=dict)
    signalled: set[str] = field(default_factory=set)
    per_slot: dict[SlotKey, set[str]] = field(default_factory=lambda: defaultdict(set))
    completed: dict[tuple[SlotKey, int], str] = field(default_factory=dict)
    exited_ok: set[str] = field(default_factory=set)
    revoked: dict[str, int] = field(default_factory=dict)  # by secret: earlier versions may be revoked

    @property
    def history(self) -> "History":
        """What the managers have committed."""
        return self.world.history

    def on_start(self, node: str, id: str, secrets: Sequence[bytes]) -> None:
        """Check the start of a container, given the contents of its secrets."""
        self.trace("is started", node, id, "")
        if id in self.node_of:
            raise InvariantViolation(f"task {id} is started on {node}, and was on {self.node_of[id]}")
        self.node_of[id] = node
        task = self.history.tasks[id]
        container = RunningContainer(task, node, self.history.revisions[task.revision_id])
        self._check_secrets(container, secrets)
        self._check_replicas_per_node(container)
        self.world.volumes.on_start(container)
        if not self._is_lost(id):
            self._check_alone_in_slot(container)
            self._check_job(container)
        self.running[id] = container
        self.per_slot[container.slot].add(id)

    def on_stop_signal(self, node: str, id: str) -> None:
        """Check that a container was withdrawn before it gets its stop signal."""
        self.trace("gets its stop signal", node, id, "")
        self.signalled.add(id)
        self.world.lingering.on_stop_signal(node, id)
        agent = self.world.agent(node)
        record = agent.tasks.records.get(id)
        container = self.running[id]
        spec = container.revision.spec
        drains = spec.endpoint.drain_ns and (
            spec.task.networks or spec.endpoint.ports or spec.endpoint.routes
        )
        if record is None or record.goal is not Goal.STOP or not drains:
            return
        unhealthy = record.health is HealthState.UNHEALTHY  # it has been draining since it became unhealthy
        if record.status.state is not TaskState.RUNNING or id in agent.withdrawn or unhealthy:
            return
        if record.has_old_files(agent.tasks.assignments.told):
            return
        waited_ms = self.world.clock.now_ms - agent.stop_requested_ms.get(id, self.world.clock.now_ms)
        if waited_ms < limits.withdrawal_wait_ms - 1:
            raise InvariantViolation(
                f"task {id} gets its stop signal after {waited_ms:.0f} ms, before it was withdrawn"
            )

    def on_late_stop_signal(self, id: str) -> None:
        """Record a stop signal for a container that has exited. Its agent cannot be sure that it completed."""
        self.completed = {key: done for key, done in self.completed.items() if done != id}

    def on_withdrawn(self, task_ids: tuple[str, ...], tables: Tables) -> None:
        """Check that no ready node routes to tasks that the leader reports as withdrawn."""
        for agent in self.world.agents:
            node = tables.get(Node, agent.name)
            if node is None or node.status.state is not NodeState.READY:
                continue
            networks = {  # the ingress network, and the networks of the node's running containers
                endpoint.network_id
                for endpoint in tables.find(Endpoint, BY_NODE, agent.name)
                if not endpoint.task_id or endpoint.task_id in self.running
            }
            for table in agent.applied_tables.values():
                sends_to = {row.task_id for row in table.endpoints if row.state is EndpointState.ACTIVE}
                if table.network_id in networks and (still := sends_to.intersection(task_ids)):
                    raise InvariantViolation(
                        f"tasks {still} are reported as withdrawn, but {agent.name} still sends to them"
                    )

    def on_exit(self, node: str, id: str, code: int | None) -> None:
        """Record a container's exit, and check that no slot of a job completes twice."""
        self.trace("exits with", node, id, str(code))
        container = self.running.pop(id, None)
        assert container is not None, f"{id} exits on {node}, but was not running"
        if code == 0:
            self.exited_ok.add(id)
        if (
            code == 0
            and id not in self.signalled
            and container.revision.spec.mode.kind.job
            and not self._is_lost(id)
        ):
            key = container.slot, iteration_of(container.task, container.revision)
            other = self.completed.setdefault(key, id)
            if other != id and not self._is_lost(other):
                raise InvariantViolation(
                    f"task {id} completes, and {other} had already completed in its slot {container.slot[1:]}"
                )

    # --- checks at the start of a container ---

    def _is_lost(self, id: str) -> bool:
        return id in self.history.lost_tasks

    def _check_alone_in_slot(self, container: RunningContainer) -> None:
        others = [
            id for id, other in self.running.items() if other.slot == container.slot and not self._is_lost(id)
        ]
        if self.history.starts_first(container.task.service_id):
            others = self._start_first_conflicts(container, others)
        for id in others:
            raise InvariantViolation(
                f"task {container.task.id} starts on {container.node}, and {id} still runs on "
                f"{self.running[id].node} in the slot {container.slot[1:]} "
                f"of {self.history.name_of(container.task.service_id)}"
            )

    def _start_first_conflicts(self, container: RunningContainer, others: list[str]) -> list[str]:
        """Return the tasks that may not share the slot with a start-first task. Only the one it replaces may."""
        tasks, generation = self.history.tasks, container.revision.restart_generation
        if not tasks[container.task.id].desired_state.wants_up:
            return []  # it was told to stop, and its agent does not know yet
        wanted = [id for id in others if tasks[id].desired_state.wants_up]
        is_replacement = container.task.id in self.world.rollouts.replacements
        if (move := tasks[container.task.id].move) is not None:
            is_replacement = is_replacement or wanted == [move.task_id]
        same_generation = [id for id in wanted if self.running[id].revision.restart_generation == generation]
        return [] if len(wanted) < 2 and (is_replacement or not same_generation) else wanted

    def _check_secrets(self, container: RunningContainer, data: Sequence[bytes]) -> None:
        """Check that a task has the pinned version of each secret, or a newer one if that was revoked."""
        wanted = container.revision.spec.task.container.secrets
        got = [each.decode().split() for each in data]
        if [name for name, _ in got] != [each.name for each in wanted]:
            raise InvariantViolation(
                f"task {container.task.id} starts with {got}, and its revision has {wanted}"
            )
        for (name, number), each in zip(got, wanted, strict=True):
            revoked = each.version < int(number) and each.version < self.revoked.get(each.file, 0)
            if int(number) != each.version and not revoked:
                raise InvariantViolation(
                    f"task {container.task.id} starts with version {number} of {name}, "
                    f"and its revision pins {each.version}"
                )

    def _check_replicas_per_node(self, container: RunningContainer) -> None:
        most = container.revision.spec.task.placement.max_replicas_per_node
        if not most:
            return
        here = 1
        for id, other in self.running.items():
            if other.node == container.node and other.task.service_id == container.task.service_id:
                record = self.world.agent(container.node).tasks.records.get(id)
                # Tasks that are to stop do not count, also those whose agent is told late because they linger.
                here += (
                    record is not None and record.goal < Goal.STOP and id not in self.world.lingering.began
                )
        if here > most:
            raise InvariantViolation(
                f"{here} tasks of {self.history.name_of(container.task.service_id)} run on {container.node}, and at most "
                f"{most} may"
            )

    def _check_job(self, container: RunningContainer) -> None:
        mode, iteration = container.revision.spec.mode, iteration_of(container.task, container.revision)
        if not mode.kind.job:
            return
        other = self.completed.get((container.slot, iteration), "")
        if other and not self._is_lost(other):
            raise InvariantViolation(
                f"task {container.task.id} starts, and {other} has completed in its slot"
            )
        concurrent = 1 + sum(
            other.task.service_id == container.task.service_id
            and iteration_of(other.task, other.revision) == iteration
            and not self._is_lost(id)
            for id, other in self.running.items()
        )
        most = mode.max_concurrent or mode.total_completions
        if most and not mode.kind.everywhere and concurrent > most:
            raise InvariantViolation(f"{concurrent} tasks of a job run at once, and at most {most} may")

    # --- at the end of a run ---

    def check_no_restarts(self) -> None:
        """Check a run in which only managers failed, or all agents were cut off at once: no task was stopped."""
        if self.signalled:
            raise InvariantViolation(f"tasks {sorted(self.signalled)[:5]} were stopped for no reason")
        twice = {slot: ids for slot, ids in self.per_slot.items() if len(ids) > 1}
        if twice:
            raise InvariantViolation(f"slots were filled twice: {dict(list(twice.items())[:3])}")


def starts_first(revision: Revision) -> bool:
    """Whether a revision's update or rollback order allows two tasks in one slot."""
    spec = revision.spec
    return UpdateOrder.START_FIRST in (spec.update.order, spec.rollback.order)


def served_target(targets: Sequence[str], with_database: Sequence[str]) -> str:
    """A server opens the database in its image's usual directory. If there is none, it uses its first mount."""
    return next((each for each in with_database if each.startswith("/var/lib/postgresql")), targets[0])
