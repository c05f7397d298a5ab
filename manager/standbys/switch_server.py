"""Answers the requests about switches after a loss, and carries the stored ones out while this manager leads."""

# shell: handles requests, commits plans, and starts calls

import asyncio
import logging
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing

from covey.derived.recovery_plan import RecoveryPlan
from covey.errors import Refused, Unavailable
from covey.io import call_errors, clock
from covey.io.waiting import aligned_s, give_way, within
from covey.model.names import listed
from covey.model.objects import SwitchRecord
from covey.v1 import backups_pb2 as pb
from covey.v1 import objects_pb2
from covey.wire.codec import from_message, to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import BackupsService
from manager.control.paging import split_pages
from manager.control.volumes.switch_planner import CallOutcome, SwitchCall, SwitchPlanner
from manager.control.volumes.switch_records import cancel_switch, find_under_way, request_switches, under_way
from manager.store.store import Store

from .standby_loop import StandbyLoop
from .switches import promote

SWITCH_PLAN_PERIOD_S = 0.05  # while a switch is under way
IDLE_PERIOD_S = 5.0  # otherwise, for a record whose commit has outlasted its request

Restore = Callable[[pb.RestoreBackupsRequest, bool], AsyncGenerator[pb.BackupProgress, None]]

log = logging.getLogger(__name__)


class SwitchServer:
    """Implements the part of `covey.v1.Backups` that is about switches."""

    def __init__(self, store: Store, standbys: Callable[[], StandbyLoop], restore: Restore) -> None:
        self._store = store
        self._standbys = standbys
        self._restore = restore
        self._due = asyncio.Event()

    def bindings(self) -> list[BoundMethod]:
        """List the methods that this class implements."""
        return [
            bind(BackupsService.request_switches, self._request),
            bind(BackupsService.list_switches, self._list),
            bind(BackupsService.cancel_switch, self._cancel),
        ]

    async def _request(
        self, request: pb.RequestSwitchesRequest, caller: Caller
    ) -> pb.RequestSwitchesResponse:
        plan = from_message(request.plan, RecoveryPlan)
        await self._store.update(
            lambda draft: request_switches(draft, plan, accepts_risk=caller.accepts_risk)
        )
        self._due.set()
        return pb.RequestSwitchesResponse()

    async def _list(
        self, request: pb.ListSwitchesRequest, caller: Caller
    ) -> AsyncIterator[pb.ListSwitchesResponse]:
        def find() -> list[SwitchRecord]:
            if request.ids:
                return list(filter(None, (self._store.get(SwitchRecord, id) for id in request.ids)))
            return find_under_way(self._store, request.node, request.service)

        for page in split_pages(await self._store.read(find)):
            yield pb.ListSwitchesResponse(switches=[to_message(e, objects_pb2.SwitchRecord) for e in page])

    async def _cancel(self, request: pb.CancelSwitchRequest, caller: Caller) -> pb.CancelSwitchResponse:
        await self._store.update(lambda draft: cancel_switch(draft, request.switch_id))
        self._due.set()
        return pb.CancelSwitchResponse()

    async def run(self) -> None:
        """Carry out the stored switches side by side, until cancelled. For the leader."""
        planner, running = SwitchPlanner(), dict[SwitchCall, asyncio.Task[None]]()
        async with asyncio.TaskGroup() as group:
            while True:
                self._due.clear()
                begun_s = time.monotonic()
                try:
                    if await self._store.update(lambda d: planner.plan(d, clock.now_ms(), time.time_ns())):
                        self._due.set()
                except (Refused, Unavailable) as error:
                    log.warning("cannot go on with the switches now: %s", error)
                due = list(planner.due(self._store))
                for call in [each for each, task in running.items() if task.done() or each not in due]:
                    running.pop(call).cancel()
                for call in (each for each in due if each not in running):
                    running[call] = group.create_task(self._call(planner, call), name="switch")
                await give_way(begun_s)
                period_s = SWITCH_PLAN_PERIOD_S if under_way(self._store) else aligned_s(IDLE_PERIOD_S)
                await within(period_s, self._due.wait())

    async def _call(self, planner: SwitchPlanner, call: SwitchCall) -> None:
        outcome, progress = CallOutcome(), list[pb.BackupProgress]()
        try:
            if (restore := call.restore) is None:
                outcome = CallOutcome(made=await promote(self._store, self._standbys(), call.move))
            else:
                request = pb.RestoreBackupsRequest(
                    names=restore.backups, node=restore.node_id, force=restore.force
                )
                accepts_risk = any(e.accepts_risk and restore in e.restores for e in under_way(self._store))
                async with aclosing(self._restore(request, accepts_risk)) as steps:
                    async for step in steps:
                        progress.append(step)
        except Exception as error:  # noqa: BLE001  whatever a node has answered, only this switch fails
            text = call_errors.failure_text(f"the switch of {listed(call.move.volumes)}", error)
            outcome = CallOutcome(text or type(error).__name__, isinstance(error, Unavailable))
        outcome = outcome._replace(
            results=tuple(each.result for each in progress if each.result),
            notes=tuple(each.note for each in progress if each.note),
            warnings=tuple(each.warning for each in progress if each.warning),
        )
        planner.note(call, outcome, clock.now_ms())
        self._due.set()
