"""Lingering: a stopped task serves on until proxies that poll have noticed. See `covey.model.updates.lingering`.

* A task begins to linger in the transaction that tells it to stop, for whatever reason, if it served until then.
* It lingers only while it serves, and another task of its service does too. Without that one, a proxy has no other
  backend, and lingering would only keep the replacement from starting.
* The time counts from when this leader first saw it in the store. So it is never too short, and a new leader restarts it.

A slot counts against a rollout's parallelism until its old task has lingered, and the last task that serves waits for
the slots that are being updated. So whenever a proxy polls, it finds tasks, and they stay until it polls again.

Agents know nothing of this: a wait of theirs would have to survive their restarts. A new desired state would be unknown
to Docker's clients. The gateway cannot report that a proxy has polled, as it cannot tell proxies from other clients.
Showing the virtual address as the task's would cost proxies their sticky sessions and health checks.
"""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from covey.model.objects import Task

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
    allowed = bool(ctx.linger_ms) and any(map(ctx.serves, ctx.live_tasks()))
    for task_id, began_ms in since_ms.items():
        task = plan.draft.get(Task, task_id)
        if task is None or plan.exhausted:
            continue
        if allowed and ctx.serves(task) and plan.now_ms < began_ms + ctx.linger_ms:
            plan.wake_at(began_ms + ctx.linger_ms)
        else:
            plan.put(replace(task, lingers=False))
    told = list(_told_to_stop(ctx, before)) if allowed else []
    for task in told:
        plan.put(replace(task, lingers=True))
    return bool(since_ms or told)


def has_lingering(slot: Slot) -> bool:
    """Tell whether a task of a slot lingers."""
    return any(task.lingers for task in slot.tasks)


def keeps_last(ctx: ServiceContext, rollout: RolloutTracker) -> bool:
    """Tell whether the last task that serves has to wait for the other slots that are being updated."""
    return bool(ctx.linger_ms) and len(rollout.updating) > 1


def _told_to_stop(ctx: ServiceContext, before: Sequence[Task]) -> Iterator[Task]:
    """Yield the tasks that served, and that this pass has told to stop."""
    for task in before:
        now = ctx.plan.draft.get(Task, task.id) if task.desired_state.wants_up else None
        if now is not None and not now.desired_state.wants_up and ctx.serves(task):
            yield now
