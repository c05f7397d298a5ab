"""Lets the slots of a service start without their data, when a user asks for it."""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from covey.derived.waits import ENDS_BY_ITSELF, WaitForData, Waits
from covey.derived.wanted_volumes import WaitCause, common_homes
from covey.errors import FailedPrecondition
from covey.model.data_waits import awaits_data
from covey.model.names import listed
from covey.model.objects import Node, Revision, Service, Task
from covey.model.states import TaskState
from covey.wording.waits import missing_data
from manager.backups.restore_progress import open_slot
from manager.control.services.changes import get_service, start_service
from manager.orchestrator.slots import age_key
from manager.scheduler.feasibility import fits_once_stopped
from manager.scheduler.task_group import read_group
from manager.store.draft import Draft
from manager.store.view import BY_SERVICE, View
from manager.volumes.binder import Binder
from manager.volumes.homes import volumes_of
from manager.volumes.restores import accept_restores
from manager.volumes.upgrade import require_migrated

_Waiting = tuple[Task, Waits, WaitForData]


def start_empty(draft: Draft, service_id: str, slot: int | None = None, now_ns: int = 0) -> list[Task]:
    """Let the tasks of a service, or of one slot, go on without the data that they wait for, and return them.

    A stopped service is started, also in the slots that would then wait. Raises `FailedPrecondition` if nothing waits:
    the user must not believe that a task starts empty when it has its data. The returned tasks name what they give up.
    """
    service = get_service(draft, service_id)
    require_migrated(draft, "starting a service empty")
    was_restoring = accept_restores(draft, service, slot, now_ns)
    tasks = [
        task
        for task in draft.find(Task, BY_SERVICE, service.id)
        if slot in (None, task.slot) and task.desired_state < TaskState.REMOVE
    ]
    found = _would_wait(draft, service, tasks) if service.stopped else _waiting(draft, service, tasks)
    released = [_release(draft, *each, now_ns) for each in list(found) if each[2].cause not in ENDS_BY_ITSELF]
    unloaded = [each for each in service.unloaded if slot is None or each == str(slot)]
    for place in unloaded:  # loading a dump has failed, and the user accepts what there is
        open_slot(draft, service.id, place)
    if not (released or was_restoring or unloaded):
        raise FailedPrecondition(_nothing_waits(service, slot, has_tasks=bool(tasks)))
    if service.stopped:
        start_service(draft, service.id)
    return sorted(released, key=lambda task: task.slot)


def _release(draft: Draft, task: Task, waits: Waits, wait: WaitForData, now_ns: int) -> Task:
    name = f"{waits.spec.name}.{task.slot}"
    if writers := sorted({each for want in wait.wants for each in waits.decided_by(want)}):
        raise FailedPrecondition(
            f"{name} waits for files that service {listed(writers)} writes, and follows that; to give them up, "
            f"start that service empty: covey service start --empty {writers[0]}"
        )
    if waits.is_served(wait):
        raise FailedPrecondition(
            f"{name} cannot start empty, because other tasks run with volume {wait.volume.name}, and would lose it too; "
            f"make room on its node, or move it (covey volume move {wait.volume.name} --to NODE)"
        )
    missing = missing_data(waits, wait)
    if not Binder(draft, waits, now_ns).release(task, wait):
        raise FailedPrecondition(
            f"{name} cannot start empty, because each node has files in volume {wait.volume.name}; choose those of one "
            f"(covey restore {name} --from NODE), or remove them (covey volume rm --node NODE)"
        )
    return replace(
        draft.get(Task, task.id) or task, missing_data=None if wait.cause is WaitCause.SERVER else missing
    )


def _waiting(view: View, service: Service, tasks: Sequence[Task]) -> Iterator[_Waiting]:
    known = dict[str, Waits | None]()
    for task in filter(awaits_data, tasks):
        if task.revision_id not in known and (revision := view.get(Revision, task.revision_id)) is not None:
            known[revision.id] = volumes_of(view, service, revision)
        if (waits := known.get(task.revision_id)) is not None and (wait := waits.find(task)) is not None:
            yield task, waits, wait


def _would_wait(view: View, service: Service, tasks: Sequence[Task]) -> Iterator[_Waiting]:
    """Yield the last task of each slot of a stopped service whose next one would wait for its data."""
    group = read_group(view, (service.id, service.revision_id))
    if group is None or (waits := group.volumes) is None:
        return
    group.confinement = None  # its owner may be stopped as well, and would follow the data
    for task in {
        (e.slot, e.node_id if waits.uses_own_node else ""): e for e in sorted(tasks, key=age_key)
    }.values():
        wait = waits.find(task)
        homes = filter(None, (view.get(Node, id) for id in common_homes(wait.wants if wait else ()) or ()))
        if wait and not (
            wait.cause is WaitCause.HOME and any(fits_once_stopped(group, task, e) for e in homes)
        ):
            yield task, waits, wait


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
