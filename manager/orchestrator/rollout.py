"""Rollouts: replacing the tasks of an old revision by new ones, a few slots at a time.

A slot is *outdated* while it has no live task of the current restart generation. A rollout takes the outdated slots in
turn, as many at a time as the parallelism allows (0: all). What happens in one slot:

1. A new task is made beside the old one. With stop-first it is only prepared: it gets a node and its image. With
   start-first it starts. An old task that does not run is stopped right away.
2. The old task is told to stop when `hand_over` allows it: with stop-first once the new one is prepared, with
   start-first once that serves.
3. With stop-first the new task starts when the old one has ended (`restart.start_ready_task`).
4. Once the new task runs with its routed ports open, and the old one stops, the slot is finished; not while that lingers
   (`lingering`). After the update delay, the next slot begins.

`monitor` says which new tasks failed. Past the failure ratio the rollout pauses or rolls back (`rollout_outcome`). Below
it, a slot whose new task failed is retried after the others. When no slot is outdated, the rollout watches for one
more monitor period and is complete.

How far a rollout is can be read off the tasks and `Service.update_status`, at any moment and by any leader. The
`RolloutTracker` adds only times and failures.

If an old task does not stop, the new one starts anyway after a minute, or after the drain time and grace period if they
are longer. But its node makes it wait, however long, for an old task that still runs with its named volume.

A paused rollout removes the tasks that were being prepared. Scaling neither resumes it nor disturbs a running one. New
slots get the old revision while another slot has it. Scaling down removes broken tasks first, and then those of the new
revision, unless the slots have volumes of their own. A resumed rollout counts failures from zero.
"""

from collections.abc import Mapping, Sequence

from covey.model.objects import Task
from covey.model.services.serving import is_healthy
from covey.model.services.slot_key import SlotKey
from covey.model.specs import UpdateConfig
from covey.model.states import TaskState
from covey.model.volumes import has_members

from . import drain, hand_over, lingering, monitor, rollout_outcome, task_moves
from .rollout_outcome import config_of
from .service_context import ServiceContext
from .slots import LiveTasks, Slot, age_key, is_live
from .trackers import RolloutTracker


def step(ctx: ServiceContext, slots: list[Slot]) -> None:
    """Advance the rollout of a service as far as possible.

    `slots` are those to be kept filled. A paused node's slot is not among them: nothing new begins there.
    """
    state = ctx.service.update_status.state
    if not state.in_progress and _all_current(ctx):
        ctx.tracker.rollout = None
        return
    tasks = _sort_live_tasks(ctx)
    outdated = [
        slot for slot in slots if not tasks[slot.key].new and _is_outdated(ctx, slot, tasks[slot.key])
    ]
    if state.paused or ctx.service.hold or not (state.in_progress or outdated):
        stand_still(ctx)
        return
    rollout = _tracker_of(ctx, slots, outdated, tasks)
    if not state.in_progress:
        rollout_outcome.begin(ctx)
    monitor.check_new_tasks(ctx, rollout, tasks, config_of(ctx))
    if rollout_outcome.handle_failures(ctx, rollout):
        return
    _stop_replaced(ctx, rollout, tasks)
    _start_next(ctx, rollout, outdated, tasks)
    _complete_when_done(ctx, rollout, slots)


def stand_still(ctx: ServiceContext) -> None:
    """Replace nothing, and leave one task in each slot."""
    ctx.tracker.rollout = None
    for slot in ctx.slots.values():
        keep_one(ctx, slot, slot.live)


# --- called by `restart` ---


def note_exit(ctx: ServiceContext, slot: Slot, task: Task) -> None:
    """Take note that a task ended which was meant to run, and was of the current generation.

    It may have failed. If it completed its work instead, the old task beside it is not needed any more.
    """
    monitor.note_exit(ctx, task, config_of(ctx))
    rollout = ctx.tracker.rollout
    if rollout is not None and task.id in rollout.first_running_ms and monitor.has_finished(ctx, task):
        ctx.set_desired(slot, [old for old in slot.live if ctx.is_stale(old)], TaskState.SHUTDOWN)


