"""Chooses between standbys and backups for a recovery, and skips what is not the best copy. Pure.

A recovery that went on from an older copy would be hard to undo: the service takes writes at once, and then each copy has
some that the other lacks. So it takes the best one, or leaves the choice to a person.
"""

import shlex
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import islice
from pathlib import PurePosixPath
from typing import NamedTuple

from msgspec.structs import replace

from covey.backups.dumped_files import saved_mounts
from covey.backups.selection import ChosenBackup, dump_or_files
from covey.derived.copy_advice import older_files, survivors
from covey.derived.known_copies import BACKUP_KINDS, CopyKind, KnownCopies, KnownCopy
from covey.derived.lost_data import writing_slots
from covey.derived.recovery_plan import RecoveryStep, RecoverySwitch
from covey.model.backups import Backup, SeriesEntry, highest_stamp, last_good, series_name, slot_name
from covey.model.chosen_backups import is_replaced
from covey.model.objects import Advice, BackupSeries, Volume
from covey.model.specs import ServiceSpec
from covey.model.states import AdviceKind
from covey.model.volume_history import Relation, VolumeHistory
from covey.wording.advice import advice_command
from covey.wording.ways_back import copy_name, newer_warnings, ways_among
from manager.backups.restore_target import is_in_doubt, own_target
from manager.backups.sources import database_volumes
from manager.store.lookup import get_cluster
from manager.store.view import View
from manager.volumes.records import at_place

from .lost_nodes import LostNode


class PlannedRestore(NamedTuple):
    """A step, and the volumes that get their data by it, each with its backup."""

    step: RecoveryStep
    copies: Sequence[tuple[Volume, KnownCopy]] = ()

    @property
    def volumes(self) -> list[Volume]:
        """The volumes alone."""
        return [volume for volume, _ in self.copies]


def best_series(
    view: View, volumes: Sequence[Volume], all_series: Iterable[SeriesEntry]
) -> list[SeriesEntry]:
    """Select what one restore takes for the volumes of a slot, without the backups that are discarded.

    Some series may have ended, or be of the service's earlier name, or of a volume from which one has got its files. The
    chosen ones are of one service, and the best for each volume. Partial backups come with their dump.
    """
    histories = {id: history for history in map(VolumeHistory, volumes) for id in history.ancestors}
    own = (each for each in all_series if not histories.keys().isdisjoint(each.source.lineages))
    kept = without_discarded(view, volumes, own)
    series = dump_or_files([each for each in kept if each.backups or each.unreadable])
    parts = [each for each in series if each.backups and each.backups[-1].partial]

    def age(each: SeriesEntry) -> tuple[int, ...]:
        known = view.get(BackupSeries, each.name) if each.unreadable else None
        id = next(id for id in each.source.lineages if id in histories)
        backups = (*each.backups[-1:], last_good(known) if known else Backup())
        return max(_position(histories[id], id, backup) for backup in backups)

    groups = dict[tuple[str, str], tuple[list[SeriesEntry], set[str]]]()
    for each in sorted((e for e in series if e not in parts), key=age, reverse=True):
        chosen, covered = groups.setdefault((each.source.service, each.source.place), ([], set()))
        ids = [histories[id].volume.id if id in histories else id for id in each.source.lineages]
        if covered.isdisjoint(ids):
            chosen.append(each)
            covered.update(ids)
    if not groups:
        return parts
    chosen, _ = max(groups.values(), key=lambda group: (len(group[1]), min(map(age, group[0]))))
    beside = {name for each in chosen for backup in each.backups[-1:] for name in backup.beside}
    return [each for each in series if each in chosen or (each in parts and each.name in beside)]


def _position(history: VolumeHistory, id: str, backup: Backup) -> tuple[int, ...]:
    point = history.point(id, next((each for each in backup.marks if each.id == id), None), backup.at_ns)
    return history.epoch(point.branch), point.branch[1], point.stamp, point.at_ns


def without_discarded(
    view: View, volumes: Iterable[Volume], all_series: Iterable[SeriesEntry]
) -> list[SeriesEntry]:
    """Leave out the backups whose data a user has replaced.

    A recovered cluster may not know the last ones. They are of the branch that it knows or of a later one, so they stay.
    """
    histories = {id: history for history in map(VolumeHistory, volumes) for id in history.ids}

    def is_discarded(series: SeriesEntry, backup: Backup) -> bool:
        known = view.get(BackupSeries, series.name) or BackupSeries()
        if is_replaced(known) and known.chosen_at_ns < backup.at_ns <= known.good_at_ns:
            return True
        marks, name = {each.id: each for each in backup.marks}, f"{series.name}:{backup.id}"
        found = ((histories[id], id) for id in series.source.lineages if id in histories)
        return any(
            history.relation(history.point(id, marks.get(id), backup.at_ns), name) is Relation.DISCARDED
            for history, id in found
        )

    return [replace(e, backups=tuple(b for b in e.backups if not is_discarded(e, b))) for e in all_series]


