"""Runs the planner of backups on the leader, has nodes write them, and marks those that are whole."""

# shell: commits plans, calls nodes and runs restic

import asyncio
import logging
import time
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from functools import partial
from random import Random

from msgspec.structs import replace

from covey.backups.io.catalog import Catalog
from covey.backups.io.restic import Restic, ResticSnapshot
from covey.errors import (
    Conflict,
    CoveyError,
    FailedPrecondition,
    NotFound,
    Refused,
    Unauthenticated,
    Unavailable,
)
from covey.io import call_errors
from covey.io.clock import now_ms
from covey.io.waiting import aligned_s, within
from covey.model.backups import Backup, SeriesEntry, attempt_limit_ns
from covey.model.cron import zone_of
from covey.model.quantity import duration_text
from covey.v1 import backups_pb2 as pb
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.codec import to_message
from manager.backups.planner import BackupAttempt, BackupPlanner, record_end, record_success
from manager.store.draft import Draft
from manager.store.lookup import name_of_node
from manager.store.store import Store

from .cluster_series import ClusterData, ClusterSeries
from .destination_access import DestinationAccess

BACKUP_PLAN_PERIOD_S = 1.0  # requests and finished attempts do not wait for it

CallNode = Callable[[NodeCallRequest], AsyncGenerator[NodeCallResponse, None]]

log = logging.getLogger(__name__)


async def last_response(call_node: CallNode, request: NodeCallRequest) -> NodeCallResponse:
    """Make a call to its end."""
    last = NodeCallResponse()
    async with aclosing(call_node(request)) as responses:
        async for each in responses:
            last = each
    return last


