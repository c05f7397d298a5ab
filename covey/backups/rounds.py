"""Finds the backups that one run has made of a slot: a *round*. Pure.

The series that fall due or are asked for together get the same `round_ns`, and their backups carry it. It is only
compared for equality. Releases up to 0.8.0 noted none, so only times can tell which of their backups belong together.
"""

from collections.abc import Sequence

from covey import limits
from covey.model.backups import Backup, SeriesEntry


def rest_of_round(
    all_series: Sequence[SeriesEntry], series: SeriesEntry, backup: Backup
) -> list[tuple[SeriesEntry, Backup]]:
    """Return what was saved of a slot together with the backup of one volume: its dump first, then its other volumes.

    A backup that lacks a database is left out, unless the dump has that. So is a volume that the dump stands for.
    """
    slot = (series.source.service, series.source.place)
    others = [e for e in all_series if (e.source.service, e.source.place) == slot]
    made = [(each, e) for each in others for e in each.backups if e.round_ns == backup.round_ns]
    dumps = [
        (each, dump)
        for each, dump in made
        if series.name in dump.beside and (backup.round_ns or _follows(series, backup, dump))
    ]
    found = sorted(dumps, key=lambda each: each[1].at_ns)[-1:]
    beside = {name for _, dump in found for name in dump.beside}
    for volume in sorted({each.source.volume for each in others} - {"", series.source.volume}):
        saved = [each for each in made if each[0].source.volume == volume]
        for other, near in sorted(saved, key=lambda each: _apart_ns(each[1], backup))[:1]:
            is_whole = not near.lacks_database and (other.name in beside if beside else not near.partial)
            if is_whole and (backup.round_ns or _is_nearest(series, backup, near)):
                found.append((other, near))
    return found


def _follows(series: SeriesEntry, backup: Backup, dump: Backup) -> bool:
    """Tell whether a backup is the first of its series after a dump, within the default time limit."""
    is_soon = 0 <= backup.at_ns - dump.at_ns <= limits.backup_time_limit_ns
    return is_soon and not any(dump.at_ns <= each.at_ns < backup.at_ns for each in series.backups)


def _is_nearest(series: SeriesEntry, backup: Backup, other: Backup) -> bool:
    """Tell whether a backup is the nearest of its series to that of another, within the default time limit."""
    rivals = (_apart_ns(each, other) for each in series.backups if not each.round_ns)
    return _apart_ns(backup, other) <= min([limits.backup_time_limit_ns, *rivals])


def _apart_ns(one: Backup, other: Backup) -> int:
    return abs(one.at_ns - other.at_ns)
