"""Draining a node: its tasks run on until others are ready to take over, or until the deadline.

* A running task of a replicated service gets a *replacement* on another node, and stops when `hand_over` allows it.
  While the replacement finds no node, or fails, the old task runs on.
* If the replacement waits for its data on the drained node, the old task stops last, once the other replicas of the node
  run elsewhere. So its outage is short, and their replacements can still reach it while they start.
* A member of a clustered service also runs on while another member is missing (`covey.model.services.members`).
* A sidecar gets no replacement: it ends with its owner, and follows that.
* A task of a job runs to its end if it can.
* All others stop at once (`eviction`): those of global services, whose slot is the node, and those that do not run yet.

At the node's drain deadline everything that is left is told to stop; at once if the deadline is 0, or when the node goes
down. The deadline counts from when this leader first saw the node drained. So clocks of two hosts are never compared, and
a new leader restarts the timer.

If the node is set to active before the deadline, it keeps the tasks that still run there, and surplus replacements
are stopped.

If a condition of a node makes its tasks unreachable, they are replaced in the same way, but without a deadline. On such
a node, tasks that their data holds stay, and so do the tasks of jobs and global services.

While a service has other replicas and none of them serves, its task on the drained node runs on, unless its replacement
waits for the data there. During an update, the slots that it has reached move in the new revision, and the others in
the old one. A new task that was being prepared on the drained node starts elsewhere, and does not count as failed.
"""

from collections.abc import Collection, Mapping

from covey import limits
from covey.model.data_waits import awaits_data
from covey.model.objects import Node, Service, Task
from covey.model.services.members import lacks_other_member
from covey.model.states import Availability, NodeState, TaskState
from manager.scheduler.sidecars import sidecars_of
from manager.store.view import BY_NODE, BY_SERVICE, View
from manager.volumes.homes import volumes_of

from . import backoff, data_wait, hand_over
from .plan_context import PlanContext
from .service_context import ServiceContext
from .slots import Slot, age_key
from .trackers import DrainReplacement

MOVES_CHECK_MS = 250  # how often a task that stops last checks whether the others have moved


class DrainDeadlines:
    """Until when drained nodes may keep their tasks, and which slots have to leave them."""

    def __init__(self) -> None:
        self._since_ms: dict[str, int | None] = {}  # by node; None until the next pass, which has a clock
        self._allowed_ms: dict[str, int] = {}
        self.slots: dict[str, dict[str, set[int]]] = {}
        """By node and service: the slots that ran there when the drain began."""

    def observe(self, id: str, node: Node | None) -> None:
        """Take note of a node as it is now; None if it was removed."""
        if (
            node is not None
            and node.spec.availability is Availability.DRAIN
            and node.status.state is not NodeState.DOWN
            and node.spec.drain_deadline_ns > 0
        ):
            self._since_ms.setdefault(id, None)
            self._allowed_ms[id] = node.spec.drain_deadline_ns // 1_000_000
        else:
            self._since_ms.pop(id, None)
            self._allowed_ms.pop(id, None)
            self.slots.pop(id, None)

    def at(self, view: View, now_ms: int) -> Mapping[str, int]:
        """Return the deadline of each node that is being drained."""
        deadlines: dict[str, int] = {}
        for id, since_ms in self._since_ms.items():
            if since_ms is None:
                since_ms = self._since_ms[id] = now_ms
                self.slots[id] = _running_slots(view, id)
            deadlines[id] = since_ms + self._allowed_ms[id]
        return deadlines


def _running_slots(view: View, node_id: str) -> dict[str, set[int]]:
    """Find the slots that run on a node, by service. Sidecars and canaries do not count."""
    slots = dict[str, set[int]]()
    for task in view.find(Task, BY_NODE, node_id):
        runs = task.desired_state.wants_up and task.status.state is TaskState.RUNNING
        if runs and not (task.owner_id or task.canary):
            slots.setdefault(task.service_id, set()).add(task.slot)
    return slots


