"""Records what nodes report of their volumes. A report never changes a binding or a home.

A report may be older than the record that it is compared with: the volume may have been moved there since, or its standby
may have shown a higher stamp. So a volume only gets a fault from a verdict on its present id, generation and stamp. An
agent of the last release has no verdicts, but neither do volumes move to it.
"""

import re
import sys
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import chain

from msgspec.structs import replace

from covey.derived.bindings import counts_as_written, written_mounts
from covey.feature_level import FEATURE_LEVEL
from covey.model.assignments import ReportedVolume, VolumeReport
from covey.model.binding_owners import is_of_node
from covey.model.chosen_backups import series_with
from covey.model.names import node_name
from covey.model.objects import (
    BackupSeries,
    Binding,
    Fork,
    MountInspection,
    Node,
    Revision,
    Task,
    Volume,
    VolumeMark,
)
from covey.model.services.timeline import may_have_run
from covey.model.states import NodeState, VolumeFault
from covey.model.volume_history import branch_of
from covey.model.volume_marks import fault_of, mark_of, owner_of
from covey.model.volume_states import BUSY, IN_DOUBT, MISSING, NEW, OLD, READY, has_directory, is_told
from covey.model.volumes import is_folder, volume_name
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import BY_BOUND, BY_NODE, BY_REPLACED, BY_STATE, BY_TARGET

from . import doubts, records, spares
from .rewinds import note_rewound
from .standby_records import drop_standbys_on
from .upgrade import is_migrated

_ID = re.compile("[0-9a-z]{1,64}")  # it becomes part of the names of backups


def write_report(
    draft: Draft, node_id: str, report: VolumeReport, *, now_ns: int = 0, most: int = sys.maxsize
) -> int:
    """Update the volumes of a node from its report, and return how many records were written.

    It stops early once it has written `most` or more; another call with the same report does the rest.
    """
    node = draft.get(Node, node_id)
    if node is None or not is_migrated(draft):
        return 0
    trash = () if report.trash is None else spares.record_trash(draft, node_id, report.trash, now_ns)
    written = 0
    for count in chain(trash, _Report(draft, node, report, now_ns).write()):
        written += count
        if written >= most:
            break
    return written


