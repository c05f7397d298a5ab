"""Waiting for data: a slot whose volume is on a node that cannot take its task does not go elsewhere.

* If the node is silent, the task stays there, and nothing replaces it. It gets no traffic meanwhile. If it still runs
  when the node returns, it goes on untouched.
* Otherwise, the slot's next task stays pending (`manager.scheduler.volume_placement`).

In both cases its status says so. A wait that a person has limited ends with `Binding.may_start_empty`. Its timer pauses
in a mass silence, and restarts under a new leader, after a condition or a reboot of the node, and while a task of the
binding runs on a node that is up.

Tasks are stopped if a volume that they mount is busy or has gone back, or their name means another one by now.
"""

from msgspec.structs import replace

from covey.derived.bindings import bound_mounts
from covey.derived.known_copies import KnownCopies
from covey.derived.waits import ENDS_BY_ITSELF, WaitForData, Waits, is_silent
from covey.derived.wanted_volumes import Want, common_homes
from covey.model.binding_owners import services_of
from covey.model.data_waits import awaits_data, waits_for_ever
from covey.model.objects import Binding, Node, Revision, Service, Task
from covey.model.reasons import TaskReason, with_error
from covey.model.specs import FOREVER_NS
from covey.model.standbys import is_restarting
from covey.model.states import Availability, NodeState, OperationKind, TaskState, VolumeFault
from covey.model.volume_states import BUSY, NEW, OLD, USABLE
from covey.model.volumes import is_folder
from covey.wording.waits import WaitTexts, missing_data, wait_reason
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE
from manager.volumes.binder import Binder
from manager.volumes.binding_upkeep import align_bindings, note_dropped_mounts
from manager.volumes.homes import Indexed

from .service_context import ServiceContext
from .slots import Slot

PAUSED_CHECK_MS = 1_000  # the shortest interval at which a paused wait is checked
_WAIT_REASONS = frozenset((TaskReason.AWAITS_DATA, TaskReason.AWAITS_DATA_FOREVER, TaskReason.WAIT_ENDED))


def update_waits(ctx: ServiceContext) -> None:
    """Stop the tasks that have the wrong volume, and begin and end the waits of a service's slots."""
    if not ctx.volumes and not ctx.plan.draft.find(Binding, BY_SERVICE, ctx.service.name):
        return
    align_bindings(ctx.plan.draft, ctx.service)
    note_dropped_mounts(ctx.plan.draft, ctx.service, ctx.live_tasks())
    known = ctx.plan.copies = ctx.plan.copies or KnownCopies(ctx.plan.draft)
    texts = {id: WaitTexts(each, known) for id, each in ctx.volumes.items()}
    for slot in ctx.slots.values():
        if ctx.plan.exhausted:
            return
        _release_when_due(ctx, slot)
        for task in (*slot.live, *slot.replaceable):
            volumes = ctx.volumes.get(task.revision_id)
            if volumes is None or task.status.state < TaskState.ASSIGNED:
                continue
            wants = volumes.of(task)
            if why := next(filter(None, (_why_wrong(ctx, volumes, task, each) for each in wants)), ""):
                is_released = task.status.reason == TaskReason.WAIT_ENDED  # that must stay known
                slot.put(
                    ctx.plan.set_desired(task, TaskState.SHUTDOWN, "" if is_released else f"stopped: {why}")
                )
            else:
                _keep_on_silent_node(ctx, slot, task, wants, texts[task.revision_id])
                _bind_own_directories(ctx, slot, task, wants)


def concerns(task: object) -> bool:
    """Tell whether a change of this task may begin or end a wait."""
    return isinstance(task, Task) and task.status.reason in _WAIT_REASONS


def data_nodes(ctx: ServiceContext, task: Task) -> frozenset[str] | None:
    """Find the nodes that have all the data that holds a task; None if it may run anywhere."""
    volumes = ctx.volumes.get(task.revision_id)
    return None if volumes is None else common_homes(volumes.held(volumes.of(task)))


