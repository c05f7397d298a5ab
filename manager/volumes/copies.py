"""The only module that changes or deletes a `VolumeLocation`. Each change is checked against `covey.derived.copy_state`.

Callers decide what happens to which copy. These functions return the changed copy, for the caller's draft.
"""

import warnings
from collections.abc import Collection, Iterable

from msgspec.structs import replace

from covey.derived.copy_state import CopyEvent, copy_state, is_transition
from covey.model.assignments import ReportedVolume
from covey.model.objects import (
    Retirement,
    SpareCopy,
    Standby,
    UnfinishedRestore,
    VolumeClaim,
    VolumeLocation,
    VolumeMove,
    location_id,
)
from covey.model.standbys import standby_id
from covey.model.volume_doubts import is_gone
from manager.store.draft import Draft
from manager.store.view import View


def _checked(event: CopyEvent | None, before: VolumeLocation, after: VolumeLocation) -> VolumeLocation:
    """Return `after`, with a warning if the table lacks this transition. Without an event, the state must not change.

    The warning fails a test, but only reaches the log of a manager. An exception would crash every leader in turn, for
    flags that an earlier release may have stored.
    """
    old, new = copy_state(before), copy_state(after)
    if not is_transition(old, event, new):
        text = f"copy {before.id} went from {old.name} to {new.name} by {event or 'no event'}, which is not foreseen"
        warnings.warn(text, RuntimeWarning, stacklevel=3)
    return after


def get_or_new(view: View, node_id: str, name: str) -> VolumeLocation:
    """Return the copy of a volume on a node, or an empty one that is not stored yet."""
    id = location_id(node_id, name)
    return view.get(VolumeLocation, id) or VolumeLocation(id, name=name, node_id=node_id)


def delete(draft: Draft, copy: VolumeLocation) -> None:
    """Forget a copy, in any state. Its files are the node's concern."""
    draft.delete(VolumeLocation, copy.id)


# --- what nodes report ---


def was_emptied(copy: VolumeLocation, volume: ReportedVolume) -> bool:
    """Tell whether the node has seen the files of a volume vanish, and the copy does not record that yet."""
    return volume.emptied_ns not in (0, copy.emptied_ns)


def was_restored(copy: VolumeLocation, volume: ReportedVolume) -> bool:
    """Tell whether a report shows that a backup was restored into a copy. A move sets `restored_ns`, too."""
    is_old_disk = volume.created_ns == copy.created_ns != 0 and volume.restored_ns < copy.restored_ns
    return volume.restored_ns not in (0, copy.restored_ns) and not (copy.move or volume.shared or is_old_disk)


def reported(copy: VolumeLocation, volume: ReportedVolume) -> VolumeLocation:
    """The node has reported the volume. After a restore, it is no longer superseded, a leftover or borrowed."""
    is_emptied = was_emptied(copy, volume)
    after = replace(
        copy,
        claims=() if volume.shared else copy.claims,
        reported=True,
        used=volume.used or (copy.used and not is_emptied),
        shared=volume.shared,
        lost=volume.lost,
        gone_back=copy.gone_back and not is_emptied,
        copied_from=volume.copied_from,
        created_ns=volume.created_ns,
        restored_ns=volume.restored_ns,
        unconfirmed=copy.unconfirmed and not volume.shared,
        emptied_ns=volume.emptied_ns or copy.emptied_ns,
    )
    if not was_restored(copy, volume):
        return _checked("report", copy, replace(after, lineage="" if is_emptied else copy.lineage))
    undoes_load = copy.awaits_dump and not (copy.lineage or copy.superseded)
    mark = copy.unfinished_restore
    restored = replace(
        after,
        superseded=False,
        leftover=False,
        borrowed=False,
        unconfirmed=copy.unconfirmed and not is_gone(copy),
        left_by=(),
        restored_on="",
        awaits_dump=False,
        retirement=None,
        left_ns=0,
        gone_back=False,
        generation=max(volume.restored_ns, copy.generation + 1),
        lineage=copy.former_lineage if undoes_load else copy.lineage,
        unfinished_restore=mark and replace(mark, undo=mark.pending_undo, pending_undo=""),
    )
    return _checked("restore", _checked("report", copy, after), restored)


