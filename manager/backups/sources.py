"""Finds what the backups of a service are of: the copies of its volumes that its slots use now, or its tasks."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from covey.backups.dumped_files import ALL_FILES, dumped_files, dumped_mounts, saved_mounts
from covey.model.backups import IMAGES, STATE, has_dump, series_name
from covey.model.names import place_name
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
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import HealthState, MountKind, TaskState
from covey.model.volume_doubts import is_gone
from covey.model.volumes import volume_name
from manager.images.catalog import images_in_use
from manager.store.revisions import stable_revision
from manager.store.view import BY_BACKUP, BY_NAME, BY_SERVICE, View


class SlotCopies(NamedTuple):
    """A slot, or a node of a global service, with its newest task and the copies that it writes to, by name."""

    place: str
    task: Task | None
    copies: Sequence[VolumeLocation]


class Feed(NamedTuple):
    """What feeds a series: a volume of a node or, for a dump, the slot's task, which may have no node yet.

    `copies` have its data. A volume is mounted at `path`, and saved `without` the files that the slot's dump stands for.
    A dump has the sources of the volumes that are saved `beside` it, and these have that of their `dump`.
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


def newest_tasks(view: View, service: Service, spec: ServiceSpec) -> dict[str, Task]:
    """Find the task that counts in each slot: one that serves, or else the last."""
    tasks = (
        each for each in view.find(Task, BY_SERVICE, service.id) if each.desired_state < TaskState.REMOVE
    )
    ordered = sorted(
        (each for each in tasks if not each.canary),
        key=lambda each: (is_ready(each), each.desired_state.wants_up, each.meta.created_at_ns),
    )
    return {place_name(spec.mode.kind, each): each for each in ordered}


def is_ready(task: Task) -> bool:
    """Tell whether a task runs, is healthy as far as is known, and is meant to go on."""
    is_healthy = task.status.health in (HealthState.NONE, HealthState.HEALTHY)
    return task.status.state is TaskState.RUNNING and task.desired_state.wants_up and is_healthy


def mounts_on(spec: ServiceSpec, place: str, node: Node) -> dict[str, Mount]:
    """Return the mounts that backups are of, by the names that their volumes have for a slot on a node."""
    task = Task(slot=0 if spec.mode.kind.everywhere else int(place), node_id=node.id)
    return {volume_name(mount, spec, task, node): mount for mount in saved_mounts(spec)}


def slots_of(view: View, service: Service, spec: ServiceSpec) -> list[SlotCopies]:
    """List the slots of a service. Those that scaling has removed are not among them, though they keep their claims."""
    tasks, copies = newest_tasks(view, service, spec), defaultdict[str, list[VolumeLocation]](list)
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
                counts = (
                    place in tasks
                    or spec.mode.kind.job
                    or (service.stopped and int(place) <= spec.mode.replicas)
                )
                if counts and copy.name in mounts_on(spec, place, on):
                    copies[place].append(copy)
    return [
        SlotCopies(place, tasks.get(place), sorted(copies[place], key=lambda each: each.name))
        for place in sorted({*tasks, *copies})
    ]


def has_data(copy: VolumeLocation) -> bool:
    """Tell whether a copy has been written to, and is still there."""
    return copy.used and not is_gone(copy)


def feeds_of(view: View, service: Service, spec: ServiceSpec) -> Iterator[Feed]:
    """Yield what feeds the series of a service. A copy needs its lineage first."""
    for slot in slots_of(view, service, spec):
        if slot.place not in service.unloaded:
            yield from _feeds_of_slot(view, service, spec, slot)


