"""Canaries: a few tasks of a new revision run beside the old ones, until the revision is promoted or rolled back.

During such a *trial*, no rollout replaces old tasks with those of the new revision, the *candidate*. A canary has the
number of one of the service's slots, but is kept in a slot of its own (`SlotKey.is_canary`). So restarts, drains and lost
nodes handle the canary and the old task separately, and an old task that ends is restarted with the old revision.

In the orchestrator's other steps, `ServiceContext.revision` is the stable revision. Only this module makes a second
context, in which it is the candidate.

Ending a trial (`trials`) only removes `Service.trial`. The next pass then moves each canary of the current revision into
the replica's slot with the same number, and removes all other canaries. The rollout then finds an old and a new task in
those slots, and continues from there.
"""

from itertools import count, islice

from msgspec.structs import replace

from covey.model.objects import Service, Task, UpdateStatus
from covey.model.quantity import counted, duration_text
from covey.model.reasons import TaskReason, pending_check
from covey.model.services.serving import is_known_healthy, is_preview
from covey.model.services.slot_key import SlotKey
from covey.model.specs import Canary, ServiceSpec
from covey.model.states import UpdateState
from covey.model.updates.canaries import canaries_text, canary_count, preview_name
from covey.model.updates.stable_revision import stable_revision

from . import eviction, restart, rollout, rollout_outcome, trials
from .service_context import ServiceContext
from .slots import Slot


def take_out_slots(ctx: ServiceContext) -> dict[SlotKey, Slot]:
    """Remove the slots of canaries from `ctx`, so that they do not count as replicas, and return them.

    Outdated canaries are removed for good. If the trial has ended, the others become replicas, and nothing is returned.
    """
    keys = [key for key in ctx.slots if key.is_canary]
    for slot in [ctx.slots[key] for key in keys]:
        if any(_is_outdated(ctx, task) for task in slot.tasks):
            ctx.remove_slot(slot)
        elif ctx.service.trial is None:
            _promote_slot(ctx, slot)
    return {key: ctx.slots.pop(key) for key in keys if key in ctx.slots}


def _is_outdated(ctx: ServiceContext, task: Task) -> bool:
    """Tell whether a canary differs from the current revision: in restart generation or, in a trial, in preview name."""
    own, current = ctx.plan.revision(task.revision_id), ctx.plan.revision(ctx.service.revision_id)
    other_name = preview_name(own.spec, task) != preview_name(current.spec, task)
    return own.restart_generation != current.restart_generation or bool(ctx.service.trial and other_name)


def _promote_slot(ctx: ServiceContext, slot: Slot) -> None:
    """Turn the tasks of a canary's slot into ordinary tasks of the replica's slot with the same number."""
    key = SlotKey(slot.key.number)
    own = ctx.slots.setdefault(key, Slot(key))
    del ctx.slots[slot.key]
    for task in slot.tasks:
        ctx.plan.put(moved := replace(task, canary=False))
        own.put(moved)


def run_trial(ctx: ServiceContext, stable: list[Slot], canary_slots: dict[SlotKey, Slot]) -> None:
    """Advance a trial: first the `stable` slots, which are those of the replicas, and then the canaries."""
    _renew_stable(ctx, stable)
    candidate = ctx.of_candidate(canary_slots)
    _run_canaries(candidate, _canary_keys(candidate, [slot.key.number for slot in stable]))
    for slot in candidate.slots.values():
        rollout.keep_one(candidate, slot, slot.live)
    ctx.service = candidate.service
    ctx.slots.update(candidate.slots)


def _renew_stable(ctx: ServiceContext, slots: list[Slot]) -> None:
    """Roll out the stable revision if it was renewed (see `trials`); otherwise replace no stable task.

    Until that rollout has ended, `Service.update_status` describes it instead of the canaries.
    """
    trial = ctx.service.trial
    if trial is None or not trial.renews:
        rollout.stand_still(ctx)
        return
    rollout.step(ctx, slots)
    if not (ctx.service.update_status.state.unfinished or ctx.plan.exhausted):
        _write(ctx, replace(ctx.service, trial=replace(trial, renews=False)))


