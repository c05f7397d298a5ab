"""What the orchestrator does for one-off tasks (`covey.model.one_offs`), besides restarting them by their policy."""

from msgspec.structs import replace

from covey.model.one_offs import starts_once
from covey.model.states import TaskState

from .jobs import proves_done
from .service_context import ServiceContext


def is_started_by_hand(ctx: ServiceContext) -> bool:
    """Tell whether only the control API creates and starts the tasks of a service.

    So a command runs at most once for each request, whatever becomes of nodes and leaders. With a restart policy, a
    one-off is a job or a replicated service like any other, from its start until the policy gives up.
    """
    return ctx.service.unstarted or ctx.service.ended or starts_once(ctx.revision.spec)


def stop_restarts(ctx: ServiceContext) -> None:
    """Mark the tasks that have ended as handled, and cancel a restart that an earlier policy has prepared."""
    for slot in ctx.slots.values():
        prepared = (t for t in slot.live if t.desired_state is TaskState.READY and not ctx.service.unstarted)
        ctx.set_desired(slot, (*slot.unhandled, *prepared), TaskState.SHUTDOWN)


def restart_after_success(ctx: ServiceContext) -> None:
    """Have the policy applied to a task that has completed, if a job's was changed to `always`."""
    for slot in ctx.slots.values() if ctx.revision.spec.one_off else ():
        ended = (task for task in slot.tasks if task.desired_state.wants_up and task.status.state.terminal)
        slot.unhandled = tuple(task for task in ended if not proves_done(ctx, task))


def note_end(ctx: ServiceContext) -> None:
    """Mark a one-off task whose last run is over. With `auto_remove`, remove it once no caller waits to hear how."""
    one_off, service = ctx.revision.spec.one_off, ctx.service
    if one_off is None or ctx.plan.exhausted:
        return
    for slot in ctx.slots.values():
        if slot.unhandled or not all(task.status.state.terminal for task in slot.tasks):
            return
    if one_off.auto_remove and not service.leased:
        ctx.service = replace(service, pending_delete=True)
    else:
        ctx.service = replace(service, ended=True)
    if ctx.service != service:
        ctx.plan.draft.put(ctx.service)
