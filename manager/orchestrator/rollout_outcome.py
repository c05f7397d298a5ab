"""How a rollout begins, completes, pauses or rolls back, and what the service's update status says of it.

The `RolloutTracker` stays until the new status is seen in the store: the plan that writes it may be refused.
"""

from msgspec.structs import replace

from covey.errors import AlreadyExists, FailedPrecondition, ResourceExhausted
from covey.model.objects import Revision, SkippedRollback, UpdateStatus
from covey.model.quantity import counted
from covey.model.specs import UpdateConfig
from covey.model.states import FailureAction, UpdateState
from covey.model.updates.history import rollback_target
from manager.store.view import BY_SERVICE

from . import revisions
from .automatic_rollback import restore
from .rollback_data import data_obstacle
from .service_context import ServiceContext
from .trackers import RolloutTracker


def is_rollback(ctx: ServiceContext) -> bool:
    """Tell whether the newest rollout is a rollback, which has rules of its own."""
    return ctx.service.update_status.state.rollback


def config_of(ctx: ServiceContext) -> UpdateConfig:
    """Return the config of the current rollout: that for updates, or that for rollbacks."""
    spec = ctx.revision.spec
    return spec.rollback if is_rollback(ctx) else spec.update


def begin(ctx: ServiceContext) -> None:
    """Say that an update has begun."""
    _set_status(ctx, UpdateStatus(UpdateState.UPDATING, ctx.plan.now_ns, 0, "update in progress"))


def complete(ctx: ServiceContext) -> None:
    """Say that a rollout is complete."""
    rollback = is_rollback(ctx)
    state = UpdateState.ROLLBACK_COMPLETED if rollback else UpdateState.COMPLETED
    message = "rollback completed" if rollback else "update completed"
    started_ns = ctx.service.update_status.started_at_ns
    _set_status(ctx, UpdateStatus(state, started_ns, ctx.plan.now_ns, message))


def handle_failures(ctx: ServiceContext, rollout: RolloutTracker) -> bool:
    """Apply the failure action; tells whether the rollout ends or pauses here.

    Up to the failure ratio it continues, and says how many failed. Past it, an update pauses, rolls back or continues. A
    rollback that fails never rolls back again: it pauses.
    """
    if not rollout.failed:
        return False
    tolerated = len(rollout.failed) / rollout.slots_total <= config_of(ctx).max_failure_ratio
    if tolerated or not fail(ctx, *list(rollout.failed.items())[-1]):
        _report_failures(ctx, rollout)
        return False
    return True


def fail(ctx: ServiceContext, task_id: str, why: str) -> bool:
    """Pause or roll back because of a task, unless the failure action is to continue. Tells whether it has."""
    config = config_of(ctx)
    if config.failure_action is FailureAction.CONTINUE:
        return False
    task = f"task {task_id}{_in_brackets(why)}"
    is_update = not (is_rollback(ctx) or ctx.service.update_status.is_restart)
    may_roll_back = config.failure_action is FailureAction.ROLLBACK and is_update
    try:
        rolls_back = may_roll_back and _roll_back(ctx, task)
    except (FailedPrecondition, AlreadyExists, ResourceExhausted) as error:
        _pause(ctx, task, obstacle=str(error))
    else:
        if not rolls_back:
            _pause(ctx, task)
    return True


def _report_failures(ctx: ServiceContext, rollout: RolloutTracker) -> None:
    """Say in the status how many tasks failed so far."""
    noun = "rollback" if is_rollback(ctx) else "update"
    task_id, why = list(rollout.failed.items())[-1]
    count = f"{counted(len(rollout.failed), 'failure')} so far"
    message = f"{noun} in progress, {count}, last task {task_id}{_in_brackets(why)}"
    if ctx.service.update_status.message != message:
        _set_status(ctx, replace(ctx.service.update_status, message=message))


def _pause(ctx: ServiceContext, task: str, obstacle: str = "") -> None:
    """Pause a rollout because of a task, and say how to resume or roll back. `obstacle` is why a rollback failed."""
    name, rollback = ctx.service.name, is_rollback(ctx)
    noun, state = ("rollback", UpdateState.ROLLBACK_PAUSED) if rollback else ("update", UpdateState.PAUSED)
    message = (
        f"{noun} paused due to failure or early termination of {task}; "
        f"`covey service update {name}` continues it"
    )
    if obstacle:
        message += f"; no rollback: {obstacle}"
    elif not (rollback or ctx.service.update_status.is_restart):
        message += f", `covey service rollback {name}` rolls it back"
    _set_status(ctx, replace(ctx.service.update_status, state=state, completed_at_ns=0, message=message))
    ctx.plan.wake_at(ctx.plan.now_ms)  # the next pass leaves one task in each slot


def _roll_back(ctx: ServiceContext, task: str) -> bool:
    """Make the revision that last served current again; false if there is none. Raises what `restore` raises."""
    plan = ctx.plan
    history = list(plan.draft.find(Revision, BY_SERVICE, ctx.service.id))
    trial = ctx.service.trial
    target = (
        rollback_target(ctx.service, history) if trial else revisions.rollback_target(ctx.revision, history)
    )
    if target is None:
        return False
    if trial and trial.stable_revision_id == ctx.revision.id:
        raise FailedPrecondition(
            "these are the stable tasks of a canary update, replaced because of a revocation or a restart"
        )
    if why := data_obstacle(plan.draft, ctx.service, target, plan.rng):
        ctx.service = replace(
            ctx.service, skipped_rollback=SkippedRollback(ctx.revision.id, plan.now_ns, why)
        )
        raise FailedPrecondition(
            f"{why}; `covey service rollback --accept-risk {ctx.service.name}` goes back anyway"
        )
    message = f"rolling back update due to failure or early termination of {task}"
    ctx.service = restore(
        plan.draft, ctx.service, target, plan.rng, plan.now_ns, message, failed=ctx.revision
    )
    plan.wake_at(plan.now_ms)
    return True


def _in_brackets(why: str) -> str:
    return f" ({why})" if why else ""


def _set_status(ctx: ServiceContext, status: UpdateStatus) -> None:
    ctx.service = replace(ctx.service, update_status=status)
    ctx.plan.draft.put(ctx.service)