def unreported(copy: VolumeLocation, now_ns: int) -> VolumeLocation:
    """The node no longer has the volume, but a task or a move is about to create it again."""
    emptied_ns = now_ns if copy.used and not copy.move else copy.emptied_ns
    after = replace(
        copy, reported=False, used=False, lost=False, lineage="", emptied_ns=emptied_ns, copied_from=""
    )
    return _checked("report", copy, replace(after, gone_back=False))


def found_gone_back(copy: VolumeLocation) -> VolumeLocation:
    """The node has older files than before, or none, although nobody has asked for that."""
    return _checked("go-back", copy, replace(copy, gone_back=True))


def missed(copy: VolumeLocation) -> VolumeLocation:
    """A report lacks the volume, but its record stays."""
    return _checked(None, copy, replace(copy, reported=False))


def written(copy: VolumeLocation) -> VolumeLocation:
    """A task that writes to the copy has started."""
    return _checked("write", copy, replace(copy, used=True))


def filled_from_backup(
    copy: VolumeLocation, lineage: str, *, is_whole: bool, awaits_dump: bool
) -> VolumeLocation:
    """`covey backup restore` has replaced the files, which the node will report. Only whole data gets the `lineage`."""
    return replace(
        written(copy),
        lineage=lineage if is_whole else "",
        former_lineage="" if is_whole else copy.lineage or copy.former_lineage,
        generation=max(copy.restored_ns, copy.generation) + 1,
        awaits_dump=awaits_dump,
    )


# --- claims ---


def claimed(copy: VolumeLocation, service: str, claims: Iterable[VolumeClaim]) -> VolumeLocation:
    """A slot of `service` begins to write to the copy. `claims` are all that it has now."""
    return _checked("claim", copy, replace(_with_writer(copy, service), claims=tuple(claims)))


def _with_writer(copy: VolumeLocation, service: str) -> VolumeLocation:
    return replace(
        copy,
        superseded=False,
        leftover=False,
        borrowed=False,
        unconfirmed=is_gone(copy),
        retirement=None,
        left_ns=0,
        former_claims=tuple(each for each in copy.former_claims if each.service != service),
        left_by=tuple(each for each in copy.left_by if each != service),
    )


def borrowed(copy: VolumeLocation, *, begins_copy: bool) -> VolumeLocation:
    """A one-off task writes to the copy, so no move may overwrite it. `begins_copy`: its data is on another node."""
    return _checked("borrow", copy, replace(copy, leftover=False, borrowed=copy.borrowed or begins_copy))


def dropped(copy: VolumeLocation, claim: VolumeClaim | None) -> VolumeLocation:
    """A slot gives up a claim that it never used, or to a copy that it only reads by now."""
    return _checked("drop", copy, replace(copy, claims=tuple(each for each in copy.claims if each != claim)))


def vacated(
    copy: VolumeLocation, leaving: Collection[VolumeClaim], former: Iterable[VolumeClaim], at_ns: int = 0
) -> VolumeLocation:
    """The slots `leaving` go to another copy; `former` are those that did so earlier. The last one supersedes it.

    Until `at_ns`, its files were the newest.
    """
    rest = tuple(each for each in copy.claims if each not in leaving)
    # A superseded copy loses its lineage. If a task ever falls back to this old data, its backups then begin a new
    # series, and retention does not delete the backups of the newer data in their favour.
    lineage = copy.lineage if rest else ""
    after = replace(
        copy, claims=rest, superseded=not rest, former_claims=(*former, *leaving), lineage=lineage
    )
    if not rest:
        after = replace(after, left_ns=0 if copy.lost or copy.gone_back else at_ns)
    if is_gone(copy) and not rest:  # without claims, `unconfirmed` would mean that it may have newer files
        after = replace(after, unconfirmed=False, used=False)
    return _checked("leave", copy, after)


# --- a person's choice ---


