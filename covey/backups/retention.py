"""Decides which backups of a series stay. Pure.

The protection of a backup is recorded in the tags of later backups (`Backup.protects`). The store is not used, so that
the protection outlives the cluster. Nor is the protected snapshot itself tagged, because that would change its id.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from datetime import datetime, tzinfo
from itertools import takewhile

from msgspec.structs import replace

from covey import limits
from covey.model.backups import Backup, Protection
from covey.model.objects import BackupFinding
from covey.model.specs import Retention

RESTORE, SHRINKING, DUMP_SHRINKING = "restore", "shrinking", "shrinking-of-its-dump"
"""The causes of a `Protection`."""

_Period = Callable[[datetime], Hashable]
_SECOND_NS = 10**9
# Tags are an argument of restic, so their length is limited. Older protections stay in the tags of the protected
# backups, which outlast them.
_REPEATED_MAX = 200


def in_order(backups: Iterable[Backup]) -> list[Backup]:
    """Sort backups as they were made, the oldest first."""
    return sorted(backups, key=_order)


def _order(backup: Backup) -> int:
    return backup.order or backup.at_ns  # release 0.4.0 noted only the time


def protections(
    backups: Iterable[Backup], now_ns: int, known: Iterable[Protection] = ()
) -> dict[str, Protection]:
    """Return the protections in force, by the id of the protected backup. `known` adds to those in the tags."""
    present = {each.id: each for each in backups}
    stated = [*known, *(each for backup in present.values() for each in backup.protects)]
    stated.sort(key=lambda each: each.until_ns)  # the longest one of a backup wins
    return {each.id: each for each in stated if each.id in present and each.until_ns > now_ns}


def kept_for_good(backups: Sequence[Backup]) -> set[str]:
    """Return the ids of the backups that were made before their disk was found to have gone back in time."""
    through = max((each.keeps_through for each in backups), default=0)
    return {each.id for each in backups if through and _order(each) <= through}


def next_backup(
    made: Backup,
    earlier: Sequence[Backup],
    *,
    guards_size: bool,
    was_replaced: bool = False,
    dump_has_shrunk: bool = False,
    shrinking: BackupFinding | None = None,
    gone_back: BackupFinding | None = None,
) -> Backup:
    """Return the new backup `made` with its `order` and `protects` filled in, given the `earlier` ones of its series.

    It repeats all protections that are still in force, because the backup that first recorded a protection may be
    removed before the protection ends. It also protects the previous backup in these cases:

    - The data was restored since. `was_replaced` says so even though the generation of `made` does not show it yet.
    - The data has shrunk, and `guards_size` is set.
    - `dump_has_shrunk`: this is a volume whose files are saved beside a dump, and that dump has shrunk since the
      volume's previous backup. The protected dump needs the files of its time.

    `shrinking` is the last one that the store knows. It keeps its protection if a user removes the smaller backup.
    The backup that `gone_back` names, and all before it, are kept for good.
    """
    if not earlier:
        return replace(made, order=made.at_ns)
    period_ns = limits.backup_protected_s * _SECOND_NS
    known = [Protection(shrinking.backup_id, shrinking.at_ns + period_ns, SHRINKING)] if shrinking else []
    last, active = in_order(earlier)[-1], protections(earlier, made.at_ns, known)
    until_ns = made.at_ns + period_ns
    if guards_size and _has_shrunk(made, last):
        active[last.id] = Protection(last.id, until_ns, SHRINKING)
    elif was_replaced or made.generation != last.generation:
        active[last.id] = Protection(last.id, until_ns, RESTORE)
    elif dump_has_shrunk:
        active[last.id] = Protection(last.id, until_ns, DUMP_SHRINKING)
    named = (_order(each) for each in earlier if gone_back and each.id == gone_back.backup_id)
    return replace(
        made,
        order=max(made.at_ns, _order(last) + 1),
        protects=tuple(active.values())[-_REPEATED_MAX:],
        keeps_through=max([*named, *(each.keeps_through for each in earlier)]),
    )


def shrunk_from(made: Backup, earlier: Sequence[Backup]) -> Backup | None:
    """Return the backup that `next_backup` has protected because `made` is much smaller, or None."""
    last = [each for each in in_order(earlier)[-1:] if _has_shrunk(made, each)]
    protected = {each.id for each in made.protects if each.cause == SHRINKING}
    return next((each for each in last if each.id in protected), None)


def _has_shrunk(made: Backup, last: Backup) -> bool:
    if made.lacks_database or made.partial > last.partial:  # a database is left out now
        return False
    return last.size_bytes >= limits.backup_shrinking_bytes_min and 2 * made.size_bytes < last.size_bytes


def expired(backups: Iterable[Backup], keep: Retention, zone: tzinfo, newest_id: str) -> list[Backup]:
    """Select the backups that no rule keeps and that are not protected. Without `keep-` rules, all stay.

    The rules apply separately to scheduled backups and to those made by hand. The backup `newest_id` has just been
    made. It always stays, and its time is used as the current time. One that lacks a database pushes out none that
    has it.

    If the data ends with its task (`Backup.task_id`), the backups of earlier tasks stay, like those of an ended series.
    """
    if keep == Retention():
        return []
    ordered = in_order(backups)[::-1]
    now_ns = next(each.at_ns for each in ordered if each.id == newest_id)
    kept = {newest_id, *protections(ordered, now_ns), *kept_for_good(ordered)}
    task_id = ordered[0].task_id
    ordered = list(takewhile(lambda each: each.task_id == task_id, ordered))
    by_hand = [each for each in ordered if each.by_hand]
    for some in (by_hand, [each for each in ordered if not each.by_hand]):
        kept.update(_kept_by_rules(some, keep, zone))
        kept.update(_kept_by_rules([each for each in some if not each.lacks_database], keep, zone))
    # A rule for periods, such as keep-daily, keeps only the last backup of each period. A backup made by hand just
    # before a repair would then push out the one made before the mistake. So all recent backups by hand stay, unless
    # keep-last is the only rule.
    if keep != Retention(last=keep.last):
        young_ns = limits.backup_by_hand_kept_s * _SECOND_NS
        kept.update(each.id for each in by_hand if abs(now_ns - each.at_ns) < young_ns)
    return [each for each in ordered if each.id not in kept]


def _kept_by_rules(newest_first: Sequence[Backup], keep: Retention, zone: tzinfo) -> Iterator[str]:
    """Yield the ids of the backups that the rules keep.

    As in `restic forget`, keep-daily=N keeps the last backup of each of the last N days that have a backup. The rules
    for other periods work alike.
    """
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
