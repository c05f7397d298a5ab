"""Keeps a `BackupSeries` for all that is to be saved, begins attempts when they are due, and records how they end."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from random import Random
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition
from covey.feature_level import BACKUP_CHECKS, BACKUPS, DATABASES
from covey.ids import new_id
from covey.model.backups import Backup, attempt_limit_ns, has_dump, series_name, slot_name, unloaded_text
from covey.model.names import node_name
from covey.model.objects import (
    BackupFinding,
    BackupSeries,
    BackupSource,
    Cluster,
    Node,
    Service,
    VolumeLocation,
)
from covey.model.schedules import due_ns, following, past_due
from covey.model.specs import BackupPolicy, ServiceSpec
from covey.model.states import NodeState
from covey.model.volume_doubts import rivals
from covey.statemachine.backoff import doubled
from manager.store.draft import Draft
from manager.store.revisions import stable_revision
from manager.store.view import BY_NAME, BY_VOLUME, View
from manager.volumes.awaited_backups import awaited_backups

from .destination import check_not_paused, destination_secret
from .sources import (
    Feed,
    cluster_feeds,
    feeds_of,
    generation_of,
    has_data,
    is_ready,
    services_with_backups,
    slots_of,
)

_LINEAGE_CHARS = 12
_CHECK_RETRY_MS = 3_600_000


class BackupAttempt(NamedTuple):
    """An attempt that has begun. With an `obstacle`, it has failed already."""

    series: BackupSeries
    feed: Feed
    policy: BackupPolicy
    obstacle: str
    generation: str = ""

    @property
    def by_hand(self) -> bool:
        """Whether somebody has asked for it."""
        return _is_wanted(self.series)


class BackupPlanner:
    """The planner of one leader. A new one tries what has failed at once."""

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._retry_at_ms = dict[str, int]()
        self._checked_at_ms = dict[tuple[str, str], int]()  # by series, and the damage that a restore has met
        self._feeds: Mapping[str, Feed] = {}

    def plan(
        self, draft: Draft, busy: Mapping[str, Feed | None], now_ms: int, now_ns: int
    ) -> list[BackupAttempt]:
        """Bring the series up to date, and begin attempts. The series in `busy` have one, or are restored or changed."""
        cluster = next(iter(draft.all(Cluster)), None)
        if cluster is None or cluster.feature_level < BACKUPS.level:
            return []
        feeds = _keep_fed(draft, cluster, cluster_feeds(draft, cluster), now_ns)
        for service, spec in services_with_backups(draft):
            feeds |= _keep_series(draft, cluster, service, spec, self._rng, now_ns)
        for series in list(draft.all(BackupSeries)):
            if series.id not in feeds and not _is_being_loaded(draft, series):
                draft.delete(BackupSeries, series.id)
            elif series.ends_by_ns and cluster.is_paused:  # it ran when the state was saved
                draft.put(replace(series, ends_by_ns=0))
            elif (
                series.ends_by_ns and series.id not in busy
            ):  # it was cancelled, or begun by an earlier leader
                draft.put(_interrupted(series))
        self._retry_at_ms = {
            name: at for name, at in self._retry_at_ms.items() if name in feeds and at > now_ms
        }
        self._feeds = feeds
        may_begin = cluster.backups.secret_id and not cluster.is_paused
        return self._begin_due(draft, feeds, busy, now_ns) if may_begin else []

    def _begin_due(
        self, draft: Draft, feeds: Mapping[str, Feed], busy: Mapping[str, Feed | None], now_ns: int
    ) -> list[BackupAttempt]:
        running, begun = [each for each in busy.values() if each is not None], list[BackupAttempt]()
        taken = {feeds[name].source for name in busy if name in feeds}
        free = (each for each in draft.all(BackupSeries) if each.id in feeds and each.id not in busy)
        for series in sorted(filter(self._is_due, free), key=_urgency):
            feed = feeds[series.id]
            # A dump goes before the files beside it, which so have all that its rows refer to.
            if not _has_turn(feed, running) or not taken.isdisjoint((feed.dump, *feed.beside)):
                continue
            taken.add(feed.source)
            assert feed.spec.backup is not None, "it has backups"
            ends_by_ns = now_ns + attempt_limit_ns(feed.spec.backup)
            draft.put(
                series := replace(series, attempts=series.attempts + 1, ends_by_ns=min(ends_by_ns, 2**63 - 1))
            )
            if not (obstacle := _obstacle(draft, feed)):
                _unmark_other_copies(draft, feed)
            begun.append(BackupAttempt(series, feed, feed.spec.backup, obstacle, generation_of(draft, feed)))
            running.append(feed)
        return begun

    def _is_due(self, series: BackupSeries) -> bool:
        return _is_wanted(series) or (bool(series.owed_ns) and series.id not in self._retry_at_ms)

    def note_failure(self, attempt: BackupAttempt, now_ms: int) -> None:
        """Pause before a series is tried again."""
        pause_ms = doubled(limits.backup_retry_first_ms, limits.backup_retry_most_ms, attempt.series.failures)
        self._retry_at_ms[attempt.series.id] = now_ms + pause_ms

    def begin_check(
        self, view: View, busy: Collection[str], now_ms: int, now_ns: int
    ) -> tuple[BackupSeries, BackupPolicy] | None:
        """Choose the series whose check is due the longest. One that has failed is tried again after an hour."""
        if not any(each.backups.secret_id and may_check(each) for each in view.all(Cluster)):
            return None
        self._checked_at_ms = {
            key: at for key, at in self._checked_at_ms.items() if now_ms - at < _CHECK_RETRY_MS
        }
        for series in sorted(view.all(BackupSeries), key=lambda each: each.checked_ns):
            feed, key = self._feeds.get(series.id), (series.id, series.restore_error)
            is_due = series.good_id and _has_passed(
                series.checked_ns, limits.backup_structure_period_s, now_ns
            )
            is_free = series.id not in busy and key not in self._checked_at_ms and not _is_wanted(series)
            if is_due and is_free and feed is not None and feed.spec.backup is not None:
                self._checked_at_ms[key] = now_ms
                return series, feed.spec.backup
        return None


def _is_wanted(series: BackupSeries) -> bool:
    return series.wanted > series.finished


def _urgency(series: BackupSeries) -> tuple[bool, int, int, str]:
    by_hand = _is_wanted(series)
    failures, owed_ns = (0, 0) if by_hand else (series.failures, series.owed_ns)
    return not by_hand, failures, owed_ns, series.source.volume


def _is_being_loaded(view: View, series: BackupSeries) -> bool:
    """Tell whether the slot of a series waits for a dump. What is known of the series stays, as it is likely to go on."""
    services = view.find(Service, BY_NAME, series.source.service)
    waits = any(series.source.place in each.unloaded and not each.pending_delete for each in services)
    return waits and not _is_wanted(series)


def may_check(cluster: Cluster) -> bool:
    """Tell whether series are checked. A leader of release 0.4.0 would not follow one into a new repository."""
    return cluster.feature_level >= BACKUP_CHECKS.level and not cluster.is_paused


def reads_data(series: BackupSeries, policy: BackupPolicy, now_ns: int) -> bool:
    """Tell whether a check of a series also reads some of its data."""
    return not policy.no_data_check and _has_passed(series.read_ns, limits.backup_data_period_s, now_ns)


def _has_passed(since_ns: int, period_s: int, now_ns: int) -> bool:
    return (
        not since_ns or abs(now_ns - since_ns) >= period_s * 10**9
    )  # the last leader's clock may have been far ahead


def _unmark_other_copies(draft: Draft, feed: Feed) -> None:
    """Take the lineage from the copies that a restore has left unused. From now on, the series is newer than they are.

    Should the slot fall back to one, it begins another series, and its old data pushes out nothing.
    """
    lineages = {each.lineage for each in feed.copies if each.claims}
    for copy in list(draft.all(VolumeLocation)) if lineages else ():
        if copy.lineage in lineages and not (copy.claims or copy.move):
            draft.put(replace(copy, lineage=""))


def _keep_series(
    draft: Draft, cluster: Cluster, service: Service, spec: ServiceSpec, rng: Random, now_ns: int
) -> dict[str, Feed]:
    """Create and update the series of a service, and return their feeds by name."""
    slots = (each for each in slots_of(draft, service, spec) if each.place not in service.unloaded)
    for copy in {copy.id: copy for slot in slots for copy in slot.copies}.values():
        if has_data(copy) and not copy.lineage:
            draft.put(replace(copy, lineage=new_id(rng)[:_LINEAGE_CHARS]))
    return _keep_fed(draft, cluster, feeds_of(draft, service, spec), now_ns, stopped=service.stopped)


def _keep_fed(
    draft: Draft, cluster: Cluster, fed_by: Iterable[Feed], now_ns: int, *, stopped: bool = False
) -> dict[str, Feed]:
    feeds = {series_name(cluster.id, each.source): each for each in fed_by}
    for name, feed in feeds.items():
        spec = feed.spec
        assert spec.backup is not None, "it has backups"
        before = draft.get(BackupSeries, name)
        series = replace(before or _new_series(draft, name, feed.source), node_id=feed.node_id)
        series = replace(
            series, attempts=max(series.attempts, series.finished)
        )  # release 0.4.0 could store less
        if series.address not in ("", cluster.backups.address):  # the good backups are at another destination
            series = _without_backups(series)
        times = following(series.schedule, spec.backup.schedule, now_ns, stopped=stopped)
        owed_ns = 0 if stopped and has_dump(spec) else series.owed_ns  # no task could make it
        if due := due_ns(times, now_ns):
            times, owed_ns = past_due(times, spec.backup.schedule, now_ns), owed_ns or due
        if (series := replace(series, schedule=times, owed_ns=owed_ns)) != before:
            draft.put(series)
    return feeds


def _without_backups(series: BackupSeries) -> BackupSeries:
    """Forget all that is known of a series' repository."""
    unchecked = replace(series, checked_ns=0, read_ns=0, check_error="", restore_error="")
    return replace(unchecked, address="", good_id="", good_at_ns=0, damage=None, shrinking=None)


