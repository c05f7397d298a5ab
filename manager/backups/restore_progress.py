"""Notes in the store how far a planned restore has got, and reads that back.

A slot is marked as `unloaded` before its volumes are emptied for a dump, and stays so until the load has succeeded.
"""

from msgspec.structs import replace

from covey.errors import NotFound
from covey.model.backups import SeriesEntry, series_name
from covey.model.objects import BackupSeries, Node, Service, Task, VolumeClaim, VolumeLocation, location_id
from covey.model.services.slot_key import is_global_place, slot_number
from covey.model.states import TaskState
from covey.model.updates.stable_revision import stable_revision
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import BY_SLOT, View
from manager.volumes.awaited_backups import end_waits
from manager.volumes.claims import claim_before_start, claim_restored
from manager.volumes.copies import confirmed, filled_from_backup, get_or_new, without_awaited_dump
from manager.volumes.lost_data import note_recovered
from manager.volumes.rewinds import note_rewind
from manager.volumes.spares import note_chosen_backups, note_replaced, note_restored_backup

from .restore_plan import RestoredVolume, RestorePlan
from .restore_target import target_at
from .sources import best_tasks


def note_written(draft: Draft, plan: RestorePlan, volume: RestoredVolume, *, is_whole: bool) -> None:
    """Note that a restore has replaced the data of a volume, and end a restored cluster's wait for that volume.

    `is_whole` says that the volume has all its data now. Only then does its copy get the lineage of the series.
    """
    if draft.get(Node, plan.node.id) is not None:
        before = get_or_new(draft, plan.node.id, volume.name)
        replaced = "" if before.lost or before.gone_back else before.lineage or before.former_lineage
        if is_whole and replaced not in ("", volume.lineage):
            note_replaced(draft, replaced)
        location = filled_from_backup(
            before,
            volume.lineage,
            is_whole=is_whole,
            awaits_dump=plan.dump is not None and plan.place in _service(draft, plan).unloaded,
        )
        draft.put(location)
        taken = list(filter(None, (volume.chosen, plan.dump) if location.lineage else ()))
        for chosen in taken:
            _continue_series(draft, chosen.series)
            note_restored_backup(draft, location, chosen.series.name, chosen.backup.at_ns)
        note_chosen_backups(draft, location, {each.series.name: each.backup for each in taken})
        met = [each for each in plan.awaited if volume.mount and each.source == volume.mount.source]
        for each in end_waits(draft, met.__contains__, plan.node.id):
            if is_global_place(each.place):
                draft.put(confirmed(location))
            else:
                claim_restored(draft, each, location)
        service = draft.get(Service, plan.service_id)
        if service and is_whole and volume == plan.volumes[-1] and plan.place not in service.unloaded:
            _note_complete(draft, plan, service)


def _note_complete(draft: Draft, plan: RestorePlan, service: Service) -> None:
    """Record that the slot has its data back, unless the restore has only made a spare copy."""
    slot, names = slot_number(plan.place), [each.name for each in plan.volumes]
    claimed = draft.find(VolumeLocation, BY_SLOT, (service.name, slot))
    if all(plan.node.id in (each.node_id, each.restored_on) for each in claimed):
        lost = {name for each in service.lost_data if each.slot == slot for name in each.volumes}
        for name in () if claimed else sorted(lost.intersection(names)):
            claim_before_start(draft, VolumeClaim(service.name, slot), plan.node.id, name)
        chosen = (
            filter(None, (plan.dump, *(each.chosen for each in plan.volumes))) if not plan.original else ()
        )
        note_recovered(draft, service, plan.place, names, [each.series.name for each in chosen])


def _continue_series(draft: Draft, entry: SeriesEntry) -> None:
    """Store the newest backup of a restored series again, if the cluster has forgotten it.

    It does so once the slot claims a copy without the lineage. A waiting task may do that before `note_written`.
    """
    cluster = get_cluster(draft)
    series = draft.get(BackupSeries, entry.name) or BackupSeries(entry.name, source=entry.source)
    if entry.backups and not series.good_id and entry.name == series_name(cluster.id, entry.source):
        newest = entry.backups[-1]
        series = replace(series, is_partial=newest.partial)
        draft.put(
            replace(series, address=cluster.backups.address, good_id=newest.id, good_at_ns=newest.at_ns)
        )


def set_awaits_dump(draft: Draft, plan: RestorePlan, awaits: bool) -> bool:
    """Mark the slot of a restore as unloaded, which keeps clients from it, or remove the mark.

    Returns whether clients were kept away before: the slot had the mark already, or it has no volumes and has waited
    for this dump since the cluster was restored. Setting the mark ends that wait.
    """
    met = [each for each in plan.awaited if awaits and not each.source]
    has_waited = bool(end_waits(draft, met.__contains__, plan.node.id))
    service = _service(draft, plan)
    others = tuple(each for each in service.unloaded if each != plan.place)
    if awaits and others == service.unloaded:
        # The slot was not unloaded, so it has been using whatever an earlier load has left. That is real data now,
        # and `failed_loads` must not name it.
        written = (draft.get(VolumeLocation, location_id(plan.node.id, each.name)) for each in plan.volumes)
        claimed = target_at(draft, service.name, service, plan.place).slot.copies
        for copy in (*filter(None, written), *claimed):
            draft.put(without_awaited_dump(copy))
    now = (*others, plan.place) if awaits else others
    unchecked = tuple(e for e in now if (plan.defers_checks if e == plan.place else e in service.unchecked))
    loaded = service.dumps_loaded + (1 if awaits else 0)
    draft.put(replace(service, unloaded=now, unchecked=unchecked, dumps_loaded=loaded))
    return has_waited or others != service.unloaded


def note_loaded(draft: Draft, plan: RestorePlan) -> None:
    """Note that the dump has been loaded."""
    set_awaits_dump(draft, plan, False)
    for volume in plan.volumes:
        note_written(draft, plan, volume, is_whole=True)
    note_rewind(draft, plan.service_id, slot_number(plan.place))


def failed_loads(view: View, plan: RestorePlan) -> set[str]:
    """Name the volumes that contain only what the failed load of a dump has left.

    Their files are not set aside, so that `volume revert` still finds the real files from before that load, and a
    full disk does not cost those first.
    """
    service = view.get(Service, plan.service_id)
    if service is None or plan.place not in service.unloaded:
        return set()
    copies = filter(None, (view.get(VolumeLocation, location_id(plan.node.id, e.name)) for e in plan.volumes))
    return {
        e.name for e in copies if e.awaits_dump and all(claim.service == service.name for claim in e.claims)
    }


def replace_task(draft: Draft, task_id: str) -> None:
    """Shut a task down, so that its slot starts a replacement."""
    if (task := draft.get(Task, task_id)) is not None and task.desired_state.wants_up:
        draft.put(replace(task, desired_state=TaskState.SHUTDOWN))


def task_of(view: View, plan: RestorePlan) -> Task | None:
    """Return the task that `best_tasks` chooses in the slot of a restore; None if there is none."""
    service = _service(view, plan)
    return best_tasks(view, service, stable_revision(view, service).spec).get(plan.place)


def _service(view: View, plan: RestorePlan) -> Service:
    service = view.get(Service, plan.service_id)
    if service is None or service.pending_delete:
        raise NotFound("the service was removed during the restore; create it again")
    return service
