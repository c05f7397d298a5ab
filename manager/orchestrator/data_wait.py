"""Waiting for data: a slot whose volume is on a node that cannot take its task does not go elsewhere at once.

* If the node is silent, the task stays there, and nothing replaces it. It gets no traffic meanwhile. If it still runs
  when the node returns, it goes on untouched.
* If the node is full, drained or has changed, the slot's next task stays pending (`manager.scheduler.data_placement`).

In both cases the task says so in `missing_data`. Once the slot has waited for as long as its service allows, or when a
user asks for it, the task is *released*: it, or its replacement, may go to another node if the node with its data still
cannot take it.

If the files have vanished from a node that is up, its agent creates no container, and the task waits there. This also
applies to global services. Once it is released, the agent gives it an empty volume.

The timer pauses in a mass silence. It restarts under a new leader, and after a condition or a reboot of the node.
In a restored cluster, a slot that has backups waits without a timer (`manager.volumes.awaited_backups`).
So does any slot whose volume has a standby.

While a volume is moved, the tasks that mount it are stopped. Their replacements wait for the move to end.
"""

from msgspec.structs import replace

from covey.derived.copy_advice import restore_advice, ways_back
from covey.derived.known_copies import KnownCopies
from covey.model.missing_data import (
    awaited_data,
    awaits_lost_data,
    data_wait_ns,
    doubt_text,
    gave_up_lost_data,
    left_data,
    lost_text,
    waiting_reason,
    waiting_text,
    waits_out_condition,
)
from covey.model.names import node_name
from covey.model.objects import AwaitedBackup, MissingData, Node, Service, Task
from covey.model.reasons import TaskReason, with_error
from covey.model.specs import FOREVER_NS
from covey.model.standbys import is_restarting
from covey.model.states import Availability, DataState, NodeState, TaskState
from manager.scheduler.feasibility import fits_once_stopped
from manager.scheduler.task_group import read_group
from manager.store.lookup import get_cluster
from manager.store.view import BY_NAME
from manager.volumes.awaited_backups import awaited_by, describe_wait
from manager.volumes.copies import get_or_new
from manager.volumes.inventory import lost_volumes
from manager.volumes.rejoined_hosts import rejoined_text
from manager.volumes.sharing import VolumeSharing
from manager.volumes.standby_records import binds_for_ever

from .service_context import ServiceContext
from .slots import Slot

PAUSED_CHECK_MS = 1_000  # the shortest interval at which a paused wait is checked


def update_waits(ctx: ServiceContext) -> None:
    """Begin and end the waits of a service's slots."""
    if not (
        ctx.volumes or (ctx.is_global and any(each.spec.task.container.mounts for each in ctx.revisions))
    ):
        return
    for slot in ctx.slots.values():
        if ctx.plan.exhausted:
            return
        for task in slot.live:
            if not task.node_id or _stop_for_move(ctx, slot, task) or _wait_for_lost(ctx, slot, task):
                continue
            if ctx.volumes or awaits_lost_data(task):
                _keep_on_silent_node(ctx, slot, task)
        _release_when_due(ctx, slot)


def concerns(task: Task) -> bool:
    """Tell whether a change of this task may begin or end a wait."""
    return task.missing_data is not None or task.status.reason == TaskReason.VOLUME_LOST


def data_nodes(ctx: ServiceContext, task: Task) -> frozenset[str] | None:
    """Find the nodes that have all the data of a task; None if it has none, and may run anywhere."""
    volumes = ctx.volumes.get(task.revision_id)
    data = None if volumes is None else volumes.find(task)
    return data.nodes if data is not None and data.copies else None


def waits_with_timeout(ctx: ServiceContext, task: Task) -> bool:
    """Tell whether a task waits for its data, and that wait has a timeout."""
    missing = awaited_data(task)
    return missing is not None and _wait_ns(ctx, task, missing) < FOREVER_NS


