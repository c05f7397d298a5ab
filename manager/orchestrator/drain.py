"""Draining a node: its tasks run on until others are ready to take over, or until the deadline.

* A running task of a replicated service gets a *replacement* on another node. With stop-first the old task is told to
  stop once the replacement is prepared, with start-first once it runs. The last task of a service that still serves waits
  in any case until one of the replacements serves. While the replacement finds no node, or fails, the old task runs on.
* If the replacement waits for its data on the drained node, the old task stops at once: the drain must complete.
* A task of a job runs to its end if it can.
* All others stop at once (`eviction`): those of global services, whose slot is the node, and those that do not run yet.

At the node's drain deadline everything that is left is told to stop; at once if the deadline is 0, or when the node goes
down. The deadline counts from when this leader first saw the node drained. So clocks of two hosts are never compared, and
a new leader restarts the timer.

If the node is set to active before that, it keeps the tasks that still run there, and surplus replacements are stopped.

A condition that makes the tasks of a node unreachable has them replaced in the same way, but without a deadline. Tasks
with local volumes stay, and so do those of jobs and global services.
"""

from collections.abc import Mapping

from covey import limits
from covey.model.missing_data import awaited_data
from covey.model.objects import Node, Task
from covey.model.states import Availability, HealthState, NodeState, TaskState, UpdateOrder

from . import backoff
from .service_context import ServiceContext
from .slots import Slot, age_key
from .trackers import DrainReplacement


class DrainDeadlines:
    """Until when drained nodes may keep their tasks."""

    def __init__(self) -> None:
        self._since_ms: dict[str, int | None] = {}  # by node; None until the next pass, which has a clock
        self._allowed_ms: dict[str, int] = {}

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

    def at(self, now_ms: int) -> Mapping[str, int]:
        """Return the deadline of each node that is being drained."""
        deadlines: dict[str, int] = {}
        for id, since_ms in self._since_ms.items():
            if since_ms is None:
                since_ms = self._since_ms[id] = now_ms
            deadlines[id] = since_ms + self._allowed_ms[id]
        return deadlines


def may_stay(ctx: ServiceContext, task: Task) -> bool:
    """Tell whether a task on a drained node may run on for now."""
    until_ms = ctx.plan.drain_until_ms.get(task.node_id)
    if until_ms is None or until_ms <= ctx.plan.now_ms or task.status.state is not TaskState.RUNNING:
        return False
    ctx.plan.wake_at(until_ms)
    return ctx.is_job or not ctx.is_global


def replace_tasks(ctx: ServiceContext) -> bool:
    """Replace the tasks that are to leave drained nodes; tells whether there are any."""
    known = ctx.tracker.drain_replacements
    if not (ctx.plan.drain_until_ms or ctx.plan.unreachable_nodes) or ctx.is_job or ctx.is_global:
        known.clear()
        return False
    draining = False
    for slot in ctx.slots.values():
        leaving = [task for task in slot.live if is_leaving(ctx, task)]
        if not leaving:
            known.pop(slot.key, None)
            continue
        draining = True
        if not ctx.plan.exhausted:
            _hand_over(ctx, slot, leaving)
    return draining


def is_leaving(ctx: ServiceContext, task: Task) -> bool:
    """Tell whether a task runs only until another one takes over: its node is drained, or cannot be reached."""
    if task.node_id in ctx.plan.unreachable_nodes:
        stays = ctx.is_job or ctx.is_global or task.revision_id in ctx.volumes
        return task.status.state is TaskState.RUNNING and not stays
    return task.node_id in ctx.plan.drain_until_ms and may_stay(ctx, task)


def _hand_over(ctx: ServiceContext, slot: Slot, leaving: list[Task]) -> None:
    """Make a replacement if there is none, and stop the leaving tasks once it is ready."""
    replacements = [task for task in slot.live if task not in leaving]
    if not replacements:
        _create_replacement(ctx, slot, max(leaving, key=age_key))
        return
    if not all(is_replacement(ctx, other, task) for task in leaving for other in replacements):
        return  # a rollout has made them: it decides when the old one stops
    replacement = max(replacements, key=lambda task: task.status.state)
    awaited = awaited_data(replacement)
    if awaited and any(task.node_id == awaited.node_id for task in leaving):
        ctx.set_desired(slot, leaving, TaskState.SHUTDOWN)
        return
    if not is_ready(ctx, replacement):
        return
    if _starts_first(ctx, replacement) or not _is_last_serving(ctx, slot):
        ctx.set_desired(slot, leaving, TaskState.SHUTDOWN)


def _is_last_serving(ctx: ServiceContext, slot: Slot) -> bool:
    """Tell whether no other slot has a task that serves, but one has a task that soon will.

    Canaries do not count: previews get no requests, and a rollback or an update may stop the others at any moment.
    """
    others = False
    for other in ctx.slots.values():
        for task in other.live if other is not slot else ():
            if task.canary:
                continue
            if is_serving(task):
                return False
            others = True
    return others


def is_serving(task: Task) -> bool:
    """Tell whether a task may get traffic."""
    return task.status.state is TaskState.RUNNING and task.status.health is not HealthState.UNHEALTHY


def is_replacement(ctx: ServiceContext, replacement: Task, leaving: Task) -> bool:
    """Tell whether a task was made because another leaves its node, not because a rollout replaces that one.

    A rollout's tasks are of another generation. Of two tasks of one revision only one may be stale, because the
    constraints exclude its node.
    """
    if replacement.revision_id == leaving.revision_id:
        return True
    return ctx.is_stale(replacement) == ctx.is_stale(leaving)


def is_ready(ctx: ServiceContext, replacement: Task) -> bool:
    """Tell whether a replacement is ready to take over: serving with start-first, prepared with stop-first."""
    if _starts_first(ctx, replacement):
        return is_serving(replacement)
    return replacement.status.state >= TaskState.READY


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
    starts_first = revision.spec.update.order is UpdateOrder.START_FIRST
    task = ctx.create(slot, revision, TaskState.RUNNING if starts_first else TaskState.READY)
    ctx.tracker.start_at_ms[task.id] = plan.now_ms
    replacements[slot.key] = DrainReplacement(task.id, attempts)


def _retry_delay_ms(ctx: ServiceContext, slot: Slot, task_id: str, attempts: int) -> int:
    """Return the delay before the next replacement: that of a restart if the last one ended by itself.

    One that had to leave its own node is replaced at once, except if that keeps happening.
    """
    ended = (TaskState.FAILED, TaskState.REJECTED, TaskState.COMPLETE)
    failed = any(task.id == task_id and task.status.state in ended for task in slot.tasks)
    return backoff.delay_ms(ctx, attempts) if failed or attempts > limits.restart_backoff_failures else 0


def _starts_first(ctx: ServiceContext, task: Task) -> bool:
    return ctx.plan.revision(task.revision_id).spec.update.order is UpdateOrder.START_FIRST
