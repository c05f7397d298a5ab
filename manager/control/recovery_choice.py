"""Chooses between standbys and backups for a recovery, and names the copies that are newer than its choice. Pure."""

import shlex
from collections.abc import Collection, Iterable, Sequence
from pathlib import PurePosixPath
from typing import NamedTuple

from msgspec.structs import replace

from covey.backups.dumped_files import saved_mounts
from covey.backups.selection import dump_or_files
from covey.derived.copy_advice import survivors
from covey.derived.known_copies import CopyKind, KnownCopies, KnownCopy, has_replaced_files
from covey.derived.lost_data import writing_slots
from covey.derived.recovery_plan import RecoveryStep, RecoverySwitch
from covey.model.backups import SeriesEntry
from covey.model.objects import BackupSeries, Volume
from covey.model.specs import ServiceSpec
from covey.wording.ways_back import newer_warnings
from manager.backups.sources import database_volumes
from manager.store.view import View
from manager.volumes.records import at_place


class PlannedRestore(NamedTuple):
    """A step, and the volumes that get their data by it."""

    step: RecoveryStep
    volumes: Sequence[Volume]


def without_replaced(view: View, all_series: Iterable[SeriesEntry]) -> list[SeriesEntry]:
    """Leave out the backups whose data a user has replaced by an earlier one, unless that is no longer listed."""
    listed = [(each, view.get(BackupSeries, each.name) or BackupSeries()) for each in all_series]
    present = {known.chosen_at_ns for e, known in listed if any(b.id == known.chosen_id for b in e.backups)}
    return [
        replace(each, backups=tuple(e for e in each.backups if e.at_ns <= known.chosen_at_ns))
        if known.chosen_at_ns in present
        else each
        for each, known in listed
    ]


def switched_volumes(view: View, switch: RecoverySwitch) -> list[Volume]:
    """List the volumes of a switch."""
    return list(
        filter(None, (at_place(view, switch.move.from_node_id, name) for name in switch.move.volumes))
    )


def standby_moments(view: View, switch: RecoverySwitch) -> dict[str, int]:
    """Return, by volume, the moment that a backup has to beat. Any beats a standby that has replaced files."""
    at_ns = switch.move.equal_at_ns
    return {
        e.name: 0 if has_replaced_files(view, e, at_ns) else at_ns for e in switched_volumes(view, switch)
    }


def newest_series(view: View, series: Sequence[SeriesEntry]) -> list[SeriesEntry]:
    """Select what one restore takes of a slot's series. Some may have ended, or be of the service's earlier name.

    They are those of one service, and the newest for each volume. Partial backups come with their dump.
    """

    def newest_ns(each: SeriesEntry) -> int:
        known = view.get(BackupSeries, each.name) if each.unreadable else None
        return max((*(backup.at_ns for backup in each.backups), known.good_at_ns if known else 0))

    series = dump_or_files(series)
    groups = dict[tuple[str, str], tuple[list[SeriesEntry], set[str]]]()
    parts = [each for each in series if each.backups and each.backups[-1].partial]
    for each in sorted((e for e in series if e not in parts), key=lambda e: -newest_ns(e)):
        chosen, covered = groups.setdefault((each.source.service, each.source.place), ([], set()))
        if covered.isdisjoint(lineages := each.source.lineages):
            chosen.append(each)
            covered.update(lineages)
    if not groups:
        return parts
    chosen, _ = max(groups.values(), key=lambda group: (len(group[1]), min(map(newest_ns, group[0]))))
    beside = {name for each in chosen for backup in each.backups[-1:] for name in backup.beside}
    return [each for each in series if each in chosen or (each in parts and each.name in beside)]


def volumes_from_backups(view: View, switch: RecoverySwitch, restores: Iterable[PlannedRestore]) -> set[str]:
    """Name the volumes of a switch that are to get their backups instead, because those are newer.

    A restore is taken whole or not at all, and a database gets all its volumes from one source.
    """
    move = switch.move
    standby = KnownCopy(kind=CopyKind.STANDBY, at_ns=move.equal_at_ns)
    replaced = {name for name, at_ns in standby_moments(view, switch).items() if not at_ns}
    slots = (slot for each in switched_volumes(view, switch) for slot in writing_slots(view, each))
    databases = [database_volumes(view, *each, all_written=True).intersection(move.volumes) for each in slots]
    found = set[str]()
    for step, restored in restores if move.equal_at_ns else ():
        volumes = {each.name for each in restored}
        series = (view.get(BackupSeries, each.partition(":")[0]) for each in step.backups)
        backup = KnownCopy(
            at_ns=step.backup_at_ns, is_doubtful=any(each and each.is_doubtful for each in series)
        )
        splits_database = any(
            not each.isdisjoint(volumes) and not each.issubset(volumes) for each in databases
        )
        is_better = backup.outranks(standby) or not replaced.isdisjoint(volumes)
        if not step.skipped and is_better and not splits_database:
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


def switch_warnings(view: View, known: KnownCopies, switch: RecoverySwitch) -> list[str]:
    """Name the copies that are newer than the standbys of a switch."""
    moments, found = standby_moments(view, switch), list[str]()
    for volume in () if switch.skipped else switched_volumes(view, switch):
        name, others = volume.name, [each for each in known.beside(volume) if each.kind != CopyKind.STANDBY]
        found += newer_warnings(known, others, "its standby", switch.move.equal_at_ns)
        if not moments[name]:
            found.append(
                f"the standby of volume {name} still has the files that a restore has replaced; after the switch, "
                f"restore again (`covey volume inspect {name}` has the command)"
            )
    return found


def restore_warnings(known: KnownCopies, restore: PlannedRestore, lost_ids: Collection[str]) -> list[str]:
    """Name the copies that are newer than the backups of a step, except those on nodes that are lost."""
    step, found = restore.step, list[str]()
    taken = {each.partition(":")[0] for each in step.backups}
    for volume in () if step.skipped else restore.volumes:
        others = [
            each for each in survivors(known, volume) if each.id not in taken and each.node_id not in lost_ids
        ]
        found += newer_warnings(known, others, "its backup", step.backup_at_ns)
    return found
