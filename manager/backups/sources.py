"""Finds what the backups of a service are of: the copies of its volumes that its slots use now, or its tasks."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from covey.model.backups import IMAGES, STATE
from covey.model.names import place_name
from covey.model.objects import (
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
from covey.validation.backups import saved_mounts
from manager.images.catalog import images_in_use
from manager.store.revisions import stable_revision
from manager.store.view import BY_BACKUP, BY_SERVICE, View


class SlotCopies(NamedTuple):
    """A slot, or a node of a global service, with its newest task and the copies that it writes to, by name."""

    place: str
    task: Task | None
    copies: Sequence[VolumeLocation]


class Feed(NamedTuple):
    """What feeds a series: a volume of a node or, for a dump, the slot's task, which may have no node yet."""

    source: BackupSource
    spec: ServiceSpec
    node_id: str
    slot: SlotCopies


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
        if slot.place in service.unloaded:
            continue
        ready = [each for each in slot.copies if has_data(each) and each.lineage]
        if not spec.backup_command:
            for copy in ready:
                yield Feed(
                    BackupSource(service.name, slot.place, copy.name, copy.lineage), spec, copy.node_id, slot
                )
        elif ready and len(ready) == len(slot.copies):
            lineage = "+".join(each.lineage for each in ready)
            yield Feed(BackupSource(service.name, slot.place, "", lineage), spec, ready[0].node_id, slot)
        elif slot.task is not None and not slot.copies and not _needs_copies(view, spec, slot):
            lineage = _lineage_without_volumes(spec, slot.task)
            yield Feed(BackupSource(service.name, slot.place, "", lineage), spec, slot.task.node_id, slot)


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
    """Tell whether a slot has local volumes, or will. Only its node knows of one that was created for a file server."""
    node = view.get(Node, slot.task.node_id) if slot.task else None
    if node is None:
        return bool(saved_mounts(spec))
    found = (
        view.get(VolumeLocation, location_id(node.id, name)) for name in mounts_on(spec, slot.place, node)
    )
    return not all(each is not None and each.shared for each in found)


def _lineage_without_volumes(spec: ServiceSpec, task: Task) -> str:
    """Name what the data of a dump lasts as long as: the task, unless people say otherwise.

    Mounts prove nothing: a bind may hold only the settings of a database whose data is in its container.
    """
    if spec.backup is None or not spec.backup.external_data:
        return task.id
    has_bind = any(each.kind is MountKind.BIND and not each.read_only for each in spec.task.container.mounts)
    return task.node_id if has_bind else ""  # another node has other files there