def _new_series(view: View, name: str, source: BackupSource) -> BackupSeries:
    """Begin a series. If the slot's last task was late with a dump, so is this, or tasks that keep failing never were."""
    if source.service and not source.volume:
        for old in view.all(BackupSeries):
            if replace(old.source, lineage=source.lineage) == source:
                new = BackupSeries(name, source=source, schedule=old.schedule, owed_ns=old.owed_ns)
                return replace(new, failures=old.failures, error=old.error if old.failures else "")
    return BackupSeries(name, source=source)


def _interrupted(series: BackupSeries) -> BackupSeries:
    if not series.owed_ns and not _is_wanted(series):  # the backup is good; the next one prunes
        return replace(series, ends_by_ns=0, error="")
    error = "it was interrupted by another command or an election, and is tried again"
    return replace(series, ends_by_ns=0, failures=series.failures + 1, error=error)


def _has_turn(feed: Feed, running: Collection[Feed]) -> bool:
    """Tell whether there is room for another attempt. Services may share a volume, which is read by one at a time."""
    on_node = Counter(each.source.volume for each in running if each.node_id == feed.node_id)
    is_read = bool(feed.source.volume and on_node[feed.source.volume])
    return len(running) < limits.backups_at_once and on_node.total() < limits.backups_per_node and not is_read


