"""Finds the changes that pass over the best copy of a volume's data, or take it out of the cluster."""

from collections.abc import Iterator, Sequence

from covey.derived.copy_advice import gone_back_words
from covey.derived.known_copies import CopyKind, KnownCopies, KnownCopy, is_out_of_reach, pinned_copy_id
from covey.derived.lost_data import services_needing
from covey.model.objects import BackupSeries, Node, Service, SpareCopy, VolumeLocation
from covey.model.risks import Risk, RiskKind
from covey.model.updates.stable_revision import current_revision
from covey.model.volumes import depends_on_node, local_mounts, volume_name
from manager.store.draft import Draft
from manager.store.view import BY_NODE, BY_VOLUME, View
from manager.volumes.awaited_backups import awaited_backups
from manager.volumes.held_files import SlotHistory
from manager.volumes.sharing import placed
from manager.volumes.spares import current_copies
from manager.volumes.standby_records import has_standby

from . import texts
from .forecast import Forecast


def empty_start_risks(
    before: View, after: View, service: Service, reported: Sequence[Risk]
) -> Iterator[Risk]:
    """Yield the volumes that a change has a service begin, although an old copy, a trash or a backup has their data."""
    if not _has_earlier_data(after):
        return
    forecast, earlier = Forecast(after, service), before.get(Service, service.id)
    if forecast.spec.mode.kind.everywhere or forecast.sharing.is_dispensable:
        return
    history, known = SlotHistory(before, service.name, earlier), KnownCopies(after)
    told = {each.volume for each in awaited_backups(after)}
    if earlier is not None and not earlier.stopped:
        told.update(_volumes(Forecast(before, earlier), history))
    for name, path in _volumes(forecast, history).items():
        copies = after.find(VolumeLocation, BY_VOLUME, name)
        is_new = not (current_copies(after, name) or any(each.shared for each in copies))
        if not is_new or name in told or any(each.path == path for each in reported):
            continue
        if better := [each for each in known.of_volume(name) if not each.is_removed]:
            text = texts.empty_beside_copies(service.name, path, name, better)
            yield Risk(RiskKind.NO_FILES, service.name, (), path, text)


def _has_earlier_data(view: View) -> bool:
    """Spare the forecast in a cluster that has only current copies."""
    return (
        any(each.superseded and each.used for each in view.all(VolumeLocation))
        or any(not each.is_removed for each in view.all(SpareCopy))
        or any(each.has_ended and not each.is_removed for each in view.all(BackupSeries))
    )


def gone_back_risks(before: View, after: View, service: Service) -> Iterator[Risk]:
    """Yield the volumes that have gone back in time, and that a change has a service start on."""
    if not any(each.gone_back for each in after.all(VolumeLocation)):
        return
    earlier = before.get(Service, service.id)
    history = SlotHistory(before, service.name, earlier)
    had = {} if earlier is None or earlier.stopped else _volumes(Forecast(before, earlier), history)
    for name, path in _volumes(Forecast(after, service), history).items():
        for copy in (each for each in current_copies(after, name) if each.gone_back and name not in had):
            cause, remedy = gone_back_words(KnownCopies(after), copy)
            text = f"service {service.name} will have older files at {path}: {cause}; {remedy}"
            yield Risk(RiskKind.OLDER_FILES, service.name, (), path, text)


def _volumes(forecast: Forecast, history: SlotHistory) -> dict[str, str]:
    """Map the volumes that the slots of a service will have to their paths."""
    mounts = [each for each in local_mounts(forecast.spec) if not depends_on_node(each)]
    tasks = [forecast.task(slot) for slot in forecast.all_slots(history)] if mounts else []
    return {
        volume_name(mount, forecast.spec, task, Node()): mount.target for task in tasks for mount in mounts
    }


def removed_node_risks(draft: Draft, reported: Sequence[Risk]) -> Iterator[Risk]:
    """Yield what the removal of a node does to data that none of the services' `reported` risks covers."""
    changes = draft.changes()
    for node in (each.before for each in changes if isinstance(each.before, Node) and each.after is None):
        before, after = KnownCopies(draft.base), KnownCopies(draft)
        for copy in draft.base.find(VolumeLocation, BY_NODE, node.id):
            is_idle = copy.claims and not (copy.restored_on or services_needing(draft.base, copy))
            if is_idle and has_standby(draft.base, copy):
                left = [each for each in after.of_volume(copy.name) if each.kind != CopyKind.CURRENT]
                text = texts.standby_left(draft.base, copy, before.writer_of(copy), left)
                yield Risk(RiskKind.NO_FILES, "", (), "", text)
        for name, best in _last_copies(before, node.id).items():
            yield Risk(RiskKind.OLDER_FILES, "", (), "", texts.last_copy_leaves(name, best))
        told = {(each.service, each.path) for each in reported}
        yield from (e for e in _awaited_copy_risks(draft, node) if (e.service, e.path) not in told)


def _awaited_copy_risks(draft: Draft, node: Node) -> Iterator[Risk]:
    """Yield the last copies on a removed node that slots are to start on without a claim, such as a restored backup."""
    before, to_restore = draft.base, {each.volume for each in awaited_backups(draft)}
    there = (e for e in before.find(VolumeLocation, BY_NODE, node.id) if e.used and e.name not in to_restore)
    last = {each.id for each in there if not any(other.used for other in current_copies(draft, each.name))}
    for service in sorted(before.all(Service) if last else (), key=lambda each: each.name):
        if service.pending_delete or not local_mounts(current_revision(before, service).spec):
            continue
        forecast, history = Forecast(before, service), SlotHistory(before, service.name, service)
        if forecast.spec.one_off is not None or forecast.may_lose_node:
            continue
        paths = _volumes(forecast, history)
        running = {task.slot for task in placed(forecast.sharing.tasks)}
        slots = (each for each in forecast.all_slots(history) if each.number not in running)
        followed = (each for slot in slots for some in forecast.data(slot).copies for each in some)
        lost = (e for e in followed if e.id in last and all(c.service != service.name for c in e.claims))
        for name in sorted({each.name for each in lost} & paths.keys()):
            text = texts.awaited_copy_leaves(before, service.name, paths[name], name, node)
            yield Risk(RiskKind.NO_FILES, service.name, (), paths[name], text)


def _last_copies(known: KnownCopies, node_id: str) -> dict[str, KnownCopy]:
    """Find the copies on a node that are the best of data which is out of reach, or that are pinned for such data."""
    view, found = known.view, dict[str, KnownCopy]()
    for copy in view.all(VolumeLocation):
        if copy.claims and copy.used and copy.node_id != node_id and is_out_of_reach(view, copy):
            best = next((each for each in known.beside(copy) if not each.is_removed), None)
            if best is not None and best.node_id == node_id and not copy.restored_on:
                found[copy.name] = best
    for spare in (each for each in view.all(SpareCopy) if each.node_id == node_id and each.pinned_for):
        own = {each.id: each for each in known.of_volume(spare.name) if each.node_id == node_id}
        source = own.get(pinned_copy_id(spare))  # it may be pinned only because this node is down
        found.setdefault(spare.name, source if source and not source.is_doubtful else own[spare.id])
    return found
