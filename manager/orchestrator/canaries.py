"""Canaries: a few tasks of a new revision run beside the old ones, until the revision is promoted or rolled back.

During such a *trial* no rollout replaces anything. A canary has the number of one of the service's slots, but is kept in
a slot of its own (`slots.slot_key`). So restarts, drains and lost nodes treat each of the two by itself, and an old task
that ends comes back as an old one.

Ending a trial only removes `Service.trial`. The next pass then moves the canaries of the current revision into the
slots with their numbers, where the rollout finds them half way done, and removes all others.
"""

from collections import Counter

from msgspec.structs import replace

from covey.model.canaries import canaries_text, canary_count, preview_name
from covey.model.objects import Revision, Service, Task, Trial, UpdateStatus
from covey.model.quantity import duration_text
from covey.model.specs import Canary
from covey.model.states import UpdateState
from covey.model.task_changes import needs_new_tasks
from manager.store.view import BY_SERVICE, View

from . import drain, restart, rollout_outcome
from .service_context import ServiceContext
from .slots import Slot, SlotKey, is_live

# --- what requests do ---


def with_trial(
    view: View, service: Service, current: Revision, revision: Revision
) -> tuple[Service, Revision]:
    """Return a service and its next revision, with the trial that this begins, continues or ends.

    A further revision during a trial replaces the canaries, and the stable revision stays. One that has the tasks of the
    stable revision ends the trial.
    """
    trial = service.trial
    if revision.restart_generation == current.restart_generation:
        return replace(service, trial=trial if revision.spec.canary else None), revision
    stable = view.get(Revision, trial.stable_revision_id) if trial else _majority_revision(view, service)
    if trial and stable and not needs_new_tasks(stable.spec, revision.spec):
        return replace(service, trial=None), replace(revision, restart_generation=stable.restart_generation)
    return replace(service, trial=Trial(stable.id) if stable and revision.spec.canary else None), revision


def _majority_revision(view: View, service: Service) -> Revision | None:
    """Find the revision that most running tasks have. Without any, there is nothing for canaries to protect."""
    tasks = view.find(Task, BY_SERVICE, service.id)
    counts = Counter(task.revision_id for task in tasks if is_live(task) and drain.is_serving(task))
    revisions = (revision for id in counts if (revision := view.get(Revision, id)) is not None)
    return max(revisions, key=lambda each: (counts[each.id], -each.number), default=None)


def promoted(service: Service, now_ns: int) -> Service:
    """Return a service with its canaries promoted: the trial is over, and the rollout may begin."""
    status = UpdateStatus(UpdateState.UPDATING, now_ns, 0, "update in progress")
    return replace(service, trial=None, update_status=status)


# --- what the orchestrator does ---


def set_aside(ctx: ServiceContext) -> dict[SlotKey, Slot]:
    """Take the slots of canaries out, so that they do not count as replicas. Without a trial, none is left."""
    if not ctx.slots or next(iter(ctx.slots))[0] >= 0:  # theirs come first
        return {}
    for slot in [slot for key, slot in ctx.slots.items() if key[0] < 0]:
        if any(_is_outdated(ctx, task) for task in slot.tasks):
            ctx.remove_slot(slot)
        elif ctx.service.trial is None:
            _promote_slot(ctx, slot)
    return {key: ctx.slots.pop(key) for key in list(ctx.slots) if key[0] < 0}


def _is_outdated(ctx: ServiceContext, task: Task) -> bool:
    own = ctx.plan.revision(task.revision_id)
    other_name = preview_name(own.spec, task) != preview_name(ctx.revision.spec, task)
    return own.restart_generation != ctx.revision.restart_generation or bool(ctx.service.trial and other_name)


def _promote_slot(ctx: ServiceContext, slot: Slot) -> None:
    key = (-slot.key[0], "")
    own = ctx.slots.setdefault(key, Slot(key))
    del ctx.slots[slot.key]
    for task in slot.tasks:
        ctx.plan.put(moved := replace(task, canary=False))
        own.put(moved)


def run_trial(ctx: ServiceContext, present: dict[SlotKey, Slot]) -> None:
    """Keep the canaries running, report their status, and promote them once they have been healthy for long enough."""
    numbers = sorted((key[0] for key in ctx.slots), key=lambda number: ((-number, "") not in present, number))
    ctx.slots.update(present)
    settings = ctx.revision.spec.canary
    if ctx.service.hold or settings is None:
        ctx.tracker.trial_since_ms = None
        return
    wanted = [(-number, "") for number in numbers[: canary_count(ctx.revision.spec)]]
    for key in sorted(present.keys() - wanted):
        ctx.remove_slot(present[key])
    slots = [ctx.slots.setdefault(key, Slot(key)) for key in wanted]
    failed = [task for slot in slots for task in slot.unhandled if restart.ended_by_itself(task)]
    if failed and not ctx.service.update_status.state.paused:
        why = failed[-1].status.err or f"exit code {failed[-1].status.exit_code}"
        if rollout_outcome.fail(ctx, failed[-1].id, why):
            return
    restart.fill_slots(ctx, slots)
    if ctx.service.update_status.state.paused:
        ctx.tracker.trial_since_ms = None
    elif not ctx.plan.exhausted:
        _check_trial(ctx, settings, slots)


def _check_trial(ctx: ServiceContext, settings: Canary, slots: list[Slot]) -> None:
    """Promote or fail the canaries when their timer expires. A new leader or revision restarts the timer."""
    plan, spec = ctx.plan, ctx.revision.spec
    waiting = [
        slot for slot in slots if not any(drain.is_serving(task) and not task.silence for task in slot.live)
    ]
    phase = (ctx.revision.restart_generation, not waiting)
    if ctx.tracker.trial_since_ms is None or ctx.tracker.trial_since_ms[0] != phase:
        ctx.tracker.trial_since_ms = phase, plan.now_ms
    allowed_ns = spec.update.start_deadline_ns if waiting else settings.promote_ns
    until_ms = ctx.tracker.trial_since_ms[1] + allowed_ns // 1_000_000
    if allowed_ns and until_ms > plan.now_ms:
        plan.wake_at(until_ms)
    elif allowed_ns and not waiting:
        _write(ctx, promoted(ctx.service, plan.now_ns))
        plan.wake_at(plan.now_ms)
        return
    elif allowed_ns and (task := waiting[0].newest) is not None:
        why = f"not running within {duration_text(allowed_ns)}: {task.status.err or task.status.state.name.lower()}"
        if rollout_outcome.fail(ctx, task.id, why):
            return
    assert ctx.service.trial is not None, "it has not ended"
    started_ns = ctx.service.update_status.started_at_ns or plan.now_ns
    status = UpdateStatus(UpdateState.UPDATING, started_ns, 0, _message(ctx, settings, ready=not waiting))
    _write(
        ctx, replace(ctx.service, trial=replace(ctx.service.trial, ready=not waiting), update_status=status)
    )


def _message(ctx: ServiceContext, settings: Canary, *, ready: bool) -> str:
    which, name = canaries_text(ctx.revision.spec), ctx.service.name
    if not ready:
        return f"starting {which}"
    at = f" at {settings.preview}" if settings.preview else ""
    alone = f"promoted after {duration_text(settings.promote_ns)} of health; " if settings.promote_ns else ""
    return (
        f"{which} running{at}; {alone}`covey service promote {name}` updates the rest, "
        f"`covey service rollback {name}` goes back"
    )


def _write(ctx: ServiceContext, service: Service) -> None:
    if service != ctx.service:
        ctx.service = service
        ctx.plan.draft.put(service)
