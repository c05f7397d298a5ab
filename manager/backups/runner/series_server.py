"""Handles the RPCs of `covey.v1.Backups`: the destination, and the series of volumes and dumps."""

# shell: handles the requests about scheduled backups

import asyncio
import time
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing, nullcontext
from functools import partial
from random import Random

from covey import limits
from covey.backups.destination import Repository, with_password
from covey.backups.io.catalog import Catalog
from covey.backups.selection import ChosenBackup, choose_backups, choose_removals
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument
from covey.io.waiting import Poll
from covey.model.backups import IMAGES, SeriesEntry, series_name, slot_name
from covey.model.objects import BackupSeries, StoredFile
from covey.model.quantity import counted
from covey.model.states import FileKind
from covey.model.volume_moves import PlannedMove
from covey.v1 import backups_pb2 as pb
from covey.v1 import objects_pb2
from covey.wire.codec import to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import BackupsService
from manager.backups.coverage import coverage
from manager.backups.destination import (
    check_not_paused,
    clear_destination,
    destination_in,
    destination_secret,
    is_paused,
    secret_data,
    set_destination,
)
from manager.backups.known_series import (
    as_listed,
    live_series,
    naming_other_copies,
    with_losses,
    without_earlier_series,
)
from manager.backups.other_service import for_another_service, password_warnings
from manager.backups.planner import record_removal, request_backups, request_cluster_backups
from manager.backups.restore_plan import NodeHasData, plan_restore
from manager.backups.restore_warnings import left_out_warnings
from manager.control.files.changes import check_unused, update_file
from manager.control.lost_nodes import LostNode, find_lost_node, find_lost_service
from manager.control.node_recovery import (
    doubted_slots,
    lost_switches,
    plan_recovery,
    unknown_series,
    wanted_series,
)
from manager.control.paging import split_pages
from manager.control.volumes.switch_plan import awaits_retirement
from manager.control.volumes.switch_records import with_ids
from manager.dispatcher.call_node import CallNode
from manager.images.runner.image_server import ImageServer
from manager.store.draft import Draft
from manager.store.lookup import find_file, find_service, get_cluster
from manager.store.store import Store

from .attempts import Attempts
from .backup_loop import BackupLoop
from .cluster_series import ClusterSeries
from .destination_access import DestinationAccess
from .file_server import BackupFileServer
from .load_lease import loading_dump
from .refusals import checked_backups, checked_refusal
from .restorer import Restorer

_RETIRED_POLL_S, _RETIRED_WAIT_S = 0.1, 15.0  # for a node that has just returned to trash its old copy


