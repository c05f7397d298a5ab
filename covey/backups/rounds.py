"""Finds the backups that one run has made of a slot: a *round*. Only their times tell which they are. Pure."""

from collections.abc import Sequence

from covey import limits
from covey.model.backups import Backup, SeriesEntry


def rest_of_round(
    all_series: Sequence[SeriesEntry], series: SeriesEntry, backup: Backup
) -> list[tuple[SeriesEntry, Backup]]:
    """Return what was saved of a slot together with the backup of one volume: its dump first, then its other volumes.

    Two volumes' backups are of one round if each is the nearest to the other, within the default time limit. A backup
    that lacks a database is left out, unless the dump has that. So is a volume that the dump stands for.
    """
    slot = (series.source.service, series.source.place)
    others = [e for e in all_series if (e.source.service, e.source.place) == slot]
    dumps = [
        (each, dump)
        for each in others
        for dump in each.backups
        if series.name in dump.beside and 0 <= backup.at_ns - dump.at_ns <= limits.backup_time_limit_ns
        if not any(dump.at_ns <= e.at_ns < backup.at_ns for e in series.backups)
    ]
    found = sorted(dumps, key=lambda each: each[1].at_ns)[-1:]
    beside = {name for _, dump in found for name in dump.beside}
    for volume in sorted({each.source.volume for each in others} - {"", series.source.volume}):
        saved = [(each, e) for each in others if each.source.volume == volume for e in each.backups]
        for other, near in sorted(saved, key=lambda each: _apart_ns(each[1], backup))[:1]:
            least_ns = min(limits.backup_time_limit_ns, *(_apart_ns(e, near) for e in series.backups))
            is_whole = not near.lacks_database and (other.name in beside if beside else not near.partial)
            if is_whole and _apart_ns(near, backup) <= least_ns:
                found.append((other, near))
    return found


def _apart_ns(one: Backup, other: Backup) -> int:
    return abs(one.at_ns - other.at_ns)