def note_replacement(ctx: ServiceContext, slot: Slot, last: Task, task: Task) -> None:
    """Wait for `task` in place of `last`, a new task that lost its node."""
    rollout = ctx.tracker.rollout
    if rollout is None or last.id in rollout.failed:
        return
    update = rollout.updating.get(slot.key)
    if update is not None and update.task_id == last.id:
        rollout.start_slot(slot.key, task.id, ctx.plan.now_ms)


# --- which slots are outdated ---


def _all_current(ctx: ServiceContext) -> bool:
    """Tell whether every slot has one task, of the current generation. That is so most of the time, so it is quick."""
    stale_revisions, restart_round = ctx.stale_revisions, ctx.service.restart_round
    for slot in ctx.slots.values():
        if len(slot.live) != 1 or slot.live[0].restart_round != restart_round:
            return False
        stale = stale_revisions.get(slot.live[0].revision_id)
        if stale is None:
            stale = ctx.is_stale(slot.live[0])
        if stale:
            return False
    return True


def _sort_live_tasks(ctx: ServiceContext) -> dict[SlotKey, LiveTasks]:
    """Split the live tasks of every slot into new and old. There are thousands of slots, most with one task."""
    tasks, stale_revisions = dict[SlotKey, LiveTasks](), ctx.stale_revisions
    for key, slot in ctx.slots.items():
        live = slot.live
        if len(live) == 1 and live[0].restart_round == ctx.service.restart_round:
            stale = stale_revisions.get(live[0].revision_id)
            if stale is None:
                stale = ctx.is_stale(live[0])
            tasks[key] = LiveTasks((), live) if stale else LiveTasks(live, ())
        else:
            tasks[key] = _live_tasks(ctx, slot)
    return tasks


def _live_tasks(ctx: ServiceContext, slot: Slot) -> LiveTasks:
    """Split the live tasks of a slot into new and old; the new one with the highest state is first."""
    if len(slot.live) == 1:
        return LiveTasks((), slot.live) if ctx.is_stale(slot.live[0]) else LiveTasks(slot.live, ())
    old = tuple(task for task in slot.live if ctx.is_stale(task))
    new = [task for task in slot.live if task not in old]
    new.sort(key=lambda task: task.status.state, reverse=True)
    return LiveTasks(tuple(new), old)


def _is_outdated(ctx: ServiceContext, slot: Slot, live: LiveTasks) -> bool:
    """Tell whether a slot has no new task. An empty one is judged by the last task that it had."""
    if live.new or live.old:
        return not live.new
    last = slot.newest
    return last is not None and ctx.is_stale(last)


# --- the steps ---


def _tracker_of(
    ctx: ServiceContext, slots: list[Slot], outdated: list[Slot], tasks: Mapping[SlotKey, LiveTasks]
) -> RolloutTracker:
    """Return the tracker of this rollout; create it if there is none.

    A rollout that just begins takes over slots in which another one had got half way. New tasks that merely do not run
    yet are not monitored. A new leader, which did not see the rollout begin, watches all new tasks, and measures
    failures against all slots. An update that continues after a pause watches them too: they may be why it paused.
    """
    rollout, now_ms = ctx.tracker.rollout, ctx.plan.now_ms
    generation, rollback = ctx.revision.restart_generation, rollout_outcome.is_rollback(ctx)
    in_progress = ctx.service.update_status.state.in_progress
    if (
        rollout is not None
        and in_progress
        and (rollout.generation, rollout.rollback) == (generation, rollback)
        and rollout.restart_round == ctx.service.restart_round
    ):
        return rollout
    rollout = ctx.tracker.rollout = RolloutTracker(generation, rollback, last_progress_ms=now_ms)
    rollout.restart_round = ctx.service.restart_round
    begun_by_another_leader = in_progress and not ctx.tracker.seen_before
    for key, (new, old) in tasks.items():
        if begun_by_another_leader or (in_progress and not rollback):
            rollout.first_running_ms.update((task.id, None) for task in new)
        unfinished = new and (
            new[0].status.state < TaskState.RUNNING
            or ctx.closed_route(new[0])
            or lingering.has_lingering(ctx.slots[key])
        )
        if new and (old or (in_progress and unfinished)):
            rollout.start_slot(key, new[0].id, now_ms)
    if rollout.updating and not rollback:
        left_down = (task for slot in outdated if not any(map(is_healthy, slot.live)) for task in slot.live)
        rollout.old_starting = [
            task.id for task in left_down if task.status.state >= TaskState.READY and not task.quick_ends
        ]
    changed = len(slots) if begun_by_another_leader else len(outdated) + len(rollout.updating)
    rollout.slots_total = max(changed, 1)
    return rollout


