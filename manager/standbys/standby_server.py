"""Answers the requests about standbys and other copies, and runs the loop of standbys while this manager leads."""

# shell: handles a request

import time
from collections.abc import AsyncIterator, Sequence

from covey.derived.known_copies import KnownCopies
from covey.errors import NotLeader
from covey.model.assignments import ReportedVolume
from covey.model.standbys import StandbyStatus
from covey.model.volume_moves import PlannedMove
from covey.v1 import assignments_pb2
from covey.v1 import control_pb2 as pb
from covey.wire.codec import from_message, to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService
from covey.wording.known_copies import with_command
from manager.api.node_calls import NodeCallServer
from manager.control.paging import split_pages
from manager.control.volumes.moves import check_planned
from manager.store.lookup import find_node
from manager.store.store import Store
from manager.volumes.standby_records import hasten_standbys_on

from .standby_loop import StandbyLoop
from .switches import catch_up, promote, read_times


class StandbyServer:
    """Implements the part of `covey.v1.Control` that is about standbys."""

    def __init__(self, store: Store, node_calls: NodeCallServer) -> None:
        self._store = store
        self._node_calls = node_calls
        self._loop: StandbyLoop | None = None

    def bindings(self) -> list[BoundMethod]:
        """List the methods that this class implements."""
        return [
            bind(ControlService.list_standbys, self._list),
            bind(ControlService.list_known_copies, self._list_copies),
            bind(ControlService.move_standbys, self._move),
            bind(ControlService.transfer_standby, self._transfer),
        ]

    async def keep_standbys(self) -> None:
        """Run the loop until cancelled. For the leader."""
        self._loop = StandbyLoop(self._store, self._node_calls)
        try:
            await self._loop.run()
        finally:
            self._loop = None

    def leading_loop(self) -> StandbyLoop:
        """Return the loop. Raises `NotLeader` on other managers."""
        if self._loop is None:
            raise NotLeader("this manager is not the leader")
        return self._loop

    def statuses(self) -> list[StandbyStatus]:
        """Describe all standbys; none unless this manager leads."""
        return [] if self._loop is None else self._loop.statuses()

    async def read_times(self, moves: Sequence[PlannedMove]) -> dict[str, int]:
        """Return what `switches.read_times` does. For the leader."""
        return await read_times(self._store, self.leading_loop(), moves) if moves else {}

    async def promote(self, move: PlannedMove) -> tuple[ReportedVolume, ...]:
        """Do as `switches.promote`. For the leader."""
        return await promote(self._store, self.leading_loop(), move)

    async def _list(
        self, request: pb.ListStandbysRequest, caller: Caller
    ) -> AsyncIterator[pb.ListStandbysResponse]:
        for page in split_pages(self.leading_loop().statuses()):
            yield pb.ListStandbysResponse(standbys=[to_message(each, pb.StandbyStatus) for each in page])

    async def _list_copies(
        self, request: pb.ListKnownCopiesRequest, caller: Caller
    ) -> AsyncIterator[pb.ListKnownCopiesResponse]:
        known = KnownCopies(self._store, self.leading_loop().statuses(), time.time_ns())
        # The leader does its other work between two pages.
        for names in split_pages(sorted(set(request.volumes)) or known.names()):
            for page in split_pages(
                [with_command(known, each) for name in names for each in known.of_volume(name)]
            ):
                yield pb.ListKnownCopiesResponse(copies=[to_message(each, pb.KnownCopy) for each in page])

    async def _move(self, request: pb.MoveStandbysRequest, caller: Caller) -> pb.MoveStandbysResponse:
        await self._store.update(
            lambda draft: hasten_standbys_on(draft, find_node(draft, request.node_id).id)
        )
        return pb.MoveStandbysResponse()

    async def _transfer(
        self, request: pb.TransferStandbyRequest, caller: Caller
    ) -> AsyncIterator[pb.TransferStandbyResponse]:
        move, answer = from_message(request.move, PlannedMove), pb.TransferStandbyResponse()
        check_planned(move)
        if request.last:
            made = await promote(self._store, self.leading_loop(), move)
            answer.directories.extend(to_message(each, assignments_pb2.ReportedVolume) for each in made)
        else:
            await catch_up(self.leading_loop(), move)
        yield answer
