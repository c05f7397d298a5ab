"""Finds the slot of `covey restore`, lists its copies, and selects those that people mean. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey.backups.selection import ChosenBackup, choose_backups, is_meant
from covey.derived.bindings import counts_as_written
from covey.derived.copy_advice import older_files, survivors
from covey.derived.known_copies import BACKUP_KINDS, CopyKind, KnownCopies, KnownCopy
from covey.derived.lost_data import (
    backups_of,
    is_lost_node,
    left_by,
    lost_folders,
    volumes_of_slot,
    writing_slots,
)
from covey.errors import FailedPrecondition, InvalidArgument, NotFound, Refused
from covey.model.backups import Backup, SeriesEntry, slot_name
from covey.model.names import listed
from covey.model.node_names import NodeNames
from covey.model.objects import Node, Service, SpareCopy, Task, Volume
from covey.model.project_data import is_kept_name
from covey.model.service_restores import BACKUP, STANDBY, ListedCopy
from covey.model.services.slot_key import is_global_place
from covey.model.states import VolumeFault, VolumeState
from covey.model.stored_objects import StoredObjects
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_history import VolumeHistory
from covey.model.volumes import is_folder
from covey.wording.advice import advice_command
from covey.wording.known_copies import copy_notes, moment_text
from manager.backups.known_series import without_earlier_series
from manager.backups.restore_target import RestoreTarget, target_at
from manager.backups.sources import slots_of
from manager.control.recovery_choice import (
    best_series,
    later_advice,
    later_backup,
    with_successors,
    without_discarded,
)
from manager.store.lookup import find_node, find_service
from manager.store.view import BY_NAME, BY_NODE, View
from manager.volumes.restores import is_restoring, restoring_volumes

ROUNDS_LISTED = 5
_ROUNDS_TRIED = 50


class SlotData(NamedTuple):
    """A slot, and by name the volumes that it writes to; None for a name that is not bound yet.

    `is_closed`: a restore has left it half done. Unless it `has_data`, it `lacks` that of some volumes, or of all.
    """

    target: RestoreTarget
    service: Service
    volumes: Mapping[str, Volume | None]
    lacks: Sequence[str]
    has_data: bool
    is_closed: bool

    @property
    def place(self) -> str:
        """As in `BackupSource`."""
        return self.target.slot.place

    @property
    def bound(self) -> list[Volume]:
        """The volumes alone."""
        return list(filter(None, self.volumes.values()))


def slot_data(view: View, service: Service, place: str) -> SlotData:
    """Describe the slot of a service at a place."""
    target, number = (
        target_at(view, service.name, service, place),
        0 if is_global_place(place) else int(place),
    )
    node = view.get(Node, place) or Node(id="" if number else place)
    # A service that only reads a volume stands for it if none writes to it.
    read = (e for e in volumes_of_slot(view, service, number) if (service, number) in writing_slots(view, e))
    bound = [e for e in (*target.slot.volumes, *(read if number else ())) if not is_folder(e.name)]
    taken = [each.mount for each in target.slot.bound]
    volumes: dict[str, Volume | None] = {each.name: each for each in bound}
    volumes |= {name: None for name, e in target.mounts_on(place, node).items() if e not in taken}
    is_unloaded = place in service.unloaded
    written = [e for e in bound if counts_as_written(view, e, view.find(Task, BY_NODE, e.home))]
    gone = [each for each in bound if is_lost(view, each)]
    # A recovered cluster may not know that a volume was written. Its backups tell.
    saved = backups_of(view, gone).volumes if gone else ()
    lost = [e.name for e in bound if is_restoring(e) or (e in gone and (e in written or e.name in saved))]
    has_data = not (is_unloaded or lost or lost_folders(view, service, number)) and bool(
        written or not volumes
    )
    lacks = () if has_data else sorted(lost if lost and not is_unloaded else volumes)
    is_closed = is_unloaded or bool(restoring_volumes(view, service, number))
    return SlotData(target, service, volumes, lacks, has_data, is_closed)


def is_lost(view: View, volume: Volume) -> bool:
    """Tell whether the files of a volume are lost. Those of a node that is only late in answering are not."""
    return bool(volume.fault) or is_lost_node(view, volume.home)


def find_slots(view: View, text: str) -> list[SlotData]:
    """Find the slot that `SERVICE.SLOT` means, or all of `SERVICE` that have data of their own."""
    name, _, suffix = text.rpartition(".")
    if view.find(Service, BY_NAME, text) or not name:
        name, suffix = text, ""
    try:
        service = find_service(view, name)
    except NotFound:
        raise NotFound(
            f"there is no service {name!r}; `covey service ls` lists them. If it was removed, deploy it again first"
        ) from None
    if service.pending_delete:
        raise NotFound(f"service {service.name} is being removed; create it again")
    spec = stable_revision(view, service).spec
    places = [each.place for each in slots_of(view, service, spec)]
    if spec.mode.kind.everywhere:
        places = [find_node(view, suffix).id] if suffix else places
    else:
        numbers = () if spec.mode.kind.job else range(1, spec.mode.replicas + 1)
        places = list(dict.fromkeys([*map(str, numbers), *places])) or ["1"]
        if suffix and suffix not in places:
            raise InvalidArgument(f"service {service.name} has no slot {suffix!r}; scale it, or name another")
        places = [suffix] if suffix else places
    found = dict[tuple[str, ...], SlotData]()
    for each in (slot_data(view, service, place) for place in places):
        own = (each.place,) if spec.mode.kind.everywhere or not each.volumes else ()
        found.setdefault((*own, *(e.id if e else name for name, e in each.volumes.items())), each)
    if not found:
        raise FailedPrecondition(
            f"service {service.name} runs on no node; name one, as in {service.name}.NODE"
        )
    return list(found.values())


def only_slot(slots: Sequence[SlotData], likely: Sequence[SlotData]) -> SlotData:
    """Return the only one of `slots`, or else of the `likely` among them."""
    if len(found := slots if len(slots) == 1 else likely) != 1:
        names = listed([each.target.shown for each in (found or slots)[:10]])
        raise FailedPrecondition(
            f"the replicas of {slots[0].service.name} have separate data; name one of {names}"
        )
    return found[0]


# --- copies on nodes ---


def copies_of(known: KnownCopies, slot: SlotData, name: str) -> list[KnownCopy]:
    """List the copies of one volume of a slot, the best first. Its own files count if a person has to accept them."""
    if (volume := slot.volumes[name]) is None:
        return known.of_volume(name)
    is_open = volume.fault is VolumeFault.GONE_BACK or volume.state is VolumeState.IN_DOUBT
    ids = {*(each.id for each in known.beside(volume)), volume.id if is_open else ""}
    return [each for each in known.of_volume(name) if each.id in ids]


def best_copy(known: KnownCopies, slot: SlotData, name: str) -> KnownCopy | None:
    """Return the copy that a restore takes of a volume if none is named. It may be out of reach."""
    volume = slot.volumes[name]
    found = survivors(known, volume) if volume else known.of_volume(name)
    if volume is not None and slot.is_closed:  # the unfinished restore has given up its lost home already
        left = (known.view.get(Volume, each.id) for each in found)
        homes = {e.id for e in left if e and e.origin == volume.id and is_lost_node(known.view, e.home)}
        found = [each for each in found if each.id not in homes]
    present = volume and older_files(known, volume)
    return next((each for each in (*found, present) if each and not each.is_removed), None)


def entry_of(view: StoredObjects, copy: KnownCopy) -> SpareCopy | None:
    """Return the record of a copy that is in a trash."""
    return view.get(SpareCopy, copy.id) if copy.kind == CopyKind.TRASH else None


def name_of(known: KnownCopies, copy: KnownCopy) -> str:
    """Return what `--from` takes for a copy on a node."""
    if (entry := entry_of(known.view, copy)) is not None:
        return entry.entry_id
    return STANDBY if copy.kind == CopyKind.STANDBY else known.node_names.typed(copy.node_id)


def copies_named(view: View, known: KnownCopies, slot: SlotData, text: str) -> list[KnownCopy]:
    """Select what `standby`, the id of an entry of the trash or a node means: at most one copy of each volume.

    A node means its directories, or else what its trash has: those may have gone there meanwhile. It never means a
    standby, which a node that has returned may have got since.
    """
    found = list[KnownCopy]()
    for name in slot.volumes:
        copies = [each for each in copies_of(known, slot, name) if each.kind not in BACKUP_KINDS]
        there = [e for e in copies if text in (e.node_id, known.node_names.typed(e.node_id))]
        directories = (each for each in there if each.kind in (CopyKind.OLD, CopyKind.CURRENT))
        entries = (each for each in there if each.kind == CopyKind.TRASH and not each.is_removed)
        named = (each for each in copies if name_of(known, each) == text)
        found += [*named, *directories, *sorted(entries, key=lambda each: not each.has_own_writes)][:1]
    return found


# --- backups ---


def series_of(view: View, slot: SlotData, all_series: Sequence[SeriesEntry]) -> list[SeriesEntry]:
    """Select the series of a slot, and those in which other services have saved its volumes."""
    left = (each for number, each in left_by(view, slot.service) if str(number) == slot.place)
    names = backups_of(view, [*slot.bound, *left]).series
    own = [each for each in all_series if each.name in names or is_meant(each, slot.target.shown)]
    return with_successors(view, own, all_series)


def best_backups(
    view: View, slot: SlotData, found: Sequence[SeriesEntry], names: Sequence[str]
) -> list[ChosenBackup]:
    """Choose the backups that a recovery would take for these volumes of a slot; none if there are no series."""
    volumes = [each for each in slot.bound if each.name in names]
    if (later := later_backup(view, volumes, found)) is not None:
        command = advice_command(later_advice(view, slot.target.shown, later.series), NodeNames(()))
        raise FailedPrecondition(
            f"{slot.target.shown} has got another volume since the cluster's state was saved, perhaps by an empty "
            f"start; name a backup, such as that one's last: {command}"
        )
    usable = without_discarded(view, slot.bound, found)
    if best := best_series(view, volumes, found):
        return choose_backups(usable, [each.name for each in best])
    shown = [slot.target.shown]  # its volumes are new, or it has none
    others = [e for e in usable if is_meant(e, *shown) and e.backups and e.source.volume in ("", *names)]
    if not others or (volumes and len(names) < len(slot.volumes)):
        return []
    return choose_backups(without_earlier_series(view, [*others, *_beside(usable, others)], shown), shown)


def is_renewed(slot: SlotData, series: SeriesEntry) -> bool:
    """Tell whether a series is of an anonymous volume that a project had before `down` and `up`.

    The slot's copies do not include that volume, so nothing tells whether its backup is the best one.
    """
    name = series.source.volume
    return bool(series.backups) and name not in slot.volumes and is_kept_name(slot.service.name, name)


def _beside(all_series: Sequence[SeriesEntry], some: Sequence[SeriesEntry]) -> list[SeriesEntry]:
    names = {name for each in some for backup in each.backups for name in backup.beside}
    return [each for each in all_series if each.name in names and each not in some]


def backup_name(found: Sequence[SeriesEntry], text: str) -> str:
    """Return the name by which `choose_backups` takes a series, or a backup with its round; empty if it is neither."""
    if any(each.name == text.partition(":")[0] for each in found):
        return text
    having = (e for e in found if any(backup.id and text.startswith(backup.id) for backup in e.backups))
    return next((f"{slot_name(each.source)}:{text}" for each in having), "")


# --- the list ---


def listed_copies(
    view: View, known: KnownCopies, slot: SlotData, found: Sequence[SeriesEntry], now_ns: int
) -> list[ListedCopy]:
    """List the copies of a slot, the best first. The newest backups stand where the best of them ranks."""
    rounds, rows = list(_rounds(view, slot, found, now_ns)), list[tuple[bool, int, ListedCopy]]()
    backup_rank = 0
    for name in slot.volumes:
        for rank, each in enumerate(copies := copies_of(known, slot, name)):
            if each.kind not in BACKUP_KINDS or not found:  # as if the destination cannot be read
                rows.append((each.is_removed, rank, _row(known, each, now_ns)))
        ranks = (rank for rank, each in enumerate(copies) if each.kind in BACKUP_KINDS)
        backup_rank = max(backup_rank, next(ranks, len(copies)))
    rows += [
        (is_removed, backup_rank + (1_000 if n else 0), row) for n, (is_removed, row) in enumerate(rounds)
    ]
    merged = dict[tuple[str, str], ListedCopy]()
    for *_, row in sorted(rows, key=lambda each: each[:2]):
        same = merged.setdefault((row.name, row.what), row)
        volumes = tuple(dict.fromkeys((*same.volumes, *row.volumes)))
        merged[row.name, row.what] = ListedCopy(same.name, same.what, volumes, same.moment, same.notes)
    return list(merged.values())


def _row(known: KnownCopies, copy: KnownCopy, now_ns: int) -> ListedCopy:
    words = {CopyKind.TRASH: "trash", CopyKind.OLD: "old copy", CopyKind.CURRENT: "present files"}
    is_backup = copy.kind in BACKUP_KINDS
    what = copy.kind if is_backup else f"{words.get(CopyKind(copy.kind), copy.kind)} on {copy.place}"
    copy = copy if copy.kind == CopyKind.TRASH else replace(copy, also_takes=())  # those are in its row
    notes = (*copy_notes(copy, None), *filter(None, [copy.obstacle]))
    name = copy.id if is_backup else name_of(known, copy)
    return ListedCopy(name, what, (copy.volume,), moment_text(copy, now_ns), notes)


def _rounds(
    view: View, slot: SlotData, found: Sequence[SeriesEntry], now_ns: int
) -> Iterator[tuple[bool, ListedCopy]]:
    """Yield the newest rounds of backups, each after whether a person has discarded its data. Those come last."""
    kept = {(e.name, backup.id) for e in without_discarded(view, slot.bound, found) for backup in e.backups}
    made = [(each, backup) for each in found for backup in each.backups if not backup.partial]
    made.sort(key=lambda each: (-each[1].at_ns, bool(each[0].source.volume)))
    seen, rows = set[tuple[str, str]](), list[tuple[bool, ListedCopy]]()
    for series, backup in made[:_ROUNDS_TRIED]:
        is_removed = (series.name, backup.id) not in kept
        if (series.name, backup.id) in seen or sum(each is is_removed for each, _ in rows) == ROUNDS_LISTED:
            continue
        chosen = _round(found, series, backup)
        seen.update((each.series.name, each.backup.id) for each in chosen)
        (first, last), copy = chosen[0], KnownCopy(at_ns=chosen[0].backup.at_ns, is_removed=is_removed)
        saved = {each.series.source.volume for each in chosen} - {""}
        ids = () if first.source.volume else first.source.lineages
        dumped = {each.name for each in slot.bound if not VolumeHistory(each).ids.isdisjoint(ids)}
        what, notes = BACKUP if first.source.volume else CopyKind.DUMP, tuple(copy_notes(copy, None))
        row = ListedCopy(last.id, what, tuple(sorted(saved | dumped)), moment_text(copy, now_ns), notes)
        rows.append((is_removed, row))
    yield from sorted(rows, key=lambda each: each[0])


def _round(found: Sequence[SeriesEntry], series: SeriesEntry, backup: Backup) -> list[ChosenBackup]:
    try:
        return choose_backups(found, [f"{slot_name(series.source)}:{backup.id}"])
    except Refused:  # a restore of it says why
        return [ChosenBackup(series, backup)]
