"""Keeps the records of former standbys and of nodes' trash, and pins what must survive (`SpareCopy`).

A pin names the files that are out of reach. It ends when those are back, or while they are missing and a better copy can
be reached. Once their slot has gone on from something older, only the user ends it, by restoring or deleting the entry.
"""

import re
from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from covey import limits
from covey.derived.known_copies import (
    BACKUP_KINDS,
    KnownCopies,
    KnownCopy,
    files_of,
    has_replaced_files,
    is_out_of_reach,
    pinned_copy_id,
    returned_copy,
)
from covey.model.assignments import ReportedTrash, TrashReport
from covey.model.backups import Backup
from covey.model.chosen_backups import series_with
from covey.model.objects import BackupSeries, Retirement, SpareCopy, VolumeLocation, location_id
from covey.model.standbys import is_complete
from covey.model.volume_doubts import copies_to_follow
from covey.model.volumes import is_volume_name
from covey.trash.entries import UNSENT_CAUSE, entry_id
from manager.store.draft import Draft
from manager.store.view import BY_NODE, BY_VOLUME, View

from . import copies
from .standby_records import standby_of

_ENTRY_ID = re.compile("[0-9a-f]{12}")
_UNKNOWN_FILES = "unknown"  # a pin whose reason the store no longer has, as after a restore of the cluster


def current_copies(view: View, name: str) -> list[VolumeLocation]:
    """List the current copies of a volume. Separate replicas have several."""
    return copies_to_follow(view.find(VolumeLocation, BY_VOLUME, name))


# --- former standbys ---


def set_aside(draft: Draft, row: VolumeLocation, equal_at_ns: int = 0) -> None:
    """Record a standby that ends or gets another node. `equal_at_ns` may be more exact than the stored time."""
    if row.standby is not None and is_complete(row):
        id = entry_id(f"{row.id} {row.node_id} {row.meta.version}")
        spare = SpareCopy(location_id(row.node_id, id), name=row.name, node_id=row.node_id, entry_id=id)
        source_id = location_id(row.standby.source_node_id, row.name)
        files_ns = equal_at_ns or row.standby.equal_at_ns
        spare = replace(spare, is_removed=has_replaced_files(draft, row, files_ns))
        draft.put(replace(spare, files_ns=files_ns, is_standby=True, source_id=source_id))


def _end_standby(draft: Draft, copy: VolumeLocation) -> None:
    if (row := standby_of(draft, copy)) is not None:
        set_aside(draft, row)
        copies.delete(draft, row)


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
    source = view.get(VolumeLocation, spare.source_id)
    row = source and standby_of(view, source)
    return row is not None and not (is_complete(row) or row.node_id == spare.node_id or spare.is_leaving)


def is_outdated(view: View, spare: SpareCopy) -> bool:
    """Tell whether both the source of a former standby and its successor have all its writes, and can be reached."""
    source = view.get(VolumeLocation, spare.source_id)
    row = source and standby_of(view, source)
    if source is None or row is None or row.standby is None or spare.pinned_for:
        return False
    return row.standby.equal_at_ns >= spare.files_ns and not any(
        is_out_of_reach(view, e) for e in (source, row)
    )


# --- pins ---


def keep_survivors(draft: Draft, copy: VolumeLocation) -> None:
    """Keep the best that is left of a copy which is about to be given up, although nobody has removed its data."""
    _end_standby(draft, copy)
    pin_survivors(draft, copy, is_final=True)
    for spare in draft.find(SpareCopy, BY_VOLUME, copy.name):
        # The next old disk would have the same `files_of`, and must not release this pin.
        is_left = copy.gone_back and spare.pinned_for == files_of(copy)
        left = replace(spare, pinned_for=f"{spare.pinned_for} {copy.meta.version}") if is_left else spare
        draft.put(replace(left, source_id="") if spare.source_id == copy.id else left)