def _obstacle(view: View, feed: Feed) -> str:
    node, task, service = view.get(Node, feed.node_id), feed.slot.task, feed.source.service
    if not service:
        return ""
    if any(
        (each.service, each.place) == (service, feed.slot.place) and not each.now_on
        for each in awaited_backups(view)
    ):
        return f"{slot_name(feed.source)} waits for its restore; see `covey service why {service}`"
    no_task = f"{slot_name(feed.source)} has no running task to dump; `covey service why {service}` says why"
    if not feed.node_id:
        return no_task
    if node is None or node.status.state is NodeState.DOWN:
        name = feed.node_id if node is None else node_name(node)
        return f"node {name} is down; start it, or go on from the last backup: covey backup restore {service}"
    if node.description.feature_level < BACKUPS.level:
        return f"node {node_name(node)} runs an older release, which makes no backups; upgrade it"
    needs_newer = feed.without or (feed.spec.backup_database and not feed.source.volume)
    if needs_newer and node.description.feature_level < DATABASES.level:
        return f"node {node_name(node)} runs an older release, which lacks this kind of backup; upgrade it"
    if moving := next((each for each in feed.slot.copies if each.move), None):
        return f"volume {moving.name} is being moved; a backup has to wait for that"
    if doubted := next((each for each in feed.slot.copies if _is_in_doubt(view, each)), None):
        return f"volume {doubted.name} may be an old copy since the cluster was restored; see `covey cluster status`"
    if not feed.source.volume and (task is None or not is_ready(task) or task.node_id != node.id):
        return no_task
    return ""


def _is_in_doubt(view: View, copy: VolumeLocation) -> bool:
    """Tell whether the slot may have gone on elsewhere after the state was saved. Old data must not push out newer."""
    is_unconfirmed = copy.from_backup and any(cluster.unheard_nodes for cluster in view.all(Cluster))
    return bool(copy.claims) and (
        is_unconfirmed or bool(rivals([copy], view.find(VolumeLocation, BY_VOLUME, copy.name)))
    )


