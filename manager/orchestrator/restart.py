"""Restarts: whether a task that ended or lost its node is replaced, and when the replacement may start.

A task never runs twice: a restart is another task in the same slot. It is made at once, so that its node and its image
are ready early, and starts when two conditions hold (`start_ready_task`): the delay of its restart is over, and the tasks
before it have stopped.

* A task that ended by itself is replaced if the restart policy says so, after the policy's delay, or after a longer one
  if that keeps happening (`backoff`).
* A task that failed while it was still waiting for such a delay, because its image is missing for example, is replaced
  only once the delay is over. So there is one attempt for each delay.
* A task that lost its node is replaced at once.
* If the restart policy is exhausted, the slot is *spent*. It counts as filled, and its last task stays there until an
  update, or a start of the stopped service, brings another one.

Without a delay of the service's own, the back-off doubles from one second. A delay above the back-off's maximum is used
as it is. A new leader continues the count, but starts the current delay again.
"""

from covey.model.objects import Revision, Task
from covey.model.specs import RestartPolicy
from covey.model.states import RestartCondition, TaskState, UpdateState

from . import backoff, rollout
from .service_context import ServiceContext
from .sidecars import has_outlived_owner
from .slots import Slot, age_key, is_live

_ENDED_BY_ITSELF = (TaskState.COMPLETE, TaskState.FAILED, TaskState.REJECTED)


def fill_slots(ctx: ServiceContext, slots: list[Slot]) -> None:
    """Handle the tasks that ended in these slots, and make new ones where none is left."""
    for slot in slots:
        if ctx.plan.exhausted:
            return
        if slot.unhandled:
            _handle_ended(ctx, slot, slot.unhandled)
        elif not slot.live:
            _fill_empty_slot(ctx, slot)


def _handle_ended(ctx: ServiceContext, slot: Slot, ended: tuple[Task, ...]) -> None:
    """Mark tasks that ended as handled, and replace the last one if the policy says so."""
    for task in ended:
        if not ctx.is_stale(task):
            rollout.note_exit(ctx, slot, task)
    last = max(ended, key=lambda task: task.status.at_ns)
    if not slot.live and last.desired_state < TaskState.RUNNING:
        due_ms = _earliest_start_ms(ctx, slot, last)
        if due_ms > ctx.plan.now_ms:
            ctx.plan.wake_at(due_ms)
            return
    for task in ended:
        slot.put(ctx.plan.set_desired(task, TaskState.SHUTDOWN))
    if not slot.live and _may_restart(ctx, slot, last):
        _restart(ctx, slot, last)


def _fill_empty_slot(ctx: ServiceContext, slot: Slot) -> None:
    """Make a task in a slot where none is meant to run, unless the slot is spent."""
    last = ctx.last_task(slot)
    if last is None:
        ctx.create(slot, ctx.revision_for_new_slots(), ctx.target_state)
        return
    if ctx.is_job and ctx.is_stale(last):  # the first task of a new iteration
        _create_replacement(ctx, slot, last)
        return
    lost_its_node = not ended_by_itself(last) or has_outlived_owner(ctx, last)
    service_was_started = ctx.tracker.was_stopped and not ctx.is_job
    if lost_its_node or service_was_started or _is_allowed_now(ctx, slot, last):
        quick = last.quick_ends if ctx.plan.is_lost(last.node_id) else 0
        _create_replacement(ctx, slot, last, quick=quick)


def _is_allowed_now(ctx: ServiceContext, slot: Slot, last: Task) -> bool:
    """Tell whether the restart policy allows a restart of `last` now, though none was made when it ended.

    The policy may have changed. Or it was never asked: the task had been told to stop with its node, and ended by
    itself before a pass could replace it. With a window the answer changes with time alone, so it is not asked again.

    After a task of an older revision, a rollout brings the next one, unless it is paused, held, or at its canaries.
    """
    service = ctx.service
    if ctx.is_stale(last) and not (service.update_status.state.paused or service.hold or service.trial):
        return False
    changed = last.revision_id != ctx.revision.id
    policy = ctx.revision.spec.task.restart
    depends_on_time = ctx.restarts_max and policy.window_ns
    return (changed or not depends_on_time) and _may_restart(ctx, slot, last)


def _restart(ctx: ServiceContext, slot: Slot, last: Task) -> None:
    """Replace a task that ended by itself, after a delay."""
    quick = backoff.quick_ends(ctx, last)
    if ctx.plan.is_lost(last.node_id):
        _create_replacement(ctx, slot, last, quick=quick)  # on another node, where nothing has failed
        return
    delay_ms = backoff.delay_ms(ctx, quick)
    message = backoff.describe(last, quick, delay_ms) if quick and delay_ms else "created"
    _create_replacement(ctx, slot, last, delay_ms, quick, message)


def _create_replacement(
    ctx: ServiceContext, slot: Slot, last: Task, delay_ms: int = 0, quick: int = 0, message: str = "created"
) -> None:
    """Make a task after `last`: it is prepared now, and starts after the delay."""
    tracker, now_ms = ctx.tracker, ctx.plan.now_ms
    task = ctx.create(slot, _replacement_revision(ctx, last), TaskState.READY, message, quick)
    tracker.start_at_ms[task.id] = now_ms + delay_ms
    if ended_by_itself(last) and ctx.revision.spec.task.restart.window_ns:
        tracker.note_restart(slot.key, ctx.iteration_of(last), last.id, now_ms)
    rollout.note_replacement(ctx, slot, last, task)


