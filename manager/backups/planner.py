"""Begins the attempts of each `BackupSeries` when they are due, and records how they end.

One backup makes up for all times that were missed. A task that is kept although unhealthy is still dumped. An export,
move, import or revert of a volume interrupts its backup. A shared volume is saved once, unless all its services say
`none`; services with schedules of their own each get a series. Dumps have a series for each node if the data is in a
bind mount, and for each task if it is in an anonymous volume; then only those of the current task expire.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.backups.dumped_files import ALL_FILES, saved_mounts
from covey.backups.tags import COUNTER_MAX
from covey.errors import FailedPrecondition
from covey.model.backup_schedules import cluster_policy
from covey.model.backups import (
    ONLY_SERVICES,
    Backup,
    attempt_limit_ns,
    has_dump,
    slot_name,
    unloaded_text,
)
from covey.model.names import node_name
from covey.model.objects import (
    BackupFinding,
    BackupSeries,
    Cluster,
    Node,
    Service,
    Task,
    Volume,
    VolumeMark,
)
from covey.model.services.serving import is_healthy
from covey.model.specs import BackupPolicy
from covey.model.states import NodeState, VolumeState
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_history import branch_of
from covey.model.volume_marks import after_snapshot
from covey.statemachine.backoff import doubled
from manager.store.draft import Draft
from manager.store.lookup import find_cluster, get_cluster
from manager.store.view import BY_NAME, View
from manager.volumes import records
from manager.volumes.restores import is_restoring
from manager.volumes.upgrade import VOLUMES_SINCE, is_migrated

from .coverage import coverage, why_unscheduled
from .destination import check_not_paused, destination_secret
from .dump_or_files import is_pending, skipped, stands_for_files
from .known_series import end_series, forget_oldest_series
from .recovery_basis import basis_of, follows_changes
from .schedules import own_items, service_items
from .series_upkeep import SeriesUpkeep, is_wanted, update_series
from .sources import BackupItem, DumpRole, dump_series, is_doubtful, whole
from .stamps import find_gone_back, highest, next_marks, with_stamps

_CHECK_RETRY_MS = 3_600_000
_LOOK_MS = 20_000  # between two looks for changes that a recovery needs; the second that finds one makes a backup due
_UNCONFIRMED_MS = 30_000  # a backup waits so long for the node to confirm a new volume, and then fails
_UNREADY = {
    VolumeState.NEW: "has not been created yet",
    VolumeState.BUSY: "is being moved",
    VolumeState.MISSING: "is missing, or has older files than before",
    VolumeState.IN_DOUBT: "may be an old copy since the cluster was restored",
}


class BackupAttempt(NamedTuple):
    """An attempt to make one backup of a series. `series` is as it was stored when the attempt began.

    `obstacle`, if not empty, says why the backup cannot be made; the attempt then fails with that message.
    """

    series: BackupSeries
    item: BackupItem
    policy: BackupPolicy
    obstacle: str
    marks: Sequence[VolumeMark] = ()
    """What its backup will carry (`stamp_attempt`)."""
    gone_back: BackupFinding | None = None
    """The backups that its own has to keep for good."""

    @property
    def by_hand(self) -> bool:
        """Whether somebody has asked for this attempt, with `covey backup run`."""
        return is_wanted(self.series)


class BackupPlanner:
    """Decides when attempts and checks begin.

    Each leader has its own planner. The delays before retries are not stored, so a new leader retries at once.
    """

    def __init__(self) -> None:
        self._upkeep = SeriesUpkeep()
        self._retry_at_ms = dict[str, int]()
        self._new_since_ms = dict[str, int]()  # of the due series whose volumes are new
        # When checks began, by series and its `restore_error`. So damage that a restore meets is checked without delay.
        self._checked_at_ms = dict[tuple[str, str], int]()
        self._items: Mapping[str, BackupItem] = {}
        self._look_at_ms = 0
        self._changed = set[str]()  # the cluster's own series that lacked a change at the last look

    def plan(
        self, draft: Draft, busy: Mapping[str, BackupItem | None], now_ms: int, now_ns: int
    ) -> list[BackupAttempt]:
        """Create, update and delete series to match the items, and return the attempts that begin now.

        No attempt begins for a series in `busy`. Its value there is the item of the attempt that is running, or None if
        a check or a command is using the series.
        """
        cluster = find_cluster(draft)
        if cluster is None:
            return []
        own, items = self._upkeep.update(draft, cluster, now_ns)
        if cluster.volumes_migrated and not cluster.is_paused:
            self._follow_changes(draft, own, now_ms, now_ns)
        for series in list(draft.all(BackupSeries)):
            is_saved = busy.get(series.id) is not None  # that backup has yet to be recorded
            if series.id not in items and not (is_saved or _is_being_loaded(draft, series)):
                end_series(draft, series)
            elif series.ends_by_ns and cluster.is_paused:  # the attempt was running when the state was saved
                draft.put(replace(series, ends_by_ns=0))
            elif series.ends_by_ns and series.id not in busy:
                # Its attempt was cancelled, or begun by an earlier leader.
                draft.put(_interrupted(series))
        forget_oldest_series(draft)
        self._retry_at_ms = {
            name: at for name, at in self._retry_at_ms.items() if name in items and at > now_ms
        }
        self._items = items
        may_begin = cluster.backups.secret_id and not cluster.is_paused
        return self._begin_due(draft, items, busy, now_ms, now_ns) if may_begin else []

    def _follow_changes(self, draft: Draft, own: Mapping[str, BackupItem], now_ms: int, now_ns: int) -> None:
        """Make the cluster's own series due: a new one at once, and the others soon after a change that they lack."""
        looks = now_ms >= self._look_at_ms
        if looks:
            self._look_at_ms = now_ms + _LOOK_MS
        for name, item in own.items():
            series = draft.get(BackupSeries, name)
            assert series is not None, "it was just updated"
            assert item.spec.backup is not None, "it has backups"
            if series.owed_ns or series.ends_by_ns or not follows_changes(item.spec.backup):
                self._changed.discard(name)
            elif not series.good_id or (looks and name in self._changed):
                draft.put(replace(series, owed_ns=now_ns))
                self._changed.discard(name)
            elif looks and series.basis != basis_of(draft, item.source):
                self._changed.add(name)

    def _begin_due(
        self,
        draft: Draft,
        items: Mapping[str, BackupItem],
        busy: Mapping[str, BackupItem | None],
        now_ms: int,
        now_ns: int,
    ) -> list[BackupAttempt]:
        running, begun = [each for each in busy.values() if each is not None], list[BackupAttempt]()
        taken = {items[name].source for name in busy if name in items}
        free = (each for each in draft.all(BackupSeries) if each.id in items and each.id not in busy)
        due = sorted(filter(self._is_due, free), key=_urgency)
        new = (e.id for e in due if any(v.state is VolumeState.NEW for v in items[e.id].slot.volumes))
        self._new_since_ms = {id: self._new_since_ms.get(id, now_ms) for id in new}
        for series in due:
            item = items[series.id]
            if now_ms - self._new_since_ms.get(series.id, now_ms - _UNCONFIRMED_MS) < _UNCONFIRMED_MS:
                continue
            if item.dump_role is DumpRole.OPTIONAL and item.source.volume:
                if (left := _after_dump(draft, series, item)) is None:
                    continue
                item = left
            # A dump and the volumes beside it are never saved at the same time. The dump goes first (`_urgency`), so
            # that the backups of the volumes have all the files that its rows refer to.
            if not _has_room(item, running) or not taken.isdisjoint((item.dump, *item.beside)):
                continue
            taken.add(item.source)
            assert item.spec.backup is not None, "it has backups"
            ends_by_ns = now_ns + attempt_limit_ns(item.spec.backup)
            series = series if item.source.service else replace(series, basis=basis_of(draft, item.source))
            draft.put(
                series := replace(series, attempts=series.attempts + 1, ends_by_ns=min(ends_by_ns, 2**63 - 1))
            )
            begun.append(BackupAttempt(series, item, item.spec.backup, _obstacle(draft, item)))
            running.append(item)
        return begun

    def _is_due(self, series: BackupSeries) -> bool:
        return is_wanted(series) or (bool(series.owed_ns) and series.id not in self._retry_at_ms)

    def note_failure(self, attempt: BackupAttempt, now_ms: int) -> None:
        """Delay the next scheduled attempt of a series. The delay doubles with each failure in a row, up to a limit."""
        pause_ms = doubled(limits.backup_retry_first_ms, limits.backup_retry_most_ms, attempt.series.failures)
        self._retry_at_ms[attempt.series.id] = now_ms + pause_ms

    def begin_check(
        self, view: View, busy: Collection[str], now_ms: int, now_ns: int
    ) -> tuple[BackupSeries, BackupPolicy] | None:
        """Choose the series to check now: of those that are due and not in use, the one that was checked longest ago.

        A check that has failed is tried again after an hour.
        """
        if not any(each.backups.secret_id and not each.is_paused for each in view.all(Cluster)):
            return None
        self._checked_at_ms = {
            key: at for key, at in self._checked_at_ms.items() if now_ms - at < _CHECK_RETRY_MS
        }
        for series in sorted(view.all(BackupSeries), key=lambda each: each.checked_ns):
            item, key = self._items.get(series.id), (series.id, series.restore_error)
            is_due = series.good_id and _has_passed(
                series.checked_ns, limits.backup_structure_period_s, now_ns
            )
            is_free = series.id not in busy and key not in self._checked_at_ms and not is_wanted(series)
            if is_due and is_free and item is not None and item.spec.backup is not None:
                self._checked_at_ms[key] = now_ms
                return series, item.spec.backup
        return None


