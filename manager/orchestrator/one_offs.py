"""One-off tasks (`covey.model.one_offs`): the control API makes and starts their tasks, and the orchestrator does not.

So a command runs at most once for each request, whatever becomes of nodes and leaders. With a restart policy, the service
is a job or a replicated service like any other once it has been started.
"""

from msgspec.structs import replace

from covey.model.one_offs import starts_once
from covey.model.states import TaskState

from .service_context import ServiceContext


def is_left_to_people(ctx: ServiceContext) -> bool:
    """Tell whether no task of a service may be created or started here."""
    return ctx.service.unstarted or starts_once(ctx.revision.spec)


def note_ends(ctx: ServiceContext) -> None:
    """Mark the tasks that have ended as handled. Nothing follows them."""
    for slot in ctx.slots.values():
        ctx.set_desired(slot, slot.unhandled, TaskState.SHUTDOWN)


def remove_ended(ctx: ServiceContext) -> None:
    """Remove a one-off task that asks for it, once it has ended and no caller waits to hear how."""
    one_off = ctx.revision.spec.one_off
    if one_off is None or not one_off.auto_remove or ctx.service.leased:
        return
    if all(task.status.state.terminal for slot in ctx.slots.values() for task in slot.tasks):
        ctx.service = replace(ctx.service, pending_delete=True)
        ctx.plan.draft.put(ctx.service)