class SeriesServer:
    """Handles the RPCs about scheduled backups. All but the two that only list the store need the leader."""

    def __init__(
        self,
        store: Store,
        call_node: CallNode,
        images: ImageServer,
        rng: Random,
        read_standbys: Callable[[Sequence[PlannedMove]], Awaitable[Mapping[str, int]]],
    ) -> None:
        self._read_standbys = read_standbys
        self._store = store
        self._call_node = call_node
        self._rng = rng
        self.access = DestinationAccess(store)
        self._own = ClusterSeries(store, images)
        self._due = asyncio.Event()

    def bindings(self) -> list[BoundMethod]:
        """List the RPCs that this server handles."""
        return [
            bind(BackupsService.list_backup_series, self._list_series),
            bind(BackupsService.list_backup_coverage, self._list_coverage),
            bind(BackupsService.set_backup_destination, self._set_destination),
            bind(BackupsService.change_backup_password, self._change_password),
            bind(BackupsService.list_backups, self._list),
            bind(BackupsService.run_backups, self._run),
            bind(BackupsService.restore_backups, self._restore),
            bind(BackupsService.plan_recovery, self._plan_recovery),
            bind(BackupsService.remove_backups, self._remove),
            *BackupFileServer(self._store, self.access).bindings(),
        ]

    async def make_backups(self) -> None:
        """Make the backups that are due, until cancelled. For the leader."""
        attempts = Attempts(self._store, self.access, self._call_node, self._own)
        await BackupLoop(self._store, self.access, attempts, self._due).run()

    async def _list_series(
        self, request: pb.ListBackupSeriesRequest, caller: Caller
    ) -> AsyncIterator[pb.ListBackupSeriesResponse]:
        found = self._store.all(BackupSeries) if request.ended else live_series(self._store)
        for page in split_pages([to_message(each, objects_pb2.BackupSeries) for each in found]):
            yield pb.ListBackupSeriesResponse(series=page)

    async def _list_coverage(
        self, request: pb.ListBackupCoverageRequest, caller: Caller
    ) -> AsyncIterator[pb.ListBackupCoverageResponse]:
        for page in split_pages([to_message(each, pb.CoveredData) for each in coverage(self._store)]):
            yield pb.ListBackupCoverageResponse(data=page)

    async def _set_destination(
        self, request: pb.SetBackupDestinationRequest, caller: Caller
    ) -> AsyncIterator[pb.BackupProgress]:
        if not request.secret:
            await self._store.update(clear_destination)
            yield pb.BackupProgress(note="the cluster has no destination now; the backups there are kept")
            return
        secret = find_file(self._store, FileKind.SECRET, request.secret)
        check_unused(self._store, secret)
        destination = destination_in(secret, secret_data(self._store, secret))

        def change(draft: Draft) -> None:
            check_unused(draft, secret)
            set_destination(draft, secret, destination)

        async with self.access.as_owner:
            catalog, paused = Catalog(destination), is_paused(self._store)
            existed = await catalog.open(create=True, read_only=paused)
            await self._store.update(change)
            is_damaged = existed and not paused and await catalog.renew_lost_keys()
            if not paused:
                await self._enter_known_series(catalog)
        yield pb.BackupProgress(result=destination.shown)
        if is_damaged:
            yield pb.BackupProgress(
                warning="its catalog is damaged; each series that it lists has a working key now"
            )
        if existed:
            yield pb.BackupProgress(
                note="the destination already contains backups; `covey backup ls` lists what is there"
            )
        yield pb.BackupProgress(
            note="keep a copy of the secret outside the cluster: no backup can be read without it. Guard it well: it "
            "also opens the cluster's keys and secrets"
        )
        if warning := _weak_password(destination.password):
            yield pb.BackupProgress(warning=warning)

    async def _enter_known_series(self, catalog: Catalog) -> None:
        """Add to a catalog the series that it has lost, if the store knows of backups of them at its address."""
        address = catalog.destination.shown
        if known := [
            each for each in self._store.all(BackupSeries) if each.good_id and each.address == address
        ]:
            listed = {each.name for each in await catalog.series(removed=True)}
            for series in (each for each in known if each.id not in listed):
                await catalog.begin(SeriesEntry(series.id, series.source), has_backups=True)

    async def _change_password(
        self, request: pb.ChangeBackupPasswordRequest, caller: Caller
    ) -> AsyncIterator[pb.BackupProgress]:
        """Change the owner's password: in each series, then in the catalog, and last in the secret.

        If the command is interrupted, repeating it completes the change.
        """
        check_not_paused(self._store, "changing the password of backups")
        async with self.access.as_owner:
            secret = destination_secret(self._store)
            data = with_password(secret_data(self._store, secret), request.password)
            old, new = self.access.catalog(), Catalog(destination_in(secret, data))
            try:
                await old.open(create=False)
            except FailedPrecondition:  # an interrupted change may have done all but update the secret
                await new.open(create=False)
                old = new
            all_series, cluster = await old.series(removed=True), get_cluster(self._store)
            if any(each.name != series_name(cluster.id, each.source) for each in await old.series()):
                yield pb.BackupProgress(
                    warning="another cluster has series here; if it still makes backups, give it the new password: "
                    "covey secret update SECRET FILE"
                )
            for number, series in enumerate(all_series, 1):
                yield pb.BackupProgress(note=f"series {number} of {len(all_series)}: {series.name}")
                async with self.access.holding([series.name]):
                    await old.set_password_of(series, request.password)
            if old.destination != new.destination:
                await old.set_password(request.password)
            await self._store.update(partial(self._store_password, secret, data, new.destination))
        done = f"the catalog, {counted(len(all_series), 'series', 'series')} and secret {secret.spec.name}"
        yield pb.BackupProgress(result=f"{done} have the new password; change your copy of the secret, too")
        if warning := _weak_password(request.password):
            yield pb.BackupProgress(warning=warning)

    def _store_password(self, secret: StoredFile, data: bytes, destination: Repository, draft: Draft) -> None:
        version, now_ns = secret.meta.version, time.time_ns()
        update_file(
            draft, secret.id, version, secret.spec, data, self._rng, now_ns, revoke=True, checked=destination
        )

    async def _list(
        self, request: pb.ListBackupsRequest, caller: Caller
    ) -> AsyncIterator[pb.ListBackupsResponse]:
        for series in as_listed(live_series(self._store), await self.access.listed(request.names)):
            yield pb.ListBackupsResponse(series=to_message(series, pb.SeriesEntry))

    async def _run(self, request: pb.RunBackupsRequest, caller: Caller) -> pb.RunBackupsResponse:
        asked = await self._store.update(
            lambda draft: (
                request_cluster_backups(draft, time.time_ns())
                if request.cluster
                else request_backups(draft, find_service(draft, request.service), time.time_ns())
            )
        )
        self._due.set()
        return pb.RunBackupsResponse(series=[to_message(each, objects_pb2.BackupSeries) for each in asked])

    async def _restore(
        self, request: pb.RestoreBackupsRequest, caller: Caller
    ) -> AsyncIterator[pb.BackupProgress]:
        async with aclosing(
            self.restore(request, caller.accepts_risk, caller.risk_code, by_hand=True)
        ) as steps:
            async for step in steps:
                yield step

    async def restore(
        self,
        request: pb.RestoreBackupsRequest,
        accepts_risk: bool,
        risk_code: str = "",
        *,
        by_hand: bool = False,
    ) -> AsyncGenerator[pb.BackupProgress, None]:
        """Carry out a restore, for a command (`by_hand`) or for a switch. For the leader."""
        catalog, names = self.access.catalog(), list(request.names)
        with naming_other_copies(self._store, names):
            found = with_losses(live_series(self._store), await catalog.listed(names, beside=True), names)
            if catalog.damage:
                yield pb.BackupProgress(warning=catalog.damage)
            found = without_earlier_series(self._store, found, names)
            chosen = choose_backups(for_another_service(found, names) if request.into else found, names)
        if not chosen[0].series.source.service:
            async with aclosing(self._restore_own(chosen[0], request)) as own_steps:
                async for step in own_steps:
                    yield step
            return
        for warning in checked_backups(self._store, found, chosen, accepts_risk, risk_code):
            yield pb.BackupProgress(warning=warning)
        force, keep, into = request.force, not request.no_keep, request.into
        try:
            plan = plan_restore(self._store, chosen, request.node, request.command, force=force, into=into)
        except NodeHasData as refusal:
            raise await checked_refusal(self._call_node, refusal) from None
        # A switch gets the other volumes from their standbys.
        left_out = await self._left_out(found, chosen, request) if by_hand and not plan.dump else []
        for warning in (*left_out, *password_warnings(self._store, plan)):
            yield pb.BackupProgress(warning=warning)
        # A restore into another service does not change the original's data, so its backups can go on.
        async with (self.access.reading if into else self.access.holding)(
            each.series.name for each in chosen
        ):
            restorer = Restorer(
                self._store, self.access.catalog(), self._call_node, plan, force=force, keep=keep
            )
            steps = restorer.run(request.command)
            lease = loading_dump(self._store, plan.service_id) if plan.dump else nullcontext()
            async with self.access.restoring(plan.id), lease, aclosing(steps):
                async for step in steps:
                    yield step

    async def _left_out(
        self, found: list[SeriesEntry], chosen: list[ChosenBackup], request: pb.RestoreBackupsRequest
    ) -> list[str]:
        """Warn of the slot's data that is not `chosen`. This reads those of its series that were not `found` yet."""
        catalog, slot = self.access.catalog(), slot_name(chosen[0].series.source)
        unread = {e.name for e in await catalog.series() if slot_name(e.source) == slot}
        unread -= {each.name for each in found}
        others = [e for e in found if slot_name(e.source) == slot]
        others += await catalog.listed(unread) if unread else []
        places = {"--node": request.node, "--into": request.into}
        options = "".join(f"{option} {value} " for option, value in places.items() if value)
        return list(left_out_warnings(others, {e.id for e in live_series(self._store)}, chosen, options))

    async def _plan_recovery(
        self, request: pb.PlanRecoveryRequest, caller: Caller
    ) -> AsyncIterator[pb.PlanRecoveryResponse]:

        def find() -> LostNode:
            if request.service:
                return find_lost_service(self._store, request.service)
            return find_lost_node(self._store, request.node)

        moves = [each.move for each in lost_switches(self._store, find(), {})]
        poll = Poll(_RETIRED_POLL_S, _RETIRED_WAIT_S)
        while any(awaits_retirement(self._store, each) for each in moves) and await poll.again():
            pass  # after that time, the plan skips the switch and says why
        equal_at = await self._read_standbys(moves)
        switches = lost_switches(self._store, find(), equal_at)
        try:
            found, unreadable = (
                await self._lost_series(find(), wanted_series(self._store, find(), switches)),
                "",
            )
        except CoveyError as error:
            if not switches:
                raise
            found, unreadable = [], str(error)  # the destination may have been on the lost host
        lost = find()  # it may have returned meanwhile
        switches = lost_switches(self._store, lost, equal_at)
        plan = plan_recovery(self._store, lost, found, request.replace, switches, unreadable, time.time_ns())
        plan = with_ids(self._store, plan, lost.ids, self._rng)
        yield pb.PlanRecoveryResponse(plan=to_message(plan, pb.RecoveryPlan))

    async def _lost_series(self, lost: LostNode, names: Sequence[str]) -> list[SeriesEntry]:
        if not ((names or doubted_slots(self._store, lost)) and get_cluster(self._store).backups.secret_id):
            return []
        catalog = self.access.catalog()
        entries = await catalog.series()
        present = [*(e.name for e in entries if e.name in names), *unknown_series(self._store, lost, entries)]
        return with_losses(
            live_series(self._store), await catalog.listed(present, beside=True) if present else [], names
        )

    async def _restore_own(
        self, chosen: ChosenBackup, request: pb.RestoreBackupsRequest
    ) -> AsyncGenerator[pb.BackupProgress, None]:
        """Restore one of the cluster's own series. Only the images can be restored in a running cluster."""
        series = chosen.series
        if series.source != IMAGES:
            raise FailedPrecondition(
                f"{series.name} has the state of a whole cluster; restore it on a host that is "
                f"not in a cluster: covey cluster recover FILE {series.name}"
            )
        if request.node or request.command or request.force or request.into:
            raise InvalidArgument(
                "these options do not apply to images; leave out --node, --command, --into and --force"
            )
        only_id = chosen.backup.id if ":" in request.names[0] else ""
        steps = self._own.restore_images(self.access.catalog(), series, only_id)
        async with self.access.holding([series.name]), aclosing(steps):
            async for step in steps:
                yield step

    async def _remove(
        self, request: pb.RemoveBackupsRequest, caller: Caller
    ) -> AsyncIterator[pb.BackupProgress]:
        if not request.names:
            raise InvalidArgument("name the series or the backups to remove")
        check_not_paused(self._store, "removing backups")
        removals = choose_removals(await self.access.listed(request.names), request.names)
        count = counted(sum(len(set(ids) or series.backups) for series, ids in removals), "backup")
        yield pb.BackupProgress(
            note=f"permanently deleting {count} from the destination; this cannot be undone"
        )
        for series, ids in removals:
            left = [each for each in series.backups if ids and each.id not in ids]
            async with self.access.as_owner, self.access.holding([series.name]):
                await self.access.catalog().remove(series, ids)
                await self._store.update(partial(record_removal, name=series.name, left=left))
            for removed in [f"{series.name}:{id}" for id in ids] or [series.name]:
                yield pb.BackupProgress(result=removed)


def _weak_password(password: str) -> str:
    """Return a warning if a password is short; else empty."""
    if len(password) >= limits.backup_password_chars_advised:
        return ""
    return (
        "the password is short, and a node that makes backups could try to guess it; set a random one: "
        "`openssl rand -base64 24 > FILE`, then `covey backup password FILE`"
    )
