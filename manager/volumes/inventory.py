"""Records what agents report of volumes: which ones a node has, and that a task has used one.

A report of volumes may have been made before a task started, and still arrive after that task's status. So a report
does not clear `used` unless the node has seen the files vanish (`emptied_ns`). And a used volume that is missing from a
report only counts as removed if an earlier report listed it.

A report may also be older than a move or a restore. So these wait until their own result is reported.
"""

import sys
from collections.abc import Collection, Iterable, Iterator, Mapping
from itertools import chain

from covey.model.assignments import ReportedVolume, TrashReport
from covey.model.objects import Node, Revision, Service, Task, VolumeLocation, location_id
from covey.model.services.timeline import Stage
from covey.model.states import NodeState, TaskState
from covey.model.updates.stable_revision import current_revision
from covey.model.volume_doubts import is_gone
from covey.model.volumes import claimed_folders, is_folder, local_mounts, volume_name
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import BY_NODE, BY_VOLUME, View

from . import copies, spares
from .awaited_backups import note_returned
from .cluster_restore import compare_report, mark_gone, note_heard
from .lost_data import note_chosen, note_node_returned
from .rejoined_hosts import earlier_records, was_old_copy
from .rewinds import note_rewound_copy
from .standby_records import has_standby


def write_inventory(
    draft: Draft,
    node_id: str,
    volumes: Iterable[ReportedVolume],
    unreadable: Collection[str] = (),
    *,
    truncated: bool = False,
    trash: TrashReport | None = None,
    most: int = sys.maxsize,
    now_ns: int = 0,
) -> int:
    """Update the locations of a node from its report of all its volumes. `VolumeReport` explains the arguments.

    Returns how many locations were written. It stops early once it has written `most` or more; another call with the
    same report does the rest.
    """
    node = draft.get(Node, node_id)
    if node is None:
        return 0
    written = 0
    for count in chain(
        () if trash is None else spares.record_trash(draft, node_id, trash, now_ns),
        _write_changes(draft, node, {v.name: v for v in volumes}, set(unreadable), truncated, trash, now_ns),
    ):
        written += count
        if written >= most:
            break
    spares.note_restored_entries(draft, node_id)
    return written


def _write_changes(
    draft: Draft,
    node: Node,
    reported: Mapping[str, ReportedVolume],
    unreadable: set[str],
    truncated: bool,
    trash: TrashReport | None,
    now_ns: int,
) -> Iterator[int]:
    """Write one volume after the other, and yield how many locations each has changed."""
    if get_cluster(draft).epoch > 1:
        yield from compare_report(draft, node, reported, {name for name, _ in mounted_volumes(draft, node)})
        filled = unreadable.union(
            name for name, each in reported.items() if (each.used or each.shared) and not each.lost
        )
        note_returned(draft, node.id, filled)
        if not truncated:
            yield from mark_gone(draft, node, filled)
    known = {each.name: each for each in draft.find(VolumeLocation, BY_NODE, node.id)}
    note_node_returned(draft, node.id, known.values())
    gone = [each for each in known.values() if each.name not in reported and each.name not in unreadable]
    expected = {name for name, _ in mounted_volumes(draft, node)} if gone else set[str]()
    # Delete before adding, so that a node never has many more locations than a report has volumes.
    for location in gone:
        if is_folder(location.name) and location.claims:
            continue  # agents do not report folders
        if truncated and (
            location.claims or location.superseded or location.move or location.unfinished_restore
        ):
            continue  # the report may have left it out, and these marks must not be lost
        if is_gone(location) or ((location.used or location.unfinished_restore) and not location.reported):
            continue  # it stays until the doubt is settled, or the report may be older than the volume
        if location.used and not (location.move or truncated):
            note_rewound_copy(draft, location)
        if not truncated and _note_end(draft, location, trash):
            spares.note_gone_back(draft, copies.missed(location))
            yield 1
        elif location.name not in expected and not location.move:
            copies.delete(draft, location)
            yield 1 + _note_restore(draft, location.name, was_on=node.id, now_on="")
        elif location.reported:
            draft.put(copies.unreported(location, now_ns))
            yield 1
    for name, volume in reported.items():
        if name not in known or not _agrees(known[name], volume):
            yield _write_volume(draft, copies.get_or_new(draft, node.id, name), volume, trash, now_ns)
    note_heard(draft, node.id)


def _note_end(draft: Draft, copy: VolumeLocation, trash: TrashReport | None) -> bool:
    """Take note that the files of a copy are no longer on its node. Returns whether that has gone back in time.

    It has if they had a standby, and nobody has removed them: the node has an old disk, from before their creation.
    """
    if copy.move or not (copy.used and copy.reported) or copy not in spares.current_copies(draft, copy.name):
        return False
    if copy.lost or copy.gone_back:
        spares.keep_survivors(draft, copy)
    elif spares.was_removed(copy, trash):
        spares.note_removed(draft, copy)
    elif has_standby(draft, copy) or any(e.source_id == copy.id for e in spares.former_standbys(draft)):
        return True
    else:
        spares.keep_survivors(draft, copy)
    return False


