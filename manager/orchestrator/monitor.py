"""Monitors the new tasks of a rollout: which of them failed, and which slots are finished.

A new task has failed if one of these is true. Each counts once.

* It ended within the monitor period after it was first seen running, or before it ran. One that was lost, as
  when its host restarted, says nothing about the update.
* Its health check found it unhealthy within that period, or before it ran, even if it keeps running.
* It did not run within the start deadline, whatever it waited for, or by then a routed port is closed, or clients
  reach only the old task. Where the old task was given more than a minute to stop, the deadline counts from when it has
  stopped; where the service waited for others, from when it no longer did; where the old task lingered, from the end
  of that.
"""

from collections.abc import Mapping

from covey import limits
from covey.model.objects import Task
from covey.model.quantity import deadline_text
from covey.model.reasons import TaskReason, pending_check
from covey.model.services.serving import awaits_dump, is_open_to_clients
from covey.model.services.slot_key import SlotKey
from covey.model.specs import UpdateConfig
from covey.model.states import HealthState, RestartCondition, TaskState

from . import backoff, data_wait, hand_over, lingering
from .service_context import ServiceContext
from .slots import LiveTasks, Slot, is_live
from .trackers import Retry, RolloutTracker, SlotUpdate


def monitor_ms(config: UpdateConfig) -> int:
    """How long a new task is watched; always a little longer than the delay between two slots."""
    monitor, delay = config.monitor_ns // 1_000_000, config.delay_ns // 1_000_000
    return monitor if monitor > delay else delay + limits.update_monitor_margin_ms


def note_exit(ctx: ServiceContext, task: Task, config: UpdateConfig) -> None:
    """Count a task that ended by itself as failed, if a rollout made it and it was still monitored."""
    rollout = ctx.tracker.rollout
    if rollout is None or task.id not in rollout.first_running_ms or task.id in rollout.failed:
        return
    if task.status.reason == TaskReason.LOST:
        return
    if not has_finished(ctx, task) and _is_monitored(ctx, rollout, task, config):
        code = task.status.exit_code
        rollout.failed[task.id] = task.status.err or (f"exit code {code}" if code is not None else "")


def has_finished(ctx: ServiceContext, task: Task) -> bool:
    """Tell whether a task completed, and the restart policy asks for no other."""
    condition = ctx.revision.spec.task.restart.condition
    return task.status.state is TaskState.COMPLETE and condition is not RestartCondition.ANY


