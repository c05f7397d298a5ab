"""Keeps the records of former standbys and of nodes' trash, and pins what must survive (`SpareCopy`).

`covey.derived.copy_ranking` has the rule for pins.
"""

import re
from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from covey import limits
from covey.derived.known_copies import (
    BACKUP_KINDS,
    PINNED_FOR_GOOD,
    KnownCopies,
    directory_mark,
    is_out_of_reach,
    is_up,
)
from covey.model.assignments import ReportedTrash, TrashReport
from covey.model.chosen_backups import series_with
from covey.model.objects import BackupSeries, Binding, SpareCopy, Volume, VolumeMark, location_id
from covey.model.standbys import is_complete
from covey.model.states import VolumeFault, VolumeState
from covey.model.volume_history import branch_of
from covey.model.volume_states import has_directory
from covey.model.volumes import is_volume_name
from covey.trash.entries import RESTORE_CAUSES, UNSENT_CAUSE, entry_id
from manager.store.draft import Draft
from manager.store.view import BY_BOUND, BY_NODE, BY_PLACE, BY_REPLACED, BY_STATE, BY_VOLUME, View

from . import records
from .upgrade import is_migrated

_ENTRY_ID = re.compile("[0-9a-f]{12}")


def is_named(view: View, volume: Volume) -> bool:
    """Tell whether a copy or a series still needs the record of a volume."""
    spares = view.find(SpareCopy, BY_VOLUME, volume.name)
    if any(volume.id in (each.volume_id, each.source_id, each.pinned_for) for each in spares):
        return True
    # A recovery whose dump is not loaded yet is taken up again by what the volume has left on the lost node.
    origin = view.get(Volume, volume.origin)
    return bool(origin and origin.awaits_dump) or bool(series_with(view.all(BackupSeries), volume.id))


# --- former standbys ---


def set_aside(draft: Draft, volume: Volume) -> None:
    """Record the standby of a volume, which ends or gets another node."""
    if (standby := volume.standby) is not None and is_complete(volume):
        id = entry_id(f"{volume.id} {standby.node_id} {volume.meta.version}")
        spare = SpareCopy(location_id(standby.node_id, id), name=volume.name, node_id=standby.node_id)
        spare = replace(spare, entry_id=id, files_ns=standby.equal_at_ns, mark=standby.mark, is_standby=True)
        is_replaced = standby.mark is None and standby.equal_at_ns < standby.replaced_ns
        draft.put(replace(spare, volume_id=volume.id, source_id=volume.id, is_removed=is_replaced))


def end_standby(draft: Draft, volume: Volume) -> Volume:
    """End the standby of a volume, and see to it that no former one is taken up again. Returns it as stored."""
    now = draft.get(Volume, volume.id) or volume
    if now.standby is not None:
        set_aside(draft, now)
        now = records.amend(draft, replace(now, standby=None))
    for spare in (e for e in draft.find(SpareCopy, BY_VOLUME, volume.name) if e.source_id == volume.id):
        draft.put(replace(spare, source_id=""))
    return now


def former_standbys(view: View) -> list[SpareCopy]:
    """List those that are not in the trash yet, the newest first."""
    return sorted((each for each in view.all(SpareCopy) if each.is_standby), key=lambda each: -each.files_ns)


def intact_standbys(view: View) -> list[SpareCopy]:
    """List those that their nodes certainly still hold as standbys, the newest first."""
    return [each for each in former_standbys(view) if not each.is_leaving]


def awaits_successor(view: View, spare: SpareCopy) -> bool:
    """Tell whether a former standby has to stay on its node, because the next one is not complete.

    If that is to be on the same node, it goes to the trash.
    """
    source = view.get(Volume, spare.source_id)
    if source is None or source.standby is None:
        return False
    return not (is_complete(source) or source.standby.node_id == spare.node_id or spare.is_leaving)


