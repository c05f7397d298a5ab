"""Brings the files of a switch to its target. The other steps are those of any move: `manager.control.volumes.moves`."""

# shell: calls nodes, and waits for their reports

import asyncio
import logging
import time
from collections.abc import Callable, Sequence

from covey import limits
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument
from covey.io.waiting import Poll
from covey.model.names import listed
from covey.model.objects import VolumeLocation, location_id
from covey.model.volume_moves import PlannedMove
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.standbys_pb2 import PromoteStandbys, StandbyList
from manager.control.volumes.moves import what_waits, what_waits_to_end
from manager.standbys.sets import node_fault
from manager.store.lookup import name_of_node
from manager.store.view import View

from .standby_loop import StandbyLoop

SHORT_PASS_S = (
    2.0  # a longer pass is followed by another, so that little is left to send while the tasks are stopped
)
PASSES_MAX = 3
READS_AT_ONCE = 16  # of standbys, for the plan of a recovery
REPORT_POLL_S = 0.02  # it only reads memory, and the tasks are stopped

log = logging.getLogger(__name__)


async def catch_up(view: View, loop: StandbyLoop, move: PlannedMove) -> None:
    """Bring the standbys of a planned move up to date, while its tasks still run."""

    def old_copies() -> str:
        found = (
            view.get(VolumeLocation, location_id(move.to_node_id, name)) for name in move.standby_volumes
        )
        names = [each.name for each in found if each is not None]
        return (
            f"node {name_of_node(view, move.to_node_id)} to remove its old copy of {listed(names)}"
            if names
            else ""
        )

    await _wait(old_copies)
    for _ in range(PASSES_MAX):
        begun_s = time.monotonic()
        await _pass(loop, move)
        if time.monotonic() - begun_s < SHORT_PASS_S:
            return


async def promote(view: View, loop: StandbyLoop, move: PlannedMove) -> None:
    """Make the volumes of a move from their standbys: after a last pass, or after a loss as they are.

    A planned move loses no write. Its tasks are stopped before the last pass, and `end_move` refuses to complete the
    move if they may have started again since.
    """
    promoted = await call_promotion(view, loop, move)
    await _wait(lambda: what_waits_after_promotion(view, move, promoted))


async def call_promotion(view: View, loop: StandbyLoop, move: PlannedMove) -> StandbyList:
    """Do what `promote` does, without waiting for the target's report. Returns its answer."""
    _require_ready(view, move)
    wanted = PromoteStandbys(names=move.standby_volumes, not_before_ns=move.equal_at_ns)
    if not move.equal_at_ns:
        wanted.snapshot_id = await _pass(loop, move)
    async with loop.holding(move.standby_volumes):
        _require_ready(view, move)
        answer = await loop.nodes.call(NodeCallRequest(node_id=move.to_node_id, promote_standbys=wanted))
    return answer.standbys


def what_waits_after_promotion(view: View, move: PlannedMove, promoted: StandbyList) -> str:
    """Say what a switch waits for once its target has answered with `promoted`. Empty if it can end."""
    return what_waits_to_end(view, move, created_times(promoted))


def created_times(promoted: StandbyList) -> dict[str, int]:
    """Return when the target of a switch has created each volume."""
    return {each.name: each.volume_created_ns for each in promoted.standbys}


async def read_times(view: View, loop: StandbyLoop, moves: Sequence[PlannedMove]) -> dict[str, int]:
    """Ask the ready targets of switches until when their standbys have all writes, by the names of the volumes."""
    found, turns = dict[str, int](), asyncio.Semaphore(READS_AT_ONCE)

    async def read(move: PlannedMove) -> None:
        try:
            async with turns:
                statuses = await loop.read_now(move.from_node_id, move.volumes[0])
        except CoveyError as error:  # the plan says so, and has the other switches
            log.warning("cannot read the standby of %s: %s", listed(move.volumes), error)
        else:
            found.update((each.volume, each.equal_at_ns) for each in statuses)

    async with asyncio.TaskGroup() as group:
        for move in (each for each in moves if not node_fault(view, each.to_node_id)):
            group.create_task(read(move), name="read a standby")
    return found


def _require_ready(view: View, move: PlannedMove) -> None:
    if waits_for := what_waits(view, move):
        raise FailedPrecondition(f"the move still waits for {waits_for}; run the command again")


async def _pass(loop: StandbyLoop, move: PlannedMove) -> str:
    """Make a pass, and return the id of its snapshot."""
    if not move.standby_volumes:
        raise InvalidArgument("the move uses no standby; request a plan from the managers first")
    statuses = await loop.pass_now(move.from_node_id, move.standby_volumes[0])
    ids = {each.volume: each.snapshot_id for each in statuses if each.node_id == move.to_node_id}
    found = {ids.get(name, "") for name in move.standby_volumes}
    if len(found) > 1 or "" in found:
        raise FailedPrecondition(
            f"the standby of volume {listed(move.standby_volumes)} has changed; run the command again"
        )
    return found.pop()


async def _wait(waits_for: Callable[[], str]) -> None:
    poll = Poll(REPORT_POLL_S, limits.standby_stall_s)
    while what := waits_for():
        if not await poll.again():
            raise FailedPrecondition(
                f"waited {limits.standby_stall_s:g} s for {what}; see `covey cluster status`"
            )
