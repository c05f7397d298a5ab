"""The hand-over in a slot: decides when the old task may stop for the new one. Rollouts, drains and moves share this.

With start-first, the old task stops once the new task serves. With stop-first, it stops once the new task is prepared,
so no task of the slot serves until the new one has started. If the old task is the last of its service that serves,
the whole service is down for that time. The callers differ only in when they prevent this (`last_waits`):

| caller | the last task that serves keeps running |
|---|---|
| `rollout` | if the service's tasks linger and other slots are being updated. Otherwise the user's stop-first applies |
| `drain` | if another slot has a live task, which may serve soon. On a drained node, the drain's deadline ends the wait |
| `task_moves` | always, because nothing forces the task to leave its node |

A slot always stops first if its old or its new task is a database server, and both write files. Managers cannot tell
whether those are the same: two names or paths may lead to one directory.
"""

from collections.abc import Sequence

from covey.derived.database_servers import database_server, writable_mounts
from covey.model.objects import Task
from covey.model.reasons import TaskReason
from covey.model.services.serving import is_known_healthy
from covey.model.states import TaskState, UpdateOrder
from manager.scheduler.feasibility import fits_in_place_of

from . import data_wait
from .service_context import ServiceContext


def starts_first(ctx: ServiceContext, tasks: Sequence[Task], order: UpdateOrder) -> bool:
    """Tell whether the new task of a slot may run beside the old one. `tasks` are the slot's live tasks."""
    if order is not UpdateOrder.START_FIRST:
        return False
    specs = [ctx.plan.revision(id).spec for id in {ctx.revision.id, *(task.revision_id for task in tasks)}]
    servers = (database_server(spec, tasks) for spec in specs)
    writers = [spec for spec in specs if writable_mounts(spec)]
    if len(writers) >= min(2, len(specs)) and any(each and each.mounts for each in servers):
        return False
    return all(task.status.reason != TaskReason.AWAITS_DATABASE for task in tasks)


def may_stop(
    ctx: ServiceContext, old: Sequence[Task], new: Task, order: UpdateOrder, *, last_waits: bool
) -> bool:
    """Tell whether the `old` tasks of a slot may be told to stop now, so that `new` takes over.

    With `last_waits`, they keep running for as long as no other task of the service can stand in for them.
    """
    if _can_stand_in(ctx, new, old) or TaskState.RUNNING not in [task.status.state for task in old]:
        return True
    if last_waits and is_last(ctx, old):
        return False
    if not starts_first(ctx, (*old, new), order):
        order = UpdateOrder.STOP_FIRST
    # The scheduler has found no node for the new task.
    if new.status.state is TaskState.PENDING and new.status.err:
        return _must_stop_to_make_room(ctx, old, new, order)
    return order is not UpdateOrder.START_FIRST and new.status.state >= TaskState.READY and not new.silence


def is_last(ctx: ServiceContext, old: Sequence[Task]) -> bool:
    """Tell whether one of the `old` tasks is healthy, and no other task of the service can stand in for them.

    Canaries do not count as other tasks, because a rollback or an update may stop them at any moment.
    """
    # The search is shorter from the end: the tasks of the first slots have often just been told to stop.
    later_first = reversed(ctx.slots.values())
    others = (task for slot in later_first for task in slot.live if not task.canary and task not in old)
    return any(map(is_known_healthy, old)) and not any(_can_stand_in(ctx, task, old) for task in others)


def _can_stand_in(ctx: ServiceContext, other: Task, old: Sequence[Task]) -> bool:
    """Tell whether clients lose nothing if they have `other` instead of the `old` tasks.

    That is so if `other` serves. If none of the old tasks serves, for example because they are previews, it is enough
    that `other` is healthy and not silent.
    """
    return is_known_healthy(other) and (ctx.serves(other) or not any(map(ctx.serves, old)))


def _must_stop_to_make_room(ctx: ServiceContext, old: Sequence[Task], new: Task, order: UpdateOrder) -> bool:
    """Tell whether a new task that finds no node would fit on the node of an old task, once that task has stopped.

    If the new task has data, only the nodes with that data count. Start-first stops the old task first only in this
    case, because the new task cannot run anywhere else.
    """
    with_data = data_wait.data_nodes(ctx, new)
    if order is UpdateOrder.START_FIRST and with_data is None:
        return False
    in_the_way = (task for task in old if with_data is None or task.node_id in with_data)
    return any(fits_in_place_of(ctx.plan.draft, ctx.revision, task) for task in in_the_way)
