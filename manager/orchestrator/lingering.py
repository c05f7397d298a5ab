"""Lingering: a stopped task serves on until proxies that poll have noticed. See `covey.model.lingering`.

* A task begins to linger in the transaction that tells it to stop, for whatever reason, if it served until then.
* It lingers only while it is healthy, its node is up, and another task of its service serves. Without one, a proxy
  has no other backend, and lingering would only keep the replacement from starting.
* The time counts from when this leader first saw it in the store. So it is never too short, and a new leader restarts it.

A slot counts against a rollout's parallelism until its old task has lingered, and the last task that serves waits for
the slots that are being updated. So whenever a proxy polls, it finds tasks, and they stay until it polls again.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from covey.model.objects import Task

from . import drain
from .service_context import ServiceContext
from .slots import Slot
from .trackers import RolloutTracker


def update_lingering(ctx: ServiceContext, before: Sequence[Task]) -> bool:
    """Set and clear `Task.lingers`, after all other steps. `before` are the service's tasks before those steps.

    Tells whether any lingers, or did until now.
    """
    plan, known = ctx.plan, ctx.tracker.lingering_since_ms
    since_ms = {task.id: known.get(task.id, plan.now_ms) for task in before if task.lingers}
    ctx.tracker.lingering_since_ms = since_ms
    allowed = bool(ctx.linger_ms) and any(_has_serving(ctx, slot) for slot in ctx.slots.values())
    for task_id, began_ms in since_ms.items():
        task = plan.draft.get(Task, task_id)
        if task is None or plan.exhausted:
            continue
        if allowed and _serves(ctx, task) and plan.now_ms < began_ms + ctx.linger_ms:
            plan.wake_at(began_ms + ctx.linger_ms)
        else:
            plan.put(replace(task, lingers=False))
    told = _told_to_stop(ctx, before) if allowed else []
    for task in told:
        plan.put(replace(task, lingers=True))
    return bool(since_ms or told)


def has_lingering(slot: Slot) -> bool:
    """Tell whether a task of a slot lingers."""
    return any(task.lingers for task in slot.tasks)


def serves_last(ctx: ServiceContext, rollout: RolloutTracker, slot: Slot) -> bool:
    """Tell whether the old task of a slot must stay: no other serves, but the rollout is about to bring one."""
    if not ctx.linger_ms or len(rollout.updating) < 2 or not _has_serving(ctx, slot):
        return False
    if sum(_serves(ctx, task) for task in slot.live) > 1:
        return False
    later_first = reversed(ctx.slots.values())  # those before it have often just been told to stop
    return not any(_has_serving(ctx, other) for other in later_first if other is not slot)


def _told_to_stop(ctx: ServiceContext, before: Sequence[Task]) -> list[Task]:
    """List the tasks that served, and that this pass has told to stop."""
    served = (task for task in before if task.desired_state.wants_up and _serves(ctx, task))
    now = (ctx.plan.draft.get(Task, task.id) for task in served)
    return [task for task in now if task is not None and not task.desired_state.wants_up]


def _has_serving(ctx: ServiceContext, slot: Slot) -> bool:
    return any(_serves(ctx, task) for task in slot.live)


def _serves(ctx: ServiceContext, task: Task) -> bool:
    return drain.is_serving(task) and not ctx.plan.is_down(task.node_id) and not ctx.is_preview(task)