def is_outdated(view: View, spare: SpareCopy) -> bool:
    """Tell whether both the source of a former standby and its successor have all its writes, and can be reached."""
    source = view.get(Volume, spare.source_id)
    if source is None or source.standby is None or spare.pinned_for:
        return False
    is_near = is_up(view, source.standby.node_id) and not is_out_of_reach(view, source)
    if (mark := source.standby.mark) and spare.mark:
        return is_near and branch_of(mark) == branch_of(spare.mark) and mark.stamp >= spare.mark.stamp
    return is_near and source.standby.equal_at_ns >= spare.files_ns


# --- pins ---


def keep_survivors(draft: Draft, volume: Volume) -> None:
    """Pin the best that is left of a lost volume whose record is about to go. Only the user ends these pins."""
    end_standby(draft, volume)
    update_pins(draft, [volume.name])


def update_pins(draft: Draft, names: Iterable[str] | None = None) -> None:
    """Give each copy of these names, or of all, that is in a trash or on its way there the pin that it needs."""
    leaving = (each for each in draft.find(Volume, BY_STATE, VolumeState.OLD) if is_migrated(draft))
    olds = {e.id: e for e in leaving if e.retirement and not e.retirement.is_permanent}
    spares = {e.id: e for e in draft.all(SpareCopy) if e.pinned_for or not (e.is_removed or e.is_permanent)}
    known = KnownCopies(draft)
    if names is None:
        names = {each.name for each in olds.values()} | {each.name for each in spares.values()}
    for copy in [each for name in sorted(names) for each in known.of_volume(name)]:
        if (spare := spares.get(copy.id)) is not None:
            draft.put(replace(spare, pinned_for=known.pin_of(copy, spare.pinned_for)))
        elif (old := olds.get(copy.id)) is not None and old.retirement is not None:
            pin = known.pin_of(copy, old.retirement.pinned_for)
            records.amend(draft, replace(old, retirement=replace(old.retirement, pinned_for=pin)))


# --- what nodes report ---


def record_trash(draft: Draft, node_id: str, report: TrashReport, now_ns: int) -> Iterator[int]:
    """Update the records of a node's trash, and yield 1 for each that has changed."""
    # Ids and names become parts of commands that people are told to type.
    valid = (each for each in report.entries if _ENTRY_ID.fullmatch(each.id) and is_volume_name(each.name))
    entries = dict(list({each.id: each for each in valid}.items())[: limits.trash_reported_max])
    for spare in draft.find(SpareCopy, BY_NODE, node_id):
        if spare.entry_id not in entries and not spare.is_standby:
            draft.delete(SpareCopy, spare.id)
            yield 1
    for entry in entries.values():
        known = draft.get(SpareCopy, location_id(node_id, entry.id))
        spare = known if known and not known.is_standby else _first_seen(draft, node_id, entry, known, now_ns)
        if spare.is_permanent and not entry.is_permanent:  # `covey volume rm` has let it expire
            spare = replace(spare, is_removed=True, pinned_for="")
        if (spare := replace(spare, is_pinned=entry.is_pinned, is_permanent=entry.is_permanent)) != known:
            draft.put(spare)
            yield 1


def _first_seen(
    draft: Draft, node_id: str, entry: ReportedTrash, known: SpareCopy | None, now_ns: int
) -> SpareCopy:
    """Describe a new entry. The managers pin or date what they put there; the rest is the user's doing."""
    was = draft.base.get(Volume, entry.volume_id) or Volume()
    mark = _mark_of(entry, was) if is_migrated(draft) else None
    if known is None:
        pin = was.retirement.pinned_for if was.retirement else ""
        if entry.is_pinned and not pin:  # the store may lack the reason, as after a restore of the cluster
            lost = (e for e in KnownCopies(draft).current(entry.name) if is_out_of_reach(draft, e))
            pin = mark.id if mark else next((each.id for each in lost), PINNED_FOR_GOOD)
        is_left = entry.is_permanent and entry.cause not in RESTORE_CAUSES
        is_kept = entry.files_ns or is_left or entry.is_pinned or entry.cause == UNSENT_CAUSE
        is_rejected = was.retirement is not None and was.fault is VolumeFault.GONE_BACK
        known = SpareCopy(location_id(node_id, entry.id), name=entry.name, node_id=node_id, entry_id=entry.id)
        known = replace(known, is_removed=is_rejected or not is_kept, pinned_for=pin)
        known = replace(known, volume_id=entry.volume_id if is_migrated(draft) else "")
    files_ns, removed_ns = (max(0, min(ns, now_ns or ns)) for ns in (entry.files_ns, entry.removed_ns))
    known = replace(known, mark=mark or known.mark, files_ns=files_ns, removed_ns=removed_ns)
    return replace(known, is_standby=False, is_leaving=False)