def waits_with_timeout(task: Task) -> bool:
    """Tell whether a task waits for its data, and that wait has a timeout."""
    return awaits_data(task) and not waits_for_ever(task)


def _why_wrong(ctx: ServiceContext, volumes: Waits, task: Task, want: Want) -> str:
    """Say why an assigned task must not keep its directory of a name; empty if it may."""
    if is_folder(want.name) or not volumes.cluster.volumes_migrated:
        return ""
    name = volumes.name_on(want, task, ctx.plan.draft.get(Node, task.node_id) or Node(task.node_id))
    there = volumes.view.volumes_at(task.node_id, name)
    volume = next((each for each in there if each.state is not OLD), None)
    is_bound = want.binding is not None or any(map(volumes.view.bindings_to, want.volumes))
    is_retired = any(each.retirement for each in there) and (volume is None or volume.state is NEW)
    has_old = any(each.id in task.volume_ids for each in there if each.state is OLD)
    if has_old or (is_bound and task.node_id not in want.homes):
        return f"volume {name} means other files now"
    if volume is None or (is_retired and volume.id not in task.volume_ids):
        return f"volume {name} means other files now" if is_retired and is_bound else ""
    if volume.state is BUSY:
        is_move = volume.operation is not None and volume.operation.kind is OperationKind.MOVE
        what = "prepared for its standby" if is_restarting(volume) else "moved" if is_move else "restored"
        return f"volume {name} is {what}"
    if volume.fault is VolumeFault.GONE_BACK:
        return f"volume {name} has older files than before"
    # An agent that waits for a disk says so itself, and the files may come with that disk.
    may_start = task.status.state < TaskState.STARTING and task.status.reason != TaskReason.AWAITS_MOUNT
    is_up = not ctx.plan.is_down(task.node_id)
    return f"volume {name} cannot be used" if may_start and is_up and volume.state not in USABLE else ""


def _keep_on_silent_node(
    ctx: ServiceContext, slot: Slot, task: Task, wants: list[Want], texts: WaitTexts
) -> None:
    """Have a task say that it waits while its node is silent, and remove that afterwards."""
    volumes, reason = ctx.volumes[task.revision_id], task.status.reason
    wait = _wait_on_silent_node(ctx, volumes, task, wants)
    if wait is not None and wait.cause not in ENDS_BY_ITSELF:
        Binder(ctx.plan.draft, volumes, ctx.plan.now_ns).hold(wants)
        after = with_error(task, texts.text(task, wait), wait_reason(wait))
        after = replace(after, missing_data=missing_data(volumes, wait))
    elif reason in _WAIT_REASONS and not (reason == TaskReason.WAIT_ENDED and ctx.plan.is_down(task.node_id)):
        after = with_error(replace(task, missing_data=None), "")
    elif task.missing_data is not None and not task.missing_data.state:  # its agent has replaced the status
        after = replace(task, missing_data=None)
    else:
        return
    if after != task:
        slot.put(ctx.plan.put(after))


def _wait_on_silent_node(
    ctx: ServiceContext, volumes: Waits, task: Task, wants: list[Want]
) -> WaitForData | None:
    """Return the wait of a task whose own node is silent, and the only one with some of its data.

    It does not stay on a drained node, nor need it in a mass silence, in which the node keeps its tasks anyway.
    """
    node = ctx.plan.draft.get(Node, task.node_id)  # also if it has been down for days
    if node is None or node.status.state is not NodeState.DOWN or node.status.keeps_tasks or ctx.is_global:
        return None
    if task in volumes.silent_servers(task):
        return volumes.find(task, wants)
    own = [each for each in volumes.held(wants) if each.homes == {node.id}]
    if not own or node.spec.availability is Availability.DRAIN:
        return None
    return volumes.find(task, own)


