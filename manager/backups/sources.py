"""Finds what is to be saved: the copies that slots use now, the dumps of tasks, and the cluster's state and images."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath
from typing import NamedTuple

from covey.backups.dumped_files import ALL_FILES, dumped_files, dumped_mounts, saved_mounts
from covey.derived.database_servers import database_server, writable_mounts
from covey.model.backups import IMAGES, STATE, has_dump, series_name
from covey.model.names import listed, place_name
from covey.model.objects import (
    BackupSeries,
    BackupSource,
    Cluster,
    Node,
    Revision,
    Service,
    Task,
    VolumeLocation,
    location_id,
)
from covey.model.services.serving import is_healthy, serves
from covey.model.services.slot_key import slot_number
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import MountKind, TaskState
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_doubts import is_gone
from covey.model.volumes import volume_name
from manager.images.catalog import images_in_use
from manager.store.lookup import get_cluster
from manager.store.view import BY_BACKUP, BY_NAME, BY_SERVICE, View
from manager.volumes.standby_records import needs_check


class SlotCopies(NamedTuple):
    """A slot, with the task that `best_tasks` chooses for it, and the copies that it writes to, sorted by name."""

    place: str
    task: Task | None
    copies: Sequence[VolumeLocation]


class BackupItem(NamedTuple):
    """What one series saves: a copy of a volume, the dump of a slot's task, or the cluster's state or images.

    `copies` are the copies that have the data. `node_id` is empty for the cluster's items, and for the dump of a task
    that has no node yet.

    For a volume: it is mounted at `path`, and saved `without` the files that the slot's dump stands for. `dump` is the
    source of that dump, if there is one. For a dump: `beside` has the sources of the volumes that are saved with it.
    """

    source: BackupSource
    spec: ServiceSpec
    node_id: str
    slot: SlotCopies
    copies: Sequence[VolumeLocation] = ()
    path: str = ""
    without: Sequence[str] = ()
    beside: Sequence[BackupSource] = ()
    dump: BackupSource | None = None


def services_with_backups(view: View) -> Iterator[tuple[Service, ServiceSpec]]:
    """Yield the services that have backups, each with its stable spec."""
    for id in sorted({each.service_id for each in view.find(Revision, BY_BACKUP, True)}):
        service = view.get(Service, id)
        if service is not None and not service.pending_delete:
            spec = stable_revision(view, service).spec
            if spec.backup is not None:
                yield service, spec


def best_tasks(view: View, service: Service, spec: ServiceSpec) -> dict[str, Task]:
    """Choose one task of each slot, by place: one that serves, else a healthy one, else the newest."""
    tasks = (
        each for each in view.find(Task, BY_SERVICE, service.id) if each.desired_state < TaskState.REMOVE
    )
    ordered = sorted(
        (each for each in tasks if not each.canary),
        key=lambda each: (
            each.desired_state.wants_up,
            serves(view, each),
            is_healthy(each),
            each.meta.created_at_ns,
        ),
    )
    return {place_name(spec.mode.kind, each): each for each in ordered}


def mounts_on(spec: ServiceSpec, place: str, node: Node) -> dict[str, Mount]:
    """Return the mounts that backups are of, by the names that their volumes have for a slot on a node."""
    task = Task(slot=slot_number(place), node_id=node.id)
    return {volume_name(mount, spec, task, node): mount for mount in saved_mounts(spec)}


def slots_of(view: View, service: Service, spec: ServiceSpec) -> list[SlotCopies]:
    """List the slots of a service, each with its task and its copies.

    Slots that scaling has removed are left out, although they keep their claims.
    """
    tasks, copies = best_tasks(view, service, spec), defaultdict[str, list[VolumeLocation]](list)
    if spec.mode.kind.everywhere:
        for node in filter(None, (view.get(Node, id) for id in tasks)):
            found = (
                view.get(VolumeLocation, location_id(node.id, name))
                for name in mounts_on(spec, node.id, node)
            )
            copies[node.id] = [each for each in found if each is not None and not each.shared]
    else:
        for copy in view.find(VolumeLocation, BY_SERVICE, service.name):
            on = view.get(Node, copy.node_id) or Node(id=copy.node_id)
            for place in (str(claim.slot) for claim in copy.claims if claim.service == service.name):
                # A slot without a task still exists if it belongs to a job, or to a stopped service.
                counts = (
                    place in tasks
                    or spec.mode.kind.job
                    or (service.stopped and slot_number(place) <= spec.mode.replicas)
                )
                if counts and copy.name in mounts_on(spec, place, on):
                    copies[place].append(copy)
    return [
        SlotCopies(place, tasks.get(place), sorted(copies[place], key=lambda each: each.name))
        for place in sorted({*tasks, *copies})
    ]


def has_data(copy: VolumeLocation) -> bool:
    """Tell whether a copy has been written to, and is still there."""
    return copy.used and not (is_gone(copy) or copy.lost)


def items_of(view: View, service: Service, spec: ServiceSpec) -> Iterator[BackupItem]:
    """Yield the items of a service, one for each series.

    A copy has no item until the planner has given it a lineage. An unloaded slot has no items.
    """
    for slot in slots_of(view, service, spec):
        if slot.place not in service.unloaded:
            yield from _items_of_slot(view, service, spec, slot)


def _items_of_slot(view: View, service: Service, spec: ServiceSpec, slot: SlotCopies) -> list[BackupItem]:
    """List the items of a slot: each volume that the dump does not stand for entirely, and then the dump.

    The dump's lineage is made of those of the copies that it stands for, so it has no item until they all have one.
    """
    items, dumped = list[BackupItem](), list[VolumeLocation]()
    for copy in slot.copies:
        node = view.get(Node, copy.node_id) or Node(id=copy.node_id)
        mount = mounts_on(spec, slot.place, node)[copy.name]
        if without := dumped_files(spec, mount.source):
            dumped.append(copy)
        if ALL_FILES not in without and _has_lineage(copy):
            source = BackupSource(service.name, slot.place, copy.name, copy.lineage)
            items.append(BackupItem(source, spec, copy.node_id, slot, (copy,), mount.target, without))
    if dumped and all(map(_has_lineage, dumped)):
        lineage, node_id = "+".join(each.lineage for each in dumped), dumped[0].node_id
    elif has_dump(spec) and slot.task is not None and not dumped and not _needs_copies(view, spec, slot):
        lineage, node_id = _lineage_without_volumes(spec, slot.task), slot.task.node_id
    else:
        return items
    source, beside = BackupSource(service.name, slot.place, "", lineage), [each.source for each in items]
    return [
        *(each._replace(dump=source) for each in items),
        BackupItem(source, spec, node_id, slot, dumped, beside=beside),
    ]


def dump_series(view: View, item: BackupItem) -> BackupSeries | None:
    """Return the series of the dump that a volume is saved with."""
    cluster_id = get_cluster(view).id
    return view.get(BackupSeries, series_name(cluster_id, item.dump)) if item.dump else None


def lacks_its_dump(view: View, item: BackupItem) -> bool:
    """Tell whether the dump that a volume is saved with is failing, or has no good backup yet.

    The volume's old backups must stay then, since they may be the last ones that contain the database.
    """
    dump = dump_series(view, item)
    return bool(item.without) if dump is None else bool(dump.failures) or not dump.good_id


def without_covered(item: BackupItem, paths: Sequence[str]) -> BackupItem:
    """Leave out of a volume the `paths` that its dump has reported as its own, such as tablespaces.

    Restored, these files would keep an init script from creating the tablespace.
    """
    if item.dump is None or not item.spec.backup_database:
        return item
    source = next(each.source for each in saved_mounts(item.spec) if each.target == item.path)
    without = dumped_files(item.spec, source, paths)
    return item if ALL_FILES in without else item._replace(without=without)


def ephemeral_data_warnings(item: BackupItem, paths: Sequence[str]) -> list[str]:
    """Warn if a dump's series follows named volumes, while its data is in `paths`, which end with the task.

    Only the node sees that, because an image can declare an anonymous volume inside a named one.
    """
    spec = item.spec
    if spec.backup is None or spec.backup.external_data or not item.copies:
        return []
    if spec.backup_command and (covers := spec.backup.dump_covers):
        paths = [path for path in paths if any(map(PurePosixPath(path).is_relative_to, covers))]
    if not paths:
        return []
    return [
        f"{listed(paths)} is not in a named volume, so each new task starts without that data, and the dumps of "
        "earlier tasks stay until `covey backup rm`; mount a named volume at exactly that path"
        + (", or name the database's path with dump-covers=PATH" if spec.backup_command else "")
    ]


def _has_lineage(copy: VolumeLocation) -> bool:
    return has_data(copy) and bool(copy.lineage)


def generation_of(view: View, item: BackupItem) -> str:
    """Return a text that changes whenever a restore has replaced an item's data. It is empty before the first restore.

    The last backup before such a change is protected (`covey.backups.retention`).
    """
    if not item.source.service:
        epoch = get_cluster(view).epoch
        return str(epoch) if epoch > 1 and item.source == STATE else ""
    if not item.copies:
        services = view.find(Service, BY_NAME, item.source.service)
        return next((str(each.dumps_loaded) for each in services if each.dumps_loaded), "")
    now = (view.get(VolumeLocation, each.id) or each for each in item.copies)
    return "-".join(str(at_ns) for each in now if (at_ns := max(each.restored_ns, each.generation)))


def was_replaced(view: View, item: BackupItem, generation: str) -> bool:
    """Tell whether an item's data was restored or has vanished since an attempt began with this `generation`.

    So it may have been if its node has booted: an attempt can begin before the leader knows that.
    """
    now = list(filter(None, (view.get(VolumeLocation, each.id) for each in item.copies)))
    if any(each.gone_back or needs_check(view, each) for each in now):
        return True
    was_emptied = {each.emptied_ns for each in now} - {each.emptied_ns for each in item.copies}
    return bool(was_emptied) or generation_of(view, item) != generation


def is_doubtful(view: View, item: BackupItem) -> bool:
    """Tell whether a backup that has just been made may lack earlier writes, and so outranks no standby.

    That is so for the files of a database that runs, whichever service saves them, and for a copy that has gone back.
    """
    now = [view.get(VolumeLocation, each.id) or each for each in item.copies]
    if any(each.gone_back for each in now):
        return True
    if not item.source.volume or item.without:
        return False
    claims = (claim for each in now for claim in each.claims)
    slots = ((each, claim.slot) for claim in claims for each in view.find(Service, BY_NAME, claim.service))
    return any(
        item.source.volume in database_volumes(view, each, slot) for each, slot in slots if not each.stopped
    )


def database_volumes(view: View, service: Service, slot: int, *, all_written: bool = False) -> set[str]:
    """Name the volumes that are known to hold the files of a slot's database server; none if it is no server.

    Its log or a tablespace may be in any other, so `all_written` names each one that it writes to.
    """
    spec = stable_revision(view, service).spec
    if (server := database_server(spec, view.find(Task, BY_SERVICE, service.id))) is None:
        return set()
    mounts = writable_mounts(spec) if all_written else server.mounts
    return {volume_name(each, spec, Task(slot=slot), Node()) for each in mounts}


def cluster_items(view: View, cluster: Cluster) -> list[BackupItem]:
    """List the items of the cluster's own series: its state and its images. They have no node: the leader saves them."""
    if cluster.spec.backup is None:
        return []
    sources, spec = (
        (STATE, IMAGES) if images_in_use(view) else (STATE,),
        ServiceSpec(backup=cluster.spec.backup),
    )
    return [BackupItem(each, spec, "", SlotCopies(each.place, None, ())) for each in sources]


