"""Invariants of the planners, checked at every commit: which tasks are stopped, when, and how many at a time.

A task is *taken down* if it is told to stop although it is healthy, its node is up and may keep it, its slot and its
service remain, and no task that is as good is in its slot. The slot is then *down* until it has a healthy task again, or
until a replacement exits, loses its node or misses the start deadline: from then on the planners are not to blame.

* Stop-first: a rollout has at most `parallelism` slots down at once (0: no limit). So of R replicas at least R -
  parallelism run, minus those that failed or were lost.
* Start-first: no task is taken down, unless it is a database, or its replacement needs its room at their volume.
* Without a rollout, no task is taken down.
* Drained node: until the drain's deadline, a replicated service's task is not taken down before its replacement is
  ready (start-first: healthy). If a rollout takes it down earlier, that counts towards the rollout's limit. A
  replacement that waits for its data is not waited for. The same holds, without a deadline, for a node whose tasks
  cannot be reached.
* Nor does a drain take down the last task that clients reach, while another slot has a task that may come to serve.
* Scaling down leaves as many slots as desired.
* The commit that tells a task to stop also deactivates its endpoints.
* A job creates no task in a slot that has completed in the same iteration, nor beyond its total. A task that is
  reported as complete did exit with code 0.
* No task is told to start while its service waits for a dependency.

A plan is judged by the state that it has read (`plans`).
"""

import math
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey.model.nodes.conditions import excluding, is_unreachable
from covey.model.objects import Endpoint, Node, Revision, Service, Task
from covey.model.placement.constraint import parse_all
from covey.model.reasons import TaskReason
from covey.model.specs import UpdateConfig
from covey.model.states import (
    Availability,
    EndpointState,
    HealthState,
    NodeState,
    ServiceModeKind,
    SilenceState,
    TaskState,
    UpdateOrder,
)
from covey.model.stored_objects import StoredObjects
from covey.model.updates.canaries import preview_name
from manager.store.tables import Tables
from manager.store.transaction import Commit, Transaction
from manager.store.view import BY_SERVICE, BY_TASK
from tests.sim.checkers import InvariantViolation
from tests.sim.containers import SlotKey, iteration_of, slot_key
from tests.sim.plans import PlannedState, Plans

if TYPE_CHECKING:
    from tests.sim.world import World

_EXITED_OR_LOST = (TaskState.COMPLETE, TaskState.FAILED, TaskState.REJECTED, TaskState.ORPHANED)