def _mark_of(entry: ReportedTrash, was: Volume) -> VolumeMark | None:
    """Say how far the files of an entry go. They were the directory of the volume `was`, if that has an id."""
    is_own = entry.mark and (was.files is None or branch_of(was.files) == branch_of(entry.mark))
    if is_own and entry.mark and entry.mark.id:
        return entry.mark if entry.mark.stamp else None
    return directory_mark(was) if was.state is VolumeState.OLD else None


def note_ended_entries(draft: Draft, node_id: str) -> None:
    """Follow up the pinned entries that were restored or removed. Call it after the volumes of a report."""
    for was in draft.base.find(SpareCopy, BY_NODE, node_id):
        now = draft.get(SpareCopy, was.id)
        if now is None and was.pinned_for:
            _date_restored(draft, was)
        left = draft.get(Volume, was.volume_id) if was.is_permanent else None
        if left is None or left.home != node_id or has_directory(left):
            continue
        # An entry also goes with its disk, so then its files count as removed only if there is no other copy.
        if not (is_named(draft, left) if now is None else now.is_permanent):
            for binding in draft.find(Binding, BY_REPLACED, left.id):
                draft.put(replace(binding, replaced_id=""))


def _date_restored(draft: Draft, entry: SpareCopy) -> None:
    """Give the moment of an entry to the directory that it has become, until somebody chooses that."""
    for each in draft.find(Volume, BY_PLACE, (entry.node_id, entry.name)):
        is_later = not 0 < each.meta.created_at_ns < entry.removed_ns
        if is_later and has_directory(each) and not (each.left_ns or draft.find(Binding, BY_BOUND, each.id)):
            records.amend(draft, replace(each, left_ns=entry.files_ns))


def note_removed(draft: Draft, volume: Volume) -> None:
    """Record that a user has removed a volume. What else there is of its data stays listed, and may expire."""
    end_standby(draft, volume)
    has_series = any(volume.name in (each.source.volume, *each.volumes) for each in draft.all(BackupSeries))
    if not has_series and all(each.is_removed for each in draft.find(SpareCopy, BY_VOLUME, volume.name)):
        return  # a prune may remove thousands
    known = KnownCopies(draft)
    is_current = volume.is_written and any(each.id == volume.id for each in known.current(volume.name))
    for each in (each for each in known.beside(volume) if is_current or each.owner_id == volume.id):
        if each.kind in BACKUP_KINDS and (series := draft.get(BackupSeries, each.id)) is not None:
            draft.put(replace(series, is_removed=True))
        elif (spare := draft.get(SpareCopy, each.id)) is not None and not spare.pinned_for:
            draft.put(replace(spare, is_removed=True))


def note_new_files(draft: Draft, volume: Volume) -> Volume:
    """Record that a user has replaced the files of a volume. The caller stores the fork.

    Pass the volume as it was with its earlier files. Returns it as it is stored now.
    """
    now = draft.get(Volume, volume.id) or volume
    if is_out_of_reach(draft, volume) and volume.state is not VolumeState.OLD:
        now = end_standby(draft, volume)
    for binding in () if now.operation or volume.fault else draft.find(Binding, BY_BOUND, volume.id):
        draft.put(replace(binding, replaced_id=""))
    for series in series_with(draft.all(BackupSeries), volume.id):
        draft.put(replace(series, chosen_at_ns=0, chosen_id=""))
    return now


def forget_node(draft: Draft, node_id: str) -> None:
    """Delete the records of a node that is removed."""
    for spare in draft.find(SpareCopy, BY_NODE, node_id):
        draft.delete(SpareCopy, spare.id)
