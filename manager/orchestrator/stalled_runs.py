"""Finds out whether all that is left of a scheduled job's run waits for nodes, and so may never end.

A wait with an end of its own is no stall: that for a volume that is being moved, or a data wait that is not for ever.
"""

from collections.abc import Sequence

from covey import limits
from covey.model.data_waits import awaits_data, waits_for_ever
from covey.model.names import node_name
from covey.model.objects import Task
from covey.model.reasons import TaskReason
from covey.model.released_texts import task_reason
from covey.model.states import TaskState

from . import jobs
from .service_context import ServiceContext
from .wanted_slots import can_run

SETTLE_MS = 1_000  # for the scheduler to place a task in the room that another one has just left


def find_stalled(ctx: ServiceContext) -> list[Task]:
    """Return the tasks that the run waits for, if none of them can go on; otherwise none."""
    slots = (slot for slot in ctx.slots.values() if not jobs.is_done(ctx, slot))
    left = [task for slot in slots for task in (*slot.live, *slot.unhandled) if not ctx.is_stale(task)]
    return left if all(_is_stalled(ctx, task) for task in left) else []


def _is_stalled(ctx: ServiceContext, task: Task) -> bool:
    state = task.status.state
    if awaits_data(task):
        return state < TaskState.ASSIGNED and waits_for_ever(task)
    if task.status.reason in (TaskReason.AWAITS_MOUNT, TaskReason.AWAITS_SERVER):
        return True
    if state < TaskState.ASSIGNED:
        return bool(task.status.err) and task_reason(task.status) != TaskReason.AWAITS_MOVE
    if not ctx.is_global:
        return False  # another node takes over
    node = ctx.plan.node(task.node_id)
    return node is None or ctx.plan.is_down(node.id) or (state.terminal and not can_run(node, ctx.revision))


def has_settled(ctx: ServiceContext, stalled: Sequence[Task]) -> bool:
    """Tell whether just these tasks have been stalled for a moment. If not yet, set a timer for then."""
    tracker, ids = ctx.tracker, frozenset(task.id for task in stalled)
    if not ids:
        tracker.stalled_since_ms = None
        return False
    if tracker.stalled_since_ms is None or tracker.stalled_since_ms[0] != ids:
        tracker.stalled_since_ms = (ids, ctx.plan.now_ms)
    until_ms = tracker.stalled_since_ms[1] + SETTLE_MS
    if until_ms > ctx.plan.now_ms:
        ctx.plan.wake_at(until_ms)
    return until_ms <= ctx.plan.now_ms


def describe(ctx: ServiceContext, stalled: Sequence[Task]) -> str:
    """Say what the first of the stalled tasks waits for."""
    task = stalled[0]
    node = ctx.plan.node(task.node_id) if task.node_id else None
    where = "a node" if node is None else f"node {node_name(node)}"
    why = task.status.err or "the node is not available"
    return f"it was still waiting for {where} when the next run was due: {why}"[: limits.task_error_chars_max]