def pin_survivors(draft: Draft, copy: VolumeLocation, *, is_final: bool = False) -> None:
    """Pin what may be the best surviving copy of one that is out of reach, and release what is not.

    `is_final`: nothing will look at `copy` again, so old copies that are yet to go to the trash are marked, too.
    """
    old = draft.find(VolumeLocation, BY_VOLUME, copy.name) if is_final else ()
    retired = {
        e.id: (e, e.retirement) for e in old if e.retirement is not None and not e.retirement.pinned_for
    }
    if not retired and all(each.is_removed for each in draft.find(SpareCopy, BY_VOLUME, copy.name)):
        return
    known, files = KnownCopies(draft).beside(copy), files_of(copy)
    # A restore for one service goes on with the series, while another one may still wait for this copy.
    if any(e.id != copy.id and e.lineage == copy.lineage for e in current_copies(draft, copy.name)):
        known = [each for each in known if each.kind not in BACKUP_KINDS]
    restored = draft.get(VolumeLocation, location_id(copy.restored_on, copy.name))
    is_back = restored is not None and not is_out_of_reach(draft, restored)
    better = [*known, KnownCopy(at_ns=copy.restored_to_ns if is_back else 0)]
    for each in known:
        is_needed = not each.is_removed and not any(other.stands_for(each) for other in better)
        if (spare := draft.get(SpareCopy, each.id)) is not None and spare.pinned_for in ("", files):
            draft.put(replace(spare, pinned_for=files if is_needed else ""))
        elif each.id in retired and is_needed:
            left, mark = retired[each.id]
            draft.put(copies.retired(left, Retirement(mark.unsent_since_ns or each.latest_ns, files)))


def update_pins(draft: Draft) -> None:
    """Release the pins whose data is back, and set those for all data that is out of reach."""
    names = set[str]()
    for spare in list(draft.all(SpareCopy)):
        # A copy that its services have left is not current, so nothing would pin the entry again if that is lost.
        if (copy := returned_copy(draft, spare)) is not None and not copy.left_by:
            draft.put(replace(spare, pinned_for=""))
        if not spare.is_removed:
            names.add(spare.name)
    for name in sorted(names):
        for each in current_copies(draft, name):
            if each.used and is_out_of_reach(draft, each):
                pin_survivors(draft, each)
        _release_outranked(draft, name)


def _release_outranked(draft: Draft, name: str) -> None:
    """Of the pins for the same files, release those that a better one stands for: its moment may be known late."""
    pinned = {each.id: each for each in draft.find(SpareCopy, BY_VOLUME, name) if each.pinned_for}
    if len(pinned) < 2:  # the list reads all locations
        return
    known = [each for each in KnownCopies(draft).of_volume(name) if each.id in pinned]
    for each in known:
        spare = pinned[each.id]
        alike = (e for e in known if pinned[e.id].is_pinned and pinned[e.id].pinned_for == spare.pinned_for)
        if spare.pinned_for != _UNKNOWN_FILES and any(other.stands_for(each) for other in alike):
            draft.put(replace(spare, pinned_for=""))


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
        if (spare := replace(spare, is_pinned=entry.is_pinned, is_permanent=entry.is_permanent)) != known:
            draft.put(spare)
            yield 1


def _first_seen(
    view: View, node_id: str, entry: ReportedTrash, known: SpareCopy | None, now_ns: int
) -> SpareCopy:
    """Describe a new entry. The managers have given a moment to all that they put there; the rest is the user's doing."""
    if known is None:
        lost = (each for each in current_copies(view, entry.name) if is_out_of_reach(view, each))
        was = copies.get_or_new(view, node_id, entry.name)
        is_rejected = was.gone_back and was.retirement is not None and entry.cause == UNSENT_CAUSE
        pin = was.retirement.pinned_for if was.retirement and entry.cause == UNSENT_CAUSE else ""
        known = SpareCopy(
            location_id(node_id, entry.id),
            name=entry.name,
            node_id=node_id,
            entry_id=entry.id,
            is_removed=is_rejected or not (entry.files_ns or entry.cause == UNSENT_CAUSE),
            pinned_for=next(map(files_of, lost), _UNKNOWN_FILES) if entry.is_pinned else pin,
        )
    files_ns, removed_ns = (max(0, min(ns, now_ns or ns)) for ns in (entry.files_ns, entry.removed_ns))
    # A new leader may know only an early moment of a standby. Its volume may have been given up for a worse copy.
    is_underrated = known.is_standby and files_ns > known.files_ns + limits.copy_moments_apart_ns
    if is_underrated and not (known.source_id or known.is_removed or known.pinned_for):
        known = replace(known, pinned_for=_UNKNOWN_FILES)
    return replace(known, is_standby=False, is_leaving=False, files_ns=files_ns, removed_ns=removed_ns)


