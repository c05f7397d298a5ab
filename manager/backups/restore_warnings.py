"""Says what a restore cannot close, hold back or undo."""

from collections.abc import Collection, Iterator, Sequence

from covey.backups.dumped_files import covers_mount, saved_mounts
from covey.backups.rounds import rest_of_round
from covey.backups.saved_paths import maybe_covered
from covey.backups.selection import ChosenBackup
from covey.derived.bindings import slots_of
from covey.model.backups import Backup, SeriesEntry, slot_name, source_text, time_text
from covey.model.names import listed
from covey.model.networks import predefined
from covey.model.objects import BackupSeries, Volume
from covey.model.specs import ServiceSpec
from manager.scheduler.sidecars import sidecar_services
from manager.store.view import View
from manager.volumes.homes import Indexed

from .sources import database_volumes


def open_way(view: View, spec: ServiceSpec) -> str:
    """Say how clients can reach a service's task while it awaits a dump; empty if they cannot."""
    if owner := spec.task.network_of:
        return f"through {owner}"
    if predefined.kind_of(spec.task.networks) == predefined.HOST:
        return "on the host's network"
    if sidecars := sorted(each.name for each in sidecar_services(view, spec.name) if not each.stopped):
        return f"from its sidecar {listed(sidecars)}"
    return ""


def overwrite_warnings(spec: ServiceSpec, *, has_volumes: bool) -> Iterator[str]:
    """Warn if a dump is loaded over data that no node keeps. `has_volumes`: the dump covers named local volumes."""
    sources = [
        each.source
        for each in spec.task.container.mounts
        if each.source and not each.read_only and each not in saved_mounts(spec) and covers_mount(spec, each)
    ]
    if sources or not has_volumes:
        where = f"in {listed(sources)}" if sources else f"of {spec.name}"
        yield f"the dump is loaded over the current data {where}, which is not kept; this cannot be undone"


def torn_database_risks(view: View, chosen: Sequence[ChosenBackup]) -> list[str]:
    """Name the backups in which a release up to 0.8.0 may have copied the files of a database while it ran."""
    return [
        f"{series.name}:{backup.id} was made by an earlier release, which copied the files of a database even while it "
        "ran, so they may be damaged or lack transactions; unless it was stopped then, prefer a dump or a later "
        f"backup (`covey backup ls {series.source.service}`)"
        for series, backup in chosen
        if series.source.volume
        and not (backup.consistent or backup.partial)
        and _may_have_run(view, series, backup)
    ]


def _may_have_run(view: View, series: SeriesEntry, backup: Backup) -> bool:
    """The store knows that of the last backup. Of an earlier one, it knows only whether the volume is a server's."""
    known, volume = (
        view.get(BackupSeries, series.name) or BackupSeries(),
        view.get(Volume, series.source.lineage),
    )
    if known.is_doubtful or (known.good_id == backup.id and backup.by_hand):
        return known.is_doubtful
    slots = slots_of(Indexed(view), volume) if volume else ()
    return any(series.source.volume in database_volumes(view, *each) for each in slots)


def emptied_volume_risks(all_series: Sequence[SeriesEntry], chosen: Sequence[ChosenBackup]) -> list[str]:
    """Refuse to empty volumes that have backups for a dump that may not cover them, unless the user has named any."""
    dump, *files = chosen
    if files or not (saved := maybe_covered(all_series, dump)):
        return []
    return [
        f"this empties {listed([each.series.source.volume for each in saved])}, as nobody has said which of them the "
        f"dump covers; to get the files of the others back, name {dump.series.name} together with their series: "
        f"{listed([each.series.name for each in saved])}"
    ]


def left_out_warnings(
    others: Sequence[SeriesEntry], live: Collection[str], chosen: Sequence[ChosenBackup], options: str
) -> Iterator[str]:
    """Name the data that a restore without a dump leaves at another time. `others` are the slot's other series.

    `live` names the series that still get backups, and `options` says where the restore goes.
    """
    taken = {each.series.source.volume for each in chosen}
    rest = [e for e in rest_of_round(others, *chosen[0]) if e[0].source.volume not in taken]
    if rest:
        first = chosen[0].series.source
        names = " ".join(f"--from {series.name}:{backup.id}" for series, backup in (*chosen, *rest))
        yield (
            f"this does not restore {listed([source_text(each.source) for each, _ in rest])}, so the data may be of "
            f"different times; to restore all that was saved together: covey restore {slot_name(first)} {options}{names}"
        )
    taken.update(each.source.volume for each, _ in rest)
    if "" in taken:  # the dump stands for the remaining volumes
        return
    for each in others:
        if each.name in live and each.source.volume and each.source.volume not in taken:
            yield (
                f"this does not restore {source_text(each.source)}, which has no whole backup of that time; to add "
                f"another, choose it from `covey backup ls {each.name}`"
            )


def passed_over_warnings(chosen: Sequence[ChosenBackup]) -> list[str]:
    """Name the newer backups that lack a database."""
    return [
        f"{series.name}:{last.id}, from {time_text(last)}, has newer files, but lacks a database"
        for series, backup in chosen
        for last in series.backups[-1:]
        if last.lacks_database and last != backup
    ]