def check_new_tasks(
    ctx: ServiceContext, rollout: RolloutTracker, tasks: Mapping[SlotKey, LiveTasks], config: UpdateConfig
) -> None:
    """Find out which new tasks run by now and which failed, and finish the slots that need not be waited for."""
    for live in tasks.values():
        for new in live.new:
            if new.status.state is TaskState.RUNNING and new.id in rollout.first_running_ms:
                _note_running(ctx, rollout, new, config)
    for key, update in list(rollout.updating.items()):
        slot = ctx.slots.get(key)
        task = None if slot is None else next((t for t in slot.tasks if t.id == update.task_id), None)
        if slot is not None and task is None and (task := next(iter(tasks[key].new), None)) is not None:
            # The plan that replaced the new task was refused, and the next one made another.
            update.task_id = task.id
            rollout.first_running_ms.setdefault(task.id, None)
        if slot is None or task is None:
            # The slot was scaled away, its node was lost, or the plan that made the task was refused.
            rollout.finish_slot(key, ctx.plan.now_ms, 0)
            continue
        if is_live(task) and _is_awaited(ctx, rollout, slot, update, task, tasks[key], config):
            continue
        if task.id in rollout.failed:
            _retry_later(ctx, rollout, key)
        ran_or_ended = is_live(task) or task.status.state.terminal
        rollout.finish_slot(key, ctx.plan.now_ms, config.delay_ns // 1_000_000 if ran_or_ended else 0)
    for key, until_ms in list(rollout.delayed_until_ms.items()):
        if until_ms <= ctx.plan.now_ms:
            del rollout.delayed_until_ms[key]


def _note_running(ctx: ServiceContext, rollout: RolloutTracker, task: Task, config: UpdateConfig) -> None:
    """Remember since when a new task runs, and whether it is unhealthy while it is monitored."""
    if rollout.first_running_ms[task.id] is None:
        rollout.first_running_ms[task.id] = ctx.plan.now_ms
    unhealthy = task.status.health is HealthState.UNHEALTHY
    if unhealthy and task.id not in rollout.failed and _is_monitored(ctx, rollout, task, config):
        rollout.failed[task.id] = task.status.err or "unhealthy"


def _is_monitored(ctx: ServiceContext, rollout: RolloutTracker, task: Task, config: UpdateConfig) -> bool:
    """Tell whether a new task does not run yet, or not for longer than the monitor period."""
    running_ms = rollout.first_running_ms[task.id]
    return running_ms is None or ctx.plan.now_ms - running_ms <= monitor_ms(config)


def _is_awaited(
    ctx: ServiceContext,
    rollout: RolloutTracker,
    slot: Slot,
    update: SlotUpdate,
    task: Task,
    live: LiveTasks,
    config: UpdateConfig,
) -> bool:
    """Tell whether a rollout still waits for the new, live task of a slot. One that is too late has failed."""
    excluded_since = any(old.id == task.id for old in live.old)  # by constraints of a newer revision
    if excluded_since:
        return False
    if task.status.kept_unhealthy:
        rollout.failed.setdefault(task.id, task.status.err)
        return False  # it goes on, like one that is too late
    closed = ctx.closed_route(task)
    runs = task.status.state is TaskState.RUNNING and not closed
    if runs and (is_open_to_clients(ctx.plan.draft, task) or not any(map(ctx.serves, live.old))):
        return bool(live.old) or lingering.has_lingering(slot)  # until the old one stops
    if not config.start_deadline_ns:
        return True
    is_held = task.desired_state < TaskState.RUNNING or task.status.reason == TaskReason.AWAITS_DATABASE
    has_to_wait = ctx.service.awaited or _waits_for_slow_stop(ctx, slot, task)
    old_waits = lingering.keeps_last(ctx, rollout) and hand_over.is_last(ctx, live.old)
    lingers = lingering.has_lingering(slot) or old_waits
    if (
        (is_held and has_to_wait)
        or lingers
        or awaits_dump(ctx.plan.draft, task)
        or data_wait.waits_with_timeout(task)
    ):
        update.is_deadline_paused = True
        return True
    if update.is_deadline_paused:
        update.is_deadline_paused = False
        update.since_ms = ctx.plan.now_ms
    deadline_ms = config.start_deadline_ns // 1_000_000
    if update.since_ms + deadline_ms > ctx.plan.now_ms:
        ctx.plan.wake_at(update.since_ms + deadline_ms)
        return True
    what, why = ("reachable", closed) if closed else ("running", _describe_wait(ctx, slot, task))
    rollout.failed.setdefault(task.id, f"not {what} within {deadline_text(deadline_ms)}: {why}")
    return False  # it goes on, and may run later: see `rollout`


def _waits_for_slow_stop(ctx: ServiceContext, slot: Slot, task: Task) -> bool:
    """Tell whether a task before this one was given more than the usual time to stop."""
    return any(
        other.id != task.id
        and ctx.may_still_run(other)
        and ctx.stop_timeout_ms(other) > limits.restart_old_task_wait_ms
        for other in slot.tasks
    )


def _retry_later(ctx: ServiceContext, rollout: RolloutTracker, key: SlotKey) -> None:
    """Schedule the retry of a slot whose new task failed, with back-off."""
    known = rollout.retries.get(key)
    attempts = 1 if known is None else known.attempts + 1
    rollout.retries[key] = Retry(attempts, ctx.plan.now_ms + backoff.delay_ms(ctx, attempts))


def _describe_wait(ctx: ServiceContext, slot: Slot, task: Task) -> str:
    """Say what a task that does not run waits for."""
    status = task.status
    if status.err:
        return status.err
    if status.state < TaskState.ASSIGNED:
        return "it has no node yet"
    before = [t for t in slot.tasks if t.id != task.id and not t.status.state.terminal]
    if status.state is TaskState.READY and before:
        return f"the previous task, {before[0].id}, has not stopped"
    if status.state is TaskState.STARTING and status.health is not HealthState.NONE:
        return pending_check(status) or "its health check has not passed"
    if status.state in (TaskState.ACCEPTED, TaskState.PREPARING):
        return "its image or networks are not ready"
    return "clients cannot reach it" if status.state is TaskState.RUNNING else f"it is {status.state.name}"