def _after_dump(draft: Draft, series: BackupSeries, item: BackupItem) -> BackupItem | None:
    """Return what is left to save of a volume whose dump is optional; None if that is nothing, or not known yet."""
    dump = dump_series(draft, item)
    if dump is not None and is_pending(dump):
        return None
    if dump is None or not stands_for_files(dump, series):
        return whole(item)
    if ALL_FILES not in item.without:
        return item
    done = replace(series, attempts=series.attempts + 1, finished=series.attempts + 1, unsaved=None)
    draft.put(skipped(done, "its dump has all its data"))
    return None


def _urgency(series: BackupSeries) -> tuple[bool, int, int, str]:
    """Return the sort key of a due series.

    Requests by hand come first, then the fewest failures, then the earliest due time. If all that is equal, a dump
    comes before volumes, as its `volume` is empty.
    """
    by_hand = is_wanted(series)
    failures, owed_ns = (0, 0) if by_hand else (series.failures, series.owed_ns)
    return not by_hand, failures, owed_ns, series.source.volume


def _is_being_loaded(view: View, series: BackupSeries) -> bool:
    """Tell whether a series is kept without an item, because its slot waits for a dump to be loaded.

    The series is likely to go on after the load, so what is known of it stays. It is not kept if somebody has asked for
    an attempt, which could not begin.
    """
    services = view.find(Service, BY_NAME, series.source.service)
    waits = any(series.source.place in each.unloaded and not each.pending_delete for each in services)
    return waits and not (is_wanted(series) or series.has_ended)