def may_stay(ctx: ServiceContext, task: Task) -> bool:
    """Tell whether a task on a drained node may run on for now."""
    until_ms = ctx.plan.drain_until_ms.get(task.node_id)
    if until_ms is None or until_ms <= ctx.plan.now_ms or task.status.state is not TaskState.RUNNING:
        return False
    ctx.plan.wake_at(until_ms)
    return ctx.is_job or not ctx.is_global


def replace_tasks(ctx: ServiceContext) -> bool:
    """Replace the tasks that are leaving drained or unreachable nodes. Returns whether the service has such tasks."""
    known = ctx.tracker.drain_replacements
    if not (ctx.plan.drain_until_ms or ctx.plan.unreachable_nodes) or ctx.is_job or ctx.is_global:
        known.clear()
        return False
    draining = False
    for slot in ctx.slots.values():
        leaving = [task for task in slot.live if is_leaving(ctx, task) and not task.owner_id]
        if not leaving:
            known.pop(slot.key, None)
            continue
        draining = True
        if not ctx.plan.exhausted:
            _replace(ctx, slot, leaving)
    return draining


def is_leaving(ctx: ServiceContext, task: Task) -> bool:
    """Tell whether a task runs only until another one takes over: its node is drained, or cannot be reached."""
    if task.node_id in ctx.plan.unreachable_nodes:
        stays = ctx.is_job or ctx.is_global or data_wait.data_nodes(ctx, task) is not None
        return task.status.state is TaskState.RUNNING and not stays
    return task.node_id in ctx.plan.drain_until_ms and may_stay(ctx, task)


def _replace(ctx: ServiceContext, slot: Slot, leaving: list[Task]) -> None:
    """Make a replacement if there is none, and stop the leaving tasks once it can take over."""
    others = [task for task in slot.live if task not in leaving]
    if not others:
        _create_replacement(ctx, slot, max(leaving, key=age_key))
    elif _may_leave(ctx, slot, leaving, others):
        ctx.set_desired(slot, leaving, TaskState.SHUTDOWN)


def _may_leave(ctx: ServiceContext, slot: Slot, leaving: list[Task], others: list[Task]) -> bool:
    """Tell whether the `leaving` tasks of a slot may be told to stop now. `others` are its other live tasks."""
    if not all(is_replacement(ctx, other, task) for task in leaving for other in others):
        # The slot has the old and the new task of a rollout, so the rollout decides which one stops. The exception is a
        # leaving task that does not serve while another task does: the rollout must not wait for it.
        return any(map(ctx.serves, others)) and not any(map(ctx.serves, leaving))
    if _is_needed_for_quorum(ctx, slot, leaving) and not any(map(ctx.serves, others)):
        return False
    replacement = max(others, key=lambda task: task.status.state)
    for node_id in sorted({task.node_id for task in leaving}):
        if _waits_for_node(ctx.plan, ctx.service, replacement, node_id):  # so it cannot take over first
            return _others_have_moved(ctx.plan, node_id)
    in_other_slots = (task for other in ctx.slots.values() if other is not slot for task in other.live)
    order = ctx.plan.revision(replacement.revision_id).spec.update.order
    last_waits = any(not task.canary for task in in_other_slots)
    return hand_over.may_stop(ctx, leaving, replacement, order, last_waits=last_waits)


def _waits_for_node(plan: PlanContext, service: Service, replacement: Task, node_id: str) -> bool:
    """Tell whether a replacement waits for data on the node that its slot leaves: its own, or that of a sidecar."""
    volumes = volumes_of(plan.draft, service, plan.revision(replacement.revision_id))
    wait = volumes.find(replacement) if volumes is not None and awaits_data(replacement) else None
    if wait is not None and wait.volume.home == node_id:
        return True
    if replacement.node_id or node_id not in plan.drain_until_ms:
        return False
    sidecars = sidecars_of(plan.draft, service.name)
    return any(each.waits_for_data and each.data_nodes == frozenset({node_id}) for each in sidecars)


