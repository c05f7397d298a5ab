"""Carries out the stored switches during one term, as `manager/standbys/switch_server.py` does."""

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from covey import errors
from covey.model.assignments import ReportedVolume
from covey.model.objects import SwitchRecord
from covey.model.volume_moves import PlannedMove
from manager.control.volumes.moves import target_marks, what_waits
from manager.control.volumes.switch_planner import CallOutcome, SwitchCall, SwitchPlanner
from manager.control.volumes.switch_records import under_way
from manager.standbys.switches import made_directories, promotion_request
from tests.sim.standbys.coroutines import sleep, spawn

if TYPE_CHECKING:
    from tests.sim.standbys.leader import StandbyLeader

_PLAN_MS = 100


async def promote(
    leader: "StandbyLeader", move: PlannedMove, snapshot_id: str = ""
) -> tuple[ReportedVolume, ...]:
    async with leader.holding(move.volumes):
        what_waits(leader.view, move)
        marks = target_marks(leader.view, move)
        answer = await leader.call(promotion_request(move, marks, snapshot_id))
    return made_directories(answer.standbys, marks)


async def carry_out_switches(leader: "StandbyLeader") -> None:
    world, planner, running = leader.world, SwitchPlanner(), set[SwitchCall]()
    watched = {each.id for each in under_way(leader.view)}
    world.seen["switch under a new leader"] += len(watched)

    async def make(call: SwitchCall) -> None:
        try:
            outcome = CallOutcome(made=await promote(leader, call.move))
        except errors.CoveyError as error:
            outcome = CallOutcome(str(error), isinstance(error, errors.Unavailable))
        finally:
            running.discard(call)
        planner.note(call, outcome, leader.now_ms())

    def is_obsolete(call: SwitchCall) -> bool:
        return leader.has_ended() or call not in planner.due(leader.view)

    while True:
        if under_way(leader.view):
            watched.update(each.id for each in under_way(leader.view))
            with suppress(errors.Refused, errors.Unavailable):
                await leader.update(lambda draft: planner.plan(draft, leader.now_ms(), leader.now_ns()))
        for call in [each for each in planner.due(leader.view) if each not in running]:
            running.add(call)
            spawn(world.clock, make(call), partial(is_obsolete, call))
        for each in (e for e in leader.view.all(SwitchRecord) if e.has_ended and e.id in watched):
            watched.remove(each.id)
            world.trace(f"  {each.id} has ended: {each.error or 'complete'}")
            world.seen["switch after a loss" if each.is_switched else "cancel"] += 1
        await sleep(world.clock, _PLAN_MS)
