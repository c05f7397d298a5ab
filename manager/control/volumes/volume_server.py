"""Handles the control API's requests about the locations of volumes."""

# shell: handles the requests about the locations of volumes

import time
from collections.abc import AsyncIterator, Iterable
from random import Random

from msgspec.structs import replace

from covey.ids import new_id
from covey.model.objects import VolumeLocation
from covey.model.volume_moves import PlannedMove
from covey.model.volumes import is_folder
from covey.v1 import control_pb2 as pb
from covey.v1 import objects_pb2
from covey.wire.codec import from_message, to_message
from covey.wire.method import Binding, Caller, bind
from covey.wire.services import ControlService
from manager.control.paging import split_pages
from manager.data_check.check import check_change
from manager.store.draft import Draft
from manager.store.store import Store
from manager.store.view import BY_NODE, BY_VOLUME

from .move_plan import plan_drain, plan_moves, plan_standby_moves
from .moves import begin_move, end_move, renew_move
from .other_copy import use_volume
from .rewinds import list_rewinds, spare_dependents


class VolumeServer:
    """Implements the part of `covey.v1.Control` that is about volumes."""

    def __init__(self, store: Store, rng: Random) -> None:
        self._store = store
        self._rng = rng

    def bindings(self) -> list[Binding]:
        """List the methods that this class implements."""
        return [
            bind(ControlService.list_volume_locations, self._list),
            bind(ControlService.plan_volume_moves, self._plan_moves),
            bind(ControlService.begin_volume_move, self._begin_move),
            bind(ControlService.renew_volume_move, self._renew_move),
            bind(ControlService.end_volume_move, self._end_move),
            bind(ControlService.use_volume, self._use),
            bind(ControlService.list_rewinds, self._list_rewinds),
            bind(ControlService.spare_dependents, self._spare_dependents),
        ]

    def _find(self, request: pb.ListVolumeLocationsRequest) -> Iterable[VolumeLocation]:
        if request.name:
            found = self._store.find(VolumeLocation, BY_VOLUME, request.name)
            return [each for each in found if request.node_id in ("", each.node_id)]
        if request.node_id:
            return self._store.find(VolumeLocation, BY_NODE, request.node_id)
        return [each for each in self._store.all(VolumeLocation) if each.standby is None]

    async def _list(
        self, request: pb.ListVolumeLocationsRequest, caller: Caller
    ) -> AsyncIterator[pb.ListVolumeLocationsResponse]:
        for page in split_pages([each for each in self._find(request) if not is_folder(each.name)]):
            locations = [to_message(each, objects_pb2.VolumeLocation) for each in page]
            yield pb.ListVolumeLocationsResponse(locations=locations)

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

        def begin(draft: Draft) -> list[str]:
            begin_move(draft, move)
            return check_change(draft, accepted=caller.accepts_risk)

        return pb.BeginVolumeMoveResponse(warnings=await self._store.update(begin))

    async def _renew_move(
        self, request: pb.RenewVolumeMoveRequest, caller: Caller
    ) -> pb.RenewVolumeMoveResponse:
        move = from_message(request.move, PlannedMove)
        return pb.RenewVolumeMoveResponse(waits_for=await self._store.update(lambda d: renew_move(d, move)))

    async def _end_move(self, request: pb.EndVolumeMoveRequest, caller: Caller) -> pb.EndVolumeMoveResponse:
        move = from_message(request.move, PlannedMove)
        complete = await self._store.update(
            lambda draft: end_move(draft, move, verified=request.verified, now_ns=time.time_ns())
        )
        return pb.EndVolumeMoveResponse(complete=complete)

    async def _use(self, request: pb.UseVolumeRequest, caller: Caller) -> pb.UseVolumeResponse:
        name, node_id = request.name, request.node_id
        done = await self._store.update(
            lambda draft: use_volume(draft, name, node_id, request.from_node_id, self._rng, time.time_ns())
        )
        left = [to_message(each, objects_pb2.VolumeLocation) for each in done.left]
        return pb.UseVolumeResponse(service_ids=done.service_ids, left=left)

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