def _others_have_moved(plan: PlanContext, node_id: str) -> bool:
    """Tell whether all replicas that can leave a drained node have done so. If not, this is checked again soon."""
    if all(_have_moved(plan, node_id, *each) for each in plan.drained_slots.get(node_id, {}).items()):
        return True
    plan.wake_at(plan.now_ms + MOVES_CHECK_MS)
    return False


def _have_moved(plan: PlanContext, node_id: str, service_id: str, slots: Collection[int]) -> bool:
    """Tell whether each of these slots has ended on a node and runs elsewhere, unless it waits for that node."""
    service = plan.draft.get(Service, service_id)
    if service is None or service.pending_delete:
        return True
    if (kind := plan.revision(service.revision_id).spec.mode.kind).job or kind.everywhere:
        return True
    tasks = [each for each in plan.draft.find(Task, BY_SERVICE, service_id) if each.slot in slots]
    there, coming, waiting = set[int](), set[int](), set[int]()
    for task in (each for each in tasks if not (each.status.state.terminal or each.canary)):
        if task.node_id == node_id:
            there.add(task.slot)
        elif task.desired_state.wants_up and task.status.state is not TaskState.RUNNING:
            (waiting if _waits_for_node(plan, service, task, node_id) else coming).add(task.slot)
    return there | coming <= waiting


def _is_needed_for_quorum(ctx: ServiceContext, slot: Slot, leaving: list[Task]) -> bool:
    """Tell whether a member on a drained node must run on, because another one does not serve."""
    has_deadline = any(task.node_id in ctx.plan.drain_until_ms and not task.canary for task in leaving)
    return has_deadline and lacks_other_member(
        ctx.plan.draft, ctx.revision.spec, ctx.live_tasks(), slot.key.number
    )


def is_replacement(ctx: ServiceContext, replacement: Task, leaving: Task) -> bool:
    """Tell whether `replacement` was created because `leaving` must leave its node, and not by a rollout.

    In a rollout, one of the two tasks is stale and the other is not. But two tasks of the same revision never belong to
    a rollout, although one of them is stale if newer constraints exclude its node.
    """
    if replacement.revision_id == leaving.revision_id:
        return True
    return ctx.is_stale(replacement) == ctx.is_stale(leaving)


def _create_replacement(ctx: ServiceContext, slot: Slot, leaving: Task) -> None:
    """Create the replacement of a task on a drained node, with back-off if an earlier one failed."""
    plan, replacements = ctx.plan, ctx.tracker.drain_replacements
    known = replacements.get(slot.key)
    attempts = 0
    if known is not None:
        attempts = known.attempts + 1
        if known.retry_at_ms is None:
            known.retry_at_ms = plan.now_ms + _retry_delay_ms(ctx, slot, known.task_id, attempts)
        if known.retry_at_ms > plan.now_ms:
            plan.wake_at(known.retry_at_ms)
            return
    rollout_comes_later = ctx.is_stale(leaving)
    revision = plan.revision(leaving.revision_id) if rollout_comes_later else ctx.revision
    starts_first = hand_over.starts_first(ctx, slot.live, revision.spec.update.order)
    task = ctx.create(slot, revision, TaskState.RUNNING if starts_first else TaskState.READY)
    ctx.tracker.start_at_ms[task.id] = plan.now_ms
    replacements[slot.key] = DrainReplacement(task.id, attempts)


def _retry_delay_ms(ctx: ServiceContext, slot: Slot, task_id: str, attempts: int) -> int:
    """Return how long to wait before the next replacement is created. `task_id` is the previous replacement.

    If that task ended by itself, the back-off of restarts applies. If it was stopped, for example because it had to
    leave its own node, there is no delay until there have been too many `attempts`.
    """
    ended = (TaskState.FAILED, TaskState.REJECTED, TaskState.COMPLETE)
    failed = any(task.id == task_id and task.status.state in ended for task in slot.tasks)
    return backoff.delay_ms(ctx, attempts) if failed or attempts > limits.restart_backoff_failures else 0
