"""Which slots have or had data on a node that is down or removed, and which standbys and backups there are of it."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey.model.binding_owners import is_of_node, owning_slot, services_of
from covey.model.chosen_backups import best_backup_ns
from covey.model.objects import Advice, BackupSeries, Binding, Cluster, Node, Service, Task, Volume
from covey.model.specs import ServiceSpec
from covey.model.standbys import is_complete
from covey.model.states import AdviceKind, NodeState, VolumeFault, VolumeState
from covey.model.stored_objects import StoredObjects
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_history import VolumeHistory
from covey.model.volumes import has_members, is_folder

from .bindings import bound_mounts, counts_as_written, slots_of, written_mounts
from .related import related


class VolumeBackups(NamedTuple):
    """The `series` of some volumes, and the names of those that have one.

    Of their newest backups, the oldest is from `at_ns`; 0 if none is known. The `unconfirmed` series may have one too.
    """

    volumes: tuple[str, ...] = ()
    series: tuple[str, ...] = ()
    at_ns: int = 0
    unconfirmed: tuple[str, ...] = ()


def is_member(spec: ServiceSpec) -> bool:
    """Tell whether a replica gets its data back from the others. Its old backup could harm them."""
    return has_members(spec) and spec.mode.replicas > 1


def is_scaled_away(view: StoredObjects, service: Service, slot: int) -> bool:
    """Tell whether a service has shrunk below a slot. The first slot always counts, and so do all of a job."""
    mode = stable_revision(view, service).spec.mode
    return not mode.kind.job and slot > max(mode.replicas, 1)


def writing_slots(view: StoredObjects, volume: Volume) -> list[tuple[Service, int]]:
    """List the slots that are bound to a volume and write to it; if none does, those that read it.

    A global service has none, since its tasks need only their own node's data.
    """
    node = view.get(Node, volume.home) or Node()
    slots, writers = list[tuple[Service, int]](), list[tuple[Service, int]]()
    for service, slot in sorted(slots_of(view, volume), key=lambda each: (each[0].name, each[1])):
        spec = stable_revision(view, service).spec
        if not (spec.mode.kind.everywhere or service.pending_delete):
            slots.append((service, slot))
            if written_mounts(spec, Task(service_id=service.id, slot=slot), node, volume.name):
                writers.append((service, slot))
    return writers or slots


def volumes_of_slot(view: StoredObjects, service: Service, slot: int) -> list[Volume]:
    """List the volumes and folders that a slot is bound to."""
    mounts = bound_mounts(view, stable_revision(view, service).spec, Task(service_id=service.id, slot=slot))
    return list({each.volume.id: each.volume for each in mounts}.values())


def services_needing(view: StoredObjects, volume: Volume) -> list[str]:
    """Name the services of the `writing_slots` of a volume."""
    return list(dict.fromkeys(service.name for service, _ in writing_slots(view, volume)))


def data_on(view: StoredObjects, node_id: str) -> Iterator[tuple[Service, int, list[Volume]]]:
    """Yield each slot that has data on a node, or may have some, with those volumes and folders."""
    found, services = defaultdict[tuple[str, int], list[Volume]](list), dict[str, Service]()
    there = [each for each in view.all(Volume) if each.home == node_id and not each.is_remote]
    for volume in sorted(there, key=lambda each: each.name):
        for service, slot in writing_slots(view, volume) if _may_have_data(view, volume) else ():
            found[service.name, slot].append(volume)
            services[service.name] = service
    for (name, slot), volumes in sorted(found.items(), key=lambda each: each[0]):
        yield services[name], slot, volumes


def _may_have_data(view: StoredObjects, volume: Volume) -> bool:
    if (
        volume.state is VolumeState.IN_DOUBT
    ):  # it may have been written since the state was saved, so its tasks wait
        return True
    return counts_as_written(view, volume, (each for each in view.all(Task) if each.node_id == volume.home))


def left_by(view: StoredObjects, service: Service) -> list[tuple[int, Volume]]:
    """List the volumes that the slots of a service have left by an empty start, each after the number of its slot."""
    found = list[tuple[int, Volume]]()
    for binding in view.all(Binding):
        if binding.replaced_id and service.name in services_of(binding) and not is_of_node(binding):
            left, now = view.get(Volume, binding.replaced_id), view.get(Volume, binding.volume_id)
            slots = [
                slot for each, slot in (writing_slots(view, now) if now else ()) if each.id == service.id
            ]
            own = (slot for slot in slots if owning_slot(binding) in (None, slot))
            found += [(slot, left) for slot in own if left is not None]
    return sorted(found, key=lambda each: (each[0], each[1].name))


def last_standbys_on(view: StoredObjects, node_id: str) -> list[Volume]:
    """List the volumes that services need and cannot reach, and whose standby is on this node."""
    kept = (e for e in view.all(Volume) if e.standby and e.standby.node_id == node_id and is_complete(e))
    lost = (each for each in kept if each.fault or is_lost_node(view, each.home))
    return sorted((each for each in lost if services_needing(view, each)), key=lambda each: each.name)


def is_lost_node(view: StoredObjects, node_id: str) -> bool:
    """Tell whether a node is down or removed."""
    node = view.get(Node, node_id)
    return node is None or node.status.state is NodeState.DOWN


def is_unconfirmed(series: BackupSeries) -> bool:
    """Tell whether only the destination knows if a series has a backup. An attempt may leave one although it fails."""
    return bool(series.attempts) and not series.good_id


def backups_of(view: StoredObjects, volumes: Sequence[Volume]) -> VolumeBackups:
    """Describe the backups of some volumes. Any service that mounts one may make them.

    Those of a volume's ancestors count too: until it has its own, they are all that there is of its data.
    """
    heirs = {id: each.id for each in volumes for id in VolumeHistory(each).ancestors} | {
        e.id: e.id for e in volumes
    }
    ids = set(heirs)
    addresses = ("", *(each.backups.address for each in view.all(Cluster)))
    series = [
        each
        for each in view.all(BackupSeries)
        if not ids.isdisjoint(each.source.lineages) and (each.address in addresses or not each.has_ended)
    ]
    newest = dict[str, int]()  # by volume
    for each in series:
        for id in map(heirs.__getitem__, ids.intersection(each.source.lineages)):
            newest[id] = max(newest.get(id, 0), 0 if each.is_partial else best_backup_ns(each))
    return VolumeBackups(
        tuple(each.name for each in volumes if each.id in newest),
        tuple(sorted(each.id for each in series)),
        min(filter(None, newest.values()), default=0),
        tuple(sorted(each.id for each in series if is_unconfirmed(each))),
    )


def lost_folders(view: StoredObjects, service: Service, slot: int) -> list[Volume]:
    """List the written folders on lost nodes that hold a slot without volumes. Only an empty start releases it."""
    bound = volumes_of_slot(view, service, slot) if slot else []
    if not all(is_folder(each.name) for each in bound):
        return []
    return [each for each in bound if is_lost_node(view, each.home) and _may_have_data(view, each)]


def folder_dump(view: StoredObjects, service: str, slot: int, folder: Volume) -> BackupSeries | None:
    """Find the series with the last dump that a slot has made on the node of a folder."""
    if not is_folder(folder.name):
        return None
    found = (
        each
        for each in view.all(BackupSeries)
        if (each.source.service, each.source.place, each.source.volume) == (service, str(slot), "")
        and each.good_id
        and folder.home in (each.source.lineage, (view.get(Task, each.source.lineage) or Task()).node_id)
    )
    return max(found, key=lambda each: each.good_at_ns, default=None)


def choice_after_restore(view: StoredObjects, name: str, node_id: str) -> Advice | None:
    """Return the `covey volume use` with which a restore on a node ends: if it is for a volume that is lost elsewhere."""
    bindings = (each for each in view.all(Binding) if each.name == name and not is_of_node(each))
    bound = list(filter(None, (view.get(Volume, each.volume_id) for each in bindings)))
    homes = {each.home for each in bound}
    lost = {each.home for each in bound if each.fault or is_lost_node(view, each.home)}
    if len(lost) != 1 or node_id in homes:
        return None
    return Advice(AdviceKind.USE, volume=name, node_id=node_id, source=lost.pop() if len(homes) > 1 else "")


def for_slot(view: StoredObjects, advice: Advice, service: Service, place: str) -> Advice:
    """Make an advice one of `covey restore`. It names the slot only if the service has several."""
    mode = stable_revision(view, service).spec.mode
    has_several = place != "0" and (mode.replicas > 1 or place != "1")  # 0: any run of a job
    return replace(advice, service=service.name, slot=place[:12] if has_several else "")


def has_had_data(volume: Volume) -> bool:
    """Tell whether a directory has or had data."""
    return volume.is_written or volume.fault is VolumeFault.GONE_BACK


def for_writer(view: StoredObjects, advice: Advice, volume: Volume) -> Advice:
    """Make an advice about the copies of a volume one of `covey restore`, if a slot has that volume.

    A directory without writes is no copy, so only `covey volume use` takes it.
    """
    there = related(view).volumes_at(advice.node_id, advice.volume) if advice.kind is AdviceKind.USE else ()
    if there and not any(map(has_had_data, there)):
        return advice
    slots = writing_slots(view, volume) if volume.id and not is_folder(volume.name) else ()
    return for_slot(view, advice, slots[0][0], str(slots[0][1])) if slots else advice


def unconfirmed_restores(view: StoredObjects, volume: Volume) -> list[Advice]:
    """List the restores of the series that may have a backup of a volume, although the store knows of none."""
    names = backups_of(view, [volume]).unconfirmed
    return [for_writer(view, Advice(AdviceKind.RESTORE_BACKUP, source=each), volume) for each in names]


def recover_advice(view: StoredObjects, volume: Volume, service: str = "") -> Advice:
    """Return the recovery of a volume: that of its node or, while that is up, of a `service` that needs it."""
    if service and not is_lost_node(view, volume.home):
        exists = any(each.name == service and not each.pending_delete for each in view.all(Service))
        return Advice(AdviceKind.RECOVER, service, volume="" if exists else volume.name)
    is_removed = view.get(Node, volume.home) is None
    return Advice(
        AdviceKind.RECOVER, node_id=volume.home_name if is_removed and volume.home_name else volume.home
    )