def reads_data(series: BackupSeries, policy: BackupPolicy, now_ns: int) -> bool:
    """Tell whether a check of a series also reads some of its data."""
    return not policy.no_data_check and _has_passed(series.read_ns, limits.backup_data_period_s, now_ns)


def _has_passed(since_ns: int, period_s: int, now_ns: int) -> bool:
    # `since_ns` may be in the future, if the last leader's clock was far ahead.
    return not since_ns or abs(now_ns - since_ns) >= period_s * 10**9


def _interrupted(series: BackupSeries) -> BackupSeries:
    """Return a series after its attempt was interrupted. That counts as a failure if a backup is still due."""
    if not series.owed_ns and not is_wanted(series):
        # The backup was made, and only the removal of old ones was interrupted. The next attempt removes them.
        return replace(series, ends_by_ns=0, error="")
    error = "it was interrupted by another command or an election, and is tried again"
    return replace(series, ends_by_ns=0, failures=series.failures + 1, error=error)


def _has_room(item: BackupItem, running: Collection[BackupItem]) -> bool:
    """Tell whether another attempt fits the limits of the cluster and of the item's node.

    Services may share a volume, but only one attempt at a time reads it. The files of a service are saved for one slot
    at a time, so that no two of its replicas are frozen together.
    """
    service, place = item.source.service, item.source.place
    if item.source.volume and any(
        each.source.volume and each.source.service == service and each.source.place != place
        for each in running
    ):
        return False
    on_node = Counter(each.source.volume for each in running if each.node_id == item.node_id)
    is_read = bool(item.source.volume and on_node[item.source.volume])
    return len(running) < limits.backups_at_once and on_node.total() < limits.backups_per_node and not is_read


