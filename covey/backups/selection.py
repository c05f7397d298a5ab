"""Finds the series and backups that people mean: SERVICE, SERVICE.SLOT, SERIES or SERIES:BACKUP. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.backups import Backup, SeriesEntry, is_later, slot_name, time_text
from covey.model.names import listed
from covey.model.quantity import counted, data_size

from .rounds import rest_of_round

_CHOICES_SHOWN = 12


class ChosenBackup(NamedTuple):
    """One backup of a series."""

    series: SeriesEntry
    backup: Backup


def series_meant(all_series: Sequence[SeriesEntry], names: Iterable[str]) -> list[SeriesEntry]:
    """Select the series that any of the names means. Raises `NotFound` if a name means no series."""
    found = dict[str, SeriesEntry]()
    for name in names:
        if not (meant := _meant_by(all_series, name)):
            raise NotFound(f"there are no backups of {name.partition(':')[0]!r}; `covey backup ls` lists all")
        found |= {each.name: each for each in meant}
    return list(found.values())


def _meant_by(all_series: Sequence[SeriesEntry], name: str) -> list[SeriesEntry]:
    return [each for each in all_series if is_meant(each, name)]


def is_meant(series: SeriesEntry, name: str) -> bool:
    """Tell whether a name means a series, or one of its backups."""
    name = name.partition(":")[0]
    return bool(name) and name in (series.name, series.source.service, slot_name(series.source))


def backup_named(series: SeriesEntry, id: str) -> Backup:
    """Return the backup of a series with this id, which may be short as Covey shows it, or restic's full id."""
    if (found := next((each for each in series.backups if id.startswith(each.id)), None)) is None:
        raise NotFound(
            f"series {series.name} has no backup {id!r}; `covey backup ls {series.name}` lists them"
        )
    return found


def choose_backups(all_series: Sequence[SeriesEntry], names: Sequence[str]) -> list[ChosenBackup]:
    """Choose the backups to restore for one slot: its dump first, if there is one, then one backup of each volume.

    A name without `:BACKUP` means the newest backup. A dump brings along the volumes that were saved beside it. If the
    names fit several slots, or several series of one volume, this does not guess: it raises `FailedPrecondition`.

    `SERVICE:BACKUP` also means the rest of that backup's round, but for the volumes that other names mean.
    """
    names = _with_rounds(all_series, names)
    chosen = [each for name in dict.fromkeys(names) for each in chosen_by(all_series, name)]
    if not chosen:
        raise InvalidArgument("name the service or the series to restore")
    chosen.sort(key=lambda each: bool(each.series.source.volume))  # a dump has no volume, and comes first
    first, volumes = chosen[0], [each.series.source.volume for each in chosen]
    slots = {(each.series.source.service, each.series.source.place) for each in chosen}
    if len(services := sorted({service for service, _ in slots if service})) > 1:
        raise InvalidArgument(
            f"a restore takes one service at a time, not {listed(services)}; run it for each of them. After the loss "
            "of a node, `covey node recover NODE` restores all"
        )
    if len(slots) > 1 or len(set(volumes)) < len(volumes):
        raise FailedPrecondition(ambiguity_text(names, chosen))
    if not first.series.source.volume:
        # With a dump, each volume's series must have been saved beside that dump, or be named explicitly.
        allowed = {*first.backup.beside, *(name.partition(":")[0] for name in names)}
        if any(each.series.name not in allowed for each in chosen[1:]):
            raise FailedPrecondition(ambiguity_text(names, chosen))
        by_id = any(":" in name and is_meant(first.series, name) for name in names)
        chosen += _saved_beside(all_series, first, volumes, by_id=by_id)
        if not by_id:
            _check_database_not_in_files(chosen[1:], first)
        return chosen
    if partial := next((each.series.name for each in chosen if each.backup.partial), ""):
        raise FailedPrecondition(
            f"{partial} does not include the database; name the series of its dump too, or a backup from "
            f"before it had one (`covey backup ls {first.series.source.service}` lists them)"
        )
    return chosen


