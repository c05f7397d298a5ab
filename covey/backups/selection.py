"""Finds the series and backups that people mean: SERVICE, SERVICE.SLOT, SERIES or SERIES:BACKUP. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.backups import Backup, SeriesEntry, slot_name
from covey.model.names import listed
from covey.model.quantity import counted, data_size

_CHOICES_SHOWN = 12


class ChosenBackup(NamedTuple):
    """One backup of a series."""

    series: SeriesEntry
    backup: Backup


def series_meant(all_series: Sequence[SeriesEntry], names: Iterable[str]) -> list[SeriesEntry]:
    """Select the series that any of the names means. Raises `NotFound` if one means none."""
    found = dict[str, SeriesEntry]()
    for name in names:
        if not (meant := _meant_by(all_series, name)):
            raise NotFound(f"there are no backups of {name.partition(':')[0]!r}; `covey backup ls` lists all")
        found |= {each.name: each for each in meant}
    return list(found.values())


def _meant_by(all_series: Sequence[SeriesEntry], name: str) -> list[SeriesEntry]:
    name = name.partition(":")[0]
    return [
        each
        for each in all_series
        if name and name in (each.name, each.source.service, slot_name(each.source))
    ]


def backup_named(series: SeriesEntry, id: str) -> Backup:
    """Return a whole backup of a series by its id, as Covey or restic shows it."""
    if (found := next((each for each in series.backups if id.startswith(each.id)), None)) is None:
        raise NotFound(
            f"series {series.name} has no backup {id!r}; `covey backup ls {series.name}` lists them"
        )
    return found


def choose_backups(all_series: Sequence[SeriesEntry], names: Sequence[str]) -> list[ChosenBackup]:
    """Choose what to restore: a backup for each volume of one slot, or a dump. It never guesses among series."""
    chosen = list[ChosenBackup]()
    for name in dict.fromkeys(names):
        _, colon, id = name.partition(":")
        meant = [each for each in _meant_by(all_series, name) if each.backups]
        if not meant:
            raise NotFound(
                f"{name.partition(':')[0]} has no whole backup; `covey backup ls` lists those that there are"
            )
        if colon:
            having = [each for each in meant if any(id.startswith(backup.id) for backup in each.backups)]
            chosen.append(ChosenBackup(series := (having or meant)[0], backup_named(series, id)))
        else:
            chosen += [ChosenBackup(each, each.backups[-1]) for each in meant]
    if not chosen:
        raise InvalidArgument("name the service or the series to restore")
    by_volume = defaultdict[str, list[ChosenBackup]](list)
    for each in chosen:
        by_volume[each.series.source.volume].append(each)
    slots = {(each.series.source.service, each.series.source.place) for each in chosen}
    if len(slots) > 1 or len(by_volume) < len(chosen) or ("" in by_volume and len(chosen) > 1):
        raise FailedPrecondition(_which(names, chosen))
    return chosen


def _which(names: Sequence[str], chosen: Sequence[ChosenBackup]) -> str:
    advice = "for each volume of one slot, or one dump. The newest may be of a task that started empty"
    if not chosen[0].series.source.service:
        advice = "of them. They are of different clusters, or of different times"
    lines = [
        f"  {series.name}: {counted(len(series.backups), 'backup')}, the last of "
        f"{datetime.fromtimestamp(last.at_ns // 10**9, UTC):%Y-%m-%d %H:%M:%S} UTC, {data_size(last.size_bytes)}"
        + (f", begun on {series.node}" if series.node else "")
        for series, last in sorted(chosen, key=lambda each: -each.backup.at_ns)[:_CHOICES_SHOWN]
    ]
    return "\n".join(
        (
            f"{listed(names)} may mean several series; name one {advice}:",
            *lines,
        )
    )


def choose_removals(
    all_series: Sequence[SeriesEntry], names: Iterable[str]
) -> list[tuple[SeriesEntry, list[str]]]:
    """Return the series to remove from, each with the ids of backups; with none, all of it goes."""
    by_name, ids, whole = (
        {each.name: each for each in all_series},
        defaultdict[str, list[str]](list),
        set[str](),
    )
    for name, colon, id in (each.partition(":") for each in names):
        if name not in by_name:
            series = listed([each.name for each in series_meant(all_series, [name])])
            raise InvalidArgument(
                f"{name} is no series; to remove backups, name their series in full: {series}"
            )
        ids[name] += [backup_named(by_name[name], id).id] if colon else []
        whole.update(() if colon else (name,))
    return [(by_name[name], [] if name in whole else some) for name, some in ids.items()]