def _needs_copies(view: View, spec: ServiceSpec, slot: SlotCopies) -> bool:
    """Tell whether the dump of a slot stands for local volumes, even if their copies do not exist yet.

    A volume on a file server is not local, but only its node can tell. Until the node has reported it as `shared`, it
    counts as local.
    """
    node, dumped = view.get(Node, slot.task.node_id) if slot.task else None, dumped_mounts(spec)
    if node is None:
        return bool(dumped)
    names = (name for name, mount in mounts_on(spec, slot.place, node).items() if mount in dumped)
    found = (view.get(VolumeLocation, location_id(node.id, name)) for name in names)
    return not all(each is not None and each.shared for each in found)


def _lineage_without_volumes(spec: ServiceSpec, task: Task) -> str:
    """Return the lineage of a dump that stands for no local volume. When it changes, a new series begins.

    It is the task's id, because the data may end with the task. Mounts do not prove otherwise: a bind may have only the
    settings of a database whose data is in its container. With `data=external`, the user says that the data outlives
    the task. The lineage is then empty or, if the task has a writable bind, the node's id.
    """
    if spec.backup is None or not spec.backup.external_data:
        return task.id
    has_bind = any(each.kind is MountKind.BIND and not each.read_only for each in spec.task.container.mounts)
    return task.node_id if has_bind else ""  # on another node, the bind has other files