def _stop_for_move(ctx: ServiceContext, slot: Slot, task: Task) -> bool:
    """Stop a task if a volume that it mounts is being moved. Returns whether it was stopped."""
    volumes, node = ctx.volumes.get(task.revision_id), ctx.plan.draft.get(Node, task.node_id)
    if volumes is None or node is None:
        return False
    moving = next((each for each in volumes.locations(task, node) if each.move), None)
    if moving is not None:
        what = "is prepared for its standby" if is_restarting(moving) else "is moved"
        slot.put(ctx.plan.set_desired(task, TaskState.SHUTDOWN, f"stopped: volume {moving.name} {what}"))
    return moving is not None


def _wait_for_lost(ctx: ServiceContext, slot: Slot, task: Task) -> bool:
    """Mark a task as waiting if its node has lost one of its volumes. Returns whether that is so."""
    if not TaskState.ASSIGNED <= task.status.state <= TaskState.READY or gave_up_lost_data(task):
        return False
    if task.status.reason == TaskReason.AWAITS_MOUNT:
        return False  # the files may come with that disk
    node = ctx.plan.node(task.node_id)
    if node is None or ctx.plan.is_down(node.id) or not (lost := lost_volumes(ctx.plan.draft, task)):
        return False
    missing = MissingData(lost[0].name, node.id, node_name(node), is_lost=True)
    if _is_restored_elsewhere(ctx, task):
        why = f"stopped: volume {missing.volume} was restored on another node"
        slot.put(ctx.plan.set_desired(task, TaskState.SHUTDOWN, why))
        return True
    wait_ns = _wait_ns(ctx, task, missing)
    text = lost_text(ctx.service.name, missing, wait_ns, ways_back(KnownCopies(ctx.plan.draft), lost[0]))
    if (task.missing_data, task.status.err) != (missing, text):
        slot.put(ctx.plan.put(with_error(replace(task, missing_data=missing), text, waiting_reason(wait_ns))))
    return True


def _is_restored_elsewhere(ctx: ServiceContext, task: Task) -> bool:
    """Tell whether backups of all volumes of a task were restored on another node that can take it.

    If none can now, this is checked again: no change of another node wakes the service.
    """
    draft, volumes = ctx.plan.draft, ctx.volumes.get(task.revision_id)
    if volumes is None or not (ids := volumes.find(task).restored_nodes):
        return False
    ctx.plan.wake_at(ctx.plan.now_ms + PAUSED_CHECK_MS)
    group, nodes = (
        read_group(draft, (ctx.service.id, task.revision_id)),
        (draft.get(Node, id) for id in sorted(ids)),
    )
    return group is not None and any(fits_once_stopped(group, task, each) for each in nodes if each)


def _keep_on_silent_node(ctx: ServiceContext, slot: Slot, task: Task) -> None:
    """Mark a task as waiting for its data while its node is silent, and remove the mark afterwards."""
    before = task.missing_data
    if before is not None and before.state is DataState.RELEASED and ctx.plan.is_down(task.node_id):
        return  # the task waits no longer, and is about to be replaced
    missing = _data_on_silent_node(ctx, task)
    if missing is not None:
        remedy = (
            rejoined_text(ctx.plan.draft, ctx.service.name, missing) or f"start {missing.node_name} again"
        )
        wait_ns = _wait_ns(ctx, task, missing)
        copy = get_or_new(ctx.plan.draft, missing.node_id, missing.volume)
        advice = restore_advice(ctx.plan.draft, ctx.revision.spec, copy)
        text = waiting_text(
            ctx.service.name, missing, "down", remedy, wait_ns, node_is_up=False, if_lost=advice
        )
        volumes = ctx.volumes[task.revision_id]
        if doubt := volumes.doubt_text(volumes.find(task)):
            text = doubt_text(doubt, wait_ns)
        elif (awaited := _awaited_backup(ctx, task)) is not None:
            text = describe_wait(ctx.plan.draft, awaited, task)[0]
        reason: str = waiting_reason(wait_ns)
    elif before is not None and left_data(task) is None:
        text = reason = ""  # the wait is over. A record that the task started without its data would stay
        if task.status.reason == TaskReason.AWAITS_MOUNT:  # its agent does not say that again
            text, reason = task.status.err, task.status.reason
    else:
        return
    if (before, task.status.err) != (missing, text):
        slot.put(ctx.plan.put(with_error(replace(task, missing_data=missing), text, reason)))


