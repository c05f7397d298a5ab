"""The task reaper: deletes removed tasks, and trims the history of tasks and revisions."""

import sys

from covey import limits
from covey.model.objects import Revision, Task
from covey.model.one_offs import may_have_files
from covey.model.services.timeline import has_lasted, may_have_run
from covey.model.states import HealthState, TaskState
from covey.model.volumes import writes_files
from manager.store.view import BY_SERVICE

from . import jobs, restart, revisions
from .service_context import ServiceContext
from .slots import Slot, age_key


def delete_old(ctx: ServiceContext) -> None:
    """Delete old tasks and revisions of a service."""
    for task in ctx.removing:
        if not ctx.plan.exhausted and is_deletable(task) and not _keeps_log(ctx, task):
            ctx.plan.delete(task)
    kept = _kept_per_slot(ctx)
    large_job = ctx.is_job and len(ctx.slots) > limits.job_history_slots_max
    for slot in ctx.slots.values():
        most = 1 if large_job and jobs.is_done(ctx, slot) else kept
        if len(slot.tasks) > most:
            _trim_history(ctx, slot, most)
    _prune_revisions(ctx)


def is_deletable(task: Task) -> bool:
    """Tell whether a task that is to be removed can be deleted: it has ended, or no agent ever had it."""
    return task.status.state.terminal or task.status.state < TaskState.ASSIGNED


def _keeps_log(ctx: ServiceContext, task: Task) -> bool:
    """Keep a canary that failed for a while after the rollback: its log, which goes with it, has the cause."""
    status, update = task.status, ctx.service.update_status
    is_unwell = status.health in (HealthState.STARTING, HealthState.UNHEALTHY)
    has_failed = is_unwell or status.state in (TaskState.FAILED, TaskState.REJECTED)
    if not (task.canary and has_failed and update.state.rollback):
        return False
    left_ms = limits.failed_canary_kept_ms - (ctx.plan.now_ns - update.started_at_ns) // 1_000_000
    if left_ms > 0:
        ctx.plan.wake_at(ctx.plan.now_ms + left_ms)
    return left_ms > 0


def _kept_per_slot(ctx: ServiceContext) -> int:
    """How many tasks of a slot are kept. It is more than the setting if restarts are limited: old tasks are counted.

    A negative setting keeps all of them.
    """
    if ctx.plan.history_per_slot < 0:
        return sys.maxsize
    attempts = ctx.restarts_max
    if ctx.service.schedule is not None:  # the setting counts runs
        return max(ctx.plan.history_per_slot, 1) * (attempts + 1)
    return max(ctx.plan.history_per_slot, attempts + 1 if attempts else 0, 1)


def _trim_history(ctx: ServiceContext, slot: Slot, kept: int) -> None:
    """Delete the oldest ended tasks of a slot, last those that count as attempts of the restart policy."""
    last = slot.newest  # it says why a spent slot stays empty
    assert last is not None, "a slot with too many tasks has some"
    bounded = ctx.restarts_max > 0
    counted = {task.id for task in restart.attempts(ctx, slot, last)} if bounded else set[str]()
    needed = {last.id, *(_keeping_files(slot) if ctx.revision.spec.one_off is not None else ())}
    excess, writers = len(slot.tasks) - kept, _last_writers(ctx, slot)
    for task in sorted(slot.tasks, key=lambda t: (t.id in counted, age_key(t))):
        if excess <= 0 or ctx.plan.exhausted:
            return
        if task.status.state.terminal and task.id not in needed and not jobs.proves_done(ctx, task):
            if task.id not in writers:  # those stay beyond the limit
                ctx.plan.delete(task)
                slot.drop(task)
            excess -= 1


def _last_writers(ctx: ServiceContext, slot: Slot) -> set[str]:
    """Return the last task of a slot that has run, and the last that has lasted, if they could write files.

    The status of the first says what these are. The second tells `manager.data_check` which image has last had them.
    """
    last = (max(filter(test, slot.tasks), key=age_key, default=None) for test in (may_have_run, has_lasted))
    return {each.id for each in last if each and writes_files(ctx.plan.revision(each.revision_id).spec)}


def _keeping_files(slot: Slot) -> list[str]:
    """List a task of a one-off for each node that has had any. Without one, a node deletes its files."""
    tasks = sorted(slot.tasks, key=lambda task: (may_have_files(task), age_key(task)))
    return list({task.node_id: task.id for task in tasks if task.node_id}.values())


def _prune_revisions(ctx: ServiceContext) -> None:
    """Delete revisions that nothing refers to, except the newest few."""
    if len(ctx.revisions) < limits.revisions_kept_per_service:  # a rollback may have added one since
        return
    history = list(ctx.plan.draft.find(Revision, BY_SERVICE, ctx.service.id))
    if len(history) <= limits.revisions_kept_per_service:
        return
    in_use = {task.revision_id for slot in ctx.slots.values() for task in slot.tasks}
    in_use.update([ctx.revision.id, *(task.revision_id for task in ctx.removing)])
    for revision in revisions.prunable(ctx.service, history, in_use):
        ctx.plan.draft.delete(Revision, revision.id)