def chosen(copy: VolumeLocation, coming: Collection[VolumeClaim]) -> VolumeLocation:
    """`covey volume use` makes the copy current, with the further claims `coming`."""
    after = copy
    for claim in coming:
        after = _with_writer(after, claim.service)
    left_by = tuple(each for each in after.left_by if any(c.service == each for c in after.former_claims))
    after = replace(after, superseded=False, leftover=False, borrowed=False, unconfirmed=False)
    after = replace(after, gone_back=False, left_ns=0, lineage="" if copy.gone_back else copy.lineage)
    return _checked(
        "use",
        copy,
        replace(after, claims=(*copy.claims, *coming), left_by=left_by, restored_on="", retirement=None),
    )


def claimed_after_wait(copy: VolumeLocation, service: str, claims: Iterable[VolumeClaim]) -> VolumeLocation:
    """The copy has the data for which a slot of `service` has waited in a restored cluster."""
    return replace(confirmed(claimed(copy, service, claims)), from_backup=False, restored_on="")


def superseded(copy: VolumeLocation) -> VolumeLocation:
    """Another copy was chosen in place of this one, which no slot claims."""
    return _checked("supersede", copy, replace(copy, superseded=True))


# --- moves ---


def made_source(copy: VolumeLocation, move: VolumeMove) -> VolumeLocation:
    """A move from the copy's node begins."""
    return _checked("begin-move", copy, replace(copy, move=move))


def made_target(copy: VolumeLocation, move: VolumeMove) -> VolumeLocation:
    """A move to the copy's node begins. Until it is complete, the copy is a leftover."""
    return _checked("begin-move", copy, replace(copy, move=move, superseded=True, leftover=True))


def move_renewed(copy: VolumeLocation) -> VolumeLocation:
    """The lease of its move begins again."""
    assert copy.move is not None, "it is marked"
    return _checked(None, copy, replace(copy, move=replace(copy.move, renewals=copy.move.renewals + 1)))


def move_cancelled(copy: VolumeLocation) -> VolumeLocation:
    """Its move ends, and no copy has changed its place."""
    return _checked("cancel-move", copy, replace(copy, move=None))


def moved_from(source: VolumeLocation, former: Iterable[VolumeClaim], at_ns: int) -> VolumeLocation:
    """A move is complete: all slots have left its source."""
    left = vacated(replace(source, move=None), source.claims, former, at_ns)
    return _checked("end-move", source, replace(left, restored_on=""))


def moved_to(
    target: VolumeLocation, source: VolumeLocation, claims: Iterable[VolumeClaim], move_id: str
) -> VolumeLocation:
    """A move is complete: the target takes the place of the source."""
    after = replace(
        target,
        claims=tuple(claims),
        former_claims=(),
        left_by=(),
        used=source.used or target.used,
        superseded=False,
        leftover=False,
        borrowed=source.borrowed,
        from_backup=source.from_backup,
        restored_on="",
        move=None,
        moved_by=move_id,
        retirement=None,
        left_ns=0,
        gone_back=False,
        lineage=source.lineage,
        generation=max(source.restored_ns, source.generation),
    )
    return _checked("end-move", target, after)


# --- standbys ---


def get_or_new_standby(view: View, source_node_id: str, name: str) -> VolumeLocation:
    """Return the standby of a node's volume, or one without a node that is not stored yet."""
    id = standby_id(source_node_id, name)
    return view.get(VolumeLocation, id) or VolumeLocation(id, name=name, standby=Standby(source_node_id))


def standby_placed(copy: VolumeLocation, node_id: str, fault: str = "") -> VolumeLocation:
    """A standby begins anew on a node, or has none because of `fault`."""
    assert copy.standby is not None, "it is a standby"
    old = copy.standby
    state = Standby(old.source_node_id, fault=fault, sent_ns=old.sent_ns, checked_boot_id=old.checked_boot_id)
    return replace(copy, node_id=node_id, standby=replace(state, replaced_ns=old.replaced_ns))


def standby_leaving(copy: VolumeLocation, at_ns: int) -> VolumeLocation:
    """Another node is to get a standby from that time on; 0: it stays."""
    assert copy.standby is not None, "it is a standby"
    return with_standby(copy, replace(copy.standby, leaves_at_ns=at_ns))


