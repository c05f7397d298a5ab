"""Jobs: services whose tasks are meant to end. A job needs one completed task for each slot.

Every revision of a job is an iteration, which runs the whole job again; of a scheduled job, every run is one. Tasks of an
older iteration are told to stop and count for nothing. In the current iteration a slot is in one of these states:

* *done*: a task of the iteration has completed in it;
* *working*: it has a task that is to complete;
* *open*: it has none yet. As many slots work at a time as the job allows, the lowest numbers first;
* *spent*: its tasks failed, and the restart policy is exhausted. So the job never reaches its total, and says so.

A slot whose task is still stopping counts as working, so that the job never exceeds its concurrency limit.

A completed task is never restarted, even with the condition `any`. Running a job again makes a revision that changes no
setting, and `covey service rollback` skips those.
"""

from covey.model.objects import Task
from covey.model.services.jobs import extent
from covey.model.services.slot_key import SlotKey
from covey.model.states import RestartCondition, TaskState

from . import restart
from .service_context import ServiceContext
from .slots import Slot
from .wanted_slots import adjust_slots


def is_done(ctx: ServiceContext, slot: Slot) -> bool:
    """Tell whether a slot is done in this iteration."""
    return any(proves_done(ctx, task) for task in slot.tasks)


def proves_done(ctx: ServiceContext, task: Task) -> bool:
    """Tell whether a task is a completion of the current iteration. A one-off task that always restarts has none."""
    spec = ctx.revision.spec
    if spec.one_off is not None and spec.task.restart.condition is RestartCondition.ANY:
        return False
    return ctx.is_job and task.status.state is TaskState.COMPLETE and not ctx.is_stale(task)


def is_working(ctx: ServiceContext) -> bool:
    """Tell whether the iteration is still running. Call it after `run_job`."""
    slots = [slot for slot in ctx.slots.values() if not is_done(ctx, slot)]
    return any(slot.live or slot.unhandled or _count_stopping(ctx, slot) for slot in slots)


def is_complete(ctx: ServiceContext) -> bool:
    """Tell whether the iteration has all its completions: of a global job, one on each node that has had a task."""
    used = [slot for slot in ctx.slots.values() if not all(map(ctx.is_stale, slot.tasks))]
    wanted = 1 if ctx.is_global else extent(ctx.revision.spec.mode)[0]
    return len(used) >= wanted and all(is_done(ctx, slot) for slot in used)


def stop_all(ctx: ServiceContext, why: str = "") -> None:
    """Stop what is left of a job that is not to run now."""
    for slot in ctx.slots.values():
        if ctx.plan.exhausted:
            return
        for task in (*slot.live, *slot.replaceable):
            slot.put(ctx.plan.set_desired(task, TaskState.SHUTDOWN, why))
        ctx.set_desired(slot, [t for t in slot.unhandled if not proves_done(ctx, t)], TaskState.SHUTDOWN)


def run_job(ctx: ServiceContext) -> None:
    """Stop tasks that are not needed any more, and start those that may run now."""
    _stop_unneeded(ctx)
    if ctx.is_global:
        slots = adjust_slots(ctx)
        restart.fill_slots(ctx, [slot for slot in slots if not is_done(ctx, slot)])
    else:
        _run_replicated(ctx)


def _stop_unneeded(ctx: ServiceContext) -> None:
    """Stop tasks of older iterations, and those in slots that are done.

    The latter happens when a lost node comes back, and with it a task that had completed there.
    """
    for slot in ctx.slots.values():
        if ctx.plan.exhausted:
            return
        if slot.live:
            done = is_done(ctx, slot)
            ctx.set_desired(slot, [t for t in slot.live if done or ctx.is_stale(t)], TaskState.SHUTDOWN)
        if len(slot.live) > 1:  # a silent node is back before its task was replaced
            ctx.set_desired(slot, sorted(slot.live, key=lambda t: t.status.state)[:-1], TaskState.SHUTDOWN)
        if slot.unhandled:
            ctx.set_desired(slot, [t for t in slot.unhandled if ctx.is_stale(t)], TaskState.SHUTDOWN)


def _run_replicated(ctx: ServiceContext) -> None:
    """Refill the working slots, then start open ones up to the concurrency limit."""
    total, concurrency = extent(ctx.revision.spec.mode)
    for slot in [slot for slot in ctx.slots.values() if slot.key.number >= total]:
        if ctx.plan.exhausted:
            return
        ctx.remove_slot(slot)
    done = {key for key, slot in ctx.slots.items() if is_done(ctx, slot)}
    working = {
        key: slot for key, slot in ctx.slots.items() if key not in done and (slot.live or slot.unhandled)
    }
    free = concurrency - sum(
        _count_stopping(ctx, slot) for key, slot in ctx.slots.items() if key not in working
    )
    for slot in working.values():
        free -= _fill(ctx, slot)
    for number in range(total):
        if free <= 0 or ctx.plan.exhausted:
            return
        key = SlotKey(number)
        if key in done or key in working:
            continue
        slot = ctx.slots.get(key) or Slot(key)
        ctx.slots[key] = slot
        counted_already = _count_stopping(ctx, slot)  # the new task waits for it, so they count as one
        free -= _fill(ctx, slot) - counted_already


def _fill(ctx: ServiceContext, slot: Slot) -> int:
    """Make a task in a slot if it is to have one; returns 1 if the slot works then."""
    restart.fill_slots(ctx, [slot])
    return int(bool(slot.live or slot.unhandled))


def _count_stopping(ctx: ServiceContext, slot: Slot) -> int:
    """Return 1 if a task of a slot is still stopping and within its stop timeout, else 0."""
    plan, since_ms = ctx.plan, ctx.tracker.waiting_since_ms
    for task in slot.tasks:
        if not ctx.may_still_run(task):
            continue
        until_ms = since_ms.setdefault(task.id, plan.now_ms) + ctx.stop_timeout_ms(task)
        if until_ms > plan.now_ms:
            plan.wake_at(until_ms)
            return 1
    return 0