@dataclass
class RolloutChecker:
    """Tracks which slots are down and since when nodes are drained, and checks each commit."""

    world: "World"
    down: dict[str, dict[SlotKey, set[str]]] = field(default_factory=lambda: defaultdict(dict))
    drained_ms: dict[str, float] = field(default_factory=dict)
    # The log index at which each slot of a job completed.
    completed: dict[tuple[SlotKey, int], int] = field(default_factory=dict)
    # Tasks that were planned while a task on a drained or unreachable node was in their slot.
    replacements: set[str] = field(default_factory=set)
    plans: Plans = field(default_factory=Plans)

    def planned(self, transaction: Transaction, tables: Tables) -> None:
        """Record the state from which a proposed plan was made."""
        if any(isinstance(each, Task) for each in transaction.put):
            self.plans.add(transaction, self._state(tables, transaction))

    def _state(self, tables: Tables, transaction: Transaction) -> PlannedState:
        now_ms = self.world.clock.now_ms
        return PlannedState(
            tables, transaction, {id: now_ms - since for id, since in self.drained_ms.items()}
        )

    def committed(self, commit: Commit, tables: Tables) -> PlannedState:
        """Check a commit that the tables have applied, and return the state by which it is judged."""
        read = self.plans.take(commit) or self._state(tables, Transaction())
        stopped: dict[str, list[Task]] = defaultdict(list)
        for change in commit.changes:
            before, after = change.before, change.after
            if isinstance(after, Node):
                self._on_node_change(before if isinstance(before, Node) else Node(), after)
            elif isinstance(after, Task):
                was = before if isinstance(before, Task) else None
                self._check_job(was, after, tables, read)
                self._check_dependencies(was, after, tables)
                if was is None and any(
                    self._is_leaving(each, read) for each in self._others_in_slot(after, read)
                ):
                    self.replacements.add(after.id)
                if was is not None and was.desired_state.wants_up and not after.desired_state.wants_up:
                    self._check_endpoints(was, tables)
                    if is_healthy(was):
                        # A canary that this commit also promotes is in another slot now, as its replacement is.
                        stopped[after.service_id].append(replace(was, canary=after.canary, slot=after.slot))
            elif isinstance(before, Service) and (after is None or after.stopped):
                self.down.pop(before.id, None)
        for id in {t.service_id for c in commit.changes for t in (c.before, c.after) if isinstance(t, Task)}:
            self._clear_recovered_slots(id, tables)
            if (service := read.get(Service, id)) is not None:
                self._check_stops(service, stopped.get(id, []), read)
        return read

    def _on_node_change(self, before: Node, after: Node) -> None:
        is_up = after.spec.availability is Availability.ACTIVE and after.status.state is NodeState.READY
        if not is_up or excluding(after) is not None:
            for down in self.down.values():  # a global service has no slot there for now
                for slot in [slot for slot in down if slot[2] == after.id]:
                    del down[slot]
        draining = after.spec.availability is Availability.DRAIN
        if draining and before.spec.availability is not Availability.DRAIN:
            self.drained_ms[after.id] = self.world.clock.now_ms
        elif not draining:
            self.drained_ms.pop(after.id, None)

    def _check_dependencies(self, before: Task | None, after: Task, tables: Tables) -> None:
        service = tables.get(Service, after.service_id)
        told_before = before is not None and before.desired_state >= TaskState.RUNNING
        told = not told_before and TaskState.RUNNING <= after.desired_state < TaskState.SHUTDOWN
        if told and service is not None and service.awaited:
            names = [each.service for each in service.awaited]
            raise InvariantViolation(f"task {after.id} is told to start, and its service waits for {names}")

    # --- stopped tasks ---

    def _check_endpoints(self, task: Task, tables: Tables) -> None:
        for endpoint in tables.find(Endpoint, BY_TASK, task.id):
            if endpoint.state is EndpointState.ACTIVE:
                raise InvariantViolation(
                    f"task {task.id} is told to stop, and its endpoint {endpoint.id} stays active"
                )

    def _clear_recovered_slots(self, service_id: str, tables: Tables) -> None:
        down = self.down.get(service_id)
        if not down:
            return
        tasks = self._by_slot(tables.find(Task, BY_SERVICE, service_id))
        for slot, before in list(down.items()):
            here = tasks.get(slot, [])
            overdue = any(self._overdue(task) for task in here)
            if not here or any(is_healthy(task) for task in here) or self._ended(here) - before or overdue:
                del down[slot]

    def _overdue(self, task: Task) -> bool:
        """Whether a task has missed its start deadline, which counts as a failure."""
        spec = self._revision(task).spec
        deadline_ns = min(spec.update.start_deadline_ns, spec.rollback.start_deadline_ns)
        # The leader counts from its plan, which is a few milliseconds before the commit that created the task.
        waited_ms = self.world.clock.now_ms - self.world.history.created_ms[task.id] + 20
        return task.desired_state.wants_up and 0 < deadline_ns / 1e6 <= waited_ms

    def _by_slot(self, tasks: Iterable[Task]) -> dict[SlotKey, list[Task]]:
        slots: dict[SlotKey, list[Task]] = defaultdict(list)
        for task in tasks:
            if task.desired_state is not TaskState.REMOVE:
                slots[slot_key(task, self._revision(task))].append(task)
        return slots

    def _others_in_slot(self, task: Task, read: PlannedState) -> list[Task]:
        """Return the other live tasks in a task's slot."""
        slot = slot_key(task, self._revision(task))
        return [
            other
            for other in read.tasks_of(task.service_id)
            if other.id != task.id and _is_live(other) and slot_key(other, self._revision(other)) == slot
        ]

    def _is_leaving(self, task: Task, read: PlannedState) -> bool:
        node = read.get(Node, task.node_id)
        return node is not None and _hands_over(node)

    def _ended(self, tasks: list[Task]) -> set[str]:
        """Return the tasks that ended without being stopped, or were lost with their node."""
        lost_tasks = self.world.history.lost_tasks
        return {task.id for task in tasks if task.status.state in _EXITED_OR_LOST or task.id in lost_tasks}

    def _check_stops(self, service: Service, stopped: list[Task], read: PlannedState) -> None:
        revision = read.get(Revision, service.revision_id)
        if revision is None or service.pending_delete or service.stopped or revision.spec.mode.kind.job:
            self.down.pop(service.id, None)
            return
        if stopped and revision.spec.mode.kind is ServiceModeKind.REPLICATED:
            self._check_scale_down(service, revision, stopped, read)
        # A rollout during a trial is that of the stable revision, and goes by the settings of that.
        own = (service.trial and read.get(Revision, service.trial.settings_revision_id)) or revision
        config = own.spec.rollback if service.update_status.state.rollback else own.spec.update
        taken_down = [task for task in stopped if self._taken_down(task, service, revision, config, read)]
        if not taken_down:
            return
        down, here = self.down[service.id], self._by_slot(read.tasks_of(service.id))
        for slot in (slot_key(task, self._revision(task)) for task in taken_down):
            down.setdefault(slot, self._ended(here[slot]))
        makes_room = all(self._makes_room(task, read) for task in taken_down)
        if config.order is UpdateOrder.START_FIRST and not makes_room:
            raise InvariantViolation(
                f"task {taken_down[0].id} of {service.name} is told to stop, and nothing runs in its slot, though its "
                "service starts first"
            )
        if not service.update_status.state.in_progress:
            raise InvariantViolation(
                f"task {taken_down[0].id} of {service.name} is healthy, and is told to stop for no reason"
            )
        if 0 < config.parallelism < len(down):
            raise InvariantViolation(
                f"{len(down)} slots of {service.name} are down at once, and {config.parallelism} may be; the "
                f"last is {taken_down[-1].slot} ({taken_down[-1].id})"
            )

    def _is_database(self, task: Task, read: PlannedState) -> bool:
        slot = (task, *self._others_in_slot(task, read))
        is_reported = any(t.status.database or t.status.reason == TaskReason.AWAITS_DATABASE for t in slot)
        return is_reported or bool(self._revision(task).spec.backup_database)

    def _makes_room(self, task: Task, read: PlannedState) -> bool:
        """Whether a task has a volume, and its replacement cannot run beside it: no room, or a database."""
        if self._is_database(task, read):
            return True
        was_pending = self.world.history.unplaced.intersection(t.id for t in self._others_in_slot(task, read))
        return bool(self._revision(task).spec.task.container.mounts and was_pending)

    def _taken_down(
        self, task: Task, service: Service, revision: Revision, config: UpdateConfig, read: PlannedState
    ) -> bool:
        """Whether a rollout took this task down. Raises if it was stopped too early on a drained node."""
        now, node = read.get(Task, task.id), read.get(Node, task.node_id)
        if now is None or now.desired_state is TaskState.REMOVE:
            return False
        if node is None or node.status.state is NodeState.DOWN or not self._may_stay(node, revision):
            return False
        others, was_reached = self._others_in_slot(task, read), is_reached(task, read)
        if any(is_reached(other, read) if was_reached else is_healthy(other) for other in others):
            return False
        prepared = (
            o for o in others if o.move and o.move.task_id == task.id and o.status.state >= TaskState.READY
        )
        if any(self._revision(other).spec.update.order is UpdateOrder.STOP_FIRST for other in prepared):
            return False
        if _hands_over(node):
            is_global = revision.spec.mode.kind.everywhere
            return not is_global and self._left_early(task, others, service, config, read)
        return True

    def _left_early(
        self, task: Task, others: list[Task], service: Service, config: UpdateConfig, read: PlannedState
    ) -> bool:
        """Whether a task leaves a drained node before the deadline, with no replacement ready.

        Only a rollout may do that, and a slot that waits for its data on that node.
        """
        node = read.get(Node, task.node_id)
        endless = is_unreachable(node) and node.spec.availability is Availability.ACTIVE
        deadline_ms = math.inf if endless else node.spec.drain_deadline_ns / 1e6
        waited_ms = read.drained_ms.get(node.id, 0.0) + 1  # the leader's clock has whole milliseconds
        awaited = (other.missing_data for other in others if other.id in self.world.history.unplaced)
        if waited_ms >= deadline_ms or any(data and data.node_id == node.id for data in awaited):
            return False
        starts_first = config.order is UpdateOrder.START_FIRST and not self._is_database(task, read)
        enough = TaskState.RUNNING if starts_first else TaskState.READY
        is_ready = any(other.status.state >= enough for other in others)
        if service.update_status.state.in_progress:
            return not is_ready
        told = f"task {task.id} is told to leave the drained node {node.id} after {waited_ms:.0f} ms of {deadline_ms:.0f}"
        if not is_ready:
            raise InvariantViolation(f"{told}, and nothing is ready in its slot")
        if self._was_last_reached(task, others, read):
            raise InvariantViolation(f"{told}, and it was the last that clients reach")
        return False

    def _was_last_reached(self, task: Task, in_slot: list[Task], read: PlannedState) -> bool:
        """Whether clients reach no task any more, although another slot has one that they could have waited for."""
        left = [each for each in read.tasks_of(task.service_id) if _is_live(each) and not each.canary]
        may_come = any(each not in in_slot and each.silence is not SilenceState.REPLACEABLE for each in left)
        waits_for_data = any(each.missing_data for each in left)  # the task before it has had to stop at once
        is_served = any(is_reached(each, read) for each in left)
        return is_reached(task, read) and may_come and not (is_served or waits_for_data)

    def _may_stay(self, node: Node, revision: Revision) -> bool:
        return all(c.holds(node) for c in parse_all(revision.spec.task.placement.constraints))

    def _check_scale_down(
        self, service: Service, revision: Revision, stopped: list[Task], read: PlannedState
    ) -> None:
        """Check that scaling down left enough slots, for the current or the previous revision."""
        present = [read.get(Task, task.id) for task in stopped]
        if not any(task is not None and task.desired_state is TaskState.REMOVE for task in present):
            return
        before = read.get(Revision, service.previous_revision_id) or revision
        wanted = min(revision.spec.mode.replicas, before.spec.mode.replicas)
        left = len(self._by_slot(read.tasks_of(service.id)))
        if left < wanted:
            raise InvariantViolation(f"{left} slots of {service.name} are left of {wanted}")

    def _revision(self, task: Task) -> Revision:
        return self.world.history.revisions[task.revision_id]

    # --- jobs ---

    def _check_job(self, before: Task | None, after: Task, tables: Tables, read: PlannedState) -> None:
        revision = self._revision(after)
        mode = revision.spec.mode
        if not mode.kind.job:
            return
        slot, iteration = slot_key(after, revision), iteration_of(after, revision)
        if before is None and mode.kind is ServiceModeKind.REPLICATED_JOB:
            total = mode.total_completions or mode.max_concurrent or 1
            if after.slot >= total:
                raise InvariantViolation(
                    f"task {after.id} is created for slot {after.slot} of a job of {total}"
                )
        if after.status.state is TaskState.COMPLETE and after.id not in self.world.containers.exited_ok:
            raise InvariantViolation(f"task {after.id} is reported as complete, but did not exit with code 0")
        known = self.completed.get((slot, iteration))
        if before is None and known is not None and known <= read.index:
            raise InvariantViolation(f"task {after.id} is created for slot {slot[1:]}, which has completed")
        if after.status.state is TaskState.COMPLETE and not (slot[2] and tables.get(Node, slot[2]) is None):
            self.completed.setdefault((slot, iteration), tables.index)


def is_healthy(task: Task) -> bool:
    """Whether a task should run, does run, and is not known to be unhealthy or cut off."""
    return (
        task.desired_state.wants_up
        and task.status.state is TaskState.RUNNING
        and task.status.health is not HealthState.UNHEALTHY
        and not task.silence
    )


def is_reached(task: Task, state: StoredObjects) -> bool:
    """Whether a task is healthy, and gets the service's requests."""
    revision = state.get(Revision, task.revision_id)
    is_preview = revision is not None and preview_name(revision.spec, task)
    return is_healthy(task) and is_on_reachable_node(task, state) and not is_preview


def is_on_reachable_node(task: Task, state: StoredObjects) -> bool:
    node = state.get(Node, task.node_id)
    return node is not None and node.status.state is not NodeState.DOWN and not is_unreachable(node)


def _is_live(task: Task) -> bool:
    return task.desired_state.wants_up and not task.status.state.terminal


def _hands_over(node: Node) -> bool:
    """Whether the tasks of a node run only until others take over."""
    return node.spec.availability is Availability.DRAIN or is_unreachable(node)
