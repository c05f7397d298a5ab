"""Tasks on nodes that are down. They may still be running, so traffic and replacement are decided separately.

*Does the task get traffic?* No, except in a mass silence (`manager.dispatcher.mass_silence`): then a service keeps its
endpoints on silent nodes unless another of its tasks serves.

*Is it replaced?* Not in a mass silence, not while it waits for its data (`data_wait`) or keeps its address on a LAN
(`silent_addresses`), and not if it starts at most once (a one-off task). Otherwise its slot gets a new task at once.
But the old one is only told to stop once that has a node. So if its own node returns first, it goes on
untouched, and the new task is deleted; unless the node has booted meanwhile.

`Task.silence` stores both answers. Tasks that have not started are stopped at once (`eviction`).

A node that is silent for seconds has more often lost its link than its power, and a desired state never goes back. The
node of a task's data is stored in its binding. A slot's last task is deleted by scaling, the agent that matters does
not answer, and an added constraint would change what people wrote.
"""

from collections.abc import Callable
from functools import cache

from msgspec.structs import replace

from covey.model.data_waits import awaits_data
from covey.model.objects import Task
from covey.model.one_offs import starts_once
from covey.model.states import Availability, SilenceState, TaskState

from . import jobs
from .service_context import ServiceContext
from .silent_addresses import keeps_address
from .slots import Slot


def mark_tasks(ctx: ServiceContext) -> bool:
    """Bring `Task.silence` up to date. Tells whether it depends on what other tasks of the service do next."""
    plan = ctx.plan
    node_ids = {task.node_id for slot in ctx.slots.values() for task in slot.live}
    down = {id for id in node_ids if id and plan.is_down(id)}
    marked = [
        (slot, task)
        for slot in ctx.slots.values()
        for task in (slot.live + slot.replaceable if slot.replaceable else slot.live)
        if task.silence or task.node_id in down
    ]
    marked.sort(key=lambda each: each[1].node_id in down)  # those whose nodes are back may serve again
    is_served = cache(lambda: any(map(ctx.serves, ctx.live_tasks())))
    depends = False
    for slot, task in marked:
        if plan.exhausted:
            return True
        if task.silence and plan.outages.has_booted_since(task):
            ctx.set_desired(slot, [task], TaskState.SHUTDOWN)
            continue
        state = _state_of(ctx, task, is_served)
        if task.silence is SilenceState.REPLACEABLE and not plan.is_lost(task.node_id):
            _drop_replacement(ctx, slot, task)
        if state is not task.silence:
            slot.put(plan.put(replace(task, silence=state)))
        replaced = state is SilenceState.REPLACEABLE and not ctx.is_global
        depends = depends or replaced or (task.node_id in down and not plan.is_lost(task.node_id))
    return depends


def _drop_replacement(ctx: ServiceContext, slot: Slot, task: Task) -> None:
    """Remove the unplaced replacement of a task whose node is back. Restarts would otherwise go by the replacement."""
    for other in slot.live:
        if not other.node_id and other.revision_id == task.revision_id:
            ctx.removing.append(ctx.plan.set_desired(other, TaskState.REMOVE))
            slot.drop(other)


def _state_of(ctx: ServiceContext, task: Task, is_served: Callable[[], bool]) -> SilenceState:
    if (awaits_data(task) and task.status.state >= TaskState.ASSIGNED) or keeps_address(task):
        return SilenceState.KEPT
    node = ctx.plan.node(task.node_id)
    if node is None or not ctx.plan.is_down(node.id) or node.spec.availability is Availability.DRAIN:
        return SilenceState.NONE
    if node.status.keeps_tasks:
        return SilenceState.KEPT if is_served() else SilenceState.NONE
    if task.status.state < TaskState.STARTING or (ctx.is_job and ctx.is_global):
        return SilenceState.NONE
    return SilenceState.KEPT if starts_once(ctx.revision.spec) else SilenceState.REPLACEABLE


def stop_replaced(ctx: ServiceContext) -> None:
    """Stop the tasks on silent nodes whose replacements have a node, and those that are not needed any more."""
    for slot in ctx.slots.values():
        if not slot.replaceable or ctx.plan.exhausted:
            continue
        placed = any(task.node_id and not ctx.plan.is_down(task.node_id) for task in slot.live)
        if placed or ctx.service.stopped or jobs.is_done(ctx, slot):
            ctx.set_desired(slot, slot.replaceable, TaskState.SHUTDOWN)
        elif ctx.is_job:
            ctx.set_desired(slot, filter(ctx.is_stale, slot.replaceable), TaskState.SHUTDOWN)
