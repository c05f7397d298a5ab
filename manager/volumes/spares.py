"""Keeps the records of former standbys and of nodes' trash, and pins what must survive (`SpareCopy`).

A pin names a volume that is out of reach. It ends when that is back, or while it is missing and a better copy can be
reached. Once the volume has gone on from something older, only the user ends it, by restoring or deleting the entry.
"""

import re
from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from covey import limits
from covey.derived.known_copies import (
    BACKUP_KINDS,
    PINNED_FOR_GOOD,
    CopyKind,
    KnownCopies,
    has_replaced_files,
    is_back,
    is_out_of_reach,
    is_up,
)
from covey.model.assignments import ReportedTrash, TrashReport
from covey.model.backups import Backup
from covey.model.chosen_backups import series_with
from covey.model.objects import BackupSeries, Binding, SpareCopy, Volume, location_id
from covey.model.standbys import is_complete
from covey.model.states import VolumeFault, VolumeState
from covey.model.volume_states import has_directory
from covey.model.volumes import is_volume_name
from covey.trash.entries import UNSENT_CAUSE, entry_id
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


def set_aside(draft: Draft, volume: Volume, equal_at_ns: int = 0) -> None:
    """Record the standby of a volume, which ends or gets another node. `equal_at_ns` may be more exact than its own."""
    if (standby := volume.standby) is not None and is_complete(volume):
        id = entry_id(f"{volume.id} {standby.node_id} {volume.meta.version}")
        files_ns = equal_at_ns or standby.equal_at_ns
        spare = SpareCopy(location_id(standby.node_id, id), name=volume.name, node_id=standby.node_id)
        spare = replace(spare, entry_id=id, files_ns=files_ns, volume_id=volume.id, source_id=volume.id)
        draft.put(replace(spare, is_standby=True, is_removed=has_replaced_files(draft, volume, files_ns)))


def _end_standby(draft: Draft, volume: Volume) -> Volume:
    """End the standby of a volume, and see to it that no former one is taken up again."""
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
    return is_near and source.standby.equal_at_ns >= spare.files_ns


# --- pins ---


def keep_survivors(draft: Draft, volume: Volume) -> Volume:
    """Keep the best that is left of a volume whose files are about to be given up, although nobody has removed them.

    Returns the volume as it is stored now.
    """
    now = _end_standby(draft, volume)
    pin_survivors(draft, volume)
    return now


def pin_survivors(draft: Draft, volume: Volume, *, is_final: bool = False) -> None:
    """Pin what may be the best surviving copy of a volume that is out of reach, and release what is not.

    `is_final`: the volume goes on from other files, so its return ends no pin.
    """
    leaving = [e for e in draft.find(Volume, BY_VOLUME, volume.name) if e.retirement and is_migrated(draft)]
    if not leaving and all(each.is_removed for each in draft.find(SpareCopy, BY_VOLUME, volume.name)):
        return  # the list reads all volumes
    known = KnownCopies(draft).beside(volume)
    # The files that a user has just chosen in its place count with the moment that they had before.
    before = (each for each in KnownCopies(draft.base).beside(volume) if each.kind == CopyKind.OLD)
    better = [*known, *(each for each in before if draft.find(Binding, BY_BOUND, each.id))]
    for each in known:
        is_needed = not each.is_removed and not any(other.stands_for(each) for other in better)
        pin = (PINNED_FOR_GOOD if is_final else volume.id) if is_needed else ""
        if (spare := draft.get(SpareCopy, each.id)) is not None and spare.pinned_for in ("", volume.id):
            draft.put(replace(spare, pinned_for=pin))
        for old in (e for e in leaving if e.id == each.id and pin):
            if (
                old.retirement
                and not old.retirement.is_permanent
                and old.retirement.pinned_for in ("", volume.id)
            ):
                records.amend(draft, replace(old, retirement=replace(old.retirement, pinned_for=pin)))


def update_pins(draft: Draft) -> None:
    """Release the pins whose data is back, and set those for all data that is out of reach."""
    names = {each.name for each in draft.find(Volume, BY_STATE, VolumeState.OLD) if each.retirement}
    for spare in list(draft.all(SpareCopy)):
        if is_back(draft, spare):
            draft.put(replace(spare, pinned_for=""))
        if not spare.is_removed:
            names.add(spare.name)
    for name in sorted(names):
        for volume in _lost(draft, name):
            pin_survivors(draft, volume)


