"""One attempt of a series, or one check: has the node write a snapshot, marks it as whole, and removes old ones."""

# shell: commits results, calls nodes and runs restic

import asyncio
import logging
import time
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from functools import partial

from msgspec.structs import replace

from covey import limits
from covey.backups.io.catalog import SeriesContents
from covey.backups.io.restic import Restic
from covey.backups.retention import expired, next_backup, shrunk_from
from covey.errors import (
    Conflict,
    Corrupt,
    CoveyError,
    FailedPrecondition,
    NotFound,
    Refused,
    Unauthenticated,
    Unavailable,
)
from covey.io import call_errors
from covey.model.backups import IMAGES, Backup, SeriesEntry, attempt_limit_ns, series_name
from covey.model.cron import zone_of
from covey.model.objects import BackupFinding, BackupSeries, Cluster
from covey.model.quantity import data_size, duration_text
from covey.model.specs import BackupPolicy
from covey.v1 import backups_pb2 as pb
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.codec import to_message
from manager.backups.known_series import unknown_loss
from manager.backups.planner import (
    BackupAttempt,
    may_check,
    reads_data,
    record_check,
    record_damage,
    record_end,
    record_success,
)
from manager.backups.sources import dump_series, lacks_its_dump, was_replaced
from manager.store.draft import Draft
from manager.store.lookup import name_of_node
from manager.store.store import Store

from .cluster_series import ClusterData, ClusterSeries
from .destination_access import DestinationAccess

CallNode = Callable[[NodeCallRequest], AsyncGenerator[NodeCallResponse, None]]

log = logging.getLogger(__name__)


async def last_response(call_node: CallNode, request: NodeCallRequest) -> NodeCallResponse:
    """Make a call to its end."""
    last = NodeCallResponse()
    async with aclosing(call_node(request)) as responses:
        async for each in responses:
            last = each
    return last