class _Report:
    """One report of one node."""

    def __init__(self, draft: Draft, node: Node, report: VolumeReport, now_ns: int) -> None:
        self._draft, self._node, self._report, self._now_ns = draft, node, report, now_ns
        self._directories = {each.name: each for each in report.volumes}
        self._verdicts = {each.told for each in report.faults}
        self._removed, self._retired = set(report.removed_ids), set(report.retired_ids)
        self._unreadable = set(report.unreadable)
        self._is_old_agent = not report.is_compared and node.description.feature_level < FEATURE_LEVEL
        self._is_unheard = node.id in get_cluster(draft).unheard_nodes

    def write(self) -> Iterator[int]:
        """Write one name after the other, and yield how many records each has changed."""
        draft, known = self._draft, defaultdict[str, list[Volume]](list)
        for each in draft.find(Volume, BY_NODE, self._node.id):
            if not is_folder(each.name) and each.name not in self._unreadable:
                known[each.name].append(each)
        targets = {each.name for each in draft.find(Volume, BY_TARGET, self._node.id)}
        # Known names come first, so that a node never has many more records than a report has volumes.
        for name in dict.fromkeys((*known, *self._directories)):
            directory = self._directories.get(name)
            if directory is not None or not self._report.truncated:
                yield from self._write_name(known.get(name, ()), directory, is_target=name in targets)
        spares.note_ended_entries(draft, self._node.id)
        yield from _forget_unneeded(draft, self._node.id)
        if self._node.awaits_volumes:
            draft.put(replace(self._node, awaits_volumes=False))
        if self._report.is_compared or self._is_old_agent:
            doubts.note_heard(draft, self._node.id)
        yield from doubts.settle(draft)

    def _write_name(
        self, volumes: Sequence[Volume], directory: ReportedVolume | None, *, is_target: bool
    ) -> Iterator[int]:
        told = [
            e for e in volumes if is_told(e) or (directory and directory.mark and directory.mark.id == e.id)
        ]
        owner = directory and owner_of(told, directory)
        for volume in volumes:
            self._update(volume, directory, is_owner=volume is owner)
            yield self._draft.get(Volume, volume.id) != volume
        left = filter(None, (self._draft.get(Volume, each.id) for each in volumes))
        is_known = any(
            e.state is not OLD or e.retirement is not None or (owner and e.id == owner.id) for e in left
        )
        if directory is not None and not (is_known or is_target):
            self._find(directory)
            yield 1

    def _update(self, volume: Volume, directory: ReportedVolume | None, *, is_owner: bool) -> None:
        draft = self._draft
        fault = fault_of(volume, directory) if is_owner or directory is None else VolumeFault.REPLACED
        if volume.id in self._removed or (fault and not is_owner and self._old_agent_has_removed(volume)):
            _remove(draft, volume)
        elif volume.retirement is not None and volume.id in self._retired:
            records.amend(draft, replace(volume, retirement=None, fault=VolumeFault.VANISHED, is_marked=True))
        elif not fault:
            if directory is not None and not (self._is_old_agent and volume.is_marked):
                self._accept(volume, directory)
        elif mark_of(volume) in self._verdicts or self._is_old_agent:
            volume = records.amend(draft, _with_fault(volume, fault, directory))
            if not is_owner and volume.state not in (OLD, BUSY) and not _is_bound(draft, volume):
                records.supersede(draft, volume, None)

    def _old_agent_has_removed(self, volume: Volume) -> bool:
        trash = self._report.trash
        if not self._is_old_agent or trash is None or volume.state is NEW or not is_told(volume):
            return False
        entries = ((each.name, each.created_ns) for each in trash.entries)
        return volume.name in trash.removed or (volume.name, volume.created_ns) in entries

    def _accept(self, volume: Volume, directory: ReportedVolume) -> None:
        """Store what the directory of a volume says. A higher generation means that a person has restored other files."""
        draft, after = self._draft, _described(volume, directory)
        if after.generation > volume.generation and volume.state not in (BUSY, OLD) and not self._is_unheard:
            after = replace(after, standby=spares.note_new_files(draft, volume).standby, is_written=True)
            if volume.is_written:
                note_rewound(draft, volume)
        if after.generation > volume.generation:
            operation = after.operation and replace(after.operation, undo=None)
            after = replace(after, awaits_dump=False, operation=operation)
            is_chosen = not (volume.fault or volume.state is OLD or self._is_unheard)
            after = records.forked(after, volume, Fork(parent=directory.source, discards=is_chosen))
        if volume.state is NEW and volume.forks and (source := directory.source):
            # An empty start has come to a node on which a person had just restored files.
            after = records.forked(after, volume, Fork(parent=source))
            for binding in draft.find(Binding, BY_REPLACED, source.id):
                draft.put(replace(binding, replaced_id="") if binding.volume_id == volume.id else binding)
        if after.operation is not None and after.operation.before in (NEW, MISSING):
            after = replace(after, operation=replace(after.operation, before=READY))
        if volume.state in (NEW, MISSING):
            records.confirm(draft, after)
        elif self._is_unheard and volume.state is OLD and after.stamp > volume.stamp and after.is_written:
            records.doubt(draft, after)  # it may have been used again since the backup
        elif after != volume:
            records.amend(draft, after)

    def _find(self, directory: ReportedVolume) -> None:
        draft, node = self._draft, self._node
        origin = directory.mark.id if directory.mark and _ID.fullmatch(directory.mark.id) else ""
        is_taken = draft.get(Volume, origin) is not None
        id = (
            origin
            if origin and not is_taken
            else records.unused_id(draft, node.id, directory.name, self._now_ns)
        )
        volume = Volume(id, name=directory.name, home=node.id, home_name=node_name(node), origin=origin)
        volume = _described(volume, directory)
        is_in_doubt = self._is_unheard and volume.is_written and not volume.is_remote
        state = IN_DOUBT if is_in_doubt else OLD if is_taken else READY
        fault = VolumeFault.VANISHED if directory.lost else VolumeFault.NONE
        records.find(draft, replace(volume, state=state, fault=fault))


def _described(volume: Volume, directory: ReportedVolume) -> Volume:
    """Return a volume with the facts of its directory. Generations count from the moment that this has the id."""
    mark = directory.mark or VolumeMark()
    is_marked = mark.id == volume.id
    return replace(
        volume,
        fault=VolumeFault.NONE,
        generation=max(volume.generation, mark.generation if is_marked or not volume.meta.version else 0),
        stamp=max(volume.stamp, mark.stamp),
        is_marked=is_marked,
        created_ns=directory.created_ns,
        is_written=volume.is_written or (directory.used if directory.mark is None else directory.is_written),
        is_remote=directory.shared,
        stack=volume.stack or directory.stack,
        copied_from=directory.copied_from,
        files=_files_of(volume, directory),
        was_in_use=volume.was_in_use and volume.state is OLD,
    )


def _with_fault(volume: Volume, fault: VolumeFault, directory: ReportedVolume | None) -> Volume:
    """Return a volume with a fault. If it has gone back in time, its mark places the older files among its copies."""
    if volume.state is OLD or not volume.is_marked:
        return replace(volume, fault=fault)
    mark = directory.mark if directory and fault is VolumeFault.GONE_BACK else None
    return replace(volume, fault=fault, files=mark)


def _files_of(volume: Volume, directory: ReportedVolume) -> VolumeMark | None:
    """Say of which other volume a directory is a copy. A restore into it raises a generation that no volume has had."""
    mark, known = directory.mark or VolumeMark(), volume.files
    if not volume.meta.version:
        return None if mark.id == volume.id else mark if mark.id else directory.source
    if volume.fault is VolumeFault.GONE_BACK and volume.state is not OLD:
        return None
    if known is None or mark.id in ("", volume.id):
        return known
    return mark if branch_of(mark) == branch_of(known) else directory.source


