"""Moves a task to a better node. `rebalancer` begins moves, and records how they end.

The old task stops when `hand_over` allows it. Unlike in a drain, nothing forces it to leave. So any obstacle calls the
move off: the replacement is stopped, and no other is made.
"""

from covey import limits
from covey.model.objects import Service, Task
from covey.model.states import RestartCondition, TaskState

from . import drain, hand_over
from .service_context import ServiceContext
from .slots import Slot

CALLED_OFF = "stopped: rebalancing was called off, as "


def is_changing(service: Service) -> bool:
    """Tell whether a service is in a rollout, a hold or a trial, or waits for others."""
    return bool(service.update_status.state.unfinished or service.hold or service.trial or service.awaited)


def is_handing_over(slot: Slot) -> bool:
    """Tell whether the live tasks of a slot are an old one and the one that it moves to."""
    return len(slot.live) == 2 and any(_moved_task(slot, task) for task in slot.live)


def advance(ctx: ServiceContext) -> bool:
    """Advance the moves of a service; tells whether there are any."""
    moving = [
        (slot, task)
        for slot in ctx.slots.values()
        for task in (slot.live + slot.unhandled if slot.unhandled else slot.live)
        if task.move is not None and not task.move.ended
    ]
    for slot, task in moving:
        old, order = _moved_task(slot, task), ctx.plan.revision(task.revision_id).spec.update.order
        if old is None:
            if _finds_no_room(task):  # its slot needs a task that may go to any node
                ctx.set_desired(slot, [task], TaskState.SHUTDOWN)
        elif task.status.state.terminal:
            _call_off(ctx, slot, task, "")
        elif obstacle := _obstacle(ctx, task, old):
            _call_off(ctx, slot, task, CALLED_OFF + obstacle)
        elif hand_over.may_stop(ctx, [old], task, order, last_waits=True):
            assert task.move is not None, "only tasks with a move are listed"
            slot.put(
                ctx.plan.set_desired(old, TaskState.SHUTDOWN, f"stopped: rebalanced to {task.move.to_node}")
            )
    return bool(moving)


def _moved_task(slot: Slot, task: Task) -> Task | None:
    """Find the task that `task` is to take over from, if that is still meant to run."""
    move = task.move
    return None if move is None or move.ended else next((t for t in slot.live if t.id == move.task_id), None)


def _finds_no_room(task: Task) -> bool:
    return task.status.state < TaskState.ASSIGNED and bool(task.status.err)


def _obstacle(ctx: ServiceContext, task: Task, old: Task) -> str:
    """Say why a move cannot go on; empty if it can."""
    plan = ctx.plan
    if is_changing(ctx.service) or ctx.is_stale(task) or ctx.is_stale(old):
        return "the service is being updated"
    if any(plan.is_down(each.node_id) or drain.is_leaving(ctx, each) for each in (task, old)):
        return "one of the two nodes is drained or cannot be reached"
    if _finds_no_room(task):
        return f"the new task cannot be placed: {task.status.err}"
    until_ms = ctx.tracker.start_at_ms.setdefault(task.id, plan.now_ms) + limits.rebalance_start_ms
    if until_ms <= plan.now_ms:
        return f"the new task could not take over within {limits.rebalance_start_ms // 1000} s"
    plan.wake_at(until_ms)
    return ""


def _call_off(ctx: ServiceContext, slot: Slot, task: Task, why: str) -> None:
    """Stop a replacement. If restarts are limited, remove it, so that the restart policy is not applied to it."""
    if ctx.restarts_max or ctx.revision.spec.task.restart.condition is not RestartCondition.ANY:
        ctx.plan.set_desired(task, TaskState.REMOVE, why)
        slot.drop(task)
    else:
        slot.put(ctx.plan.set_desired(task, TaskState.SHUTDOWN, why))