def is_unknown(view: View, series: SeriesEntry) -> bool:
    """Tell whether this cluster has begun a series that its store lacks, as after the recovery of an older state."""
    is_own = series.name == series_name(get_cluster(view).id, series.source)
    return is_own and view.get(BackupSeries, series.name) is None


def with_successors(
    view: View, some: Sequence[SeriesEntry], all_series: Iterable[SeriesEntry]
) -> list[SeriesEntry]:
    """Add the unknown series that have saved the same volumes as some others, as after the renaming of a service."""
    ids, names = {id for each in some for id in each.source.lineages}, {each.name for each in some}
    same = (e for e in all_series if e.name not in names and not ids.isdisjoint(e.source.lineages))
    return [*some, *(each for each in same if is_unknown(view, each))]


def later_advice(view: View, slot: str, later: SeriesEntry) -> Advice:
    """Return the restore that gives a slot a `later_backup`. The state may not know the service that has made it."""
    if own_target(view, later.source).service is not None:
        return Advice(AdviceKind.RESTORE_BACKUP, slot, source=later.name)
    return Advice(
        AdviceKind.RESTORE_BACKUP, slot_name(later.source), source=later.name, options=f"--into {slot}"
    )


def later_backup(
    view: View, volumes: Sequence[Volume], all_series: Iterable[SeriesEntry]
) -> ChosenBackup | None:
    """Find the last backup of a volume that has taken the place of one of these since the cluster's state was saved.

    No fork tells of that volume, but its backups have higher stamps than those of its predecessors (`next_marks`).
    """
    names = {"", *(each.name for each in volumes)} if any(map(is_in_doubt, volumes)) else set[str]()
    ids = {id for each in volumes for id in VolumeHistory(each).ids}
    last = [ChosenBackup(e, e.backups[-1]) for e in all_series if e.backups and e.source.volume in names]

    def stamp(each: ChosenBackup) -> int:
        return highest_stamp(each.backup)

    own = [each for each in last if ids.issuperset(each.series.source.lineages)]
    others = (
        each for each in last if each not in own and not each.backup.partial and is_unknown(view, each.series)
    )
    found = max(others, key=stamp, default=None)
    kinds = {"", found.series.source.volume} if found and found.series.source.volume else names
    rivals = (each for each in own if each.series.source.volume in kinds)
    return found if found and stamp(found) > max(map(stamp, rivals), default=0) else None


def backup_copies(
    known: KnownCopies, volumes: Iterable[Volume], chosen: Sequence[ChosenBackup]
) -> Iterator[tuple[Volume, KnownCopy]]:
    """Describe the backup that each volume gets. If it gets a dump and files, that is the dump, which is the older."""
    for volume in volumes:
        ancestors = VolumeHistory(volume).ancestors
        found = ((each, id) for each in chosen for id in each.series.source.lineages if id in ancestors)
        for (series, backup), id in islice(found, 1):
            stored = known.view.get(BackupSeries, series.name) or BackupSeries()
            copy = KnownCopy(series.name, volume.name, CopyKind.BACKUP, at_ns=backup.at_ns, owner_id=id)
            copy = replace(copy, mark=next((each for each in backup.marks if each.id == id), None))
            is_doubtful = stored.is_doubtful if stored.good_id == backup.id else backup.lacks_database
            yield volume, known.placed(replace(copy, is_doubtful=is_doubtful), f"{series.name}:{backup.id}")


def switched_volumes(view: View, switch: RecoverySwitch) -> list[Volume]:
    """List the volumes of a switch."""
    return list(
        filter(None, (at_place(view, switch.move.from_node_id, name) for name in switch.move.volumes))
    )


def standby_copies(view: View, known: KnownCopies, switch: RecoverySwitch) -> dict[str, KnownCopy]:
    """Describe the standbys of a switch, by the ids of their volumes. One that could not be read is as stored."""
    found = dict[str, KnownCopy]()
    for volume in switched_volumes(view, switch):
        standby = next(each for each in known.beside(volume) if each.id == f"{volume.id}:standby")
        found[volume.id] = replace(standby, at_ns=switch.move.equal_at_ns or standby.at_ns)
    return found


def beats(copy: KnownCopy, taken: KnownCopy) -> bool:
    """Tell whether a recovery has to prefer a copy to another one."""
    return copy.outranks(taken) or (taken.is_removed and not copy.is_removed)


def volumes_from_backups(
    view: View, known: KnownCopies, switch: RecoverySwitch, restores: Iterable[PlannedRestore]
) -> set[str]:
    """Name the volumes of a switch that are to get their backups instead, because those are better.

    A restore is taken whole or not at all, and a database gets all its volumes from one source.
    """
    move, standbys = switch.move, standby_copies(view, known, switch)
    slots = (slot for each in switched_volumes(view, switch) for slot in writing_slots(known.view, each))
    databases = [database_volumes(view, *each, all_written=True).intersection(move.volumes) for each in slots]
    found = set[str]()
    for restore in (each for each in restores if move.equal_at_ns and not each.step.skipped):
        volumes = {each.name for each in restore.volumes}
        pairs = [(backup, standbys[each.id]) for each, backup in restore.copies if each.id in standbys]
        is_better = all(beats(*each) for each in pairs) or any(standby.is_removed for _, standby in pairs)
        splits_database = any(not (each.isdisjoint(volumes) or each.issubset(volumes)) for each in databases)
        if is_better and not splits_database:
            found.update(volumes)
    return found.intersection(move.volumes)


