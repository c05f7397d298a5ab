"""Notes in the store how far a planned restore has got, and reads that back.

All its volumes are busy from `begin_restore` until the last is written (`manager.volumes.restores`). A slot is marked as
`unloaded` before its volumes are emptied for a dump, and stays so until the load has succeeded.
"""

from typing import NamedTuple

from msgspec.structs import replace

from covey.backups.selection import ChosenBackup
from covey.derived.bindings import uses_own_node
from covey.derived.known_copies import is_out_of_reach
from covey.errors import FailedPrecondition, NotFound
from covey.model.backups import is_later, last_good, series_name
from covey.model.binding_owners import node_owner, services_of
from covey.model.chosen_backups import series_with
from covey.model.names import node_name
from covey.model.objects import (
    Advice,
    BackupSeries,
    Binding,
    Fork,
    Service,
    Task,
    Volume,
    VolumeMark,
    VolumeOperation,
)
from covey.model.services.slot_key import slot_number
from covey.model.states import OperationKind, TaskState, VolumeFault, VolumeState
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_history import VolumeHistory
from covey.model.volume_marks import mark_of
from covey.model.volume_states import has_directory
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import BY_BOUND, BY_STATE, BY_VOLUME, View
from manager.volumes import records
from manager.volumes.doubts import settle_all
from manager.volumes.homes import homes_of
from manager.volumes.restores import end_restore
from manager.volumes.rewinds import note_rewind, note_rewound
from manager.volumes.spares import end_standby, note_new_files

from .restore_plan import RestoredVolume, RestorePlan, check_node
from .restore_target import is_bound, target_at
from .sources import best_tasks
from .stamps import highest, with_stamps


class WrittenVolume(NamedTuple):
    """The directory that a node has written for `volume`. `before` is that as `begin_restore` returned it."""

    volume: RestoredVolume
    before: Volume
    mark: VolumeMark
    created_ns: int = 0
    undo: Advice | None = None


def begin_restore(
    draft: Draft, plan: RestorePlan, finish: Advice, now_ns: int, *, force: bool
) -> list[Volume]:
    """Make the volumes of a plan busy, and return them in its order. It takes over from an unfinished restore."""
    check_node(draft, plan, force=force)
    if leaving := retiring_volumes(draft, plan):
        raise FailedPrecondition(
            f"node {node_name(plan.node)} has yet to put its old volume {leaving[0].name} into the trash; remove the "
            "containers that have it, and try again"
        )
    operation = VolumeOperation(plan.id, OperationKind.RESTORE, plan.node.id, finish=finish)
    return [_begin(draft, plan, each, operation, now_ns) for each in plan.volumes]


def retiring_volumes(view: View, plan: RestorePlan) -> list[Volume]:
    """List the old volumes on the node of a plan for which it would put the restored ones into the trash."""
    found = (volume for each in plan.volumes for volume in view.find(Volume, BY_VOLUME, each.name))
    return [each for each in found if each.home == plan.node.id and each.retirement is not None]


def _begin(
    draft: Draft, plan: RestorePlan, volume: RestoredVolume, operation: VolumeOperation, now_ns: int
) -> Volume:
    """Make a volume busy, and also the one whose directory it will take."""
    former = draft.get(Volume, volume.former_id)
    if former and former.operation and former.operation.to_node_id != plan.node.id:
        end_restore(draft, former, now_ns)
    former, present = draft.get(Volume, volume.former_id), records.at_place(draft, plan.node.id, volume.name)
    moves = former is not None and former.name == volume.name and not (present and is_bound(draft, present))
    found = list(filter(None, (former if moves else None, present)))
    found = found or [records.place(draft, plan.node, volume.name, now_ns)]
    undo = found[0].operation.undo if found[0].operation else None
    begun = [records.begin(draft, each, replace(operation, undo=undo)) for each in found]
    return begun[0]


def mark_to_exceed(view: View, plan: RestorePlan, volume: Volume) -> VolumeMark:
    """Return the highest generation and stamp that the store or a listed backup knows of a volume."""
    stored = (mark for each in series_with(view.all(BackupSeries), volume.id) for mark in each.stamps)
    backups = (backup for each in plan.chosen for backup in each.series.backups)
    now = view.get(Volume, volume.id) or volume
    return highest(volume.id, (mark_of(now), *stored, *(mark for each in backups for mark in each.marks)))


def busy_volumes(view: View, plan: RestorePlan) -> list[Volume]:
    """List the volumes that the restore of a plan has."""
    return [
        e for e in view.find(Volume, BY_STATE, VolumeState.BUSY) if e.operation and e.operation.id == plan.id
    ]