class BackupLoop:
    """Makes backups while this manager leads. Each term has a new one. Setting `due` has it plan at once."""

    def __init__(
        self,
        store: Store,
        access: DestinationAccess,
        call_node: CallNode,
        own: ClusterSeries,
        rng: Random,
        due: asyncio.Event,
    ) -> None:
        self._store = store
        self._access = access
        self._call_node = call_node
        self._own = own
        self._planner = BackupPlanner(rng)
        self._due = due

    async def run(self) -> None:
        """Plan and save until cancelled."""
        async with asyncio.TaskGroup() as attempts:
            while True:
                self._due.clear()
                for attempt in await self._plan():
                    name = attempt.series.id
                    if name not in self._access.busy():  # a command may have taken it during the commit
                        task = attempts.create_task(self._attempt(attempt), name=f"backup of {name}")
                        self._access.attempts[name] = attempt.feed, task
                        task.add_done_callback(partial(self._ended, name))
                await within(aligned_s(BACKUP_PLAN_PERIOD_S), self._due.wait())

    def _ended(self, name: str, _: object) -> None:
        del self._access.attempts[name]
        self._due.set()

    async def _plan(self) -> list[BackupAttempt]:
        try:
            return await self._store.update(
                lambda draft: self._planner.plan(draft, self._access.busy(), now_ms(), time.time_ns())
            )
        except (Refused, Unavailable) as error:
            log.warning("cannot plan backups now: %s", error)
            return []

    async def _record(self, change: Callable[[Draft], None]) -> None:
        try:
            await self._store.update(change)
        except (Refused, Unavailable) as error:  # the planner then finds it interrupted
            log.warning("cannot record the result of a backup: %s", error)

    async def _attempt(self, attempt: BackupAttempt) -> None:
        """Make one attempt. If it is cancelled, the planner finds it interrupted, and begins another."""
        name, source = attempt.series.id, attempt.series.source
        try:
            own = None if source.service else self._own.data(source)
            made, snapshots = await self._save_in_time(attempt, own)
        except Exception as error:  # noqa: BLE001  whatever restic or a node has said, only this attempt fails
            log.warning("the backup of %s has failed: %s", name, text := _text(name, error))
            self._planner.note_failure(attempt, now_ms())
            is_unready = isinstance(error, NotFound | Unauthenticated)
            await self._record(
                partial(record_end, attempt=attempt, error=text, failed=True, is_unready=is_unready)
            )
            return
        log.info("made backup %s of %s, with %d bytes", made.id, name, made.size_bytes)
        try:
            if own is not None and own.lacks:
                raise FailedPrecondition(own.lacks)
            keep, zone = attempt.policy.keep, zone_of(attempt.policy.schedule.zone)
            await self._access.catalog().retain(
                name, snapshots, keep, zone, made.id, prune=bool(attempt.series.error)
            )
            text = ""
        except Exception as error:  # noqa: BLE001  as above
            log.warning("%s: %s", name, text := f"old backups could not be removed: {_text(name, error)}")
        await self._record(partial(record_end, attempt=attempt, error=text, failed=False))

    async def _save_in_time(
        self, attempt: BackupAttempt, own: ClusterData | None
    ) -> tuple[Backup, list[ResticSnapshot]]:
        if attempt.obstacle:
            raise FailedPrecondition(attempt.obstacle)
        series, limit_ns = attempt.series, attempt_limit_ns(attempt.policy)
        node = name_of_node(self._store, attempt.feed.node_id)
        try:
            async with asyncio.timeout(limit_ns / 1e9):
                if series.address != self._access.catalog().destination.shown:
                    async with self._access.as_owner:
                        await self._access.catalog().begin(SeriesEntry(series.id, series.source, node))
                catalog = self._access.catalog()
                if own is not None and own.tag and (same := await catalog.unchanged(series.id, own.tag)):
                    await self._note_good(attempt, catalog, replace(same[0], at_ns=time.time_ns()))
                    return same
                saved = await (
                    self._save(catalog, attempt, node) if own is None else _save_own(catalog, series.id, own)
                )
        except TimeoutError:
            raise Unavailable(
                f"it exceeded its time limit of {duration_text(limit_ns)}; check the storage, or raise time-limit="
            ) from None
        made, snapshots = await catalog.commit(series.id, saved.snapshot_id, saved.size_bytes)
        await self._note_good(attempt, catalog, made)
        return made, snapshots

    async def _note_good(self, attempt: BackupAttempt, catalog: Catalog, made: Backup) -> None:
        await self._record(
            partial(record_success, attempt=attempt, address=catalog.destination.shown, made=made)
        )

    async def _save(self, catalog: Catalog, attempt: BackupAttempt, node: str) -> pb.SavedBackup:
        """Have the node write a snapshot."""
        feed, repository = attempt.feed, await catalog.repository(attempt.series.id)
        save = pb.SaveBackup(
            repository=to_message(repository, pb.Repository), volume=feed.source.volume, at_ns=time.time_ns()
        )
        request = NodeCallRequest(node_id=feed.node_id, save_backup=save)
        if not feed.source.volume:
            assert feed.slot.task is not None, "there is no obstacle"
            request.task_id, request.save_backup.command = feed.slot.task.id, feed.spec.backup_command
        try:
            try:
                saved = (await last_response(self._call_node, request)).saved_backup
            except Conflict:  # a manager may have been killed while it pruned
                await Restic(repository).unlock()
                saved = (await last_response(self._call_node, request)).saved_backup
        except CoveyError as error:
            raise type(error)(f"on node {node}: {error}") from None
        if not (
            saved.snapshot_id.isascii() and saved.snapshot_id.isalnum()
        ):  # it becomes an argument of restic
            raise Unavailable(f"node {node} has named no snapshot; see its log")
        return saved


async def _save_own(catalog: Catalog, name: str, own: ClusterData) -> pb.SavedBackup:
    restic = Restic(await catalog.repository(name))
    try:
        return await own.save(restic)
    except Conflict:  # as above
        await restic.unlock()
        return await own.save(restic)


def _text(name: str, error: Exception) -> str:
    if isinstance(error, CoveyError):
        return str(error)
    call_errors.report(f"the backup of {name}", error)
    return f"an unexpected error ({type(error).__name__}); see the leader's log"