def _stop_replaced(ctx: ServiceContext, rollout: RolloutTracker, tasks: Mapping[SlotKey, LiveTasks]) -> None:
    """Stop old tasks whose replacements are ready, and duplicates: a slot keeps one old and one new task at most.

    A rollout may have taken over more slots than its parallelism, such as those of canaries that do not serve yet. No
    more than that many are without a task that serves, counting those that the rollout before it has left so.
    """
    config = config_of(ctx)
    last_waits = lingering.keeps_last(ctx, rollout)
    limit = config.parallelism  # without one, thousands of slots are being updated, and none need be counted
    updating = (ctx.slots[key] for key in rollout.updating if limit and key in ctx.slots)
    down = sum(not any(map(ctx.serves, slot.live)) for slot in updating)
    down += sum(_is_starting(ctx, id) for id in rollout.old_starting)
    for key, slot in ctx.slots.items():
        if len(slot.live) < 2:
            continue
        new, old = tasks[key]
        if key in rollout.updating and new and old:
            if new[0].desired_state < TaskState.RUNNING and hand_over.starts_first(ctx, old, config.order):
                ctx.set_desired(slot, new[:1], TaskState.RUNNING)
            goes_down = limit > 0 and any(map(ctx.serves, slot.live)) and not ctx.serves(new[0])
            is_too_many = goes_down and limit <= down
            if not is_too_many and _may_stop(ctx, old, new[0], last_waits=last_waits):
                ctx.set_desired(slot, old, TaskState.SHUTDOWN)
                down += goes_down
        for kind in (new, old):
            keep_one(ctx, slot, [task for task in slot.live if task in kind])


def _may_stop(ctx: ServiceContext, old: Sequence[Task], new: Task, *, last_waits: bool) -> bool:
    order = config_of(ctx).order
    return not ctx.closed_route(new) and hand_over.may_stop(ctx, old, new, order, last_waits=last_waits)


def _is_starting(ctx: ServiceContext, task_id: str) -> bool:
    task = ctx.plan.draft.get(Task, task_id)
    return task is not None and is_live(task) and not is_healthy(task)


def _start_next(
    ctx: ServiceContext, rollout: RolloutTracker, outdated: list[Slot], tasks: Mapping[SlotKey, LiveTasks]
) -> None:
    """Begin to update as many further slots as the parallelism allows.

    Slots whose new task missed its start deadline, and is ready after all, come before outdated ones.
    """
    config, plan = config_of(ctx), ctx.plan
    free = len(tasks)
    if config.parallelism:
        free = config.parallelism - len(rollout.updating) - len(rollout.delayed_until_ms)
    if free <= 0:
        return
    for key, (new, old) in tasks.items():
        is_late = free and new and old and not rollout.is_busy(key)
        if is_late and _may_stop(ctx, old, new[0], last_waits=False):
            rollout.start_slot(key, new[0].id, plan.now_ms)
            plan.wake_at(plan.now_ms)  # the next pass stops the old task
            free -= 1
    for slot in _update_order(ctx, rollout, outdated)[:free]:
        if plan.exhausted:
            return
        _start_slot(ctx, rollout, slot, config)


