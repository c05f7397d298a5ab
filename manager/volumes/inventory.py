"""Writes which volumes an agent says that its node has."""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from covey.feature_level import VOLUME_LOCATIONS, cluster_level
from covey.model.assignments import ReportedVolume
from covey.model.objects import Cluster, Node, Revision, Task, VolumeLocation, location_id
from covey.model.states import NodeState, TaskState
from covey.model.volumes import local_mounts, volume_name
from manager.store.draft import Draft
from manager.store.view import BY_NODE, BY_VOLUME, View


def write_inventory(draft: Draft, node_id: str, volumes: Iterable[ReportedVolume]) -> None:
    """Bring the locations of a node in line with all the volumes that it has."""
    node = draft.get(Node, node_id)
    if node is None or cluster_level(draft.all(Cluster)) < VOLUME_LOCATIONS.level:
        return
    reported = {each.name: each for each in volumes}
    for volume in reported.values():
        _write_volume(draft, node, volume)
    gone = [each for each in draft.find(VolumeLocation, BY_NODE, node_id) if each.name not in reported]
    expected = {name for name, _ in mounted_volumes(draft, node)} if gone else set[str]()
    for location in gone:
        if location.name in expected or location.move:
            draft.put(replace(location, reported=False, used=False))
        else:
            draft.delete(VolumeLocation, location.id)
            _note_restore(draft, location.name, was_on=node_id, now_on="")


def _write_volume(draft: Draft, node: Node, volume: ReportedVolume) -> None:
    id = location_id(node.id, volume.name)
    known = draft.get(VolumeLocation, id) or VolumeLocation(id=id, name=volume.name, node_id=node.id)
    restored = volume.restored_ns not in (0, known.restored_ns) and not (known.move or volume.shared)
    location = replace(
        known,
        claims=() if volume.shared else known.claims,
        reported=True,
        used=volume.used,
        shared=volume.shared,
        restored_ns=volume.restored_ns,
        superseded=known.superseded and not restored,
        restored_on="" if restored else known.restored_on,
    )
    draft.put(location)
    if restored and not location.claims:
        _note_restore(draft, volume.name, was_on="", now_on=node.id)


def _note_restore(draft: Draft, name: str, *, was_on: str, now_on: str) -> None:
    """Tell the other copies of a volume that a restored one has come or gone.

    A backup only stands in for a copy that is not in use. Otherwise the copy is newer a moment later.
    """
    for other in draft.find(VolumeLocation, BY_VOLUME, name):
        if (
            other.restored_on == was_on
            if was_on
            else other.node_id != now_on and not _is_in_use(draft, other)
        ):
            draft.put(replace(other, restored_on=now_on))


def _is_in_use(view: View, location: VolumeLocation) -> bool:
    node = view.get(Node, location.node_id)
    if node is None or node.status.state is NodeState.DOWN:
        return False
    return any(
        name == location.name and task.desired_state.wants_up for name, task in mounted_volumes(view, node)
    )


def mounted_volumes(view: View, node: Node) -> Iterator[tuple[str, Task]]:
    """Yield the names of the local volumes that tasks of a node have or will have, each with its task."""
    for task in view.find(Task, BY_NODE, node.id):
        revision = view.get(Revision, task.revision_id)
        if revision is not None and TaskState.ASSIGNED <= task.status.state < TaskState.COMPLETE:
            for mount in local_mounts(revision.spec):
                yield volume_name(mount, revision.spec, task, node), task