def standby_returned(copy: VolumeLocation, former: SpareCopy) -> VolumeLocation:
    """A former standby takes the place of its incomplete successor."""
    placed = standby_placed(copy, former.node_id)
    assert placed.standby is not None, "it is a standby"
    return with_standby(placed, replace(placed.standby, equal_at_ns=former.files_ns))


def standby_taken_over(copy: VolumeLocation, old: VolumeLocation) -> VolumeLocation:
    """The source of the standby `old` was moved to a third node. Its snapshot stays until that node has sent one."""
    assert copy.standby is not None, "it is a standby"
    assert old.standby is not None, "it is a standby"
    state = replace(old.standby, source_node_id=copy.standby.source_node_id, sent_ns=0, checked_boot_id="")
    return replace(copy, node_id=old.node_id, standby=state)


def with_standby(copy: VolumeLocation, standby: Standby) -> VolumeLocation:
    """A standby has become complete, late or up to date, or its fault has changed."""
    return _checked(None, copy, replace(copy, standby=standby))


def retired(copy: VolumeLocation, retirement: Retirement) -> VolumeLocation:
    """The files of an old copy are to go to the trash."""
    return _checked("retire", copy, replace(copy, retirement=retirement))


# --- after a restore of the cluster ---


def doubted(copy: VolumeLocation, volume: ReportedVolume) -> VolumeLocation:
    """The node has reported files that no slot claims, and that may be newer than the cluster's backup."""
    # Store `restored_ns` now. A move sets it, too, and `reported` would take a changed value for a backup that
    # somebody has just restored.
    seen = replace(copy, reported=True, used=True, restored_ns=volume.restored_ns)
    return _checked("doubt", copy, replace(seen, unconfirmed=True, leftover=False))


def found_gone(copy: VolumeLocation) -> VolumeLocation:
    """The node lacks the files that a slot claims."""
    return _checked("doubt", copy, replace(copy, unconfirmed=True, reported=False, lineage=""))


def confirmed(copy: VolumeLocation, *, is_empty: bool = False) -> VolumeLocation:
    """The doubt about the copy ends."""
    return _checked("settle", copy, replace(copy, unconfirmed=False, used=copy.used and not is_empty))


# --- changes that keep the state ---


def with_claims_amended(copy: VolumeLocation, claims: Iterable[VolumeClaim]) -> VolumeLocation:
    """The same slots claim the copy, with other names, constraints, addresses or mounts."""
    return _checked(None, copy, replace(copy, claims=tuple(claims)))


def with_left_by(copy: VolumeLocation, service: str) -> VolumeLocation:
    """A service went on without the copy's data."""
    return replace(copy, left_by=tuple(dict.fromkeys((*copy.left_by, service))))


def with_restored_on(copy: VolumeLocation, node_id: str) -> VolumeLocation:
    """A backup of the copy was restored on that node. Empty: no such backup counts any more."""
    return replace(copy, restored_on=node_id, restored_to_ns=copy.restored_to_ns if node_id else 0)


def with_moment(copy: VolumeLocation, at_ns: int) -> VolumeLocation:
    """A copy that no slot uses yet has got files of that moment."""
    return replace(copy, left_ns=at_ns)


def with_restored_to(copy: VolumeLocation, at_ns: int) -> VolumeLocation:
    """Files of that moment were restored in place of a copy that is out of reach."""
    return replace(copy, restored_to_ns=at_ns)


def with_from_backup(copy: VolumeLocation, *, from_backup: bool) -> VolumeLocation:
    """Whether all that is known of the copy is from a restored backup of the cluster."""
    return replace(copy, from_backup=from_backup)


def with_unfinished_restore(copy: VolumeLocation, mark: UnfinishedRestore | None) -> VolumeLocation:
    """The copy is part of a restore of several volumes, or of none any more."""
    return replace(copy, unfinished_restore=mark)


def with_lineage(copy: VolumeLocation, lineage: str) -> VolumeLocation:
    """The copy's backups go to that series. Empty: the next one begins a new series."""
    return replace(copy, lineage=lineage)


def without_awaited_dump(copy: VolumeLocation) -> VolumeLocation:
    """What a failed load has left in the copy counts as data now."""
    return replace(copy, awaits_dump=False, former_lineage="")