def _update_order(ctx: ServiceContext, rollout: RolloutTracker, outdated: list[Slot]) -> list[Slot]:
    """List the outdated slots that may be updated now, in order.

    Slots in which new tasks failed come last. Before that, those where nothing runs come first, then those in which a
    routed port is closed, then those whose node is drained. In a mass silence, slots on silent nodes wait: their new
    tasks would all land on the few that still answer.
    A member on a node that is down does not count as running: to stop another one first could take their quorum.
    """
    are_members = has_members(ctx.revision.spec)
    ranked: list[tuple[int, bool, bool, bool, Slot]] = []
    for slot in outdated:
        retry = rollout.retries.get(slot.key)
        if retry is not None and retry.at_ms > ctx.plan.now_ms:
            ctx.plan.wake_at(retry.at_ms)
        elif not (rollout.is_busy(slot.key) or any(ctx.plan.keeps_tasks(t.node_id) for t in slot.live)):
            drained = any(task.node_id in ctx.plan.drain_until_ms for task in slot.live)
            is_missing = are_members and any(t.node_id and ctx.plan.is_down(t.node_id) for t in slot.live)
            runs, is_open = slot.runs and not is_missing, not any(map(ctx.closed_route, slot.live))
            ranked.append((0 if retry is None else retry.attempts, runs, is_open, not drained, slot))
    ranked.sort(key=lambda entry: entry[:4])
    return [slot for *_, slot in ranked]


def _start_slot(ctx: ServiceContext, rollout: RolloutTracker, slot: Slot, config: UpdateConfig) -> None:
    """Make the new task of a slot, and stop old ones that do not run."""
    start_now = slot.runs and hand_over.starts_first(ctx, slot.live, config.order)
    not_running = [task for task in slot.live if task.status.state is not TaskState.RUNNING]
    task = ctx.create(slot, ctx.revision, TaskState.RUNNING if start_now else TaskState.READY)
    ctx.tracker.start_at_ms[task.id] = ctx.plan.now_ms
    rollout.start_slot(slot.key, task.id, ctx.plan.now_ms)
    for old in not_running:
        if old.meta.version:
            ctx.set_desired(slot, [old], TaskState.SHUTDOWN)
        else:  # made in this very pass, to replace one that ended
            ctx.plan.delete(old)
            slot.drop(old)


def _complete_when_done(ctx: ServiceContext, rollout: RolloutTracker, slots: list[Slot]) -> None:
    """Complete the rollout once no slot is outdated and nothing has failed for one more monitor period."""
    for until_ms in rollout.delayed_until_ms.values():
        ctx.plan.wake_at(until_ms)
    if rollout.updating or rollout.delayed_until_ms or ctx.plan.exhausted:
        return
    for slot in slots:
        live = _live_tasks(ctx, slot)
        if (live.new and live.old) or _is_outdated(ctx, slot, live):
            return
    done_ms = rollout.last_progress_ms + monitor.monitor_ms(config_of(ctx))
    if done_ms <= ctx.plan.now_ms:
        rollout_outcome.complete(ctx)
    else:
        ctx.plan.wake_at(done_ms)


def keep_one(ctx: ServiceContext, slot: Slot, tasks: Sequence[Task]) -> None:
    """Stop all but the best of several tasks of a slot: one that serves is better than one that is being prepared.

    A revision that has failed takes no slot from a task that is as good.

    If the best one is about to leave a drained node, its replacement stays too, unless that must leave as well. The
    replacement of a move stays.
    """
    if len(tasks) < 2 or task_moves.is_handing_over(slot):
        return
    by_age = sorted(tasks, key=age_key)
    best = max(
        by_age,
        key=lambda t: (
            ctx.serves(t),
            is_healthy(t),
            ctx.has_failed and ctx.is_stale(t),
            not drain.is_leaving(ctx, t),
            not ctx.is_stale(t),
            t.status.state,
            t.node_id not in ctx.plan.unreachable_nodes,
        ),
    )
    kept = {best.id}
    if drain.is_leaving(ctx, best):
        replacements = [
            t for t in by_age if not drain.is_leaving(ctx, t) and drain.is_replacement(ctx, t, best)
        ]
        if replacements:
            kept.add(max(replacements, key=lambda t: t.status.state).id)
    ctx.set_desired(slot, [t for t in tasks if t.id not in kept], TaskState.SHUTDOWN)
