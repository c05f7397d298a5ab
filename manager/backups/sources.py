"""Finds what is to be saved: the volumes of slots, the dumps of tasks, and the cluster's state and images."""

from collections.abc import Iterator, Sequence
from enum import Enum, auto
from pathlib import PurePosixPath
from typing import NamedTuple

from covey.backups.dumped_files import (
    ALL_FILES,
    dumped_files,
    dumped_mounts,
    dumps_folder,
    lacks_dump_covers,
    saved_mounts,
)
from covey.derived.bindings import BoundVolume, bound_mounts
from covey.derived.bindings import slots_of as slots_bound_to
from covey.derived.database_servers import database_server, writable_mounts
from covey.model.backups import IMAGES, STATE, Backup, has_dump, series_name
from covey.model.binding_owners import owning_service, owning_slot
from covey.model.names import listed, place_name
from covey.model.objects import (
    BackupSeries,
    BackupSource,
    Binding,
    Cluster,
    Node,
    Service,
    Task,
    Volume,
)
from covey.model.services.serving import is_healthy, serves
from covey.model.services.slot_key import is_global_place, slot_number
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import MountKind, TaskState
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_states import has_directory
from covey.model.volumes import volume_name
from manager.images.catalog import images_in_use
from manager.store.lookup import get_cluster
from manager.store.view import BY_SERVICE, View
from manager.volumes.homes import Indexed
from manager.volumes.records import at_place
from manager.volumes.upgrade import VOLUMES_SINCE, is_migrated

from .dump_or_files import with_chosen_dump


class SlotVolumes(NamedTuple):
    """A slot, with the task that `best_tasks` chooses for it, and the volumes that it writes to, sorted by name."""

    place: str
    task: Task | None
    bound: Sequence[BoundVolume] = ()

    @property
    def volumes(self) -> list[Volume]:
        """The volumes alone."""
        return [each.volume for each in self.bound]


class DumpRole(Enum):
    """What a slot's dump means for the files that it covers."""

    REQUIRED = auto()
    """They are never saved."""
    OPTIONAL = auto()
    """They are saved if the dump is not made (`dump_or_files`)."""
    ADDITIONAL = auto()
    """They are always saved, as nobody has said which they are."""


class BackupItem(NamedTuple):
    """What one series saves: a volume, the dump of a slot's task, or the cluster's state or images.

    `volumes` have the data. `node_id` is empty for the cluster's items, and for the dump of a task
    that has no node yet.

    For a volume: it is mounted at `path`, and saved `without` the files that the slot's dump stands for. `dump` is the
    source of that dump, if there is one. For a dump: `beside` has the sources of the volumes that are saved with it.
    """

    source: BackupSource
    spec: ServiceSpec
    node_id: str
    slot: SlotVolumes
    volumes: Sequence[Volume] = ()
    path: str = ""
    without: Sequence[str] = ()
    beside: Sequence[BackupSource] = ()
    dump: BackupSource | None = None
    generation: str = ""
    """Changes whenever a restore has replaced the data. The last backup before that is protected."""
    dump_role: DumpRole = DumpRole.REQUIRED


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


def mounts_on(service: Service, spec: ServiceSpec, place: str, node: Node) -> dict[str, Mount]:
    """Return the mounts that backups are of, by the names that their volumes have for a slot on a node."""
    task = Task(service_id=service.id, slot=slot_number(place), node_id=node.id)
    return {volume_name(mount, spec, task, node): mount for mount in saved_mounts(spec)}


def slots_of(view: View, service: Service, spec: ServiceSpec) -> list[SlotVolumes]:
    """List the slots of a service, each with its task and its volumes. Those that scaling has removed are left out."""
    tasks, mode, idle = best_tasks(view, service, spec), spec.mode, set[int | None]()
    # A slot without a task still exists if it belongs to a job, or to a stopped service.
    if mode.kind.job and not mode.kind.everywhere:
        own = (e for e in view.find(Binding, BY_SERVICE, service.name) if owning_service(e) == service.name)
        idle = set(map(owning_slot, own)) - {None} or (set() if tasks else {1})
    elif service.stopped and not mode.kind.everywhere:
        idle = set(range(1, mode.replicas + 1))
    slots = (slot_at(view, service, spec, e, tasks.get(e)) for e in sorted({*tasks, *map(str, idle)}))
    return [each for each in slots if each.task or each.bound]


def slot_at(view: View, service: Service, spec: ServiceSpec, place: str, task: Task | None) -> SlotVolumes:
    """Return a slot with the volumes that its backups are of."""
    node_id = place if is_global_place(place) else task.node_id if task else ""
    any_task = Task(service_id=service.id, slot=slot_number(place), node_id=node_id)
    saved, bound = saved_mounts(spec), bound_mounts(Indexed(view), spec, any_task)
    by_name = {each.volume.name: each for each in bound if each.mount in saved}
    return SlotVolumes(place, task, [by_name[name] for name in sorted(by_name)])


def has_data(volume: Volume) -> bool:
    """Tell whether a volume has been written to, and is still there."""
    return volume.is_written and has_directory(volume)


