"""Decides which backups of a series stay. Pure."""

from collections.abc import Callable, Hashable, Iterable
from datetime import datetime, tzinfo

from covey.model.backups import Backup
from covey.model.specs import Retention

_Period = Callable[[datetime], Hashable]


def expired(backups: Iterable[Backup], keep: Retention, zone: tzinfo, newest_id: str) -> list[Backup]:
    """Select the backups that no rule keeps. Without rules, all stay.

    As with `restic forget`, a rule keeps the last backup in each of so many periods that have one. The backup `newest_id`
    has just been made. It stays whatever its time, since a clock may have been wrong.
    """
    if keep == Retention():
        return []
    ordered = sorted(backups, key=lambda each: each.at_ns)[::-1]  # of two in one second, the later counts
    kept = {newest_id, *(each.id for each in ordered[: keep.last])}
    rules: tuple[tuple[int, _Period], ...] = (
        (keep.hourly, lambda at: (at.date(), at.hour)),
        (keep.daily, lambda at: at.date()),
        (keep.weekly, lambda at: at.isocalendar()[:2]),
        (keep.monthly, lambda at: (at.year, at.month)),
        (keep.yearly, lambda at: at.year),
    )
    for count, period in rules:
        last = dict[Hashable, str]()
        for each in ordered:
            last.setdefault(period(datetime.fromtimestamp(each.at_ns // 10**9, zone)), each.id)
        kept.update(list(last.values())[:count])
    return [each for each in ordered if each.id not in kept]