def _agrees(known: VolumeLocation, volume: ReportedVolume) -> bool:
    """Tell whether the report of a volume changes nothing in its stored location."""
    same = (known.shared, known.restored_ns, known.lost) == (volume.shared, volume.restored_ns, volume.lost)
    same = same and (known.copied_from, known.created_ns) == (volume.copied_from, volume.created_ns)
    return known.reported and same and known.used >= volume.used and not copies.was_emptied(known, volume)


def _write_volume(
    draft: Draft, known: VolumeLocation, volume: ReportedVolume, trash: TrashReport | None, now_ns: int
) -> int:
    """Store the report of one volume, and return how many locations were written."""
    is_replaced = copies.was_restored(known, volume) or copies.was_emptied(known, volume)
    if is_replaced and (known.lost or known.gone_back) and not (known.superseded or known.move):
        spares.keep_survivors(draft, known)
    elif (
        known.created_ns not in (0, volume.created_ns)
        and trash is not None
        and not (is_replaced or known.lost)
    ):
        if _note_end(draft, known, trash):
            known = copies.found_gone_back(known)
        elif known.reported and spares.was_removed(known, trash) and not known.move:
            known = copies.with_lineage(known, "")
    if is_replaced:
        spares.note_new_files(draft, known, now_ns)
    location = copies.reported(known, volume)
    if (
        volume.used
        and not (known.reported or known.claims or volume.shared)
        and was_old_copy(draft, location)
    ):
        location = copies.superseded(location)
    draft.put(location)
    if ((is_replaced and known.used) or known.lost) and not (volume.lost or known.move):
        note_rewound_copy(draft, location)
    if copies.was_restored(known, volume) and not location.unfinished_restore:
        note_chosen(draft, location)
    if not location.claims and all(
        copies.was_restored(each, volume) for each in (known, *earlier_records(draft, location))
    ):
        return 1 + _note_restore(draft, volume.name, was_on="", now_on=known.node_id)
    return 1


def _note_restore(draft: Draft, name: str, *, was_on: str, now_on: str) -> int:
    """Update `restored_on` of a volume's other copies, and return how many were written.

    Pass `now_on` when a backup was restored on that node, or `was_on` when the copy on that node was deleted. A copy
    that is in use does not get `restored_on`: its next write makes it newer than the backup.
    """
    found = draft.find(VolumeLocation, BY_VOLUME, name)
    if was_on:
        others = [each for each in found if each.restored_on == was_on]
    else:
        others = [each for each in found if each.node_id != now_on and not _is_in_use(draft, each)]
        if any(
            each.claims for each in others
        ):  # the backup is of that copy, not of one that slots left for it
            others = [each for each in others if each.claims or each.restored_on or not each.left_by]
    for other in others:
        draft.put(copies.with_restored_on(other, now_on))
    return len(others)


def may_have_run(task: Task) -> bool:
    """Tell whether the container of a task has started, or nobody can tell any more."""
    state = task.status.state
    if state is TaskState.SHUTDOWN:
        return task.status.exit_code is not None or Stage.RELEASED in task.timeline.reached_ms
    return state >= TaskState.STARTING and state is not TaskState.REJECTED


def note_start(draft: Draft, task: Task) -> None:
    """Mark the volumes and claimed folders to which a task writes as used, now that it has started."""
    revision = draft.get(Revision, task.revision_id)
    if revision is None or not revision.spec.task.container.mounts:
        return
    node, service = draft.get(Node, task.node_id), draft.get(Service, task.service_id)
    current = revision if service is None else current_revision(draft, service)
    for mount in (*local_mounts(revision.spec), *claimed_folders(revision.spec, current.spec)):
        if node is not None and not mount.read_only:
            id = location_id(node.id, volume_name(mount, revision.spec, task, node))
            if (location := draft.get(VolumeLocation, id)) is not None:
                draft.put(copies.written(location))


def _is_in_use(view: View, location: VolumeLocation) -> bool:
    """Tell whether a task that is meant to run mounts a copy, on a node that is not down."""
    node = view.get(Node, location.node_id)
    if node is None or node.status.state is NodeState.DOWN or location.lost:
        return False
    return any(
        name == location.name and task.desired_state.wants_up for name, task in mounted_volumes(view, node)
    )


def lost_volumes(view: View, task: Task) -> list[VolumeLocation]:
    """List the volumes of a task whose files have vanished from its node."""
    revision, node = view.get(Revision, task.revision_id), view.get(Node, task.node_id)
    if revision is None or node is None:
        return []
    names = (volume_name(mount, revision.spec, task, node) for mount in local_mounts(revision.spec))
    copies = (view.get(VolumeLocation, location_id(node.id, name)) for name in names)
    return [each for each in copies if each is not None and each.lost]


def mounted_volumes(view: View, node: Node) -> Iterator[tuple[str, Task]]:
    """Yield the names of the local volumes that tasks of a node have or will have, each with its task."""
    for task in view.find(Task, BY_NODE, node.id):
        revision = view.get(Revision, task.revision_id)
        if revision is not None and TaskState.ASSIGNED <= task.status.state < TaskState.COMPLETE:
            for mount in local_mounts(revision.spec):
                yield volume_name(mount, revision.spec, task, node), task
