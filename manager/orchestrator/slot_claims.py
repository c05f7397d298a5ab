"""Keeps the claims of a service's slots in line with what has really run (see `manager.volumes`).

The scheduler makes a claim when it places a task. This module corrects the claims in three cases:

* The task ran before the cluster tracked volumes, or it belongs to a job and ran before jobs made claims. Its slot
  then claims the copy on the node where the task runs, or last ran.
* A new task got another node, but never took over: the update was rolled back, or the drain was called off. The claim
  returns to the task that runs.
* A slot's first task never started. There is no data then, so the slot is free again.

It also clears `restored_on`: a backup that was restored elsewhere while a node was silent is outdated as soon as a task
runs on that node again.
"""

from covey.model.nodes.past_agents import has_reported_volumes
from covey.model.objects import Node, Task, VolumeLocation
from covey.model.states import NodeState
from covey.model.volumes import is_folder
from manager.store.view import BY_SERVICE
from manager.volumes import claims, copies
from manager.volumes.inventory import may_have_run
from manager.volumes.service_volumes import ServiceVolumes

from .service_context import ServiceContext
from .slots import Slot, age_key


def update_claims(ctx: ServiceContext) -> None:
    """Correct the claims of a service's slots. One without volumes may have those of an earlier service of its name."""
    if not ctx.volumes and not ctx.plan.draft.find(VolumeLocation, BY_SERVICE, ctx.service.name):
        return
    if ctx.volumes and all(volumes.borrows for volumes in ctx.volumes.values()):
        return
    claims.accept_constraints(ctx.plan.draft, ctx.service, ctx.revision.spec.task.placement.constraints)
    for slot in ctx.slots.values():
        if ctx.plan.exhausted:
            return
        placed = [task for task in slot.live if task.node_id]
        if len(placed) == 1:
            _claim(ctx, placed[0], placed[0].node_id)
            _outdate_backups(ctx, placed[0])
        elif not placed:
            _drop_unused(ctx, slot)
            _claim_last_run(ctx, slot)


def _claim(ctx: ServiceContext, task: Task, node_id: str) -> None:
    """Make the slot of a task claim its volumes on a node, and count the changed claims against the pass's limit."""
    volumes, node = ctx.volumes.get(task.revision_id), ctx.plan.draft.get(Node, node_id)
    if volumes is None and may_have_run(task):
        claims.note_mounts(ctx.plan.draft, ctx.service, task, None)
    if volumes is None or node is None:
        return
    if ctx.is_job and any(each.superseded for each in volumes.locations(task, node)):
        return  # the data has moved to another node since this run began
    before = volumes.claimed(task)
    claims.claim(ctx.plan.draft, volumes, task, node, ctx.plan.now_ns)
    ctx.plan.objects_left -= sum(each not in before for each in volumes.claimed(task))
    for location in volumes.claimed(task):
        # Agents do not report folders, so a folder counts as used once a task may have written to it.
        if is_folder(location.name) and not location.used and may_have_run(task):
            ctx.plan.draft.put(copies.written(location))


def _outdate_backups(ctx: ServiceContext, task: Task) -> None:
    """Clear `restored_on` of the copies that a task uses on a ready node: they are newer than any restored backup."""
    volumes, node = ctx.volumes.get(task.revision_id), ctx.plan.node(task.node_id)
    if volumes is None or node is None or node.status.state is not NodeState.READY:
        return
    for location in volumes.locations(task, node):
        if location.restored_on and not location.lost:
            ctx.plan.draft.put(copies.with_restored_on(location, ""))
            ctx.plan.objects_left -= 1
            volumes.forget()


def _drop_unused(ctx: ServiceContext, slot: Slot) -> None:
    """Drop a slot's claims to copies that are still empty, if all its tasks on that node ended before they started."""
    last = slot.newest
    volumes = None if last is None else ctx.volumes.get(last.revision_id)
    if last is None or volumes is None:
        return
    for location in volumes.claimed(last):
        there = [task for task in slot.tasks if task.node_id == location.node_id]
        unused = has_reported_volumes(volumes.node_of(location)) and not (location.used or location.move)
        if unused and there and all(t.status.state.terminal and not may_have_run(t) for t in there):
            claims.drop(ctx.plan.draft, volumes, last, location)
            ctx.plan.objects_left -= 1


def _claim_last_run(ctx: ServiceContext, slot: Slot) -> None:
    """Make a slot without claims claim the copies on the node where it last ran, unless they have been removed."""
    ran = (task for task in slot.tasks if task.node_id and may_have_run(task))
    last = max(ran, key=age_key, default=None)
    volumes = None if last is None else ctx.volumes.get(last.revision_id)
    if last is None or volumes is None or volumes.claimed(last):
        return
    if any(copy.claims for name in volumes.sharing.gathered for copy in volumes.sharing.copies(name)):
        return  # it follows the other replicas
    # Earlier releases made no claims for jobs, and the volumes may have been moved since the job's last run. So if
    # exactly one node has the data now, a job claims the copies there.
    nodes = volumes.find(last).nodes if ctx.is_job else ()
    if len(nodes) == 1:
        _claim(ctx, last, *nodes)
    elif (not nodes or last.node_id in nodes) and _has_data(ctx, volumes, last):
        _claim(ctx, last, last.node_id)


def _has_data(ctx: ServiceContext, volumes: ServiceVolumes, task: Task) -> bool:
    """Tell whether the node of a task may still have its data. That is assumed for folders and unreported volumes."""
    node = ctx.plan.draft.get(Node, task.node_id)
    if node is None:
        return False
    if any(map(is_folder, volumes.names(task))):
        return True
    return not has_reported_volumes(node) or any(each.used for each in volumes.locations(task, node))