def _obstacle(view: View, item: BackupItem) -> str:
    """Return a message that says why an item cannot be saved now; empty if it can."""
    node, task, service = view.get(Node, item.node_id), item.slot.task, item.source.service
    if not service:
        return ""
    no_task = f"{slot_name(item.source)} has no running task to dump; `covey service why {service}` shows why"
    if not item.node_id:
        return no_task
    if node is None or node.status.state is NodeState.DOWN:
        name = item.node_id if node is None else node_name(node)
        return f"node {name} is down; start it, or restore the last backup: covey restore {service}"
    if unready := next((each for each in item.slot.volumes if each.state is not VolumeState.READY), None):
        state = "has an unfinished restore" if is_restoring(unready) else _UNREADY[unready.state]
        return f"volume {unready.name} {state}, so its backups wait; see `covey service why {service}`"
    if not item.source.volume and (task is None or not _can_dump(task) or task.node_id != node.id):
        return no_task
    return ""


def _can_dump(task: Task) -> bool:
    """Tell whether a task may answer queries. One that is kept although its health check fails often does."""
    is_kept = task.status.kept_unhealthy and not task.status.state.terminal and task.desired_state.wants_up
    return is_kept or is_healthy(task)


def _current_series(view: View, attempt: BackupAttempt) -> BackupSeries | None:
    """Return the series of an attempt as it is stored now; None if the attempt is no longer its running one.

    A series that was deleted and created again numbers its attempts from the start, so the deadline is compared too.
    """
    series, begun = view.get(BackupSeries, attempt.series.id), attempt.series
    return (
        series
        if series and (series.attempts, series.ends_by_ns) == (begun.attempts, begun.ends_by_ns)
        else None
    )


def stamp_attempt(
    draft: Draft, attempt: BackupAttempt, backups: Sequence[Backup], now_ns: int
) -> BackupAttempt:
    """Choose and store the marks of a backup before it is made. `backups` are those that the destination lists.

    If these show that the store has gone back, the marks are stored only with the backup, which keeps the others.
    """
    node = draft.get(Node, attempt.item.node_id) or Node()
    if not (attempt.item.volumes and is_migrated(draft) and node.description.feature_level >= VOLUMES_SINCE):
        return attempt  # no disk would have the stamp
    if (series := _current_series(draft, attempt)) is None:
        raise FailedPrecondition("its series has changed meanwhile, so it is tried again")
    marks = next_marks(series, attempt.item.volumes, backups, draft.all(BackupSeries))
    found = find_gone_back(series, backups, now_ns)
    if found is None:
        draft.put(with_stamps(series, marks))
    elif series.gone_back is None or series.gone_back.backup_id != found.backup_id:
        draft.put(replace(series, gone_back=found))
    return attempt._replace(marks=marks, gone_back=found or series.gone_back)


def record_saved_marks(draft: Draft, attempt: BackupAttempt, marks: Iterable[VolumeMark]) -> BackupAttempt:
    """Take the stamps that a node has raised for a backup, and return the attempt with them.

    They are above the chosen ones if snapshots were taken since the node's last report, and only they place the backup
    among those. The volumes get them too: the next report may be lost, and an older disk be accepted.
    """
    item, stamps = attempt.item, {branch_of(each): each.stamp for each in marks if each.stamp < COUNTER_MAX}
    saved = [
        replace(e, stamp=max(e.stamp, after_snapshot(stamps.get(branch_of(e), 0)))) for e in attempt.marks
    ]
    for volume in filter(None, (draft.get(Volume, each.id) for each in item.volumes)):
        stamp = stamps.get(branch_of(volume), 0)
        if stamp > volume.stamp and volume.home == item.node_id:
            volume = records.amend(draft, replace(volume, stamp=stamp))
        if 0 < stamp < (wanted := highest(volume.id, saved).stamp):
            records.amend(draft, replace(volume, owed_stamp=wanted))
    series = _current_series(draft, attempt)
    if series is not None and with_stamps(series, attempt.marks) == series:  # see `stamp_attempt`
        draft.put(with_stamps(series, saved))
    return attempt._replace(marks=saved)