def _feeds_of_slot(view: View, service: Service, spec: ServiceSpec, slot: SlotCopies) -> list[Feed]:
    feeds, dumped = list[Feed](), list[VolumeLocation]()
    for copy in slot.copies:
        node = view.get(Node, copy.node_id) or Node(id=copy.node_id)
        mount = mounts_on(spec, slot.place, node)[copy.name]
        if without := dumped_files(spec, mount.source):
            dumped.append(copy)
        if ALL_FILES not in without and _is_marked(copy):
            source = BackupSource(service.name, slot.place, copy.name, copy.lineage)
            feeds.append(Feed(source, spec, copy.node_id, slot, (copy,), mount.target, without))
    if dumped and all(map(_is_marked, dumped)):
        lineage, node_id = "+".join(each.lineage for each in dumped), dumped[0].node_id
    elif has_dump(spec) and slot.task is not None and not dumped and not _needs_copies(view, spec, slot):
        lineage, node_id = _lineage_without_volumes(spec, slot.task), slot.task.node_id
    else:
        return feeds
    source, beside = BackupSource(service.name, slot.place, "", lineage), [each.source for each in feeds]
    return [
        *(each._replace(dump=source) for each in feeds),
        Feed(source, spec, node_id, slot, dumped, beside=beside),
    ]


def dump_series(view: View, feed: Feed) -> BackupSeries | None:
    """Return the series of the dump that a volume is saved with."""
    cluster_id = next(iter(view.all(Cluster))).id
    return view.get(BackupSeries, series_name(cluster_id, feed.dump)) if feed.dump else None


def lacks_its_dump(view: View, feed: Feed) -> bool:
    """Tell whether a volume's dump is failing. Its old backups must stay then: they may be the last with the database."""
    dump = dump_series(view, feed)
    return bool(feed.without) if dump is None else bool(dump.failures) or not dump.good_id


def _is_marked(copy: VolumeLocation) -> bool:
    return has_data(copy) and bool(copy.lineage)


def generation_of(view: View, feed: Feed) -> str:
    """Return a text that changes whenever a restore has replaced the data of a feed. It is empty before the first."""
    if not feed.source.service:
        epoch = next(iter(view.all(Cluster))).epoch
        return str(epoch) if epoch > 1 and feed.source == STATE else ""
    if not feed.copies:
        services = view.find(Service, BY_NAME, feed.source.service)
        return next((str(each.dumps_loaded) for each in services if each.dumps_loaded), "")
    now = (view.get(VolumeLocation, each.id) or each for each in feed.copies)
    return "-".join(str(at_ns) for each in now if (at_ns := max(each.restored_ns, each.generation)))


def was_replaced(view: View, feed: Feed, generation: str) -> bool:
    """Tell whether the data of a feed has turned out to be other data since its attempt began with this `generation`."""
    now = filter(None, (view.get(VolumeLocation, each.id) for each in feed.copies))
    was_emptied = {each.emptied_ns for each in now} - {each.emptied_ns for each in feed.copies}
    return bool(was_emptied) or generation_of(view, feed) != generation


def cluster_feeds(view: View, cluster: Cluster) -> list[Feed]:
    """List what feeds the cluster's own series. They have no node: the leader saves them."""
    if cluster.spec.backup is None:
        return []
    sources, spec = (
        (STATE, IMAGES) if images_in_use(view) else (STATE,),
        ServiceSpec(backup=cluster.spec.backup),
    )
    return [Feed(each, spec, "", SlotCopies(each.place, None, ())) for each in sources]


def _needs_copies(view: View, spec: ServiceSpec, slot: SlotCopies) -> bool:
    """Tell whether a dump is of local volumes, or will be. Only its node knows of one for a file server."""
    node, dumped = view.get(Node, slot.task.node_id) if slot.task else None, dumped_mounts(spec)
    if node is None:
        return bool(dumped)
    names = (name for name, mount in mounts_on(spec, slot.place, node).items() if mount in dumped)
    found = (view.get(VolumeLocation, location_id(node.id, name)) for name in names)
    return not all(each is not None and each.shared for each in found)


def _lineage_without_volumes(spec: ServiceSpec, task: Task) -> str:
    """Name what the data of a dump lasts as long as: the task, unless people say otherwise.

    Mounts prove nothing: a bind may hold only the settings of a database whose data is in its container.
    """
    if spec.backup is None or not spec.backup.external_data:
        return task.id
    has_bind = any(each.kind is MountKind.BIND and not each.read_only for each in spec.task.container.mounts)
    return task.node_id if has_bind else ""  # another node has other files there
