"""Keeps a `BackupSeries` for each `BackupItem`, and notes when its schedule makes a backup due. Pure."""

from collections.abc import Mapping
from typing import NamedTuple

from msgspec.structs import replace

from covey.model.backups import has_dump
from covey.model.objects import BackupSeries, BackupSource, Cluster, ScheduleState
from covey.model.services.schedules import due_ns, following, past_due
from manager.store.draft import Draft
from manager.store.view import View

from .schedules import ScheduledItem, own_items, service_items
from .sources import BackupItem, DumpRole
from .stamps import with_first_stamps

_CLOCKS_APART_NS = 60 * 10**9
_NEVER_NS = 2**63


class Items(NamedTuple):
    """The items of the cluster itself, and all, by series."""

    own: Mapping[str, BackupItem]
    all: Mapping[str, BackupItem]


class SeriesUpkeep:
    """Updates all series. After an update without a change, only a commit or a schedule's next time can cause one."""

    def __init__(self) -> None:
        self._items = Items({}, {})
        self._settled_at, self._settled_ns = -1, range(0)  # the index and the times that need no update

    def update(self, draft: Draft, cluster: Cluster, now_ns: int) -> Items:
        """Do `update_series` for all items. The draft must have no changes yet."""
        if draft.index != self._settled_at or now_ns not in self._settled_ns:
            own = update_series(draft, cluster, own_items(draft, cluster), now_ns)
            self._items = Items(
                own, own | update_series(draft, cluster, service_items(draft, cluster), now_ns)
            )
            times = [each.schedule for each in draft.all(BackupSeries) if each.id in self._items.all]
            until_ns = min((each.next_ns for each in times if each.next_ns), default=_NEVER_NS)
            is_settled = not (
                draft.changes() or any(each.error for each in times)
            )  # a time zone may be installed
            self._settled_at, self._settled_ns = draft.index if is_settled else -1, range(now_ns, until_ns)
        return self._items


def update_series(
    draft: Draft, cluster: Cluster, items: Mapping[str, ScheduledItem], now_ns: int
) -> dict[str, BackupItem]:
    """Create or update the series of each item, note what has become due, and return the items by series."""
    for name, scheduled in items.items():
        item, spec, stopped = scheduled.item, scheduled.item.spec, scheduled.is_stopped
        assert spec.backup is not None, "it has backups"
        before = draft.get(BackupSeries, name)
        series = replace(before or _new_series(draft, name, item.source), node_id=item.node_id)
        volumes = () if item.source.volume else tuple(each.name for each in item.volumes)
        if series.has_ended and item.dump_role is DumpRole.OPTIONAL and not item.source.volume:
            series = replace(series, skipped="its last dump is from before the series was interrupted")
        series = replace(series, volumes=volumes, has_ended=False, is_removed=False)
        # Release 0.4.0 could store fewer attempts than have finished.
        series = replace(series, attempts=max(series.attempts, series.finished))
        if series.address not in ("", cluster.backups.address):  # the good backups are at another destination
            series = replace(_without_backups(series), owed_ns=series.owed_ns or now_ns)
        if cluster.volumes_migrated:
            series = with_first_stamps(series, item.volumes)
        # After a clock that was ahead, a job must not run twice. A backup may, and must not pause until that time.
        state = ScheduleState() if series.schedule.last_ns > now_ns + _CLOCKS_APART_NS else series.schedule
        times = following(state, spec.backup.schedule, now_ns, stopped=stopped)
        owed_ns = 0 if stopped and has_dump(spec) else series.owed_ns  # no task runs that could make the dump
        if due := due_ns(times, now_ns):
            times, owed_ns = past_due(times, spec.backup.schedule, now_ns), owed_ns or due
        # One that still waits for its turn stays in the round of the series that have had theirs.
        round_ns = 0 if due and (series.failures or series.ends_by_ns) else series.round_ns
        is_due = item.source.service and cluster.volumes_migrated and (owed_ns or is_wanted(series))
        series = replace(series, round_ns=(round_ns or now_ns) if is_due else 0)
        if (series := replace(series, schedule=times, owed_ns=owed_ns)) != before:
            draft.put(series)
    return {name: each.item for name, each in items.items()}


def _without_backups(series: BackupSeries) -> BackupSeries:
    """Forget all that is known of a series' repository."""
    unchecked = replace(series, checked_ns=0, read_ns=0, check_error="", restore_error="")
    unchecked = replace(unchecked, chosen_at_ns=0, chosen_id="", gone_back=None)
    return replace(
        unchecked, address="", good_id="", good_at_ns=0, good_marks=(), damage=None, shrinking=None
    )


def _new_series(view: View, name: str, source: BackupSource) -> BackupSeries:
    """Return a new series. A series of dumps inherits the schedule, due time and failures of the slot's previous one.

    Each new task may begin a new series of dumps. If that started afresh, a slot whose tasks keep failing would never
    be reported as overdue.
    """
    if source.service and not source.volume:
        for old in view.all(BackupSeries):
            if replace(old.source, lineage=source.lineage) == source and not old.has_ended:
                new = BackupSeries(name, source=source, schedule=old.schedule, owed_ns=old.owed_ns)
                return replace(new, failures=old.failures, error=old.error if old.failures else "")
    return BackupSeries(name, source=source)


def is_wanted(series: BackupSeries) -> bool:
    """Tell whether somebody has asked for an attempt that has not finished yet."""
    return series.wanted > series.finished