def record_success(
    draft: Draft, attempt: BackupAttempt, address: str, made: Backup, shrinking: BackupFinding | None = None
) -> None:
    """Record a whole backup. Due times that have passed during the attempt are skipped, as those of jobs are."""
    if (series := _current_series(draft, attempt)) is not None:
        series = with_stamps(series, attempt.marks)
        good = replace(series, address=address, good_id=made.id, good_at_ns=made.at_ns)
        good = replace(good, good_marks=made.marks, chosen_at_ns=0, chosen_id="")
        good = replace(good, is_partial=made.partial, is_doubtful=is_doubtful(draft, attempt.item, made))
        good = _with_warnings(draft, good, attempt.item, made)
        draft.put(replace(good, owed_ns=0, failures=0, shrinking=shrinking or series.shrinking))


def record_found(draft: Draft, known: BackupSeries, made: Backup) -> None:
    """Record that a failed attempt has left a whole backup, so that the list of copies has it. A backup stays due."""
    if (series := draft.get(BackupSeries, known.id)) is not None and made.marks:
        good = replace(
            series, address=known.address, good_id=made.id, good_at_ns=made.at_ns, good_marks=made.marks
        )
        good = replace(good, is_partial=made.partial, is_doubtful=made.lacks_database)
        draft.put(replace(good, chosen_at_ns=0, chosen_id=""))


def _with_warnings(view: View, series: BackupSeries, item: BackupItem, made: Backup) -> BackupSeries:
    """Note what a new backup lacks. If that is a database, its first warning says so."""

    def finding(text: str, earlier: BackupFinding | None) -> BackupFinding | None:
        return (
            earlier if earlier and earlier.text == text else BackupFinding(made.at_ns, text) if text else None
        )

    warnings, unsaved, why = made.warnings, "", ""
    if made.lacks_database and is_migrated(view):
        unsaved, warnings = warnings[0], warnings[1:]
    elif warnings and item.dump_role is DumpRole.OPTIONAL and not item.source.volume:
        why, warnings = f"the dump is incomplete: {warnings[0]}", ()
    series = replace(series, skipped=why, unsaved=finding(unsaved, series.unsaved))
    return replace(series, warnings=finding("\n".join(warnings), series.warnings))


def record_end(
    draft: Draft, attempt: BackupAttempt, error: str, *, failed: bool, is_unready: bool = False
) -> None:
    """Record the end of an attempt. There can be an `error` although it has not `failed`: old backups were not removed.

    `is_unready` says that the repository is missing, or that its key does not open it. The series then loses its
    `address`, so that the next attempt sets the repository up again.
    """
    if (series := _current_series(draft, attempt)) is not None:
        ended = replace(series, finished=attempt.series.attempts, ends_by_ns=0, error=error)
        failures, address = series.failures + (1 if failed else 0), "" if is_unready else series.address
        ended = replace(ended, failures=failures, address=address)
        is_replaced = failed and attempt.item.dump_role is DumpRole.OPTIONAL and not series.source.volume
        draft.put(skipped(ended, error) if is_replaced else ended)


def record_check(draft: Draft, name: str, now_ns: int, *, has_read: bool = False, error: str = "") -> None:
    """Record that a series was checked or, with an `error`, why it could not be. `has_read`: data was read too."""
    if (series := draft.get(BackupSeries, name)) is not None:
        checked = replace(series, checked_ns=now_ns, read_ns=now_ns if has_read else series.read_ns)
        draft.put(replace(series if error else checked, check_error=error))


def record_damage(draft: Draft, name: str, text: str, now_ns: int) -> None:
    """Record that the repository of a series was damaged, and that it has a new one. A backup is due at once."""
    if (series := draft.get(BackupSeries, name)) is not None:
        found = BackupFinding(now_ns, text, series.good_id)
        draft.put(replace(series, damage=found, restore_error="", owed_ns=series.owed_ns or now_ns))


