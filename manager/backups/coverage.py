"""Lists the data that the schedules save, and the data of services that they do not, with the reason. Pure."""

from collections.abc import Container, Iterator

from covey.backups.dumped_files import covers_mount, saved_mounts
from covey.derived.bindings import data_folders, placed
from covey.derived.default_backups import is_dispensable
from covey.model.backup_coverage import CoveredData
from covey.model.backup_schedules import (
    cluster_policy,
    declines_backups,
    has_defaults,
    is_undecided,
    volume_policy,
)
from covey.model.backups import IMAGES, STATE, policy_text, slot_name
from covey.model.objects import BackupSeries, Cluster, Node, Service, Task
from covey.model.project_data import anonymous_targets
from covey.model.specs import Mount, ServiceSpec
from covey.model.states import MountKind
from covey.model.updates.stable_revision import stable_revision
from covey.model.volumes import is_of_one_task, volume_name, writes_files
from manager.images.catalog import images_in_use
from manager.store.lookup import get_cluster
from manager.store.view import BY_SERVICE, View
from manager.volumes.records import at_place

from .schedules import service_items
from .sources import BackupItem, SlotVolumes, slots_of


def why_unscheduled(view: View, cluster: Cluster, service: Service, spec: ServiceSpec) -> str:
    """Say why no schedule applies to a service, and what changes that; empty if one does."""
    own = f"covey service update --backup '@daily keep-daily=7' {service.name}"
    if spec.backup is not None:
        return ""
    if declines_backups(spec):
        default = f"covey service update --backup default {service.name}"
        return f"it says none; to change that: {default if volume_policy(cluster) else own}"
    if is_dispensable(spec, view.find(Task, BY_SERVICE, service.id)):
        return f"its volumes are separate, and hold no database; to save them: {own}"
    if not has_defaults(cluster):
        return f"the default schedule needs all managers to be upgraded; until then: {own}"
    if volume_policy(cluster) is None:
        state = "not accepted yet" if is_undecided(cluster) else "off"
        return f"the default schedule is {state}; to use it: covey cluster update --volume-backup default"
    return ""


def coverage(view: View) -> list[CoveredData]:
    """List the cluster's own data, and then that of the services."""
    cluster, rows = get_cluster(view), dict[tuple[str, str], CoveredData]()
    for id, each in service_items(view, cluster).items():
        item, source = each.item, each.item.source
        assert item.spec.backup is not None, "it is scheduled"
        schedule = policy_text(item.spec.backup) + (" (not while it is stopped)" if each.is_stopped else "")
        is_dumped = not (source.volume or (view.get(BackupSeries, id) or BackupSeries()).skipped)
        for name in _names(item):
            row = CoveredData(name, source.service, item.node_id, schedule, is_dumped=is_dumped)
            rows.setdefault((item.node_id, name), row)
    for service in (each for each in view.all(Service) if not each.pending_delete):
        if (spec := stable_revision(view, service).spec).one_off is None:
            for row in _others(view, cluster, service, spec, rows) if writes_files(spec) else ():
                rows.setdefault((row.node_id, row.name), row)
            rows |= {(service.id, each.name): each for each in _anonymous(view, service, spec)}
    return [*_own(view, cluster), *sorted(rows.values(), key=lambda e: (e.service, e.name, e.node_id))]


def _names(item: BackupItem) -> list[str]:
    """Name what an item saves: its volumes, or the folders of its database, or else its slot."""
    folders = (
        e.source for e in data_folders(item.spec) if item.spec.backup_database and covers_mount(item.spec, e)
    )
    return [each.name for each in item.volumes] or list(folders) or [slot_name(item.source)]


def _own(view: View, cluster: Cluster) -> Iterator[CoveredData]:
    policy, images = cluster_policy(cluster), images_in_use(view)
    schedule = policy_text(policy) if policy else ""
    why = "" if policy else "its backups are off; to change that: covey cluster update --backup default"
    yield CoveredData(f"cluster.{STATE.place}", schedule=schedule, reason=why)
    if images:
        blobs = {blob.digest: blob.size_bytes for each in images for blob in (each.config, *each.layers)}
        yield CoveredData(f"cluster.{IMAGES.place}", schedule=schedule, reason=why, bytes=sum(blobs.values()))


def _others(
    view: View, cluster: Cluster, service: Service, spec: ServiceSpec, saved: Container[tuple[str, str]]
) -> Iterator[CoveredData]:
    """Yield the data of a service that no item has: what is not saved, and the volumes that are yet to be made."""
    unscheduled, policy = why_unscheduled(view, cluster, service, spec), spec.backup or volume_policy(cluster)
    for slot in slots_of(view, service, spec) or [SlotVolumes("1", None)]:
        task = slot.task or Task(slot=1, service_id=service.id)
        node, bound = view.get(Node, task.node_id) or Node(), {e.mount.target: e.volume for e in slot.bound}
        named = (e for e in spec.task.container.mounts if e.kind is MountKind.VOLUME and e.source)
        for mount in (*(each for each in named if not each.read_only), *data_folders(spec, slot.task)):
            volume = bound.get(mount.target)
            name = volume.name if volume else volume_name(mount, spec, task, node)
            if (node_id := volume.home if volume else node.id, name) in saved:
                continue
            is_remote = (there := at_place(view, node_id, name)) is not None and there.is_remote
            why = _why_impossible(spec, mount, is_remote=is_remote) or unscheduled
            yield CoveredData(
                name, service.name, node_id, policy_text(policy) if policy and not why else "", why
            )


def _anonymous(view: View, service: Service, spec: ServiceSpec) -> Iterator[CoveredData]:
    """Yield the volumes that end with their containers. Nodes do not say where an image declares them."""
    names = [f"(anonymous) {each}" for each in anonymous_targets(spec)]
    if any(each.status.image_volumes for each in placed(view.find(Task, BY_SERVICE, service.id))):
        names.append("(anonymous) a VOLUME of its image")
    why = "it ends with its task; if its files matter, mount a named volume there"
    return (CoveredData(each, service.name, reason=why) for each in names)


def _why_impossible(spec: ServiceSpec, mount: Mount, *, is_remote: bool) -> str:
    if mount.kind is MountKind.BIND:
        return "it is a folder of the host; `covey volume copy-folder` makes a volume of it"
    if is_of_one_task(mount):
        return "its name has the id of a task, so no later task gets it"
    return "it is on a file server, or in memory" if is_remote or mount not in saved_mounts(spec) else ""