def _remove(draft: Draft, volume: Volume) -> None:
    """A user has removed a volume. If its files were lost before, what survives of them is still kept."""
    if volume.state is not OLD and volume.is_written:
        (spares.keep_survivors if volume.fault else spares.note_removed)(draft, volume)
        note_rewound(draft, volume)
    records.remove(draft, volume)


def _is_bound(draft: Draft, volume: Volume) -> bool:
    return bool(draft.find(Binding, BY_BOUND, volume.id))


def _forget_unneeded(draft: Draft, node_id: str) -> Iterator[int]:
    """Delete the old volumes without a directory that nothing names any more: those of a node, and of removed nodes."""
    for volume in draft.find(Volume, BY_STATE, OLD):
        is_gone = volume.fault is VolumeFault.NODE_REMOVED or (volume.home == node_id and not is_told(volume))
        if is_gone and not (draft.find(Binding, BY_REPLACED, volume.id) or spares.is_named(draft, volume)):
            records.remove(draft, volume)
            yield 1


def note_status(draft: Draft, before: Task, after: Task) -> None:
    """Store what the new status of a task says of its volumes and folders: that it has written to them, or may have."""
    status, earlier = after.status, before.status
    has_ended = status.state.terminal and not earlier.state.terminal
    is_news = has_ended or (status.inspection, status.database) != (earlier.inspection, earlier.database)
    revision = draft.get(Revision, after.revision_id) if is_news and may_have_run(after) else None
    if revision is None or not revision.spec.task.container.mounts or not is_migrated(draft):
        return
    node, seen = draft.get(Node, after.node_id) or Node(), status.inspection or MountInspection()
    has_scanned = status.inspection is not None and node.description.feature_level >= FEATURE_LEVEL
    mounts = (each for each in revision.spec.task.container.mounts if each.source and not each.read_only)
    for name in dict.fromkeys(volume_name(each, revision.spec, after, node) for each in mounts):
        volume = records.at_place(draft, node.id, name)
        if volume is None or (after.volume_ids and volume.id not in after.volume_ids):
            continue
        targets = {each.target for each in written_mounts(revision.spec, after, node, name)}
        changed = (
            targets.difference(seen.unwritten_targets, seen.file_targets) if has_scanned or has_ended else ()
        )
        is_written = volume.is_written or bool(changed) or not targets.isdisjoint(seen.database_targets)
        is_remote = volume.is_remote or (is_folder(name) and not targets.isdisjoint(seen.shared_targets))
        records.amend(draft, replace(volume, is_written=is_written, is_remote=is_remote))


def node_silent(draft: Draft, node: Node) -> None:
    """Store which volumes the tasks of a node that has gone down may have written to. The tasks may not stay."""
    tasks = draft.find(Task, BY_NODE, node.id)
    everything = [
        each.id for each in draft.find(Volume, BY_NODE, node.id)
    ]  # for tasks from before the migration
    running = (each for each in tasks if may_have_run(each) and not each.status.state.terminal)
    mounted = {id for each in running for id in each.volume_ids or everything}
    for volume in draft.find(Volume, BY_NODE, node.id) if is_migrated(draft) else ():
        if not volume.is_written and volume.state is not OLD and counts_as_written(draft, volume, tasks):
            volume = records.amend(draft, replace(volume, is_written=True))
        if volume.id in mounted and volume.is_marked and volume.state is not OLD:
            records.amend(draft, replace(volume, was_in_use=True))


def node_removed(draft: Draft, node: Node) -> list[Volume]:
    """Record that a node is being removed, and return its volumes that may have data, as they were.

    Bound volumes stay, so their tasks wait for a restore or an empty start.
    """
    doubts.note_heard(draft, node.id)
    spares.forget_node(draft, node.id)
    # If it is still up, it will never report the last writes of its tasks.
    draft.put(replace(node, status=replace(node.status, state=NodeState.DOWN)))
    node_silent(draft, node)
    written = (each for each in draft.find(Volume, BY_NODE, node.id) if each.is_written)
    with_data = [e for e in written if has_directory(e) and not e.is_remote and e.state is not OLD]
    if is_migrated(draft):
        _lose_volumes(draft, node)
    return with_data


def _lose_volumes(draft: Draft, node: Node) -> None:
    drop_standbys_on(draft, node.id)
    for volume in draft.find(Volume, BY_NODE, node.id):
        # In a recovered cluster, a global service waits for the backups of the nodes that it had.
        is_awaited = volume.state is IN_DOUBT and series_with(draft.all(BackupSeries), volume.id)
        for binding in () if is_awaited else filter(is_of_node, draft.find(Binding, BY_BOUND, volume.id)):
            records.unbind(draft, binding)
        lost = records.amend(draft, replace(volume, fault=VolumeFault.NODE_REMOVED, retirement=None))
        if lost.state not in (OLD, BUSY) and not _is_bound(draft, lost):
            records.supersede(draft, lost, None)
    sum(_forget_unneeded(draft, node.id))
    doubts.settle_all(draft)
