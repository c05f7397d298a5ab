"""Carries out attempts to make a backup, and checks of series for damage.

An attempt has the node write a snapshot, marks the snapshot as whole, and removes the backups that have expired. For
the cluster's own series, the leader writes the snapshot; `own` is the data then, and otherwise None.

An attempt or check keeps to one destination, the `address` of its `known` series. Once the cluster has another one, it
records nothing more, and the planner begins it again.
"""

# shell: commits results, calls nodes and runs restic

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from functools import partial
from typing import TypeVar

from msgspec.structs import replace

from covey import limits
from covey.backups.io.catalog import Catalog, SeriesContents
from covey.backups.io.restic import Restic
from covey.backups.retention import expired, next_backup, shrunk_from
from covey.backups.tags import bounded_warnings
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
from covey.model.backups import IMAGES, Backup, SeriesEntry, attempt_limit_ns, series_name, slot_name
from covey.model.objects import BackupFinding, BackupSeries, Cluster, VolumeMark
from covey.model.quantity import data_size, duration_text
from covey.model.services.cron import zone_of
from covey.model.specs import BackupPolicy
from covey.model.volume_marks import mark_of
from covey.v1 import backups_pb2 as pb
from covey.v1 import objects_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.codec import from_message, to_message
from manager.backups.destination import settings_of
from manager.backups.known_series import unknown_loss
from manager.backups.planner import (
    BackupAttempt,
    reads_data,
    record_check,
    record_damage,
    record_end,
    record_found,
    record_saved_marks,
    record_success,
    stamp_attempt,
)
from manager.backups.sources import (
    DumpRole,
    dump_series,
    ephemeral_data_warnings,
    lacks_its_dump,
    was_replaced,
    without_covered,
)
from manager.dispatcher.call_node import CallNode, last_response
from manager.store.draft import Draft
from manager.store.lookup import get_cluster, name_of_node
from manager.store.store import Store

from .cluster_series import ClusterData, ClusterSeries
from .destination_access import DestinationAccess

log = logging.getLogger(__name__)
_T = TypeVar("_T")


