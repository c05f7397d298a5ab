"""Lets the slots of a service start without their data, when a user asks for it."""

from collections.abc import Sequence
from functools import partial

from msgspec.structs import replace

from covey.derived.lost_data import is_member
from covey.errors import FailedPrecondition
from covey.model.data_waits import counted_state
from covey.model.missing_data import awaited_data, gave_up_lost_data
from covey.model.objects import Node, Service, Task
from covey.model.states import DataState, TaskState
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_doubts import is_gone
from covey.model.volumes import is_folder, local_mounts, member_mounts
from manager.control.services.changes import get_service, start_service
from manager.orchestrator.data_wait import released
from manager.orchestrator.slots import age_key
from manager.scheduler.feasibility import fits_once_stopped
from manager.scheduler.task_group import read_group
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE, View
from manager.volumes.awaited_backups import awaited_by, end_waits
from manager.volumes.claims import has_mounted
from manager.volumes.unfinished_restores import clear_unfinished, unfinished_for_service


def start_empty(draft: Draft, service_id: str, slot: int | None = None) -> list[Task]:
    """Release the tasks of a service, or of one slot, that wait for their data, and return them.

    A stopped service is started, and its slots that would then wait are released. Raises `FailedPrecondition`
    if there is nothing to release: the user must not believe that a task starts empty when it has its data.
    """
    service = get_service(draft, service_id)
    tasks = [
        task
        for task in draft.find(Task, BY_SERVICE, service.id)
        if slot in (None, task.slot) and task.desired_state < TaskState.REMOVE
    ]
    given_up = end_waits(
        draft, lambda each: each.service == service.name and (slot is None or each.place == str(slot))
    )
    for task in tasks:
        _refuse_doubt(draft, service, task)
    changed = [released(task) for task in tasks if awaited_data(task)]
    changed = [_marked_if_new_member(draft, service, task) for task in changed]
    if service.stopped:
        done = {task.slot for task in changed}
        changed += _release_stopped(draft, service, [task for task in tasks if task.slot not in done])
    unfinished = [each.id for each in unfinished_for_service(draft, service, slot)]
    clear_unfinished(draft, unfinished)
    unloaded = tuple(each for each in service.unloaded if slot is not None and each != str(slot))
    if unloaded != service.unloaded:
        # Loading a dump into these slots has failed. The user accepts the data that they have, so they serve again.
        unchecked = tuple(each for each in service.unchecked if each in unloaded)
        draft.put(replace(service, unloaded=unloaded, unchecked=unchecked))
    elif not (changed or given_up or unfinished):
        raise FailedPrecondition(_nothing_waits(service, slot, has_tasks=bool(tasks)))
    for task in changed:
        draft.put(task)
    if service.stopped or not any(map(gave_up_lost_data, changed)):  # that much is allowed for one-off tasks
        start_service(draft, service.id)
    return sorted(changed, key=lambda task: task.slot)


def _marked_if_new_member(view: View, service: Service, task: Task) -> Task:
    """Mark a released task that can copy all its data from another member."""
    spec, missing = stable_revision(view, service).spec, task.missing_data
    if missing is None or missing.is_lost or is_folder(missing.volume) or not is_member(spec):
        return task
    if any(not each.read_only and each not in member_mounts(spec) for each in local_mounts(spec)):
        return task
    others = (
        e for e in view.find(Task, BY_SERVICE, service.id) if e.slot != task.slot and not awaited_data(e)
    )
    runs = any(e.desired_state.wants_up and counted_state(e) is TaskState.RUNNING for e in others)
    return replace(task, missing_data=replace(missing, is_new_member=runs))


def _refuse_doubt(view: View, service: Service, task: Task) -> None:
    """Refuse to release a task that waits only because the cluster was restored.

    Either the task waits for the backup of another service, which this request does not give up. Or it would not start
    empty, but on the copy that the cluster's backup knows.
    """
    group = read_group(view, (service.id, task.revision_id)) if awaited_data(task) else None
    if group is None or group.volumes is None:
        return
    if (awaited := awaited_by(view, service, group.revision.spec, task)) is not None:
        raise FailedPrecondition(
            f"{service.name}.{task.slot} and service {awaited.service} are waiting for their volume to be restored; "
            f"restore it, or start that service empty first: covey service start --empty {awaited.service}"
        )
    data = group.volumes.find(task)
    doubt = group.volumes.doubt_text(data) or group.volumes.unheard_text(data)
    nodes = filter(None, (view.get(Node, id) for id in data.nodes))
    has_data = not any(is_gone(copy) for copies in data.copies for copy in copies)
    if doubt and has_data and any(fits_once_stopped(group, task, each) for each in nodes):
        raise FailedPrecondition(f"{service.name}.{task.slot} would not start empty: {doubt}")


def _release_stopped(view: View, service: Service, tasks: Sequence[Task]) -> list[Task]:
    """Return, marked as released, the last task of each slot of a stopped service that would wait for its data.

    A slot would wait if no node with its data can take its task, or if the files have vanished. The slot's next task
    inherits the mark.
    """
    group = read_group(view, (service.id, service.revision_id))
    if group is None or group.volumes is None:
        return []
    group.confinement = None  # its owner may be stopped as well, and would follow the data
    marked = list[Task]()
    for task in {task.slot: task for task in sorted(tasks, key=age_key)}.values():
        data = group.volumes.find(task)
        nodes = filter(None, (view.get(Node, id) for id in data.nodes | data.restored_nodes))
        if (
            data.copies
            and not data.moving
            and not any(fits_once_stopped(group, task, each) for each in nodes)
        ):
            # Name a volume that is new to the slot, if there is one: see `passed_on_release`.
            copy = min((each[0] for each in data.copies), key=partial(has_mounted, view, task))
            missing = group.volumes.missing(copy, DataState.RELEASED)
            marked.append(replace(task, missing_data=missing))
        elif data.lost and not (data.moving or data.restored_nodes):
            missing = group.volumes.missing(data.lost[0], DataState.RELEASED)
            marked.append(replace(task, missing_data=replace(missing, is_lost=True)))
    return marked


def _nothing_waits(service: Service, slot: int | None, *, has_tasks: bool) -> str:
    name = service.name
    if slot is not None and not has_tasks:
        return f"there is no task {name}.{slot}; `covey service ps {name}` lists those of the service"
    what = f"no task of service {name} is waiting" if slot is None else f"{name}.{slot} is not waiting"
    if service.stopped:
        return (
            f"{what} for its data, and the service stays stopped; start it with `covey service start {name}`"
        )
    return f"{what} for its data, so nothing was changed; `covey service ps {name}` shows where the tasks are"