def _series_of(view: View, attempt: BackupAttempt) -> BackupSeries | None:
    """Return the series of an attempt, unless it has ended meanwhile. One that was begun anew counts attempts anew."""
    series, begun = view.get(BackupSeries, attempt.series.id), attempt.series
    return (
        series
        if series and (series.attempts, series.ends_by_ns) == (begun.attempts, begun.ends_by_ns)
        else None
    )


def record_success(
    draft: Draft, attempt: BackupAttempt, address: str, made: Backup, shrinking: BackupFinding | None = None
) -> None:
    """Record a whole backup. Due times that have passed meanwhile are skipped, as those of jobs are."""
    if (series := _series_of(draft, attempt)) is not None:
        good = replace(series, address=address, good_id=made.id, good_at_ns=made.at_ns)
        draft.put(replace(good, owed_ns=0, failures=0, shrinking=shrinking or series.shrinking))


def record_end(
    draft: Draft, attempt: BackupAttempt, error: str, *, failed: bool, is_unready: bool = False
) -> None:
    """Record the end of an attempt. If the repository `is_unready`, the next one makes it anew."""
    if (series := _series_of(draft, attempt)) is not None:
        ended = replace(series, finished=attempt.series.attempts, ends_by_ns=0, error=error)
        draft.put(
            replace(ended, failures=series.failures + failed, address="" if is_unready else series.address)
        )


def record_check(draft: Draft, name: str, now_ns: int, *, has_read: bool = False, error: str = "") -> None:
    """Record that a series was checked, or with an `error` that it could not be."""
    if (series := draft.get(BackupSeries, name)) is not None:
        checked = replace(series, checked_ns=now_ns, read_ns=now_ns if has_read else series.read_ns)
        draft.put(replace(series if error else checked, check_error=error))


def record_damage(draft: Draft, name: str, text: str, now_ns: int) -> None:
    """Record that a series has left a damaged repository. A backup is due at once."""
    if (series := draft.get(BackupSeries, name)) is not None:
        found = BackupFinding(now_ns, text, series.good_id)
        draft.put(replace(series, damage=found, restore_error="", owed_ns=series.owed_ns or now_ns))


def record_restore_error(draft: Draft, name: str, text: str) -> None:
    """Record damage that a restore has met. A check is due at once, which has the series leave its repository."""
    if (series := draft.get(BackupSeries, name)) is not None:
        draft.put(replace(series, restore_error=text, checked_ns=0))


def record_removal(draft: Draft, name: str, left: Sequence[Backup]) -> None:
    """Record which backups are `left` of a series, the oldest first. With none, it may have left the catalog."""
    if (series := draft.get(BackupSeries, name)) is not None:
        newest = left[-1] if left else Backup()
        if series.damage is not None and series.damage.backup_id == series.good_id:
            series = replace(series, damage=replace(series.damage, backup_id=newest.id) if left else None)
        address = series.address if left else ""
        draft.put(replace(series, address=address, good_id=newest.id, good_at_ns=newest.at_ns))


def request_backups(draft: Draft, service: Service, rng: Random, now_ns: int) -> list[BackupSeries]:
    """Ask for an attempt of each series of a service, which begins after now. It also works while that is stopped."""
    destination_secret(draft)
    check_not_paused(draft, "making backups")
    spec, cluster = stable_revision(draft, service).spec, next(iter(draft.all(Cluster)))
    if spec.backup is None:
        raise FailedPrecondition(
            f"service {service.name} has no backups; add them: covey service update --backup '@daily keep-daily=7' "
            f"{service.name}"
        )
    if not (asked := _ask(draft, _keep_series(draft, cluster, service, spec, rng, now_ns))):
        if service.unloaded:
            raise FailedPrecondition(unloaded_text(service.name))
        raise FailedPrecondition(
            f"service {service.name} has no data to save yet; `covey service why {service.name}` says what it waits for"
        )
    return asked


def request_cluster_backups(draft: Draft, now_ns: int) -> list[BackupSeries]:
    """Ask for an attempt of each of the cluster's own series, which begins after now."""
    destination_secret(draft)
    check_not_paused(draft, "making backups")
    cluster = next(iter(draft.all(Cluster)))
    if cluster.spec.backup is None:
        raise FailedPrecondition(
            "the cluster has no backups of its own; add them: covey cluster update --backup '@hourly keep-daily=7'"
        )
    return _ask(draft, _keep_fed(draft, cluster, cluster_feeds(draft, cluster), now_ns))


def _ask(draft: Draft, names: Iterable[str]) -> list[BackupSeries]:
    found = filter(None, [draft.get(BackupSeries, name) for name in names])
    asked = [replace(each, wanted=each.attempts + 1) for each in found]
    for series in asked:
        draft.put(series)
    return asked