def _data_on_silent_node(ctx: ServiceContext, task: Task) -> MissingData | None:
    """Return the volume that a task has to wait for because its own node is silent; None if it need not wait.

    A task waits if that node is the only one with its data, and the data wait is not 0. It does not wait for a drained
    node, nor in a mass silence, in which the node keeps its tasks anyway.
    """
    node = ctx.plan.draft.get(Node, task.node_id)  # also if it has been down for days
    if node is None or node.status.state is not NodeState.DOWN or node.status.keeps_tasks:
        return None
    if node.spec.availability is Availability.DRAIN:
        return None
    own = ctx.volumes.get(task.revision_id)
    if own is None or not own.wait_ns(node.id, own.find(task)):
        return None
    volumes = ctx.volumes.get(ctx.revision.id, own)  # newer constraints may send the slot elsewhere
    data = volumes.find(task)
    if data.nodes != {node.id} or data.restored_nodes:
        return None
    there = (copy for copies in data.copies for copy in copies if copy.node_id == node.id)
    return volumes.missing(min(there, key=lambda copy: bool(copy.restored_on)))  # one that is not back yet


def _release_when_due(ctx: ServiceContext, slot: Slot) -> None:
    """Run the timer of a slot's data wait, and release the waiting tasks when it expires."""
    waiting = [(task, missing) for task in slot.live if (missing := awaited_data(task)) is not None]
    node = ctx.plan.node(waiting[0][1].node_id) if waiting else None
    if not waiting or waits_out_condition(node) or (node is not None and node.reboot is not None):
        ctx.tracker.data_awaited_since_ms.pop(slot.key, None)
        return
    clock = ctx.plan.data_clock
    since_ms = ctx.tracker.data_awaited_since_ms.setdefault(slot.key, clock.now_ms)
    wait_ns = _wait_ns(ctx, *waiting[0])
    if wait_ns == FOREVER_NS:
        return
    if (left_ms := since_ms + wait_ns // 1_000_000 - clock.now_ms) > 0:
        ctx.plan.wake_at(ctx.plan.now_ms + max(left_ms, PAUSED_CHECK_MS if clock.paused else 0))
        return
    for task, _ in waiting:
        slot.put(ctx.plan.put(released(task)))


def released(task: Task) -> Task:
    """Return a waiting task marked as released: it waits for its data no longer, and may go elsewhere or start empty."""
    assert task.missing_data is not None, "it waits for something"
    missing = replace(
        task.missing_data, state=DataState.EMPTY if task.missing_data.is_lost else DataState.RELEASED
    )
    return with_error(replace(task, missing_data=missing), "")


def _wait_ns(ctx: ServiceContext, task: Task, missing: MissingData) -> int:
    if missing.is_lost and _awaited_backup(ctx, task) is None:
        return _lost_wait_ns(ctx, task)
    volumes = ctx.volumes.get(task.revision_id)
    if volumes is None or _awaited_backup(ctx, task) is not None:
        return FOREVER_NS
    return volumes.wait_ns(missing.node_id, volumes.find(task))


def _lost_wait_ns(ctx: ServiceContext, task: Task) -> int:
    """Return the longest wait of the services that claim a task's lost volumes: if one starts empty, all do."""
    draft = ctx.plan.draft
    if any(binds_for_ever(draft, copy) for copy in lost_volumes(draft, task)):
        return FOREVER_NS
    names = sorted({claim.service for copy in lost_volumes(draft, task) for claim in copy.claims})
    services = (ctx.service, *(each for name in names for each in draft.find(Service, BY_NAME, name)))
    cluster, node = get_cluster(draft).spec, ctx.plan.node(task.node_id)
    return max(data_wait_ns(cluster, VolumeSharing(draft, each).spec_for_waits, node) for each in services)


def _awaited_backup(ctx: ServiceContext, task: Task) -> AwaitedBackup | None:
    return awaited_by(ctx.plan.draft, ctx.service, ctx.plan.revision(task.revision_id).spec, task)