class Attempts:
    """Works on series for the leader. Its caller has the series to itself. Whatever fails, only that work fails."""

    def __init__(
        self, store: Store, access: DestinationAccess, call_node: CallNode, own: ClusterSeries
    ) -> None:
        self._store = store
        self._access = access
        self._call_node = call_node
        self._own = own

    async def back_up(self, attempt: BackupAttempt) -> bool:
        """Make one attempt, and tell whether it has succeeded. If it is cancelled, the planner finds it interrupted."""
        name, source, contents = attempt.series.id, attempt.series.source, None
        try:
            if attempt.obstacle:
                raise FailedPrecondition(attempt.obstacle)
            own = None if source.service else self._own.data(source)
            contents = await self._open(attempt.series, is_ready=bool(attempt.series.address))
            made, contents = await self._save_whole(attempt, contents, own)
        except Exception as error:  # noqa: BLE001  whatever restic or a node has said, only this attempt fails
            log.warning("the backup of %s has failed: %s", name, text := _text(name, error))
            is_unready = isinstance(error, NotFound | Unauthenticated)
            await self._record(
                partial(record_end, attempt=attempt, error=text, failed=True, is_unready=is_unready)
            )
            if contents is not None:
                await self._remove_leftovers(contents.series)
            return False
        log.info("made backup %s of %s, with %d bytes", made.id, name, made.size_bytes)
        text = await self._remove_old(attempt, contents, made, own.lacks if own else "")
        await self._record(partial(record_end, attempt=attempt, error=text, failed=False))
        return True

    async def check(self, series: BackupSeries, policy: BackupPolicy) -> None:
        """Check a series and its entry in the catalog."""
        try:
            contents = await self._open(series, is_ready=False)
            try:
                if contents.snapshots:
                    await self._check(series, policy, contents.series)
            except Corrupt as error:
                await self._leave_damaged(contents.series, str(error))
        except Exception as error:  # noqa: BLE001  as above
            await self._note_unchecked(series.id, error)

    async def _record(self, change: Callable[[Draft], None]) -> None:
        try:
            await self._store.update(change)
        except (Refused, Unavailable) as error:  # the planner then finds it interrupted, or the check due
            log.warning("cannot record the result of a backup: %s", error)

    def _cluster(self) -> Cluster:
        return next(iter(self._store.all(Cluster)))

    # --- damage ---

    async def _open(self, known: BackupSeries, *, is_ready: bool) -> SeriesContents:
        """Read a series, with a repository that takes backups. Unless it `is_ready`, its entry and keys are renewed."""
        catalog, checks = self._access.catalog(), may_check(self._cluster())
        if not is_ready or (series := await catalog.entry(known.id)) is None:
            new = SeriesEntry(known.id, known.source, name_of_node(self._store, known.node_id))
            async with self._access.as_owner:
                catalog = self._access.catalog()
                series = await catalog.begin(new, has_backups=checks and bool(known.good_id))
        contents = await catalog.contents(series)
        if checks and (
            damage := contents.damage or known.restore_error or unknown_loss(known, contents.series)
        ):
            return await self._leave_damaged(series, damage)
        return contents

    async def _leave_damaged(self, series: SeriesEntry, damage: str) -> SeriesContents:
        log.warning("series %s goes on in a new repository: %s", series.name, damage)
        async with self._access.as_owner:
            series = await self._access.catalog().leave_damaged(series)
        await self._record(partial(record_damage, name=series.name, text=damage, now_ns=time.time_ns()))
        return await self._access.catalog().contents(series)

    async def _check(self, known: BackupSeries, policy: BackupPolicy, series: SeriesEntry) -> None:
        """Have restic check the present repository of a series. Raises only `Corrupt`."""
        reads = reads_data(known, policy, time.time_ns())
        try:
            restic = Restic(await self._access.catalog().repository(series))
            await restic.check(limits.backup_data_read_bytes if reads else 0)
        except (Refused, Unavailable) as error:
            await self._note_unchecked(known.id, error)
        else:
            await self._record(partial(record_check, name=known.id, now_ns=time.time_ns(), has_read=reads))

    async def _note_unchecked(self, name: str, error: Exception) -> None:
        log.warning("series %s could not be checked: %s", name, text := _text(name, error))
        await self._record(partial(record_check, name=name, now_ns=time.time_ns(), error=text))

    # --- saving ---

    async def _save_whole(
        self, attempt: BackupAttempt, contents: SeriesContents, own: ClusterData | None
    ) -> tuple[Backup, SeriesContents]:
        """Make a backup. If damage shows in that, or in the check after one by hand, make it again."""
        try:
            return await self._save(attempt, contents, own)
        except Corrupt as error:
            if not may_check(self._cluster()):
                raise
            return await self._save(attempt, await self._leave_damaged(contents.series, str(error)), own)

    async def _save(
        self, attempt: BackupAttempt, before: SeriesContents, own: ClusterData | None
    ) -> tuple[Backup, SeriesContents]:
        catalog, series, at_ns = self._access.catalog(), before.series, time.time_ns()
        note = partial(record_success, attempt=attempt, address=catalog.destination.shown)
        if own is not None and not attempt.by_hand and before.newest_has(own.tag):
            await self._store.update(partial(note, made=replace(series.backups[-1], at_ns=at_ns)))
            return series.backups[-1], before
        limit_ns = attempt_limit_ns(attempt.policy)
        try:
            async with asyncio.timeout(limit_ns / 1e9):
                saved = await self._write(attempt, series, own, at_ns)
        except TimeoutError:
            raise Unavailable(
                f"it exceeded its time limit of {duration_text(limit_ns)}; check the storage, or raise time-limit="
            ) from None
        if attempt.by_hand and may_check(self._cluster()):  # before it counts, as it may share damaged data
            await self._check(attempt.series, attempt.policy, series)
        dump = dump_series(self._store, attempt.feed)
        planned = next_backup(
            self._described(attempt, Backup(saved.snapshot_id, at_ns, saved.size_bytes)),
            series.backups,
            guards_size=not attempt.policy.no_shrink_guard and series.source != IMAGES,
            was_replaced=was_replaced(self._store, attempt.feed, attempt.generation),
            dump_has_shrunk=bool(
                dump and dump.shrinking and dump.shrinking.at_ns > attempt.series.good_at_ns
            ),
        )
        made, contents = await catalog.commit(series, planned)
        shrinking = None
        if (larger := shrunk_from(made, series.backups)) is not None:
            sizes = f"from {data_size(larger.size_bytes)} to {data_size(made.size_bytes)}"
            shrinking = BackupFinding(time.time_ns(), sizes, larger.id)
        await self._store.update(partial(note, made=made, shrinking=shrinking))
        return made, contents

    def _described(self, attempt: BackupAttempt, made: Backup) -> Backup:
        feed = attempt.feed
        return replace(
            made,
            by_hand=attempt.by_hand,
            generation=attempt.generation,
            database="" if feed.source.volume else feed.spec.backup_database,
            path=feed.path if feed.source.volume else "",
            covers=() if feed.source.volume else attempt.policy.dump_covers,
            partial=bool(feed.without),
            beside=tuple(series_name(self._cluster().id, each) for each in feed.beside),
        )

    async def _write(
        self, attempt: BackupAttempt, series: SeriesEntry, own: ClusterData | None, at_ns: int
    ) -> pb.SavedBackup:
        """Write a snapshot, or have the node do it."""
        repository = await self._access.catalog().repository(series)
        restic, request = Restic(repository), pb.SaveBackup(at_ns=at_ns)
        request.repository.CopyFrom(to_message(repository, pb.Repository))
        write = partial(own.save, restic, at_ns) if own else partial(self._write_on_node, attempt, request)
        try:
            return await write()
        except Conflict:  # a manager may have been killed while it pruned
            await restic.unlock()
            return await write()

    async def _write_on_node(self, attempt: BackupAttempt, save: pb.SaveBackup) -> pb.SavedBackup:
        feed, node = attempt.feed, name_of_node(self._store, attempt.feed.node_id)
        request = NodeCallRequest(node_id=feed.node_id, save_backup=save)
        if feed.source.volume:
            request.save_backup.MergeFrom(pb.SaveBackup(volume=feed.source.volume, without=feed.without))
        else:
            assert feed.slot.task is not None, "there is no obstacle"
            request.task_id = feed.slot.task.id
            request.save_backup.command = feed.spec.backup_command
            request.save_backup.database = feed.spec.backup_database
        try:
            saved = (await last_response(self._call_node, request)).saved_backup
        except CoveyError as error:
            raise type(error)(f"on node {node}: {error}") from None
        if not (
            saved.snapshot_id.isascii() and saved.snapshot_id.isalnum()
        ):  # it becomes an argument of restic
            raise Unavailable(f"node {node} has named no snapshot; see its log")
        return saved

    # --- removing ---

    async def _remove_old(
        self, attempt: BackupAttempt, contents: SeriesContents, made: Backup, lacks: str
    ) -> str:
        """Apply the retention, unless the series is read or its dump fails. Returns why expired backups stay."""
        name, policy, old = attempt.series.id, attempt.policy, None
        try:
            if lacks:
                raise FailedPrecondition(lacks)
            old = expired(contents.series.backups, policy.keep, zone_of(policy.schedule.zone), made.id)
            if not self._access.is_read(name) and not lacks_its_dump(self._store, attempt.feed):
                await self._access.catalog().forget(contents, old, prune=bool(attempt.series.error))
        except Exception as error:  # noqa: BLE001  as above
            log.warning("%s: %s", name, text := f"old backups could not be removed: {_text(name, error)}")
            return "" if old == [] else text  # storage that deletes nothing is no fault while all are to stay
        return ""

    async def _remove_leftovers(self, series: SeriesEntry) -> None:
        """Delete what a failed attempt has sent, or a command that keeps failing would fill the storage."""
        try:
            catalog = self._access.catalog()
            if (present := await catalog.entry(series.name)) and not self._access.is_read(series.name):
                await catalog.forget(await catalog.contents(present), (), prune=True)
        except Exception as error:  # noqa: BLE001  the next attempt does it
            log.warning("%s: the data of a failed attempt stays: %s", series.name, _text(series.name, error))


def _text(name: str, error: Exception) -> str:
    if isinstance(error, CoveyError):
        return str(error)
    call_errors.report(f"the backup of {name}", error)
    return f"an unexpected error ({type(error).__name__}); see the leader's log"
