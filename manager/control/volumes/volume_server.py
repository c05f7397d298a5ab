"""Handles the control API's requests that move volumes, or choose their files."""

# shell: handles the requests that move volumes, or choose their files

import time
from collections.abc import AsyncIterator
from random import Random

from msgspec.structs import replace

from covey.ids import new_id
from covey.model.assignments import ReportedVolume
from covey.model.volume_moves import PlannedMove
from covey.v1 import control_pb2 as pb
from covey.v1 import objects_pb2
from covey.wire.codec import from_message, to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from manager.control.paging import split_pages
from manager.data_check.check import check_change
from manager.store.draft import Draft
from manager.store.store import Store
from manager.volumes.upgrade import as_locations

from .choices import InTrash, use_files
from .move_plan import plan_drain, plan_moves, plan_standby_moves
from .moves import begin_move, check_planned, end_move, renew_move
from .rewinds import list_rewinds, spare_dependents


class VolumeServer:
    """Implements the part of `covey.v1.Control` that is about volumes."""

    def __init__(self, store: Store, rng: Random) -> None:
        self._store = store
        self._rng = rng

    def bindings(self) -> list[BoundMethod]:
        """List the methods that this class implements."""
        return [
            bind(ControlService.plan_volume_moves, self._plan_moves),
            bind(ControlService.begin_volume_move, self._begin_move),
            bind(ControlService.renew_volume_move, self._renew_move),
            bind(ControlService.end_volume_move, self._end_move),
            bind(ControlService.use_volume, self._use),
            bind(ControlService.list_rewinds, self._list_rewinds),
            bind(ControlService.spare_dependents, self._spare_dependents),
        ]

    async def _plan_moves(
        self, request: pb.PlanVolumeMovesRequest, caller: Caller
    ) -> pb.PlanVolumeMovesResponse:

        def plan() -> tuple[list[PlannedMove], list[str]]:
            if request.names:
                return plan_moves(self._store, request.names, request.to_node_id, request.from_node_id), []
            if request.standbys_only:
                return plan_standby_moves(self._store, request.from_node_id)
            return plan_drain(self._store, request.from_node_id, request.ruled_out), []

        planned, notes = await self._store.read(plan)
        moves = [to_message(replace(each, id=new_id(self._rng)), pb.PlannedMove) for each in planned]
        return pb.PlanVolumeMovesResponse(moves=moves, notes=notes)

    async def _begin_move(
        self, request: pb.BeginVolumeMoveRequest, caller: Caller
    ) -> pb.BeginVolumeMoveResponse:
        move = from_message(request.move, PlannedMove)
        check_planned(move)

        def begin(draft: Draft) -> list[str]:
            begin_move(draft, move)
            return check_change(draft, accepted=caller.accepts_risk, code=caller.risk_code)

        return pb.BeginVolumeMoveResponse(warnings=await self._store.update(begin))

    async def _renew_move(
        self, request: pb.RenewVolumeMoveRequest, caller: Caller
    ) -> pb.RenewVolumeMoveResponse:
        move = from_message(request.move, PlannedMove)
        return pb.RenewVolumeMoveResponse(waits_for=await self._store.update(lambda d: renew_move(d, move)))

    async def _end_move(self, request: pb.EndVolumeMoveRequest, caller: Caller) -> pb.EndVolumeMoveResponse:
        move = from_message(request.move, PlannedMove)
        made = [from_message(each, ReportedVolume) for each in request.directories]
        complete = await self._store.update(
            lambda draft: end_move(draft, move, verified=request.verified, made=made, now_ns=time.time_ns())
        )
        return pb.EndVolumeMoveResponse(complete=complete)

    async def _use(self, request: pb.UseVolumeRequest, caller: Caller) -> pb.UseVolumeResponse:
        listed = [from_message(each, ReportedVolume) for each in request.directories]

        def use(draft: Draft) -> pb.UseVolumeResponse:
            done = use_files(
                draft,
                request.name,
                request.node_id,
                time.time_ns(),
                from_node_id=request.from_node_id,
                directories=listed,
                known_version=request.known_version,
                alone=request.alone,
            )
            warnings = check_change(draft, accepted=caller.accepts_risk, code=caller.risk_code)
            left = [to_message(each, objects_pb2.VolumeLocation) for each in as_locations(draft, done.left)]
            return pb.UseVolumeResponse(service_ids=done.service_ids, left=left, warnings=warnings)

        try:
            return await self._store.update(use)
        except InTrash as refusal:
            if not listed:
                raise
            return pb.UseVolumeResponse(from_trash=refusal.entries)

    async def _list_rewinds(
        self, request: pb.ListRewindsRequest, caller: Caller
    ) -> AsyncIterator[pb.ListRewindsResponse]:
        found = await self._store.read(lambda: list_rewinds(self._store, request.services, request.volumes))
        for page in split_pages(found):
            yield pb.ListRewindsResponse(rewinds=[to_message(each, pb.RewindStatus) for each in page])

    async def _spare_dependents(
        self, request: pb.SpareDependentsRequest, caller: Caller
    ) -> pb.SpareDependentsResponse:
        await self._store.update(lambda draft: spare_dependents(draft, request.names, spares=request.spares))
        return pb.SpareDependentsResponse()
