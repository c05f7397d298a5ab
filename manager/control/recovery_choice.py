"""Chooses between standbys and backups for a recovery, and names the copies that are newer than its choice. Pure."""

import shlex
from collections.abc import Collection, Iterable, Sequence
from pathlib import PurePosixPath
from typing import NamedTuple

from msgspec.structs import replace

from covey.backups.dumped_files import saved_mounts
from covey.derived.copy_advice import newer_warnings, survivors
from covey.derived.known_copies import BACKUP_KINDS, CopyKind, KnownCopies, KnownCopy, has_replaced_files
from covey.derived.recovery_plan import RecoveryStep, RecoverySwitch
from covey.model.backups import SeriesEntry
from covey.model.objects import BackupSeries, Service, VolumeLocation, location_id
from covey.model.specs import ServiceSpec
from covey.model.standbys import standby_id
from manager.backups.sources import database_volumes
from manager.store.view import BY_NAME, View
from manager.volumes import copies


class PlannedRestore(NamedTuple):
    """A step, and the volumes that get their data by it."""

    step: RecoveryStep
    volumes: Collection[str]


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


def standby_moments(view: View, switch: RecoverySwitch) -> dict[str, int]:
    """Return, by volume, the moment that a backup has to beat. Any beats a standby that has replaced files."""
    move = switch.move
    rows = (copies.get_or_new_standby(view, move.from_node_id, name) for name in move.volumes)
    return {e.name: 0 if has_replaced_files(view, e, move.equal_at_ns) else move.equal_at_ns for e in rows}


def newest_series(view: View, series: Sequence[SeriesEntry]) -> list[SeriesEntry]:
    """Select what one restore takes of a slot's series. Some may have ended, or be of the service's earlier name.

    They are those of one service, and the newest for each volume. Partial backups come with their dump.
    """

    def newest_ns(each: SeriesEntry) -> int:
        known = view.get(BackupSeries, each.name) if each.unreadable else None
        return max((*(backup.at_ns for backup in each.backups), known.good_at_ns if known else 0))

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
    databases = [
        volumes.intersection(move.volumes) for volumes in _databases(view, move.from_node_id, move.volumes)
    ]
    found = set[str]()
    for step, volumes in restores if move.equal_at_ns else ():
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


def _databases(view: View, node_id: str, names: Iterable[str]) -> list[set[str]]:
    """List the volumes of each database server that claims one of these on a node."""
    copies = filter(None, (view.get(VolumeLocation, location_id(node_id, name)) for name in names))
    slots = {(claim.service, claim.slot) for copy in copies for claim in copy.claims}
    return [
        database_volumes(view, each, slot, all_written=True)
        for name, slot in slots
        for each in view.find(Service, BY_NAME, name)
    ]


def others_of(known: KnownCopies, node_id: str, name: str) -> list[KnownCopy]:
    """List what else there is of the data that a volume had on a node, which may have been removed."""
    if (copy := known.view.get(VolumeLocation, location_id(node_id, name))) is not None and copy.claims:
        return survivors(known, copy)
    listed = [each for each in known.of_volume(name) if each.node_id != node_id]
    locations = (known.view.get(VolumeLocation, e.id) for e in listed if e.kind == CopyKind.CURRENT)
    current = {each.id: each.meta.created_at_ns for each in locations if each is not None}

    def is_of_successor(each: KnownCopy) -> bool:
        """The slot may have gone on with other files, whose copies are later, but lack the lost data."""
        if each.kind in BACKUP_KINDS:
            return each.owner_id in current
        is_kept = each.is_pinned and not each.is_removed
        return not is_kept and any(each.latest_ns > begun_ns for begun_ns in current.values())

    return [each for each in listed if each.id not in current and not is_of_successor(each)]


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
    move, moments, found = switch.move, standby_moments(view, switch), list[str]()
    for name in () if switch.skipped else move.volumes:
        source = known.view.get(VolumeLocation, location_id(move.from_node_id, name))
        others = (
            e for e in (known.beside(source) if source else ()) if e.id != standby_id(move.from_node_id, name)
        )
        found += newer_warnings(others, "its standby", move.equal_at_ns)
        if not moments[name]:
            found.append(
                f"the standby of volume {name} still has the files that a restore has replaced; after the switch, "
                f"restore again (`covey volume inspect {name}` has the command)"
            )
    return found


def restore_warnings(known: KnownCopies, node_id: str, restore: PlannedRestore) -> list[str]:
    """Name the copies that are newer than the backups of a step."""
    step, found = restore.step, list[str]()
    taken = {each.partition(":")[0] for each in step.backups}
    for name in () if step.skipped else sorted(restore.volumes):
        others = (each for each in others_of(known, node_id, name) if each.id not in taken)
        found += newer_warnings(others, "its backup", step.backup_at_ns)
    return found