def items_of(view: View, service: Service, spec: ServiceSpec) -> Iterator[BackupItem]:
    """Yield the items of a service, one for each series. An unloaded slot has none."""
    chosen = with_chosen_dump(spec, view.find(Task, BY_SERVICE, service.id))
    for slot in slots_of(view, service, spec):
        if slot.place in service.unloaded:
            continue
        if (
            chosen.backup_database
            and (service.stopped or not spec.backup_database)
            and _is_upgraded(view, slot)
        ):
            has_files = any(dumped_files(chosen, each.mount.source) for each in slot.bound)
            used, role = chosen, DumpRole.OPTIONAL if has_files else DumpRole.REQUIRED
        else:
            used, role = spec, DumpRole.ADDITIONAL if lacks_dump_covers(spec) else DumpRole.REQUIRED
        yield from _items_of_slot(view, service, used, slot, role)


def _is_upgraded(view: View, slot: SlotVolumes) -> bool:
    """Tell whether the managers and the nodes of a slot know optional dumps."""
    nodes = filter(None, (view.get(Node, each.home) for each in slot.volumes))
    return is_migrated(view) and all(each.description.feature_level >= VOLUMES_SINCE for each in nodes)


def _items_of_slot(
    view: View, service: Service, spec: ServiceSpec, slot: SlotVolumes, role: DumpRole
) -> list[BackupItem]:
    """List the items of a slot: each volume that the dump may not stand for entirely, and then the dump."""
    items, dumped = list[BackupItem](), list[Volume]()
    for mount, _, volume in slot.bound:
        if without := dumped_files(spec, mount.source):
            dumped.append(volume)
        if role is not DumpRole.REQUIRED or ALL_FILES not in without:
            source = BackupSource(service.name, slot.place, volume.name, volume.id)
            item = BackupItem(source, spec, volume.home, slot, (volume,), mount.target, without)
            items.append(item._replace(generation=_generations([volume])))
    if dumped:
        lineage, node_id, generation = "+".join(e.id for e in dumped), dumped[0].home, _generations(dumped)
    elif has_dump(spec) and slot.task is not None and not _needs_volumes(view, service, spec, slot):
        lineage, node_id = _lineage_without_volumes(spec, slot.task), slot.task.node_id
        generation = str(service.dumps_loaded or "")
    else:
        return items
    source = BackupSource(service.name, slot.place, "", lineage)
    beside = [each.source for each in items if ALL_FILES not in each.without]
    return [
        *(
            whole(e) if role is DumpRole.ADDITIONAL else e._replace(dump=source, dump_role=role)
            for e in items
        ),
        BackupItem(source, spec, node_id, slot, dumped, beside=beside, generation=generation, dump_role=role),
    ]


def whole(item: BackupItem) -> BackupItem:
    """Return the item of a volume that is saved with all its files."""
    return item._replace(without=(), dump=None)


def _generations(volumes: Sequence[Volume]) -> str:
    return "-".join(str(each.generation) for each in volumes if each.generation)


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
    if spec.backup is None or spec.backup.external_data or not (item.volumes or dumps_folder(spec)):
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


def was_replaced(view: View, item: BackupItem) -> bool:
    """Tell whether an item's volumes were restored or lost since it was read. Agents of 0.8.0 save them all the same."""
    pairs = ((each, view.get(Volume, each.id)) for each in item.volumes)
    return any(now is None or now.fault or now.generation != was.generation for was, now in pairs)


def is_doubtful(view: View, item: BackupItem, made: Backup) -> bool:
    """Tell whether a backup may lack earlier writes: it lacks a database, or 0.8.0 has copied one that runs."""
    if not item.source.volume or item.without or made.consistent:
        return made.lacks_database
    slots = (slot for each in item.volumes for slot in slots_bound_to(Indexed(view), each))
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
    return {volume_name(each, spec, Task(service_id=service.id, slot=slot), Node()) for each in mounts}


def cluster_items(view: View, cluster: Cluster) -> list[BackupItem]:
    """List the items of the cluster's own series: its state and its images. They have no node: the leader saves them."""
    if cluster.spec.backup is None:
        return []
    spec, epoch = ServiceSpec(backup=cluster.spec.backup), str(cluster.epoch) if cluster.epoch > 1 else ""
    state = BackupItem(STATE, spec, "", SlotVolumes(STATE.place, None), generation=epoch)
    return (
        [state, BackupItem(IMAGES, spec, "", SlotVolumes(IMAGES.place, None))]
        if images_in_use(view)
        else [state]
    )


def _needs_volumes(view: View, service: Service, spec: ServiceSpec, slot: SlotVolumes) -> bool:
    """Tell whether the dump of a slot stands for local volumes, even if it is not bound to them yet.

    A volume on a file server is not local, but only its node can tell. Until the node has reported that, it counts.
    """
    node, dumped = view.get(Node, slot.task.node_id) if slot.task else None, dumped_mounts(spec)
    if node is None:
        return bool(dumped)
    names = (name for name, mount in mounts_on(service, spec, slot.place, node).items() if mount in dumped)
    return not all(
        each is not None and each.is_remote for each in (at_place(view, node.id, e) for e in names)
    )


def _lineage_without_volumes(spec: ServiceSpec, task: Task) -> str:
    """Return the lineage of a dump that stands for no local volume. When it changes, a new series begins.

    It is the task's id, because the data may end with the task. Mounts do not prove otherwise: a bind may have only the
    settings of a database whose data is in its container. With `data=external`, the user says that the data outlives
    the task. The lineage is then empty or, if the task has a writable bind, the node's id. It is the node's id, too, if
    the files of a known database are in a bind.
    """
    if dumps_folder(spec):
        return task.node_id
    if spec.backup is None or not spec.backup.external_data:
        return task.id
    has_bind = any(each.kind is MountKind.BIND and not each.read_only for each in spec.task.container.mounts)
    return task.node_id if has_bind else ""  # on another node, the bind has other files
