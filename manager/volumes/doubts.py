"""Doubts what the store says of volumes after it has gone back in time: by a restore, or by `accept-loss`.

1. All nodes become *unheard* (`Cluster.unheard_nodes`), and all bound volumes are in doubt. Tasks that run go on.
2. A written directory that an unheard node reports, and that no record accounts for, is in doubt too.
3. Once no node is unheard, the doubt ends for each volume that has no fault and no rival. A person decides the rest.
"""

from collections.abc import Collection, Iterator, Sequence

from msgspec.structs import replace

from covey.derived.doubts import rivals
from covey.model.names import node_name
from covey.model.objects import BackupSeries, Binding, Cluster, Node, Object, Task, Volume
from covey.model.states import TaskState
from covey.model.volume_states import IN_DOUBT
from covey.model.volumes import is_folder
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import BY_STATE, BY_VOLUME

from . import records


def mark_restored(cluster: Cluster, objects: Sequence[Object], manager: Node) -> tuple[Cluster, list[Object]]:
    """Return the cluster and the objects of a backup after step 1. `manager` is the node that restores it."""
    # The earlier node of the restoring host never returns.
    others = (e.id for e in objects if isinstance(e, Node) and node_name(e) != node_name(manager))
    bound = {each.volume_id for each in objects if isinstance(each, Binding)}
    doubted = {each.id: each for each in objects if isinstance(each, Volume) and _is_doubted(each, bound)}
    homes = {each.home for each in doubted.values()}

    def marked(item: Object) -> Object:
        if isinstance(item, Volume) and item.id in doubted:
            return records.doubted(item)
        if isinstance(item, Task) and _is_about_to_start(item, doubted.keys(), homes):
            return replace(item, desired_state=TaskState.SHUTDOWN)  # otherwise its agent would start it
        return item

    return replace(cluster, unheard_nodes=(*others, manager.id)), list(map(marked, objects))


def doubt_all(draft: Draft) -> None:
    """Take step 1 in a store whose log has lost changes."""
    draft.put(replace(get_cluster(draft), unheard_nodes=tuple(each.id for each in draft.all(Node))))
    bound = {each.volume_id for each in draft.all(Binding)}
    doubted = {each.id: each for each in draft.all(Volume) if _is_doubted(each, bound)}
    homes = {records.doubt(draft, each).home for each in doubted.values()}
    for series in list(
        draft.all(BackupSeries)
    ):  # the volumes' own stamps stand in for them, once they are ready
        draft.put(replace(series, stamps=()))
    for task in list(draft.all(Task)):
        if _is_about_to_start(task, doubted.keys(), homes):
            draft.put(replace(task, desired_state=TaskState.SHUTDOWN))


def _is_doubted(volume: Volume, bound: Collection[str]) -> bool:
    return volume.id in bound and not (is_folder(volume.name) or volume.is_remote)


def _is_about_to_start(task: Task, doubted: Collection[str], homes: Collection[str]) -> bool:
    """Tell whether a task may start on a doubted volume. One from before the migration does not name its volumes."""
    has_one = any(id in doubted for id in task.volume_ids) if task.volume_ids else task.node_id in homes
    return (
        has_one
        and task.desired_state.wants_up
        and TaskState.ASSIGNED <= task.status.state <= TaskState.STARTING
    )


def note_heard(draft: Draft, node_id: str) -> None:
    """Stop waiting for a node: it has compared its volumes, or is removed."""
    for cluster in list(draft.all(Cluster)):
        if node_id in cluster.unheard_nodes:
            rest = tuple(each for each in cluster.unheard_nodes if each != node_id)
            draft.put(replace(cluster, unheard_nodes=rest))


def settle(draft: Draft) -> Iterator[int]:
    """Take step 3, and yield 1 for each volume."""
    if any(each.unheard_nodes for each in draft.all(Cluster)):
        return
    for name in sorted({each.name for each in draft.find(Volume, BY_STATE, IN_DOUBT)}):
        volumes = draft.find(Volume, BY_VOLUME, name)
        undecided = rivals(volumes, draft.find(Binding, BY_VOLUME, name))
        for volume in volumes:
            if volume.state is IN_DOUBT and not volume.fault and volume not in undecided:
                records.settle(draft, volume)
                yield 1


def settle_all(draft: Draft) -> None:
    """Take step 3 for all volumes, as after a person has chosen among rivals."""
    for _ in settle(draft):
        pass