def call_off_restore(draft: Draft, plan: RestorePlan, now_ns: int, *, is_untouched: bool) -> None:
    """End a restore that has left nothing half done. Unless `is_untouched`, the node may have written its volume."""
    for volume in busy_volumes(draft, plan):
        end_restore(draft, volume, now_ns, is_untouched=is_untouched)


def note_written(draft: Draft, plan: RestorePlan, written: WrittenVolume, now_ns: int) -> None:
    """Note that the node has replaced the files of a volume, and is its home. With the last one, all become ready."""
    was = draft.get(Volume, written.before.id)
    if was is None or was.operation is None or was.operation.id != plan.id:
        raise FailedPrecondition(
            f"another command has ended the restore of volume {written.volume.name}; to repeat it, add --force"
        )
    replaced = replace(was, fault=written.before.fault)
    volume = note_new_files(draft, replaced)
    heirs = _make_room(draft, plan, volume)
    mark = highest(volume.id, (mark_of(volume), written.mark))
    volume = replace(volume, generation=mark.generation, stamp=mark.stamp, created_ns=written.created_ns)
    volume = replace(volume, is_marked=True, origin="", is_written=True, copied_from="")
    volume = _forked(draft, plan, written.volume, volume, replaced)
    volume = records.finish(draft, replace(volume, awaits_dump=plan.dump is not None), plan.node)
    if was.home != plan.node.id:
        records.leave(draft, was, was.home, records.PINNED, now_ns)
    for owner in (*heirs, *_owners(draft, plan, written.volume, volume)):
        records.bind(draft, owner, volume)
    for chosen in filter(None, (written.volume.chosen, plan.dump)):
        source, service = chosen.series.source, draft.get(Service, plan.service_id) or Service()
        is_new = source.service == service.name and draft.get(BackupSeries, chosen.series.name) is None
        if volume.id in source.lineages or is_new:
            _continue_series(draft, plan, chosen)
    note_rewound(draft, volume)
    records.begin(draft, volume, replace(was.operation, undo=written.undo))
    if written.volume.name == plan.volumes[-1].name:
        ready = [records.finish(draft, each, plan.node) for each in busy_volumes(draft, plan)]
        for each in ready if plan.dump is None else ():
            _note_whole(draft, each)
        settle_all(draft)


def _make_room(draft: Draft, plan: RestorePlan, volume: Volume) -> list[str]:
    """Record that the node's other volumes of this name have lost their directory, and return who was bound to them."""
    owners = list[str]()
    for other in draft.find(Volume, BY_VOLUME, volume.name):
        if other.home != plan.node.id or other.id == volume.id:
            continue
        for binding in draft.find(Binding, BY_BOUND, other.id):
            owners.append(binding.owner)
            records.unbind(draft, binding)
        gone = replace(other, fault=VolumeFault.REPLACED if has_directory(other) else other.fault)
        if other.state is VolumeState.OLD:
            records.amend(draft, gone)
        else:
            records.supersede(draft, records.cancel(draft, gone) if other.operation else gone, None)
    return owners


def _owners(draft: Draft, plan: RestorePlan, restored: RestoredVolume, volume: Volume) -> list[str]:
    """Name the owners to bind to a written volume. If it takes the place of one with another name, that becomes old."""
    if (service := draft.get(Service, plan.service_id)) is None or restored.mount is None:
        return []
    former = draft.get(Volume, restored.former_id)
    if former is not None and former.name != volume.name and former.operation is None:
        for binding in draft.find(Binding, BY_BOUND, former.id):
            records.unbind(draft, binding)
        records.supersede(draft, end_standby(draft, former), records.PINNED)
    if uses_own_node(spec := stable_revision(draft, service).spec):
        return [node_owner(plan.node.id)]
    wants = (each for each in homes_of(draft, spec, slot_number(plan.place)) if restored.mount in each.mounts)
    return [each.owner for each in wants if each.binding is None and each.owner is not None]


def _forked(view: View, plan: RestorePlan, restored: RestoredVolume, volume: Volume, was: Volume) -> Volume:
    """Return a written volume with the fork that names its backups. The dump comes first: it is the older of them."""
    taken = list(
        filter(None, (plan.dump if restored.is_dumped or not restored.chosen else None, restored.chosen))
    )
    discards = not is_out_of_reach(view, was)
    if not taken:
        return records.forked(volume, was, Fork(parent=restored.parent, discards=discards))
    history, first = VolumeHistory(was), taken[0]
    ids = first.series.source.lineages
    named = [id for id in ids if (each := view.get(Volume, id)) and each.name == volume.name]
    id = next((each for each in ids if each in history.ids), (named or ids)[0])
    parent = next((each for each in first.backup.marks if each.id == id), history.unmarked(id))
    names = tuple(f"{each.series.name}:{each.backup.id}" for each in taken)
    how = Fork(parent=parent, parent_ns=first.backup.at_ns, backups=names)
    return records.forked(volume, was, replace(how, discards=discards))