def parent_advice(spec: ServiceSpec, lacking: Collection[str], saved: Collection[str]) -> str:
    """Add to a text about volumes without a backup that a `saved` one is mounted above them, and may have their files."""
    mounts = sorted(saved_mounts(spec), key=lambda each: -len(each.target))
    for inner in (each for each in mounts if each.source in lacking):
        path = PurePosixPath(inner.target)
        above = (e for e in mounts if e.source in saved and path.is_relative_to(e.target))
        if outer := next((each for each in above if each.source not in lacking), None):
            folder = PurePosixPath("/", outer.subpath, path.relative_to(outer.target))
            command = f"covey volume copy-folder --node NODE {shlex.quote(f'{outer.source}:{folder}')} {inner.source}"
            return (
                f", but the restored volume {outer.source} may have its earlier files; copy those ({command}), and "
                "then run the last of these commands"
            )
    return ""


class BestCopies(NamedTuple):
    """Compares what a plan takes with the other copies. The `replaced` services accept an older one."""

    view: View
    known: KnownCopies
    lost: LostNode
    replaced: Collection[str]

    def checked_switch(self, switch: RecoverySwitch, restores: Iterable[PlannedRestore]) -> RecoverySwitch:
        """Skip a switch if there is a better copy. The backups of these `restores` were weighed already."""
        weighed = {volume.id for each in restores if not each.step.skipped for volume in each.volumes}
        services = sorted({slot.rpartition(".")[0] for slot in switch.slots})
        standbys, warnings = standby_copies(self.view, self.known, switch), list(switch.warnings)
        for volume in () if switch.skipped else switched_volumes(self.view, switch):
            others = [each for each in self._others(volume) if each.kind != CopyKind.STANDBY]
            rivals = [e for e in others if e.kind not in BACKUP_KINDS or volume.id not in weighed]
            if why := self._why_not(standbys[volume.id], rivals, services):
                return replace(switch, skipped=why, late_ns=0)
            warnings += newer_warnings(self.known, others, "its standby", standbys[volume.id])
        return replace(switch, warnings=tuple(warnings))

    def checked_step(self, restore: PlannedRestore) -> RecoveryStep:
        """Skip a step if there is a better copy than one of its backups. `volumes_from_backups` weighs the standbys."""
        step, warnings = restore.step, list[str]()
        taken = {each.partition(":")[0] for each in step.backups}
        for volume, backup in restore.copies:
            others = [e for e in self._others(volume) if e.id not in taken and e.kind != CopyKind.STANDBY]
            # The state of a recovered cluster does not say how far a standby has got since.
            unread = [
                e
                for e in self._others(volume)
                if e.kind == CopyKind.STANDBY and e.obstacle and is_in_doubt(volume)
            ]
            if why := self._why_not(backup, others, [step.service], unread):
                return replace(step, skipped=why)
            warnings += newer_warnings(self.known, others, "its backup", backup)
        return replace(step, warnings=tuple(warnings))

    def anyway(self, service: str) -> str:
        """Return the command that goes on although a service loses something by that."""
        advice = Advice(AdviceKind.RECOVER, service, node_id=self.lost.name, force=True)
        return advice_command(advice, self.known.node_names)

    def _others(self, volume: Volume) -> list[KnownCopy]:
        """List what there is beside the lost node. Backups are named by their own commands."""
        listed = {each.id: each for each in self.known.of_volume(volume.name)}
        gone = self.lost.ids if self.lost.is_gone else ()
        found = [listed[e.id] for e in survivors(self.known, volume) if e.id != volume.id]
        return [e for e in (*found, older_files(self.known, volume)) if e and e.node_id not in gone]

    def _why_not(
        self,
        taken: KnownCopy,
        others: Sequence[KnownCopy],
        services: Sequence[str],
        unread: Sequence[KnownCopy] = (),
    ) -> str:
        better = [*unread, *(each for each in others if beats(each, taken))]
        if not (better or taken.is_removed) or any(each in self.replaced for each in services):
            return ""
        anyway = (
            f"to go on with {copy_name(taken)} all the same: {self.anyway(min(services, default='SERVICE'))}"
        )
        if not better:
            return f"the standby of volume {taken.volume} has only files that were replaced since; {anyway}"
        # Stamps rise while a task can write, so only its node can tell whether a directory has more.
        is_sure = any(each.is_at_hand or each.kind in BACKUP_KINDS for each in better)
        has = "has" if is_sure else "may have"
        return f"volume {taken.volume} {has} a better copy; {ways_among(self.known, better)}; {anyway}"