def _canary_keys(ctx: ServiceContext, numbers: list[int]) -> list[SlotKey]:
    """Choose the slots of the canaries. They get the `numbers` of the replicas, and unused ones if those are too few.

    Slots that have a canary already are chosen first, then the lowest numbers.
    """
    wanted, taken = canary_count(ctx.revision.spec), set(numbers)
    further = islice((number for number in count(1) if number not in taken), max(wanted - len(taken), 0))
    keys = [SlotKey(number, is_canary=True) for number in (*numbers, *further)]
    return sorted(keys, key=lambda key: (key not in ctx.slots, key.number))[:wanted]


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
    # While the stable tasks are renewed or the update is paused, the canaries neither fail nor get promoted.
    is_monitored = not (trial.renews or ctx.service.update_status.state.paused)
    ended = (task for slot in slots for task in slot.unhandled if restart.ended_by_itself(task))
    failed = [task for task in ended if task.status.reason != TaskReason.LOST]
    failed += [task for slot in slots for task in slot.live if task.status.kept_unhealthy]
    if failed and is_monitored:
        why = failed[-1].status.err or f"exit code {failed[-1].status.exit_code}"
        if rollout_outcome.fail(ctx, failed[-1].id, why):
            return
    restart.fill_slots(ctx, slots)
    if not (is_monitored and slots):
        ctx.tracker.trial_since_ms = None
    if is_monitored and not slots:
        _report(ctx, "no canaries run at 0 replicas", ready=False)
    elif is_monitored and not ctx.plan.exhausted:
        _check_trial(ctx, settings, slots)


def _check_trial(ctx: ServiceContext, settings: Canary, slots: list[Slot]) -> None:
    """Report the state of the canaries, and promote or fail them when their timer expires.

    While a canary is not ready, the timer is the start deadline. Once all are ready, it is the time until the
    automatic promotion. A duration of 0 never expires. The timer restarts when it changes from one meaning to the
    other, with a new restart generation, and under a new leader.
    """
    plan, spec = ctx.plan, ctx.revision.spec
    waiting = [slot for slot in slots if not any(_is_ready(ctx, task) for task in slot.live)]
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
        state = task.status.err or pending_check(task.status) or task.status.state.name.lower()
        what, state = ("reachable", closed) if (closed := ctx.closed_route(task)) else ("running", state)
        why = f"not {what} within {duration_text(allowed_ns)}: {state}"
        if rollout_outcome.fail(ctx, task.id, why):
            return
    _report(ctx, _message(ctx, settings, ready=not waiting), ready=not waiting)


def _is_ready(ctx: ServiceContext, canary: Task) -> bool:
    """Tell whether a canary serves. A preview never does, so it only has to be healthy, on a node that is not silent."""
    is_up = ctx.serves(canary) or (is_preview(ctx.plan.draft, canary) and is_known_healthy(canary))
    return is_up and not ctx.closed_route(canary)


def _report(ctx: ServiceContext, message: str, *, ready: bool) -> None:
    """Write the message into the service's update status, and note in the trial whether all canaries are healthy."""
    assert ctx.service.trial is not None, "it has not ended"
    started_ns = ctx.service.update_status.started_at_ns or ctx.plan.now_ns
    status = UpdateStatus(UpdateState.UPDATING, started_ns, 0, message)
    _write(ctx, replace(ctx.service, trial=replace(ctx.service.trial, ready=ready), update_status=status))


def _message(ctx: ServiceContext, settings: Canary, *, ready: bool) -> str:
    which, name = canaries_text(ctx.revision.spec), ctx.service.name
    if not ready:
        return f"starting {which}"
    at = f" at {settings.preview}" if settings.preview else ""
    timer = (
        f"promoted after {duration_text(settings.promote_ns)} without failures; "
        if settings.promote_ns
        else ""
    )
    kept = _kept_settings_text(stable_revision(ctx.plan.draft, ctx.service).spec, ctx.revision.spec)
    return (
        f"{which} running{at}; {kept}{timer}`covey service promote {name}` updates the rest, "
        f"`covey service rollback {name}` rolls back"
    )


def _kept_settings_text(stable: ServiceSpec, candidate: ServiceSpec) -> str:
    """Say which of its stable settings the service keeps until the promotion; empty if the candidate changes none."""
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