def _with_rounds(all_series: Sequence[SeriesEntry], names: Sequence[str]) -> list[str]:
    """Add the rest of the round for each name that gives a volume's backup by its service or slot, not by its series."""
    named = [(name, each) for name in names for each in chosen_by(all_series, name)]
    more = dict[str, str]()
    for name, (series, backup) in named:
        if ":" in name and name.partition(":")[0] != series.name and series.source.volume:
            for other, made in rest_of_round(all_series, series, backup):
                if all(each.series.source.volume != other.source.volume for _, each in named):
                    more.setdefault(other.source.volume, f"{other.name}:{made.id}")
    return [*names, *more.values()]


def chosen_by(all_series: Sequence[SeriesEntry], name: str) -> list[ChosenBackup]:
    """Return the backup that `NAME:BACKUP` names or, for a plain name, the newest backup of each series that it means."""
    plain, colon, id = name.partition(":")
    meant = _meant_by(all_series, name)
    if not colon:
        for series in meant:
            _check_readable(series)
    if not (meant := [each for each in meant if each.backups]):
        raise NotFound(f"{plain} has no complete backup; `covey backup ls` lists all backups")
    if not colon:
        present = dump_or_files([each for each in meant if not _continues_in_another(each, meant)])
        return [ChosenBackup(each, newest_backup(each)) for each in present]
    having = [each for each in meant if any(id.startswith(backup.id) for backup in each.backups)]
    return [ChosenBackup(series := (having or meant)[0], backup_named(series, id))]


def newest_backup(series: SeriesEntry) -> Backup:
    """Return the newest backup of a series that has any. One that lacks a database counts only if all do."""
    return next((each for each in series.backups[::-1] if not each.lacks_database), series.backups[-1])


def dump_or_files(all_series: Sequence[SeriesEntry]) -> list[SeriesEntry]:
    """Where a slot's data is saved both by a dump and as files, leave out the older of the two.

    The files count only if all the dump's volumes have been saved whole since. Volumes that are saved together with
    the dump of a command do not replace that: it may be of a server that Covey does not know.
    """
    left_out = set[str]()
    for dump in (each for each in all_series if each.backups and not each.source.volume):
        last, slot, ids = dump.backups[-1], slot_name(dump.source), dump.source.lineages
        of_slot = (e for e in all_series if e.backups and e.source.volume and slot_name(e.source) == slot)
        files = [(each, newest_backup(each)) for each in of_slot if each.source.lineage in ids]
        is_unknown = len(ids) > 1 and not last.database
        since = Backup(at_ns=last.at_ns + limits.backup_time_limit_ns) if is_unknown else last
        whole = (e for _, e in files if e.consistent and not (e.partial or e.lacks_database))
        if sum(is_later(each, since) for each in whole) == len(ids):
            left_out.add(dump.name)
        else:
            older = (each.name for each, backup in files if backup.consistent or is_later(last, backup))
            left_out.update(set(older) - set(last.beside))
    return [each for each in all_series if each.name not in left_out]


def _continues_in_another(series: SeriesEntry, others: Sequence[SeriesEntry]) -> bool:
    """Tell whether a series has ended, and a later one among `others` has the backups of the same data.

    Up to 0.8.0, each replica saved a shared volume in a series of its own. And dumps begin a new series when they come
    to cover fewer of the slot's volumes, because the lineages of those are part of its name.
    """
    source = series.source
    if source.volume:
        return bool(source.lineage) and any(
            replace(each.source, place=source.place) == source
            and is_later(newest_backup(each), newest_backup(series))
            for each in others
        )
    return any(
        replace(each.source, lineage=source.lineage) == source
        and set(each.source.lineages) < set(source.lineages)
        and is_later(each.backups[-1], series.backups[-1])
        for each in others
    )