def _replacement_revision(ctx: ServiceContext, last: Task) -> Revision:
    """Choose the revision of a replacement: the current one, unless a rollout has yet to update this slot.

    So a bad update that was paused does not spread by restarts.
    """
    if ctx.is_job or not ctx.is_stale(last):
        return ctx.revision
    state = ctx.service.update_status.state
    if ctx.tracker.was_stopped and (state is UpdateState.ROLLBACK_STARTED or not state.unfinished):
        return ctx.revision  # the old revision is being replaced, so it is not started again first
    return ctx.plan.revision(last.revision_id)


# --- what the policy allows ---


def _may_restart(ctx: ServiceContext, slot: Slot, last: Task) -> bool:
    """Tell whether the restart policy allows another task after one that ended."""
    policy = ctx.revision.spec.task.restart
    if policy.condition is RestartCondition.NONE:
        return False
    if policy.condition is RestartCondition.ON_FAILURE and last.status.state is TaskState.COMPLETE:
        return False
    if ctx.restarts_max == 0:
        return True
    if policy.window_ns:
        return _recent_restarts(ctx, slot, last, policy) < ctx.restarts_max
    return len(attempts(ctx, slot, last)) <= ctx.restarts_max  # the first run is no restart


def attempts(ctx: ServiceContext, slot: Slot, last: Task) -> list[Task]:
    """List the attempts that count for the restart policy: tasks of `last`'s iteration that ended by themselves."""
    iteration = ctx.iteration_of(last)
    ended: list[Task] = []
    for task in sorted((t for t in slot.tasks if age_key(t) <= age_key(last)), key=age_key, reverse=True):
        if ctx.iteration_of(task) != iteration:
            break
        if ended_by_itself(task):
            ended.append(task)
    return ended


def _recent_restarts(ctx: ServiceContext, slot: Slot, last: Task, policy: RestartPolicy) -> int:
    """Count the restarts in a slot within the policy's window, in the iteration of `last`."""
    since_ms = ctx.plan.now_ms - policy.window_ns // 1_000_000
    return ctx.tracker.restarts_since(slot.key, ctx.iteration_of(last), since_ms)


def ended_by_itself(task: Task) -> bool:
    """Tell whether a task ended without having been told to, as far as its node says."""
    return task.status.state in _ENDED_BY_ITSELF


# --- when a prepared task may start ---


def start_ready_task(ctx: ServiceContext, slot: Slot) -> None:
    """Start the prepared task of a slot once its delay is over and the tasks before it have stopped.

    One that does not stop is waited for until its stop timeout, which is at least a minute. A slot must not stay
    empty for ever because a container hangs.
    """
    ready = slot.live
    if len(ready) == 1 and ready[0].desired_state >= TaskState.RUNNING:
        return  # most slots are like this at most times
    if not ready or any(task.desired_state >= TaskState.RUNNING for task in ready):
        return  # nothing waits, or another task is meant to run here for now
    if slot.replaceable:
        return  # the same: it may go on, until this one has a node
    task = max(ready, key=lambda task: (not ctx.is_stale(task), task.status.state, task.id))
    ctx.set_desired(slot, [other for other in ready if other.id != task.id], TaskState.SHUTDOWN)
    if ctx.must_wait(ctx.plan.revision(task.revision_id)):
        return  # see `start_order` and `holds`
    if ctx.plan.is_down(task.node_id) and ctx.has_silent_writer(slot):  # also if it has no node
        ctx.tracker.waiting_since_ms.pop(task.id, None)
        ctx.awaits_placement = True
        return
    start_ms = _earliest_start_ms(ctx, slot, task)
    if before := _stopping_before(ctx, slot, task):
        since_ms = ctx.tracker.waiting_since_ms.setdefault(task.id, ctx.plan.now_ms)
        start_ms = max(
            start_ms, since_ms + ctx.linger_ms + max(ctx.stop_timeout_ms(other) for other in before)
        )
    if start_ms <= ctx.plan.now_ms:
        ctx.set_desired(slot, [task], ctx.target_state)
    else:
        ctx.plan.wake_at(start_ms)


def _stopping_before(ctx: ServiceContext, slot: Slot, task: Task) -> list[Task]:
    """List the other tasks of a slot that may still run, also those that were removed."""
    others = [other for other in slot.tasks if other.id != task.id and ctx.may_still_run(other)]
    return others + ctx.predecessors.get(slot.key, [])


def _earliest_start_ms(ctx: ServiceContext, slot: Slot, task: Task) -> int:
    """Say when the delay of a task's restart is over.

    A new leader, which did not see the restart, waits for the whole delay once more.
    """
    known = ctx.tracker.start_at_ms.get(task.id)
    if known is None:
        others = [other for other in slot.tasks if other.id != task.id and not is_live(other)]
        is_restart = any(ended_by_itself(t) and not ctx.is_stale(t) for t in others)
        delay_ms = backoff.delay_ms(ctx, task.quick_ends) if is_restart else 0
        known = ctx.tracker.start_at_ms[task.id] = ctx.plan.now_ms + delay_ms
    return known
