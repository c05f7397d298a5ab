"""Notes the data that a restored cluster has to wait for (`manager.volumes.awaited_backups`)."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence

from covey.backups.dumped_files import saved_mounts
from covey.model.names import node_name, place_name
from covey.model.objects import AwaitedBackup, Cluster, Node, Object, Revision, Service, Task, VolumeLocation
from covey.model.objects_by_id import ObjectsById
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState
from covey.model.updates.stable_revision import stable_revision

from .sources import mounts_on


def data_to_await(cluster: Cluster, objects: Sequence[Object]) -> tuple[AwaitedBackup, ...]:
    """List the data that a cluster has to wait for when it is restored from these `objects`.

    That is the data of each slot of the services with backups, on the node that had it. Data that the cluster was still
    waiting for when it was saved, because of an earlier restore, stays in the list.
    """
    revisions = ObjectsById({Revision: {each.id: each for each in objects if isinstance(each, Revision)}})
    nodes = {each.id: each for each in objects if isinstance(each, Node)}
    copies = [each for each in objects if isinstance(each, VolumeLocation) and not each.shared]
    tasks = defaultdict[str, list[Task]](list)
    for task in (each for each in objects if isinstance(each, Task)):
        tasks[task.service_id].append(task)
    found = list[AwaitedBackup]()
    for service in (each for each in objects if isinstance(each, Service) and not each.pending_delete):
        spec = stable_revision(revisions, service).spec
        if spec.backup is not None:
            has_volumes = bool(saved_mounts(spec))
            found += (
                _in_volumes(spec, copies, nodes) if has_volumes else _in_tasks(spec, tasks[service.id], nodes)
            )
    before = (each for each in cluster.awaited_backups if not each.now_on)
    return tuple({(each.service, each.place, each.source): each for each in (*found, *before)}.values())


def _in_volumes(
    spec: ServiceSpec, copies: Iterable[VolumeLocation], nodes: Mapping[str, Node]
) -> Iterator[AwaitedBackup]:
    """Yield an entry for each copy that a slot of a service writes to, and that its backups are of."""
    for copy in copies:
        if (node := nodes.get(copy.node_id)) is None:
            continue
        if spec.mode.kind.everywhere:
            places = [node.id] if copy.used else []
        else:
            places = [str(claim.slot) for claim in copy.claims if claim.service == spec.name]
        for place in places:
            if (mount := mounts_on(spec, place, node).get(copy.name)) is not None:
                yield AwaitedBackup(
                    spec.name, place, mount.source, copy.name, node.id, node_name(node), lineage=copy.lineage
                )


def _in_tasks(spec: ServiceSpec, tasks: Iterable[Task], nodes: Mapping[str, Node]) -> Iterator[AwaitedBackup]:
    """Yield an entry for each task of a service that is dumped and has no local volume.

    The oldest task comes first, because the caller keeps only the last entry of each slot.
    """
    for task in sorted(tasks, key=lambda each: each.meta.created_at_ns):
        node = nodes.get(task.node_id)
        if node is not None and task.desired_state < TaskState.REMOVE and not task.canary:
            yield AwaitedBackup(spec.name, place_name(spec.mode.kind, task), "", "", node.id, node_name(node))
