"""Runs the chores of standbys during one term, and carries their calls over links that may be cut."""

from collections.abc import AsyncIterator, Callable, Collection
from contextlib import asynccontextmanager, suppress
from random import Random
from typing import TYPE_CHECKING, Any

from covey import errors
from covey.model.standbys import StandbyStatus
from covey.v1 import standbys_pb2 as pb
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from manager.standbys.chores import Chore, Chores
from manager.standbys.passes import DiskFull
from manager.store.draft import Draft
from tests.fakes.fake_standbys import FakeStandbys
from tests.sim.leader import SimulatedLeader
from tests.sim.standbys.coroutines import Resume, Suspension, sleep, spawn
from tests.sim.standbys.switches import carry_out_switches

if TYPE_CHECKING:
    from tests.sim.standbys.world import StandbysWorld

_PLAN_MS = 400


class StandbyLeader:
    """Implements `ChoreLeader` and `Nodes`. A call that is under way is carried out even if its leader is gone."""

    def __init__(self, world: "StandbysWorld", leading: SimulatedLeader) -> None:
        self.world, self.leading, self.manager = world, leading, leading.manager
        self.view = self.manager.tables
        self.chores = Chores(self, self)
        self._rng = Random(f"{world.seed} {world.new_name('standbys')}")
        self._locked = set[str]()
        spawn(world.clock, self._run(), self.has_ended)
        spawn(world.clock, carry_out_switches(self), self.has_ended)

    def has_ended(self) -> bool:
        return self.leading.ended or self.manager.leading is not self.leading

    def statuses(self) -> list[StandbyStatus]:
        return self.chores.planner.statuses(self.view, self.now_ns())

    async def _run(self) -> None:
        while True:
            with suppress(errors.Refused, errors.Unavailable):
                await self.chores.plan()
            self.world.rows.check_reported(self.statuses())
            for chore in self.chores.due(self._locked.isdisjoint):
                if self._locked.isdisjoint(chore.locks):
                    self._begin(chore)
            await sleep(self.world.clock, _PLAN_MS)

    def _begin(self, chore: Chore) -> None:
        async def run() -> None:
            async with self.holding(chore.locks):
                await chore.run()

        spawn(
            self.world.clock,
            run(),
            lambda: self.has_ended() or self.chores.is_obsolete(chore),
        )

    @asynccontextmanager
    async def holding(self, names: Collection[str]) -> AsyncIterator[None]:
        while not self._locked.isdisjoint(names):
            await sleep(self.world.clock, 20)
        self._locked.update(names)
        try:
            yield
        finally:
            self._locked.difference_update(names)

    # --- ChoreLeader ---

    def now_ms(self) -> int:
        return int(self.manager.now_ms)

    def now_ns(self) -> int:
        return self.manager.wall_ns()

    async def barrier(self) -> None:
        if await Suspension(self.manager.read) is None:
            raise errors.Unavailable("no quorum")

    async def update(self, change: Callable[[Draft], object]) -> None:
        await Suspension(lambda resume: self.manager.update(change, resume))

    # --- Nodes ---

    async def call(self, request: NodeCallRequest) -> NodeCallResponse:
        return await self.on_node(request.node_id, lambda node: node.answer(request))

    async def transfer(self, volume: pb.SnapshotVolume, from_node_id: str, to_node_id: str) -> None:
        self.world.seen["difference" if volume.parent_id else "whole copy"] += 1
        stream = await self.on_node(from_node_id, lambda node: node.send(volume))
        if not volume.parent_id and self.world.whole_copy_ms:
            await sleep(self.world.clock, self._rng.uniform(0, self.world.whole_copy_ms))
        if volume.parent_id and not self.world.faults_stopped and self._rng.random() < 0.03:
            raise errors.Corrupt("the difference cannot be applied")
        try:
            await self.on_node(to_node_id, lambda node: node.receive(volume, stream))
        except errors.ResourceExhausted as error:
            raise DiskFull(str(error), to_node_id) from error

    async def on_node(self, node_id: str, act: Callable[[FakeStandbys], object]) -> Any:
        world, agent = self.world, self.world.agent(node_id)
        if self.has_ended():
            raise errors.NotLeader("this manager is no longer the leader")
        await self.barrier()
        incarnation, cut_off = agent.incarnation, errors.Unavailable(f"node {node_id} does not answer")

        stream = agent.stream  # the leader asks for a connection in the session
        has_session = stream is not None and stream.has_session and stream.leading is self.leading

        def is_connected() -> bool:
            return (
                has_session
                and agent.running
                and agent.incarnation == incarnation
                and world.network.is_up(self.manager.name, node_id)
            )

        def arrive(resume: Resume) -> None:
            try:
                result = act(world.nodes[node_id]) if is_connected() else cut_off
            except errors.CoveyError as error:
                result = error
            world.clock.after(self._way_ms(), lambda: resume(result if is_connected() else cut_off))

        return await Suspension(lambda resume: world.clock.after(self._way_ms(), lambda: arrive(resume)))

    def _way_ms(self) -> float:
        ways_ms = self.world.ways_ms
        return ways_ms[0] if self.world.faults_stopped else self._rng.choice(ways_ms)