def _bind_own_directories(ctx: ServiceContext, slot: Slot, task: Task, wants: list[Want]) -> None:
    """Bind the only task of a slot to the folders that it runs with, and a global one to its node's volumes.

    It may have started before it had to be bound, or a replacement that never took over has been given a free binding.
    """
    volumes, node = ctx.volumes[task.revision_id], ctx.plan.node(task.node_id)
    if node is None or len(slot.live) != 1 or slot.key.is_canary or ctx.plan.is_lost(node.id):
        return
    for want in wants if volumes.cluster.volumes_migrated else ():
        is_own = is_folder(want.name) and "{{" not in want.name
        is_own = is_own or (volumes.uses_own_node and want.usable_on(node.id) is not None)
        # A person who accepts a change that leaves a folder deletes its binding, while the stale task still runs.
        differs = (
            not ctx.is_stale(task) if want.binding is None else node.id not in want.homes and not ctx.is_job
        )
        if is_own and differs and want.owner is not None:
            volume = Binder(ctx.plan.draft, volumes, ctx.plan.now_ns).adopt(want, node)
            if task.volume_ids and volume.id not in task.volume_ids:
                task = ctx.plan.draft.get(Task, task.id) or task
                slot.put(ctx.plan.put(replace(task, volume_ids=(*task.volume_ids, volume.id))))
            ctx.plan.objects_left -= 0 if volume.is_remote else 2


def _release_when_due(ctx: ServiceContext, slot: Slot) -> None:
    """Run the timer of a slot's data wait, and let the waiting tasks go on when it expires."""
    timed = [(task, ctx.volumes.get(task.revision_id)) for task in slot.live if waits_with_timeout(task)]
    found = [(task, each, each.find(task)) for task, each in timed if each and each.cluster.volumes_migrated]
    waits = [(task, each, wait) for task, each, wait in found if wait and wait.limit_ns != FOREVER_NS]
    if not waits or any(each.still_runs(wait) for _, each, wait in waits):
        ctx.tracker.data_awaited_since_ms.pop(slot.key, None)
        if waits:
            ctx.plan.wake_at(ctx.plan.now_ms + PAUSED_CHECK_MS)
        return
    clock, limit_ms = ctx.plan.data_clock, max(wait.limit_ns for _, _, wait in waits) // 1_000_000
    since_ms = ctx.tracker.data_awaited_since_ms.setdefault(slot.key, clock.now_ms)
    if (left_ms := since_ms + limit_ms - clock.now_ms) > 0:
        ctx.plan.wake_at(ctx.plan.now_ms + max(left_ms, PAUSED_CHECK_MS if clock.paused else 0))
        return
    for task, volumes, wait in waits:
        Binder(ctx.plan.draft, volumes, ctx.plan.now_ns).release(task, wait)
        ctx.plan.objects_left -= 2
    for task in slot.tasks:
        if (now := ctx.plan.draft.get(Task, task.id)) is not None and now != task:
            slot.put(now)


def withdraw_releases(draft: Draft, service: Service) -> None:
    """Clear `may_start_empty` in the bindings of a service for which no task waits any more."""
    if not (free := [each for each in draft.find(Binding, BY_SERVICE, service.name) if each.may_start_empty]):
        return
    view, awaited = Indexed(draft), set[str]()
    for other in filter(
        None, map(view.service_named, sorted({n for each in free for n in services_of(each)}))
    ):
        for task in view.tasks_of(other.id):
            revision, is_placed = (
                view.get(Revision, task.revision_id),
                task.status.state >= TaskState.ASSIGNED,
            )
            is_live = task.desired_state.wants_up and not task.status.state.terminal
            if revision is not None and is_live and (not is_placed or is_silent(view, task)):
                awaited.update(each.binding.id for each in bound_mounts(view, revision.spec, task))
    for each in free:
        if each.id not in awaited:
            draft.put(replace(each, may_start_empty=False))
