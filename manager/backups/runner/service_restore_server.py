"""Handles the RPC of `covey restore`, and has the leader undo the restores that nobody carries out any more."""

# shell: handles the request, asks the destination and the nodes, and starts the undo

import asyncio
import logging
import time
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import aclosing
from functools import partial
from random import Random

from msgspec.structs import replace

from covey.derived.lost_data import for_slot
from covey.errors import CoveyError, Refused, Unavailable
from covey.ids import new_id
from covey.io import call_errors
from covey.io.waiting import Poll, aligned_s, within
from covey.model.backups import SeriesEntry
from covey.model.objects import Advice, ServiceRestore
from covey.model.service_restores import ServiceRestorePlan
from covey.model.states import AdviceKind
from covey.v1 import backups_pb2 as pb
from covey.wire.codec import to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import BackupsService
from manager.backups.known_series import live_series, with_losses
from manager.store.lookup import get_cluster
from manager.store.store import Store
from manager.volumes.upgrade import require_migrated

from .destination_access import DestinationAccess
from .node_files import POLL_S, NodeFiles
from .restore_choice import RestoreChoice, RestoreQuery
from .restore_records import begin_record, check_no_other, end_undone
from .restore_stops import open_restores
from .restore_undo import RestoreUndo
from .service_restore_plan import is_on_its_way
from .service_restorer import ProgressSteps, RestoreTools, ServiceRestorer, StandbyCalls, check_opens

UNDO_PERIOD_S, IDLE_PERIOD_S = 1.0, 5.0
UNDO_ATTEMPTS = 5  # that the node may refuse; one that does not answer is asked until it does
TRASH_WAIT_S = 15.0  # for a node that has just returned to put its old copy into the trash

log = logging.getLogger(__name__)


class ServiceRestoreServer:
    """Implements `Backups.RestoreService`."""

    def __init__(
        self, store: Store, access: DestinationAccess, files: NodeFiles, standbys: StandbyCalls, rng: Random
    ) -> None:
        self._store, self._access, self._rng = store, access, rng
        self._tools = RestoreTools(store, access, files, standbys)
        self._due = asyncio.Event()

    def bindings(self) -> list[BoundMethod]:
        """List the RPCs that this server handles."""
        return [bind(BackupsService.restore_service, self.restore)]

    async def restore(
        self, request: pb.RestoreServiceRequest, caller: Caller
    ) -> AsyncIterator[pb.RestoreServiceResponse]:
        """Answer with the plan, and then carry it out."""
        require_migrated(self._store, "a restore")
        choice = await self._choose(request)
        id = new_id(self._rng)
        if not choice.refusal:
            choice.plan(id, caller.accepts_risk, caller.risk_code)
            check_no_other(self._store, choice.receiver.service, self._access.restores)
            for part in choice.parts:
                choice.unkept |= await check_opens(self._tools, part)
        plan = choice.shown(id, time.time_ns())
        if request.digest not in ("", plan.digest) and not plan.refusal:
            plan = replace(plan, refusal="the plan has changed since it was shown; run the command again")
        yield pb.RestoreServiceResponse(plan=to_message(plan, pb.ServiceRestorePlan))
        if not (plan.refusal or request.only_plan):
            async with aclosing(self._carry_out(plan, choice, request.command)) as steps:
                async for step in steps:
                    yield pb.RestoreServiceResponse(progress=step)

    async def _carry_out(
        self, plan: ServiceRestorePlan, choice: RestoreChoice, command: str
    ) -> ProgressSteps:
        slot = choice.receiver
        again = for_slot(self._store, Advice(AdviceKind.RECOVER), slot.service, slot.place)
        record = ServiceRestore(plan.id, slot.place, choice.parts[0].node.id, again=again)
        steps = ServiceRestorer(self._tools, plan.id, command).run(choice.parts)
        try:
            async with self._access.restoring(plan.id), aclosing(steps):
                running = self._access.restores
                await self._store.update(lambda draft: begin_record(draft, plan.service_id, record, running))
                async for step in steps:
                    yield step
        finally:
            self._due.set()

    async def _choose(self, request: pb.RestoreServiceRequest) -> RestoreChoice:
        """Gather what the choice needs. The destination is not asked if a copy on a node is named."""
        query = RestoreQuery(
            request.name, request.copies, request.node, request.command, request.into, time.time_ns()
        )
        choice, poll = RestoreChoice(self._store, query), Poll(POLL_S, TRASH_WAIT_S)
        while any(is_on_its_way(self._store, each) for each in choice.candidates()) and await poll.again():
            choice = RestoreChoice(self._store, query)
        equal_at = await self._tools.standbys.read_times(choice.switches(choice.standbys()))
        found, unreadable = list[SeriesEntry](), ""
        try:
            found = await self._series(choice) if choice.needs_backups else []
        except CoveyError as error:
            unreadable = str(error)  # the destination may have been on the lost host
        choice = RestoreChoice(
            self._store, query, equal_at, found, unreadable, self._tools.standbys.statuses()
        )
        choice.select()
        return choice

    async def _series(self, choice: RestoreChoice) -> list[SeriesEntry]:
        if not get_cluster(self._store).backups.secret_id:
            return []
        catalog, live = self._access.catalog(), live_series(self._store)
        names = [each.name for each in choice.wanted_series(await catalog.series())]
        known = [each.name for each in choice.wanted_series([SeriesEntry(e.id, e.source) for e in live])]
        return with_losses(live, await catalog.listed(names, beside=True) if names else [], known)

    async def run(self) -> None:
        """Undo the restores that have not ended, and that this manager does not carry out. For the leader."""
        undoing, refusals = dict[str, asyncio.Task[None]](), Counter[str]()
        async with asyncio.TaskGroup() as group:
            while True:
                self._due.clear()
                due = open_restores(self._store).keys() - self._access.restores
                for id in [id for id, task in undoing.items() if task.done()]:
                    del undoing[id]
                for id in due - undoing.keys():
                    undoing[id] = group.create_task(self._undo(id, refusals), name="undo a restore")
                await within(UNDO_PERIOD_S if due else aligned_s(IDLE_PERIOD_S), self._due.wait())

    async def _undo(self, id: str, refusals: Counter[str]) -> None:
        try:
            await RestoreUndo(self._store, self._tools.files, id).run()
        except Unavailable as error:
            log.debug("cannot undo a restore now: %s", error)
        except Exception as error:  # noqa: BLE001  whatever a node has answered, only this restore is concerned
            why = f"its earlier files cannot be brought back: {call_errors.failure_text('an undo', error)}"
            refusals[id] += 1
            if refusals[id] >= UNDO_ATTEMPTS:
                try:
                    await self._store.update(partial(end_undone, id=id, why=why))
                except (Refused, Unavailable) as failure:
                    log.warning("cannot end a restore now: %s", failure)
