"""Decides which backups of a series stay. Pure.

What protects a backup is stated by the backups after it, so it outlives the cluster, and changes no id.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from datetime import datetime, tzinfo

from msgspec.structs import replace

from covey import limits
from covey.model.backups import Backup, Protection
from covey.model.specs import Retention

RESTORE, SHRINKING, DUMP_SHRINKING = "restore", "shrinking", "shrinking-of-its-dump"
"""The causes of a `Protection`."""

_Period = Callable[[datetime], Hashable]
_SECOND_NS = 10**9


def in_order(backups: Iterable[Backup]) -> list[Backup]:
    """Sort backups as they were made, the oldest first."""
    return sorted(backups, key=_order)


def _order(backup: Backup) -> int:
    return backup.order or backup.at_ns  # release 0.4.0 noted only the time


def protections(backups: Iterable[Backup], now_ns: int) -> dict[str, Protection]:
    """Find what protects these backups now, by their ids."""
    present = {each.id: each for each in backups}
    stated = (each for backup in present.values() for each in backup.protects)
    return {each.id: each for each in stated if each.id in present and each.until_ns > now_ns}


def next_backup(
    made: Backup,
    earlier: Sequence[Backup],
    *,
    guards_size: bool,
    was_replaced: bool = False,
    dump_has_shrunk: bool = False,
) -> Backup:
    """Give a new backup its place after the `earlier` ones, and the protections that it has to state.

    It repeats those that still hold, since the backup that stated one first may expire before it. `was_replaced` says
    that the data was restored, although the generation of `made` does not show it yet. `dump_has_shrunk`
    says that the dump that these files are saved with has been protected since their last backup.
    """
    if not earlier:
        return replace(made, order=made.at_ns)
    last, holding = in_order(earlier)[-1], protections(earlier, made.at_ns)
    until_ns = made.at_ns + limits.backup_protected_s * _SECOND_NS
    if was_replaced or made.generation != last.generation:
        holding[last.id] = Protection(last.id, until_ns, RESTORE)
    elif guards_size and _has_shrunk(made, last) and all(e.cause != SHRINKING for e in holding.values()):
        holding[last.id] = Protection(last.id, until_ns, SHRINKING)
    elif dump_has_shrunk:
        holding[last.id] = Protection(last.id, until_ns, DUMP_SHRINKING)
    return replace(made, order=max(made.at_ns, _order(last) + 1), protects=tuple(holding.values()))


def shrunk_from(made: Backup, earlier: Sequence[Backup]) -> Backup | None:
    """Return the backup that `next_backup` has just protected because of a shrinking."""
    last = [each for each in in_order(earlier)[-1:] if _has_shrunk(made, each)]
    protected = {each.id for each in made.protects if each.cause == SHRINKING}
    return next((each for each in last if each.id in protected - set(protections(earlier, made.at_ns))), None)


def _has_shrunk(made: Backup, last: Backup) -> bool:
    return last.size_bytes >= limits.backup_shrinking_bytes_min and 2 * made.size_bytes < last.size_bytes


def expired(backups: Iterable[Backup], keep: Retention, zone: tzinfo, newest_id: str) -> list[Backup]:
    """Select the backups that nothing keeps. Without rules, all stay.

    The rules count backups by hand apart from scheduled ones. The backup `newest_id` has just been made. It always
    stays, and its time is taken for the present.
    """
    if keep == Retention():
        return []
    ordered = in_order(backups)[::-1]
    now_ns = next(each.at_ns for each in ordered if each.id == newest_id)
    by_hand = [each for each in ordered if each.by_hand]
    kept = {newest_id, *protections(ordered, now_ns)}
    kept.update(_kept_by_rules([each for each in ordered if not each.by_hand], keep, zone))
    kept.update(_kept_by_rules(by_hand, keep, zone))
    if keep != Retention(
        last=keep.last
    ):  # or one made before a repair would replace the one made before the mistake
        young_ns = limits.backup_by_hand_kept_s * _SECOND_NS
        kept.update(each.id for each in by_hand if abs(now_ns - each.at_ns) < young_ns)
    return [each for each in ordered if each.id not in kept]


def _kept_by_rules(newest_first: Sequence[Backup], keep: Retention, zone: tzinfo) -> Iterator[str]:
    """As with `restic forget`, a rule keeps the last backup in each of so many periods that have one."""
    yield from (each.id for each in newest_first[: keep.last])
    rules: tuple[tuple[int, _Period], ...] = (
        (keep.hourly, lambda at: (at.date(), at.hour)),
        (keep.daily, lambda at: at.date()),
        (keep.weekly, lambda at: at.isocalendar()[:2]),
        (keep.monthly, lambda at: (at.year, at.month)),
        (keep.yearly, lambda at: at.year),
    )
    for count, period in rules:
        last = dict[Hashable, str]()
        for each in newest_first:
            last.setdefault(period(datetime.fromtimestamp(each.at_ns // _SECOND_NS, zone)), each.id)
        yield from list(last.values())[:count]
