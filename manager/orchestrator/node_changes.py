"""What the change of a node means for a service, decided from the service's tasks on that node alone.

Reconciling a service reads all its tasks, and a global one has a task on every node. But when a node joins, registers
with a new leader or gets a label, the other nodes' slots stay as they are. So a service is only reconciled then if there
is more to do than to open the slot of that node.
"""

from covey.model.conditions import is_ranked_last
from covey.model.objects import Task
from covey.model.states import TaskState

from . import eviction
from .service_context import ServiceContext
from .slots import Slot
from .wanted_slots import can_run


def follow_node(ctx: ServiceContext, node_id: str) -> bool:
    """Give a global service its task on a node that has none. Tells whether nothing else is to be done.

    `ctx` has only the service's tasks on that node.
    """
    if not _is_at_rest(ctx):
        return False
    node = ctx.plan.node(node_id)
    if ctx.slots:
        healthy = node is not None and eviction.is_evictable(node) and not is_ranked_last(node)
        return healthy and all(_stays(ctx, slot) for slot in ctx.slots.values())
    if ctx.is_global and node is not None and can_run(node, ctx):
        if ctx.plan.exhausted:
            return False
        ctx.create(Slot((0, node_id)), ctx.revision, TaskState.RUNNING)
    return True


def _is_at_rest(ctx: ServiceContext) -> bool:
    """Tell whether the slots of a service are independent of each other, and of anything but their nodes."""
    service = ctx.service
    waits = (
        service.stopped
        or service.awaited
        or service.hold
        or service.trial
        or service.update_status.state.unfinished
    )
    return not (waits or ctx.is_job or ctx.volumes or ctx.removing or ctx.tracker.was_stopped)


def _stays(ctx: ServiceContext, slot: Slot) -> bool:
    """Tell whether the tasks of a slot on a healthy node have ended and were handled, or may go on as they are."""
    if slot.unhandled or (ctx.is_global and not slot.live):
        return False
    return all(task.status.state.terminal or _goes_on(ctx, task) for task in slot.tasks)


def _goes_on(ctx: ServiceContext, task: Task) -> bool:
    if task.desired_state is not TaskState.RUNNING or task.silence or task.missing_data is not None:
        return False
    return not (ctx.is_stale(task) or task.id in ctx.plan.evictions or eviction.why_unfit(ctx, task))