class Attempts:
    """Carries out attempts and checks on the leader.

    The caller sees to it that nothing else changes the series meanwhile. An error fails only that attempt or check: it
    is recorded, not raised.
    """

    def __init__(
        self, store: Store, access: DestinationAccess, call_node: CallNode, own: ClusterSeries
    ) -> None:
        self._store = store
        self._access = access
        self._call_node = call_node
        self._own = own
        # What the last dump of each slot has reported. A new leader saves these files too, until the next dump.
        self._covered = dict[str, Sequence[str]]()

    async def back_up(self, attempt: BackupAttempt) -> bool:
        """Make one attempt, and tell whether it has succeeded. If it is cancelled, the planner finds it interrupted."""
        name, source, contents = attempt.series.id, attempt.series.source, None
        is_ready, known = bool(attempt.series.address), self._with_address(attempt.series)
        attempt = attempt._replace(series=known)
        if covered := self._covered.get(slot_name(source)):
            attempt = attempt._replace(item=without_covered(attempt.item, covered))
        try:
            if attempt.obstacle:
                raise FailedPrecondition(attempt.obstacle)
            own = None if source.service else self._own.data(source)
            contents = await self._open(known, is_ready=is_ready)
            backups, now_ns = contents.series.backups, time.time_ns()
            attempt = await self._update(
                known, partial(stamp_attempt, attempt=attempt, backups=backups, now_ns=now_ns)
            )
            made, contents = await self._save_whole(attempt, contents, own)
        except Exception as error:  # noqa: BLE001  whatever restic or a node has said, only this attempt fails
            log.warning("the backup of %s has failed: %s", name, text := _text(name, error))
            is_unready = isinstance(error, NotFound | Unauthenticated)
            await self._record(
                known, partial(record_end, attempt=attempt, error=text, failed=True, is_unready=is_unready)
            )
            if contents is not None:
                await self._remove_leftovers(known, contents.series)
            return False
        log.info("made backup %s of %s, with %d bytes", made.id, name, made.size_bytes)
        text = await self._remove_old(attempt, contents, made, own.lacks if own else "")
        await self._record(known, partial(record_end, attempt=attempt, error=text, failed=False))
        return True

    async def check(self, series: BackupSeries, policy: BackupPolicy) -> None:
        """Check a series and its entry in the catalog."""
        series = self._with_address(series)
        try:
            contents = await self._open(series, is_ready=False)
            try:
                if contents.snapshots:
                    await self._check(series, policy, contents.series)
            except Corrupt as error:
                await self._leave_damaged(series, contents.series, str(error))
        except Exception as error:  # noqa: BLE001  only this check fails
            await self._note_unchecked(series, error)

    def _with_address(self, series: BackupSeries) -> BackupSeries:
        return replace(series, address=series.address or settings_of(self._store).address)

    def _catalog(self, known: BackupSeries) -> Catalog:
        """Return the catalog with the present password and access keys, which may change during an attempt."""
        catalog = self._access.catalog()
        _check_address(known, catalog.destination.shown)
        return catalog

    async def _update(self, known: BackupSeries, change: Callable[[Draft], _T]) -> _T:
        """Store what was made or found at the address of a series. Raises if that is no longer the destination."""

        def checked(draft: Draft) -> _T:
            _check_address(known, settings_of(draft).address)
            return change(draft)

        return await self._store.update(checked)

    async def _record(self, known: BackupSeries, change: Callable[[Draft], None]) -> None:
        try:
            await self._update(known, change)
        except (Refused, Unavailable) as error:
            # The planner then finds the attempt interrupted, or the check still due.
            log.warning("cannot record the result of a backup: %s", error)

    def _cluster(self) -> Cluster:
        return get_cluster(self._store)

    # --- damage ---

    async def _open(self, known: BackupSeries, *, is_ready: bool) -> SeriesContents:
        """Read the contents of a series, and see to it that its repository can take backups.

        Unless the series `is_ready` and in the catalog, its entry, repository and keys are set up where they are
        missing. If the repository is damaged and the cluster is not paused, the series moves to a new one.
        """
        catalog, checks = self._catalog(known), not self._cluster().is_paused
        if not is_ready or (series := await catalog.entry(known.id)) is None:
            new = SeriesEntry(known.id, known.source, name_of_node(self._store, known.node_id))
            async with self._access.as_owner:
                catalog = self._catalog(known)
                series = await catalog.begin(new, has_backups=checks and bool(known.good_id))
        contents = await catalog.contents(series)
        if checks and (
            damage := contents.damage or known.restore_error or unknown_loss(known, contents.series)
        ):
            return await self._leave_damaged(known, series, damage)
        return contents

    async def _leave_damaged(self, known: BackupSeries, series: SeriesEntry, damage: str) -> SeriesContents:
        """Move a series to a new repository, record the `damage` of the old one, and read the series again."""
        log.warning("series %s continues in a new repository: %s", series.name, damage)
        async with self._access.as_owner:
            series = await self._catalog(known).move_to_new_repository(series)
        await self._record(
            known, partial(record_damage, name=series.name, text=damage, now_ns=time.time_ns())
        )
        return await self._catalog(known).contents(series)

    async def _check(self, known: BackupSeries, policy: BackupPolicy, series: SeriesEntry) -> None:
        """Have restic check the present repository of a series. Damage raises `Corrupt`; other failures are recorded."""
        reads = reads_data(known, policy, time.time_ns())
        try:
            restic = Restic(await self._catalog(known).repository(series))
            await restic.check(limits.backup_data_read_bytes if reads else 0)
        except (Refused, Unavailable) as error:
            await self._note_unchecked(known, error)
        else:
            await self._record(
                known, partial(record_check, name=known.id, now_ns=time.time_ns(), has_read=reads)
            )

    async def _note_unchecked(self, known: BackupSeries, error: Exception) -> None:
        log.warning("series %s could not be checked: %s", known.id, text := _text(known.id, error))
        await self._record(known, partial(record_check, name=known.id, now_ns=time.time_ns(), error=text))

    # --- saving ---

    async def _save_whole(
        self, attempt: BackupAttempt, contents: SeriesContents, own: ClusterData | None
    ) -> tuple[Backup, SeriesContents]:
        """Make a backup. If that finds the repository damaged, make the backup again in a new repository.

        Damage may show while the snapshot is written, or in the check that follows a backup by hand.
        """
        try:
            return await self._save(attempt, contents, own)
        except Corrupt as error:
            if self._cluster().is_paused:
                raise
            contents = await self._leave_damaged(attempt.series, contents.series, str(error))
            return await self._save(attempt, contents, own)

    async def _save(
        self, attempt: BackupAttempt, before: SeriesContents, own: ClusterData | None
    ) -> tuple[Backup, SeriesContents]:
        """Write a snapshot, mark it as whole, and record it. Returns the backup, and the series' contents with it."""
        catalog, series, at_ns = self._catalog(attempt.series), before.series, time.time_ns()
        note = partial(record_success, address=catalog.destination.shown)
        # If the newest backup has the same data, nothing is written, and that backup counts as made now.
        if own is not None and not attempt.by_hand and before.newest_has(own.tag):
            await self._update(
                attempt.series, partial(note, attempt=attempt, made=replace(series.backups[-1], at_ns=at_ns))
            )
            return series.backups[-1], before
        limit_ns = attempt_limit_ns(attempt.policy)
        try:
            async with asyncio.timeout(limit_ns / 1e9):
                saved = await self._write(attempt, series, own, at_ns)
        except TimeoutError:
            raise Unavailable(
                f"it exceeded its time limit of {duration_text(limit_ns)}; check the storage, or raise time-limit="
            ) from None
        attempt = await self._store.update(
            partial(record_saved_marks, attempt=attempt, marks=_marks_in(saved))
        )
        # Check before the snapshot is marked as whole: restic deduplicates, so it may refer to damaged data.
        if attempt.by_hand and not self._cluster().is_paused:
            await self._check(attempt.series, attempt.policy, series)
        dump = dump_series(self._store, attempt.item)
        planned = next_backup(
            self._described(attempt, saved, at_ns),
            series.backups,
            guards_size=not attempt.policy.no_shrink_guard and series.source != IMAGES,
            was_replaced=was_replaced(self._store, attempt.item),
            dump_has_shrunk=bool(
                dump and dump.shrinking and dump.shrinking.at_ns > attempt.series.good_at_ns
            ),
            shrinking=attempt.series.shrinking,
            gone_back=attempt.gone_back,
        )
        made, contents = await catalog.commit(series, planned)
        if not series.source.volume:
            self._covered[slot_name(series.source)] = list(saved.covered_paths)
        shrinking = None
        if (larger := shrunk_from(made, series.backups)) is not None:
            sizes = f"from {data_size(larger.size_bytes)} to {data_size(made.size_bytes)}"
            shrinking = BackupFinding(time.time_ns(), sizes, larger.id)
        await self._update(attempt.series, partial(note, attempt=attempt, made=made, shrinking=shrinking))
        return made, contents

    def _described(self, attempt: BackupAttempt, saved: pb.SavedBackup, at_ns: int) -> Backup:
        """Describe a new snapshot with what restores and the retention need to know about it."""
        item = attempt.item
        ephemeral = ephemeral_data_warnings(item, saved.ephemeral_paths)
        return Backup(
            saved.snapshot_id,
            at_ns,
            saved.size_bytes,
            warnings=bounded_warnings(filter(None, [saved.unsaved, *ephemeral, *saved.warnings])),
            consistent=saved.consistent,
            lacks_database=bool(saved.unsaved),
            task_id=item.slot.task.id if ephemeral and item.slot.task else "",
            by_hand=attempt.by_hand,
            round_ns=attempt.series.round_ns,
            generation=item.generation,
            marks=tuple(attempt.marks),
            database="" if item.source.volume else item.spec.backup_database,
            path=item.path if item.source.volume else "",
            covers=() if item.source.volume else attempt.policy.dump_covers,
            partial=bool(item.without),
            beside=tuple(series_name(self._cluster().id, each) for each in item.beside),
        )

    async def _write(
        self, attempt: BackupAttempt, series: SeriesEntry, own: ClusterData | None, at_ns: int
    ) -> pb.SavedBackup:
        """Write a snapshot, or have the node do it."""
        repository = await self._catalog(attempt.series).repository(series)
        restic, request = Restic(repository), pb.SaveBackup(at_ns=at_ns)
        request.repository.CopyFrom(to_message(repository, pb.Repository))
        write = partial(own.save, restic, at_ns) if own else partial(self._write_on_node, attempt, request)
        try:
            return await write()
        except Conflict:  # the repository is locked, perhaps by a manager that was killed while it pruned
            await restic.unlock()
            return await write()

    async def _write_on_node(self, attempt: BackupAttempt, save: pb.SaveBackup) -> pb.SavedBackup:
        item, node = attempt.item, name_of_node(self._store, attempt.item.node_id)
        request = NodeCallRequest(node_id=item.node_id, save_backup=save)
        if attempt.marks:
            expected = {each.name: to_message(mark_of(each), objects_pb2.VolumeMark) for each in item.volumes}
            request.save_backup.MergeFrom(pb.SaveBackup(expected=expected, stamp=attempt.marks[0].stamp))
        if item.source.volume:
            request.save_backup.MergeFrom(pb.SaveBackup(volume=item.source.volume, without=item.without))
            request.save_backup.next_ns = 0 if attempt.by_hand else attempt.series.schedule.next_ns
        else:
            assert item.slot.task is not None, "there is no obstacle"
            request.task_id = item.slot.task.id
            request.save_backup.command = item.spec.backup_command
            request.save_backup.database = item.spec.backup_database
            request.save_backup.is_chosen = item.dump_role is DumpRole.OPTIONAL
        try:
            saved = (await last_response(self._call_node, request)).saved_backup
        except CoveyError as error:
            raise type(error)(f"on node {node}: {error}") from None
        # The id becomes an argument of restic, so a node must not be able to pass an option as one.
        if not (saved.snapshot_id.isascii() and saved.snapshot_id.isalnum()):
            raise Unavailable(f"node {node} did not report a snapshot; see its log")
        return saved

    # --- removing ---

    async def _remove_old(
        self, attempt: BackupAttempt, contents: SeriesContents, made: Backup, lacks: str
    ) -> str:
        """Remove the backups that have expired. Returns the error to record if that fails; else empty.

        Nothing is removed while a restore reads the series, or while its database is not saved. Nor if the
        new backup `lacks` something that older ones have; that text then becomes the error.
        """
        name, policy, old = attempt.series.id, attempt.policy, None
        try:
            if lacks:
                raise FailedPrecondition(lacks)
            old = expired(contents.series.backups, policy.keep, zone_of(policy.schedule.zone), made.id)
            is_lacking = made.lacks_database or lacks_its_dump(self._store, attempt.item)
            if not (self._access.is_read(name) or is_lacking):
                await self._catalog(attempt.series).forget(contents, old, prune=bool(attempt.series.error))
        except Exception as error:  # noqa: BLE001  the new backup is good all the same
            log.warning("%s: %s", name, text := f"old backups could not be removed: {_text(name, error)}")
            # The storage may forbid deleting. That is no error as long as no backup has expired.
            return "" if old == [] else text
        return ""

    async def _remove_leftovers(self, known: BackupSeries, before: SeriesEntry) -> None:
        """Delete what a failed attempt has sent. Otherwise a dump command that keeps failing would fill the storage.

        If only an answer was lost, its backup is whole. That is recorded, since no other attempt may follow.
        """
        try:
            catalog = self._catalog(known)
            if (present := await catalog.entry(known.id)) and not self._access.is_read(known.id):
                contents, earlier = await catalog.contents(present), {each.id for each in before.backups}
                for made in (each for each in contents.series.backups[-1:] if each.id not in earlier):
                    await self._record(known, partial(record_found, known=known, made=made))
                await catalog.forget(contents, (), prune=True)
        except Exception as error:  # noqa: BLE001  the next attempt deletes the data
            log.warning(
                "%s: cannot remove the data of a failed attempt: %s", known.id, _text(known.id, error)
            )


def _check_address(known: BackupSeries, address: str) -> None:
    if address != known.address:
        raise Unavailable(f"the destination is no longer {known.address}")


def _marks_in(saved: pb.SavedBackup) -> list[VolumeMark]:
    return [from_message(each, VolumeMark) for each in saved.marks]


def _text(name: str, error: Exception) -> str:
    return call_errors.failure_text(f"the backup of {name}", error)