def _check_readable(series: SeriesEntry, advice: str = "") -> None:
    """Refuse a series whose newest backup may be unreadable, so that an older one is not restored unnoticed.

    `advice` tells the user what to do if no backup of the series can be read.
    """
    if not series.unreadable:
        return
    advice = advice or "name another series, or a dump as SERIES:BACKUP; `covey backup ls` lists them"
    remedy = f"none of its backups can be read; {advice}"
    if series.backups:
        last = series.backups[-1]
        remedy = (
            f"to restore the newest listed backup, from {time_text(last)}, specify {series.name}:{last.id}"
        )
    raise FailedPrecondition(
        f"the newest backup of {series.name} may be lost, as {series.unreadable}; nothing was restored; {remedy}"
    )


def _saved_beside(
    all_series: Sequence[SeriesEntry], dump: ChosenBackup, named_volumes: Sequence[str], *, by_id: bool
) -> list[ChosenBackup]:
    """Choose a backup of each volume that was saved beside a dump, except for the `named_volumes`.

    That is the volume's newest backup. If the user named the dump `by_id`, it is that of its round, else the first
    that is not older than the dump, or else the newest.
    """
    found = list[ChosenBackup]()
    for series in all_series:
        if series.name not in dump.backup.beside or series.source.volume in named_volumes:
            continue
        if not by_id:
            _check_readable(series, f"to restore only the dump, specify {dump.series.name}:{dump.backup.id}")
        later = [e for e in series.backups if by_id and e.round_ns and e.round_ns == dump.backup.round_ns]
        later += [each for each in series.backups if by_id and not is_later(dump.backup, each)]
        found += [
            ChosenBackup(series, each)
            for each in later[:1] or ([newest_backup(series)] if series.backups else [])
        ]
    return found


def _check_database_not_in_files(files: Iterable[ChosenBackup], dump: ChosenBackup) -> None:
    """Refuse to load a dump if the newest backup of a volume contains the database's own file.

    The service has stopped dumping its database then, so the file may be newer than the dump. This concerns only a
    database that is named with its path (`sqlite:PATH`). The caller skips the check if the user named the dump by its
    id.
    """
    _, _, file = dump.backup.database.partition(":")
    for series, last in files:
        if file.startswith(f"{last.path.rstrip('/')}/") and not last.partial and last.path:
            raise FailedPrecondition(
                f"{series.name} now contains the database files, and may be newer than its dump; name one of "
                f"them: {series.name}:{last.id}, or {dump.series.name}:{dump.backup.id}"
            )


def ambiguity_text(names: Sequence[str], chosen: Sequence[ChosenBackup]) -> str:
    """Say that the names fit several series, and list those for the user to choose from."""
    advice = "for each volume of one slot, or one dump. The newest may be from a task that started empty"
    if not chosen[0].series.source.service:
        advice = "of them. They are from different clusters or different times"
    lines = [
        f"  {series.name}: {counted(len(series.backups), 'backup')}, the latest from "
        f"{time_text(last)}, {data_size(last.size_bytes)}"
        + (f", begun on {series.node}" if series.node else "")
        for series, last in sorted(chosen, key=lambda each: -each.backup.at_ns)[:_CHOICES_SHOWN]
    ]
    return "\n".join((f"{listed(names)} matches several series; name one {advice}:", *lines))


def choose_removals(
    all_series: Sequence[SeriesEntry], names: Iterable[str]
) -> list[tuple[SeriesEntry, list[str]]]:
    """Return each named series with the ids of the backups to remove. An empty list means: remove the entire series."""
    by_name = {each.name: each for each in all_series}
    ids = defaultdict[str, list[str]](list)
    entire = set[str]()  # the series that were named without a backup
    for name, colon, id in (each.partition(":") for each in names):
        if name not in by_name:
            series = listed([each.name for each in series_meant(all_series, [name])])
            raise InvalidArgument(
                f"{name} is not a series; to remove backups, name their series in full: {series}"
            )
        ids[name] += [backup_named(by_name[name], id).id] if colon else []
        entire.update(() if colon else (name,))
    return [(by_name[name], [] if name in entire else some) for name, some in ids.items()]
