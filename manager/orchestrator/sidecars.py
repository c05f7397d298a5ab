"""What the orchestrator does for sidecars and their owners (`covey.model.placement.sidecars`).

It is little. The agent ends a sidecar with its owner, in the right order and also without managers. The sidecar's slot is
then filled like one whose task has lost its node, and the scheduler binds the new task to the owner's next one.
"""

from msgspec.structs import replace

from covey.model.objects import Task
from covey.model.states import TaskState
from manager.scheduler.feasibility import must_move_for_sidecars
from manager.scheduler.sidecars import owner_service

from .service_context import ServiceContext


def follow_each_other(ctx: ServiceContext) -> None:
    """Take the steps for a service that is a sidecar, or has some."""
    _note_ends(ctx)
    _give_up_one_off(ctx)
    _move_owner(ctx)


def _note_ends(ctx: ServiceContext) -> None:
    """Mark the tasks that have ended with their owners as handled. That is no failure, and no restart policy applies."""
    for slot in ctx.slots.values():
        if slot.unhandled:
            ended = [t for t in slot.unhandled if t.owner_id and t.status.state is TaskState.SHUTDOWN]
            ctx.set_desired(slot, ended, TaskState.SHUTDOWN)


def has_outlived_owner(ctx: ServiceContext, last: Task) -> bool:
    """Tell whether a sidecar runs again although it had ended for good: what it did to the network is gone with that."""
    if not last.owner_id or ctx.revision.spec.one_off is not None:
        return False
    owner = ctx.plan.draft.get(Task, last.owner_id)
    return owner is None or owner.status.state.terminal or not owner.desired_state.wants_up


def _give_up_one_off(ctx: ServiceContext) -> None:
    """Stop a one-off task whose restart waits for an owner that has been removed."""
    spec = ctx.revision.spec
    waits = spec.one_off and spec.task.network_of and any(not task.node_id for task in ctx.live_tasks())
    if waits and owner_service(ctx.plan.draft, spec) is None:
        ctx.service = replace(ctx.service, stopped=True)
        ctx.plan.draft.put(ctx.service)


def _move_owner(ctx: ServiceContext) -> None:
    """Stop the task of an owner if a sidecar cannot run on its node, and another node can take them all."""
    for slot in ctx.slots.values() if len(ctx.slots) == 1 else ():
        if len(slot.live) == 1 and must_move_for_sidecars(ctx.plan.draft, slot.live[0]):
            why = "stopped: a sidecar needs another node"
            slot.put(ctx.plan.set_desired(slot.live[0], TaskState.SHUTDOWN, why))
