"""Compares a restored backup of the cluster with what the nodes have. Slots may have gone to other copies since.

1. The restore lists the nodes that have to report their volumes (`Cluster.unheard_nodes`), and marks the copies with data
   (`from_backup`). While a node is unheard, a task waits before it starts on such a copy, for at most its data wait.
   A task whose volume is unknown waits too, because the volume may have been created after the backup.
2. With the first report of a node, two kinds of copies are marked `unconfirmed`:
   * A copy with data that no slot claims, if the backup does not know it, or has the volume's slots on other nodes.
     This includes a copy that is superseded in the backup, because nodes do not know when a copy was last written to.
   * A claimed copy whose data is gone.
   For that report, agents list their volumes anew.
3. No task starts on a volume that is in doubt (`covey.model.volume_doubts`) until `settle` ends the doubt. Tasks that
   still run are not stopped.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec.structs import replace

from covey.derived.copy_state import CopyState, copy_state, has_local_data
from covey.model.assignments import ReportedVolume
from covey.model.names import node_name
from covey.model.objects import Cluster, Node, Object, Revision, Service, Task, VolumeLocation, location_id
from covey.model.states import TaskState
from covey.model.volumes import is_folder, local_mounts
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import BY_NAME, BY_NODE, BY_VOLUME

from . import copies

_LOCATIONS_SINCE = 3  # backups of a lower feature level have no locations, and its agents reported none


def mark_restored(cluster: Cluster, objects: Sequence[Object], manager: Node) -> tuple[Cluster, list[Object]]:
    """Return the cluster and the objects of a backup with the marks of step 1 above.

    `manager` is the node that restores the backup.
    """
    if cluster.feature_level < _LOCATIONS_SINCE:
        return cluster, list(objects)
    unheard = [
        each.id
        for each in objects
        if isinstance(each, Node)
        and each.description.feature_level >= _LOCATIONS_SINCE
        and node_name(each) != node_name(manager)  # the earlier node of the restoring host never returns
    ]
    bound = {
        each.id
        for each in objects
        if isinstance(each, Revision) and local_mounts(each.spec) and not each.spec.mode.kind.everywhere
    }
    cluster = replace(cluster, unheard_nodes=(*unheard, manager.id))
    return cluster, [_marked(each, bound) for each in objects]


def _marked(item: Object, bound_revisions: Collection[str]) -> Object:
    """Mark a copy with data as `from_backup`, and stop a task with local volumes that was about to start."""
    if isinstance(item, VolumeLocation) and has_local_data(item):
        return copies.with_from_backup(item, from_backup=True)
    if isinstance(item, Task) and item.revision_id in bound_revisions and _is_about_to_start(item):
        # Otherwise its agent would start it, and the scheduler could not keep it from old data.
        return replace(item, desired_state=TaskState.SHUTDOWN)
    return item


def _is_about_to_start(task: Task) -> bool:
    return task.desired_state.wants_up and TaskState.ASSIGNED <= task.status.state <= TaskState.STARTING


def compare_report(
    draft: Draft, node: Node, reported: Mapping[str, ReportedVolume], mounted: Collection[str]
) -> Iterator[int]:
    """Mark as `unconfirmed` the copies with data that a node reports and the backup does not account for.

    Yields 1 for each location that is written. `mounted` are the volumes of the node's tasks.

    If the node is not unheard, for example because it joined after the backup, only new copies are marked. They are
    marked if another copy of the volume is unconfirmed, or is `from_backup` while some node is still unheard.
    """
    unheard = get_cluster(draft).unheard_nodes
    for name, volume in reported.items():
        if not volume.used or volume.shared or volume.lost:
            continue
        known = draft.get(VolumeLocation, location_id(node.id, name))
        if known is not None and (node.id not in unheard or known.claims or known.unconfirmed):
            continue
        if name in mounted and not (known and known.superseded):
            continue
        of_name = draft.find(VolumeLocation, BY_VOLUME, name)
        if node.id not in unheard:
            may_be_newer = any(each.unconfirmed or (unheard and each.from_backup) for each in of_name)
        elif known is not None and known.used:
            may_be_newer = known.superseded or any(each.claims for each in of_name)
        else:
            may_be_newer = True
        if may_be_newer:
            draft.put(copies.doubted(copies.get_or_new(draft, node.id, name), volume))
            yield 1


def mark_gone(draft: Draft, node: Node, filled: Collection[str]) -> Iterator[int]:
    """Mark the claimed copies of an unheard node that have lost their data, and yield 1 for each."""
    if node.id not in get_cluster(draft).unheard_nodes:
        return
    for location in draft.find(VolumeLocation, BY_NODE, node.id):
        is_owned = any(draft.find(Service, BY_NAME, each.service) for each in location.claims)
        had_data = location.from_backup and location.used and not location.unconfirmed
        if is_owned and had_data and location.name not in filled and not is_folder(location.name):
            draft.put(copies.found_gone(location))
            yield 1


def note_heard(draft: Draft, node_id: str) -> None:
    """Stop waiting for the volumes of a node: it has reported them, or is removed."""
    for cluster in list(draft.all(Cluster)):
        if node_id in cluster.unheard_nodes:
            rest = tuple(each for each in cluster.unheard_nodes if each != node_id)
            draft.put(replace(cluster, unheard_nodes=rest))


def settle(
    draft: Draft, name: str, node_id: str, gone: Collection[str], *, supersede: bool = True
) -> list[VolumeLocation]:
    """End the doubt about the volume `name`: the copy on the node `node_id` is the one to use.

    With `supersede`, the unconfirmed copies on other nodes become superseded, and are returned. `gone` are the ids of
    the copies that had lost their data. Such a copy on another node is deleted if no slot claims it any more.
    """
    superseded = list[VolumeLocation]()
    for copy in draft.find(VolumeLocation, BY_VOLUME, name):
        after = copies.with_from_backup(copy, from_backup=False)
        if copy.node_id == node_id:
            after = copies.confirmed(after, is_empty=copy.id in gone)
        elif copy.id in gone and not copy.claims:
            copies.delete(draft, copy)
            continue
        elif supersede and copy_state(copy) is CopyState.UNCONFIRMED:
            after = copies.confirmed(copies.superseded(after))
            superseded.append(after)
        draft.put(after)
    if superseded and (chosen := draft.get(VolumeLocation, location_id(node_id, name))) is not None:
        # Begin a new series of backups: the old series may have newer backups, which are of a superseded copy.
        draft.put(copies.with_lineage(chosen, ""))
    return superseded
