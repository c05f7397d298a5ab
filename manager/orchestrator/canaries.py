"""Canaries: a few tasks of a new revision run beside the old ones, until the revision is promoted or rolled back.

During such a *trial* no rollout replaces anything. A canary has the number of one of the service's slots, but is kept in
a slot of its own (`slots.slot_key`). So restarts, drains and lost nodes treat each of the two by itself, and an old task
that ends comes back as an old one.

The other steps see the service as its stable revision has it (`ServiceContext.revision`). Only here is it the candidate.

Ending a trial (`trials`) only removes `Service.trial`. The next pass then moves the canaries of the current revision
into the slots with their numbers, where the rollout finds them half way done, and removes all others.
"""

from itertools import count, islice

from msgspec.structs import replace

from covey.model.canaries import canaries_text, canary_count, preview_name, stable_revision
from covey.model.objects import Service, Task, UpdateStatus
from covey.model.quantity import counted, duration_text
from covey.model.specs import Canary, ServiceSpec
from covey.model.states import UpdateState

from . import drain, eviction, restart, rollout, rollout_outcome, trials
from .service_context import ServiceContext
from .slots import Slot, SlotKey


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
    own, current = ctx.plan.revision(task.revision_id), ctx.plan.revision(ctx.service.revision_id)
    other_name = preview_name(own.spec, task) != preview_name(current.spec, task)
    return own.restart_generation != current.restart_generation or bool(ctx.service.trial and other_name)


def _promote_slot(ctx: ServiceContext, slot: Slot) -> None:
    key = (-slot.key[0], "")
    own = ctx.slots.setdefault(key, Slot(key))
    del ctx.slots[slot.key]
    for task in slot.tasks:
        ctx.plan.put(moved := replace(task, canary=False))
        own.put(moved)


def run_trial(ctx: ServiceContext, stable: list[Slot], present: dict[SlotKey, Slot]) -> None:
    """Advance both sides of a trial. `stable` are the slots of the replicas, and `present` those of the canaries."""
    _renew_stable(ctx, stable)
    tried = ctx.of_candidate(present)
    _run_canaries(tried, _canary_keys(tried, [slot.key[0] for slot in stable]))
    for slot in tried.slots.values():
        rollout.keep_one(tried, slot, slot.live)
    ctx.service = tried.service
    ctx.slots.update(tried.slots)


def _renew_stable(ctx: ServiceContext, slots: list[Slot]) -> None:
    """Roll out a renewed stable revision; otherwise replace nothing. The update status is the rollout's meanwhile."""
    trial = ctx.service.trial
    if trial is None or not trial.renews:
        rollout.hold(ctx)
        return
    rollout.step(ctx, slots)
    if not (ctx.service.update_status.state.unfinished or ctx.plan.exhausted):
        _write(ctx, replace(ctx.service, trial=replace(trial, renews=False)))


def _canary_keys(ctx: ServiceContext, numbers: list[int]) -> list[SlotKey]:
    """Choose the slots of the canaries: beside replicas, and further ones if the candidate has more replicas."""
    wanted, taken = canary_count(ctx.revision.spec), set(numbers)
    further = islice((number for number in count(1) if number not in taken), max(wanted - len(taken), 0))
    keys = [(-number, "") for number in (*numbers, *further)]
    return sorted(keys, key=lambda key: (key not in ctx.slots, -key[0]))[:wanted]


def _run_canaries(ctx: ServiceContext, wanted: list[SlotKey]) -> None:
    """Keep the canaries running, report their status, and promote them once they have been healthy for long enough."""
    settings, trial = ctx.revision.spec.canary, ctx.service.trial
    if ctx.service.hold or settings is None or trial is None:
        ctx.tracker.trial_since_ms = None
        return
    for key in sorted(ctx.slots.keys() - wanted):
        ctx.remove_slot(ctx.slots[key])
    eviction.stop_unfit_tasks(ctx)
    eviction.stop_unplaced_tasks(ctx)
    slots = [ctx.slots.setdefault(key, Slot(key)) for key in wanted]
    judged = not (trial.renews or ctx.service.update_status.state.paused)
    failed = [task for slot in slots for task in slot.unhandled if restart.ended_by_itself(task)]
    if failed and judged:
        why = failed[-1].status.err or f"exit code {failed[-1].status.exit_code}"
        if rollout_outcome.fail(ctx, failed[-1].id, why):
            return
    restart.fill_slots(ctx, slots)
    if not (judged and slots):
        ctx.tracker.trial_since_ms = None
    if judged and not slots:
        _report(ctx, "no canaries run at 0 replicas", ready=False)
    elif judged and not ctx.plan.exhausted:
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
        _write(ctx, trials.promote(plan.draft, ctx.service, plan.now_ns))
        plan.wake_at(plan.now_ms)
        return
    elif allowed_ns and (task := waiting[0].newest) is not None:
        why = f"not running within {duration_text(allowed_ns)}: {task.status.err or task.status.state.name.lower()}"
        if rollout_outcome.fail(ctx, task.id, why):
            return
    _report(ctx, _message(ctx, settings, ready=not waiting), ready=not waiting)


def _report(ctx: ServiceContext, message: str, *, ready: bool) -> None:
    assert ctx.service.trial is not None, "it has not ended"
    started_ns = ctx.service.update_status.started_at_ns or ctx.plan.now_ns
    status = UpdateStatus(UpdateState.UPDATING, started_ns, 0, message)
    _write(ctx, replace(ctx.service, trial=replace(ctx.service.trial, ready=ready), update_status=status))


def _message(ctx: ServiceContext, settings: Canary, *, ready: bool) -> str:
    which, name = canaries_text(ctx.revision.spec), ctx.service.name
    if not ready:
        return f"starting {which}"
    at = f" at {settings.preview}" if settings.preview else ""
    alone = f"promoted after {duration_text(settings.promote_ns)} of health; " if settings.promote_ns else ""
    later = _later_text(stable_revision(ctx.service, ctx.plan.revision).spec, ctx.revision.spec)
    return (
        f"{which} running{at}; {later}{alone}`covey service promote {name}` updates the rest, "
        f"`covey service rollback {name}` goes back"
    )


def _later_text(stable: ServiceSpec, candidate: ServiceSpec) -> str:
    """Name what the service only gets with the promotion, besides its tasks."""
    parts = (
        ("ports", stable.endpoint.ports != candidate.endpoint.ports),
        ("routes", stable.endpoint.routes != candidate.endpoint.routes),
        ("names", stable.task.networks != candidate.task.networks),
        (counted(stable.mode.replicas, "replica"), stable.mode != candidate.mode),
    )
    kept = [name for name, differs in parts if differs]
    text = " and ".join(filter(None, (", ".join(kept[:-1]), *kept[-1:])))
    return text and f"it keeps its {text} until the promotion; "


def _write(ctx: ServiceContext, service: Service) -> None:
    if service != ctx.service:
        ctx.service = service
        ctx.plan.draft.put(service)
