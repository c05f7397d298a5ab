"""What the orchestrator does for sidecars and their owners (`covey.model.sidecars`).

It is little. The agent ends a sidecar with its owner, in the right order and also without managers. The sidecar's slot is
then filled like one whose task has lost its node, and the scheduler binds the new task to the owner's next one.
"""

from covey.model.states import TaskState
from manager.scheduler.feasibility import must_move_for_sidecars

from .service_context import ServiceContext


def note_ends(ctx: ServiceContext) -> None:
    """Mark the tasks that have ended with their owners as handled. That is no failure, and no restart policy applies."""
    for slot in ctx.slots.values():
        if slot.unhandled:
            ended = [t for t in slot.unhandled if t.owner_id and t.status.state is TaskState.SHUTDOWN]
            ctx.set_desired(slot, ended, TaskState.SHUTDOWN)


def move_owner(ctx: ServiceContext) -> None:
    """Stop the task of an owner if a sidecar cannot run on its node, and another node can take them all."""
    for slot in ctx.slots.values() if len(ctx.slots) == 1 else ():
        if len(slot.live) == 1 and must_move_for_sidecars(ctx.plan.draft, slot.live[0]):
            why = "stopped: a sidecar needs another node"
            slot.put(ctx.plan.set_desired(slot.live[0], TaskState.SHUTDOWN, why))