def note_restored_entries(draft: Draft, node_id: str) -> None:
    """Record the moments of the pinned entries that have just become a node's volumes, and what they have replaced."""
    for gone in (each for each in draft.base.find(SpareCopy, BY_NODE, node_id) if each.pinned_for):
        copy = copies.get_or_new(draft, node_id, gone.name)
        if draft.get(SpareCopy, gone.id) is not None or not copy.restored_ns >= gone.removed_ns > 0:
            continue
        lost = draft.get(VolumeLocation, pinned_copy_id(gone))
        if lost is not None and lost.id != copy.id:
            draft.put(copies.with_restored_to(lost, gone.files_ns))
        is_other = files_of(draft.base.get(VolumeLocation, copy.id) or copy) != gone.pinned_for
        # An entry goes only after its restore, so the restored files may have a backup already.
        series = series_with(draft.all(BackupSeries), copy.lineage)
        if not copy.claims:
            draft.put(copies.with_moment(copy, gone.files_ns))
        elif copy.lineage and is_other and all(each.good_at_ns < copy.restored_ns for each in series):
            note_replaced(draft, copy.lineage)  # its slots had gone on with other data
            draft.put(copies.with_lineage(copy, ""))


def note_restored_backup(draft: Draft, copy: VolumeLocation, series_id: str, at_ns: int) -> None:
    """Record the moment of a backup that a copy has got, on the copies of that data which are out of reach."""
    series = draft.get(BackupSeries, series_id)
    for each in current_copies(draft, copy.name) if copy.lineage else ():
        if each.id != copy.id and each.lineage == copy.lineage and is_out_of_reach(draft, each):
            first_ns = min(each.restored_to_ns or at_ns, at_ns)  # a later backup may be of the restored files
            draft.put(copies.with_restored_to(each, 0 if series is None or series.is_doubtful else first_ns))


def was_removed(copy: VolumeLocation, report: TrashReport | None) -> bool:
    """Tell whether a user has removed a volume that its node no longer has. Without a `report`, that is assumed."""
    if report is None or copy.name in report.removed:
        return True
    # An old disk may still have the entry from which the volume was restored.
    later = (each for each in report.entries if each.removed_ns >= copy.restored_ns)
    return any((each.name, each.created_ns) == (copy.name, copy.created_ns) for each in later)


def note_removed(draft: Draft, copy: VolumeLocation) -> None:
    """Record that a user has removed a current copy. What else there is of its data stays listed, and may expire."""
    _end_standby(draft, copy)
    has_series = any(copy.name in (each.source.volume, *each.volumes) for each in draft.all(BackupSeries))
    if not has_series and all(each.is_removed for each in draft.find(SpareCopy, BY_VOLUME, copy.name)):
        return  # a prune may remove thousands
    for each in KnownCopies(draft).beside(copy):
        if each.kind in BACKUP_KINDS and (series := draft.get(BackupSeries, each.id)) is not None:
            draft.put(replace(series, is_removed=True))
        elif (spare := draft.get(SpareCopy, each.id)) is not None and not spare.pinned_for:
            draft.put(replace(spare, is_removed=True, source_id=""))


def note_replaced(draft: Draft, lineage: str) -> None:
    """Record that a user has restored other data in place of that of a lineage. Its backups are no better copies."""
    for series in series_with(draft.all(BackupSeries), lineage):
        draft.put(replace(series, is_removed=True))


def note_new_files(draft: Draft, copy: VolumeLocation, now_ns: int) -> None:
    """Record that a user has replaced the files that slots use. If that is by a backup, `note_chosen_backups` follows."""
    if copy.claims:
        for series in series_with(draft.all(BackupSeries), copy.lineage or copy.former_lineage):
            draft.put(replace(series, chosen_at_ns=0, chosen_id=""))
        if (row := standby_of(draft, copy)) is not None and row.standby:
            draft.put(copies.with_standby(row, replace(row.standby, replaced_ns=now_ns)))


def note_chosen_backups(draft: Draft, copy: VolumeLocation, chosen: Mapping[str, Backup]) -> None:
    """Record that slots go on from these backups, by series. Until they have another, a recovery takes the same."""
    last_ns = max((each.at_ns for each in chosen.values()), default=0)
    for each in series_with(draft.all(BackupSeries), copy.lineage) if copy.claims else ():
        backup = chosen.get(each.id, Backup(at_ns=last_ns))
        draft.put(replace(each, chosen_at_ns=backup.at_ns, chosen_id=backup.id))


def note_gone_back(draft: Draft, copy: VolumeLocation, *, was_checked: bool = False) -> None:
    """Record that a copy has older files than before. If it `was_checked`, backups may have been made of those."""
    draft.put(copies.found_gone_back(copy))
    row = standby_of(draft, copy)
    for series in (
        series_with(draft.all(BackupSeries), copy.lineage) if was_checked and is_complete(row) else ()
    ):
        draft.put(replace(series, is_doubtful=True))


def forget_spares(draft: Draft, node_id: str) -> None:
    """Delete the records of a node that is removed."""
    for spare in draft.find(SpareCopy, BY_NODE, node_id):
        draft.delete(SpareCopy, spare.id)