def _lost(view: View, name: str) -> list[Volume]:
    """List the current volumes of a name whose data is out of reach."""
    found = (e for e in view.find(Volume, BY_VOLUME, name) if e.is_written and e.state is not VolumeState.OLD)
    lost = [each for each in found if is_out_of_reach(view, each)]
    return lost and [each for each in KnownCopies(view).current(name) if each in lost]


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
    if known is None:
        was = draft.base.get(Volume, entry.volume_id) or Volume()
        pin = was.retirement.pinned_for if was.retirement else ""
        if entry.is_pinned and not pin:  # the store may lack the reason, as after a restore of the cluster
            pin = next((each.id for each in _lost(draft, entry.name)), PINNED_FOR_GOOD)
        is_kept = entry.files_ns or entry.is_permanent or entry.is_pinned or entry.cause == UNSENT_CAUSE
        is_rejected = was.retirement is not None and was.fault is VolumeFault.GONE_BACK
        known = SpareCopy(location_id(node_id, entry.id), name=entry.name, node_id=node_id, entry_id=entry.id)
        known = replace(known, is_removed=is_rejected or not is_kept, pinned_for=pin)
        known = replace(known, volume_id=entry.volume_id if is_migrated(draft) else "")
    files_ns, removed_ns = (max(0, min(ns, now_ns or ns)) for ns in (entry.files_ns, entry.removed_ns))
    # A new leader may know only an early moment of a standby. Its volume may have been given up for a worse copy.
    is_underrated = known.is_standby and files_ns > known.files_ns + limits.copy_moments_apart_ns
    if is_underrated and not (known.source_id or known.is_removed or known.pinned_for):
        known = replace(known, pinned_for=PINNED_FOR_GOOD)
    return replace(known, is_standby=False, is_leaving=False, files_ns=files_ns, removed_ns=removed_ns)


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
    _end_standby(draft, volume)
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


def note_new_files(draft: Draft, volume: Volume, now_ns: int) -> Volume:
    """Record that a user has replaced the files of a volume. If that is by a backup, `note_chosen_backups` follows.

    Pass the volume as it was with its earlier files. Returns it as it is stored now.
    """
    now = draft.get(Volume, volume.id) or volume
    if is_out_of_reach(draft, volume) and volume.state is not VolumeState.OLD:
        now = _end_standby(draft, volume)
        pin_survivors(draft, volume, is_final=True)
    elif now.standby is not None:
        now = records.amend(draft, replace(now, standby=replace(now.standby, replaced_ns=now_ns)))
    for spare in (e for e in draft.find(SpareCopy, BY_VOLUME, volume.name) if e.pinned_for == volume.id):
        draft.put(replace(spare, pinned_for=PINNED_FOR_GOOD))
    emptied = [
        e
        for e in draft.find(Binding, BY_BOUND, volume.id)
        if e.replaced_id and not (now.operation or volume.fault)
    ]
    for binding in emptied:
        draft.put(replace(binding, replaced_id=""))
    # The backups since an empty start are later than the files that now take its place, but not better.
    for series in series_with(draft.all(BackupSeries), volume.id):
        draft.put(replace(series, chosen_at_ns=1 if emptied else 0, chosen_id=""))
    return now


def note_chosen_backups(draft: Draft, volume: Volume, chosen: Mapping[str, Backup]) -> None:
    """Record that a volume goes on from these backups, by series. Until it has another, a recovery takes the same."""
    last_ns = max((each.at_ns for each in chosen.values()), default=0)
    for each in series_with(draft.all(BackupSeries), volume.id):
        backup = chosen.get(each.id, Backup(at_ns=last_ns))
        draft.put(replace(each, chosen_at_ns=backup.at_ns, chosen_id=backup.id))


def forget_node(draft: Draft, node_id: str) -> None:
    """Delete the records of a node that is removed."""
    for spare in draft.find(SpareCopy, BY_NODE, node_id):
        draft.delete(SpareCopy, spare.id)