def _continue_series(draft: Draft, plan: RestorePlan, chosen: ChosenBackup) -> None:
    """Store what a restore has learnt of its series: the store may be older than its backups."""
    entry, cluster = chosen.series, get_cluster(draft)
    if not entry.backups or entry.name != series_name(cluster.id, entry.source):
        return
    dumped = tuple(each.name for each in plan.volumes if each.is_dumped and not entry.source.volume)
    new, newest = BackupSeries(entry.name, source=entry.source, volumes=dumped), entry.backups[-1]
    series = draft.get(BackupSeries, entry.name) or new
    if not series.good_id or is_later(newest, last_good(series)):
        series = replace(series, address=cluster.backups.address, is_partial=newest.partial)
        series = replace(series, good_id=newest.id, good_at_ns=newest.at_ns, good_marks=newest.marks)
    # With the newest backup, the volume lacks nothing that a backup has.
    draft.put(replace(with_stamps(series, newest.marks if chosen.backup == newest else ()), gone_back=None))


def _note_whole(draft: Draft, volume: Volume) -> None:
    """A volume has all its data. What an empty start has left is no longer missed, unless that data is later."""
    records.amend(draft, replace(volume, awaits_dump=False))
    for binding in draft.find(Binding, BY_BOUND, volume.id):
        if not VolumeHistory(volume).lacks(binding.replaced_id):
            draft.put(replace(binding, replaced_id=""))


def _written_volumes(view: View, plan: RestorePlan) -> list[Volume]:
    return list(filter(None, (records.at_place(view, plan.node.id, each.name) for each in plan.volumes)))


def set_awaits_dump(draft: Draft, plan: RestorePlan, awaits: bool) -> bool:
    """Mark the slot of a restore as unloaded, which keeps clients from it, or remove the mark. Tell whether it had it."""
    service = _service(draft, plan)
    others = tuple(each for each in service.unloaded if each != plan.place)
    if awaits and others == service.unloaded:
        # The slot was not unloaded, so it has been using whatever an earlier load has left. That is real data now,
        # and `failed_loads` must not name it.
        bound = target_at(draft, service.name, service, plan.place).slot.volumes
        for volume in (each for each in (*_written_volumes(draft, plan), *bound) if each.awaits_dump):
            records.amend(draft, replace(volume, awaits_dump=False))
    now = (*others, plan.place) if awaits else others
    unchecked = tuple(e for e in now if (plan.defers_checks if e == plan.place else e in service.unchecked))
    loaded = service.dumps_loaded + (1 if awaits else 0)
    draft.put(replace(service, unloaded=now, unchecked=unchecked, dumps_loaded=loaded))
    return others != service.unloaded


def open_slot(draft: Draft, service_id: str, place: str) -> None:
    """End a slot's wait for a dump. What its volumes have is its data now, so they get standbys and backups again."""
    if (service := draft.get(Service, service_id)) is None or place not in service.unloaded:
        return
    for volume in target_at(draft, service.name, service, place).slot.volumes:
        records.amend(draft, replace(volume, awaits_dump=False))
    unloaded, unchecked = (
        tuple(e for e in some if e != place) for some in (service.unloaded, service.unchecked)
    )
    draft.put(replace(service, unloaded=unloaded, unchecked=unchecked))


def note_loaded(draft: Draft, plan: RestorePlan) -> None:
    """Note that the dump has been loaded."""
    set_awaits_dump(draft, plan, False)
    for volume in _written_volumes(draft, plan):
        _note_whole(draft, volume)
    note_rewind(draft, plan.service_id, slot_number(plan.place))


def foresee_restore(draft: Draft, plan: RestorePlan) -> None:
    """Write the volumes of a plan as its restore would leave them. The draft is not to be committed."""
    operation = VolumeOperation(plan.id, OperationKind.RESTORE, plan.node.id)
    begun = [_begin(draft, plan, each, operation, 0) for each in plan.volumes]
    for volume, before in zip(plan.volumes, begun, strict=True):
        note_written(draft, plan, WrittenVolume(volume, before, mark_of(before)), 0)


def failed_loads(view: View, plan: RestorePlan) -> set[str]:
    """Name the volumes that contain only what the failed load of a dump has left.

    Their files are not set aside, so that `volume revert` still finds the real files from before that load, and a
    full disk does not cost those first.
    """
    service = view.get(Service, plan.service_id)
    if service is None or plan.place not in service.unloaded:
        return set()
    return {
        volume.name
        for volume in _written_volumes(view, plan)
        if volume.awaits_dump
        and all(services_of(e) <= {service.name} for e in view.find(Binding, BY_BOUND, volume.id))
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