def record_restore_error(draft: Draft, name: str, text: str) -> None:
    """Record damage that a restore has met. A check is due at once, and moves the series to a new repository."""
    if (series := draft.get(BackupSeries, name)) is not None:
        draft.put(replace(series, restore_error=text, checked_ns=0))


def record_removal(draft: Draft, name: str, left: Sequence[Backup]) -> None:
    """Record which backups of a series are `left` after a removal, the oldest first.

    If none is left, the series may have been removed from the catalog. It then loses its `address`, so that the next
    attempt enters it again; one that has ended is forgotten. A fork keeps only the series of a removed backup, so that
    this is no longer listed.
    """
    if (series := draft.get(BackupSeries, name)) is not None and series.has_ended and not left:
        draft.delete(BackupSeries, name)
    elif series is not None:
        newest = left[-1] if left else Backup()
        if series.damage is not None and series.damage.backup_id == series.good_id:
            series = replace(series, damage=replace(series.damage, backup_id=newest.id) if left else None)
        if series.chosen_id and all(each.id != series.chosen_id for each in left):
            series = replace(series, chosen_at_ns=0, chosen_id="")
        if series.gone_back and all(each.id != series.gone_back.backup_id for each in left):
            series = replace(series, gone_back=None)
        address = series.address if left else ""
        draft.put(
            replace(
                series, address=address, good_id=newest.id, good_at_ns=newest.at_ns, good_marks=newest.marks
            )
        )
    kept = {f"{name}:{each.id}" for each in left}
    for volume in [each for each in draft.all(Volume) if each.forks]:
        forks = (
            replace(
                fork,
                backups=tuple(e if e in kept or not e.startswith(f"{name}:") else name for e in fork.backups),
            )
            for fork in volume.forks
        )
        records.amend(draft, replace(volume, forks=tuple(forks)))


def request_backups(draft: Draft, service: Service, now_ns: int) -> list[BackupSeries]:
    """Ask for a new attempt of each series of a service, and return the series. The service may be stopped."""
    spec, cluster = stable_revision(draft, service).spec, get_cluster(draft)
    if spec.one_off is not None:
        raise FailedPrecondition(f"cannot back up {service.name}: {ONLY_SERVICES}")
    destination_secret(draft)
    check_not_paused(draft, "making backups")
    items = service_items(draft, cluster)
    items = {name: e for name, e in items.items() if any(each.id == service.id for each in e.services)}
    round_ns = now_ns if cluster.volumes_migrated else 0
    if not (asked := _ask(draft, update_series(draft, cluster, items, now_ns), round_ns)):
        if why := why_unscheduled(draft, cluster, service, spec):
            raise FailedPrecondition(f"service {service.name} has no scheduled backups: {why}")
        if service.unloaded:
            raise FailedPrecondition(unloaded_text(service.name))
        if left := next((e for e in coverage(draft) if e.service == service.name and e.reason), None):
            raise FailedPrecondition(
                f"no backup can save the data of service {service.name}: {left.name}: {left.reason}"
            )
        if not (saved_mounts(spec) or has_dump(spec)):
            raise FailedPrecondition(f"service {service.name} writes to no volume, so it has nothing to save")
        raise FailedPrecondition(
            f"service {service.name} has no data to save yet; `covey service why "
            f"{service.name}` shows what it waits for"
        )
    return asked


def request_cluster_backups(draft: Draft, now_ns: int) -> list[BackupSeries]:
    """Ask for a new attempt of each of the cluster's own series, and return the series."""
    destination_secret(draft)
    check_not_paused(draft, "making backups")
    cluster = get_cluster(draft)
    if cluster_policy(cluster) is None:
        raise FailedPrecondition(
            "the cluster has no scheduled backups of its own; add them: covey cluster update --backup default"
        )
    return _ask(draft, update_series(draft, cluster, own_items(draft, cluster), now_ns))


def _ask(draft: Draft, names: Iterable[str], round_ns: int = 0) -> list[BackupSeries]:
    """Ask for the next attempt of each series. A running attempt does not count, as it began before the request."""
    found = filter(None, [draft.get(BackupSeries, name) for name in names])
    asked = [replace(each, wanted=each.attempts + 1, round_ns=round_ns) for each in found]
    for series in asked:
        draft.put(series)
    return asked
