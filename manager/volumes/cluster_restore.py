"""Compares a restored backup of the cluster with what the nodes have. Slots may have gone to other copies since.

1. The restore lists the nodes that have to report their volumes (`Cluster.unheard_nodes`), and marks the copies with data
   (`from_backup`). No task starts on such a copy while a node is unheard, for as long as it waits for its data.
   Nor does one start with a new volume: it may have had data since the backup.
2. The first report of a node marks what is `unconfirmed`: data that no slot claims, if the backup does not know it or
   has the volume's slots elsewhere; and a claimed copy that is gone. Nodes do not know when a copy was last written to,
   so a copy that the backup knows as old is unconfirmed, too. For that report, agents list their volumes anew.
3. No task starts on any of the rivals (`covey.model.volume_doubts`) until `settle`. Tasks that still run go on.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec.structs import replace

from covey.feature_level import RESTORED_VOLUMES, VOLUME_LOCATIONS
from covey.model.assignments import ReportedVolume
from covey.model.names import node_name
from covey.model.objects import Cluster, Node, Object, Revision, Service, Task, VolumeLocation, location_id
from covey.model.states import TaskState
from covey.model.volumes import is_folder, local_mounts
from manager.store.draft import Draft
from manager.store.view import BY_NAME, BY_NODE, BY_VOLUME


def with_doubts(cluster: Cluster, objects: Sequence[Object], manager: Node) -> tuple[Cluster, list[Object]]:
    """Mark the content of a backup. `manager` restores it, and is the only one, so the level may rise at once."""
    if cluster.feature_level < VOLUME_LOCATIONS.level:
        return cluster, list(objects)
    unheard = [
        each.id
        for each in objects
        if isinstance(each, Node)
        and each.description.feature_level >= VOLUME_LOCATIONS.level
        and node_name(each) != node_name(manager)  # the host's former node never returns
    ]
    bound = {
        each.id
        for each in objects
        if isinstance(each, Revision) and local_mounts(each.spec) and not each.spec.mode.kind.everywhere
    }
    level = max(cluster.feature_level, RESTORED_VOLUMES.level)
    cluster = replace(cluster, feature_level=level, unheard_nodes=(*unheard, manager.id))
    return cluster, [_marked(each, bound) for each in objects]


def _marked(item: Object, bound_revisions: Collection[str]) -> Object:
    if isinstance(item, VolumeLocation) and (item.used or item.claims) and not item.shared:
        return replace(item, from_backup=True)
    if isinstance(item, Task) and item.revision_id in bound_revisions and _is_about_to_start(item):
        return replace(
            item, desired_state=TaskState.SHUTDOWN
        )  # or its agent starts it, without the scheduler
    return item


def _is_about_to_start(task: Task) -> bool:
    return task.desired_state.wants_up and TaskState.ASSIGNED <= task.status.state <= TaskState.STARTING


def compare_report(
    draft: Draft, node: Node, reported: Mapping[str, ReportedVolume], mounted: Collection[str]
) -> Iterator[int]:
    """Mark the data of a node that the backup does not account for, and yield 1 for each location that is written.

    `mounted` are the volumes of the node's tasks. A node that the backup lacks is compared while there are doubts.
    """
    unheard = next(iter(draft.all(Cluster))).unheard_nodes
    for name, volume in reported.items():
        if not volume.used or volume.shared:
            continue
        known = draft.get(VolumeLocation, location_id(node.id, name))
        if known is not None and (node.id not in unheard or known.claims or known.unconfirmed):
            continue
        if name in mounted and not (known and known.superseded):
            continue
        copies = draft.find(VolumeLocation, BY_VOLUME, name)
        if node.id not in unheard:
            is_news = any(each.unconfirmed or (unheard and each.from_backup) for each in copies)
        elif known is not None and known.used:
            is_news = known.superseded or any(each.claims for each in copies)
        else:
            is_news = True
        if is_news:
            location = known or VolumeLocation(location_id(node.id, name), name=name, node_id=node.id)
            # A move sets `restored_ns`, too. It must not pass for a backup that somebody has restored just now.
            seen = replace(location, reported=True, used=True, restored_ns=volume.restored_ns)
            draft.put(replace(seen, unconfirmed=True, leftover=False))
            yield 1


def mark_gone(draft: Draft, node: Node, filled: Collection[str]) -> Iterator[int]:
    """Mark the claimed copies of an unheard node that have lost their data, and yield 1 for each."""
    if node.id not in next(iter(draft.all(Cluster))).unheard_nodes:
        return
    for location in draft.find(VolumeLocation, BY_NODE, node.id):
        is_owned = any(draft.find(Service, BY_NAME, each.service) for each in location.claims)
        had_data = location.from_backup and location.used and not location.unconfirmed
        if is_owned and had_data and location.name not in filled and not is_folder(location.name):
            draft.put(replace(location, unconfirmed=True, reported=False, lineage=""))
            yield 1


def note_heard(draft: Draft, node_id: str) -> None:
    """Stop waiting for the volumes of a node: it has reported them, or is removed."""
    for cluster in list(draft.all(Cluster)):
        if node_id in cluster.unheard_nodes:
            rest = tuple(each for each in cluster.unheard_nodes if each != node_id)
            draft.put(replace(cluster, unheard_nodes=rest))


def settle(
    draft: Draft, name: str, node_id: str, gone: Collection[str], *, rivals_too: bool = True
) -> list[VolumeLocation]:
    """End the doubt about a volume: the copy on this node counts. Returns the rivals, which are superseded now.

    `gone` are the ids of the copies that had lost their data. Those that no slot claims any more are forgotten.
    """
    superseded = list[VolumeLocation]()
    for copy in draft.find(VolumeLocation, BY_VOLUME, name):
        after = replace(copy, from_backup=False)
        if copy.node_id == node_id:
            after = replace(after, unconfirmed=False, used=copy.used and copy.id not in gone)
        elif copy.id in gone and not copy.claims:
            draft.delete(VolumeLocation, copy.id)
            continue
        elif rivals_too and copy.unconfirmed and not copy.claims:
            after = replace(after, unconfirmed=False, superseded=True)
            superseded.append(after)
        draft.put(after)
    if superseded and (chosen := draft.get(VolumeLocation, location_id(node_id, name))) is not None:
        draft.put(replace(chosen, lineage=""))  # its series may have newer backups, of a rival
    return superseded
