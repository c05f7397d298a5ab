"""Brings the files of a switch to its target. The other steps are those of any move: `manager.control.volumes.moves`."""

# shell: calls nodes

import asyncio
import logging
import time
from collections.abc import Mapping, Sequence

from covey.errors import CoveyError, FailedPrecondition, InvalidArgument
from covey.model.assignments import ReportedVolume
from covey.model.names import listed
from covey.model.objects import VolumeMark
from covey.model.volume_moves import PlannedMove
from covey.v1 import objects_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.standbys_pb2 import PromoteStandbys, StandbyList
from covey.wire.codec import to_message
from manager.control.volumes.moves import target_marks, what_waits
from manager.standbys.sets import node_fault
from manager.store.view import View

from .standby_loop import StandbyLoop

SHORT_PASS_S = (
    2.0  # a longer pass is followed by another, so that little is left to send while the tasks are stopped
)
PASSES_MAX = 3
READS_AT_ONCE = 16  # of standbys, for the plan of a recovery

log = logging.getLogger(__name__)


async def catch_up(loop: StandbyLoop, move: PlannedMove) -> None:
    """Bring the standbys of a planned move up to date, while its tasks still run."""
    for _ in range(PASSES_MAX):
        begun_s = time.monotonic()
        await _pass(loop, move)
        if time.monotonic() - begun_s < SHORT_PASS_S:
            return


async def promote(view: View, loop: StandbyLoop, move: PlannedMove) -> tuple[ReportedVolume, ...]:
    """Make the directories of a move from their standbys: after a last pass, or after a loss as they are.

    A planned move loses no write. Its tasks are stopped before the last pass, and `end_move` refuses to complete the
    move if they may have started again since.
    """
    _require_ready(view, move)
    snapshot_id = "" if move.equal_at_ns else await _pass(loop, move)
    async with loop.holding(move.standby_volumes):
        _require_ready(view, move)
        marks = target_marks(view, move)
        answer = await loop.nodes.call(promotion_request(move, marks, snapshot_id))
    return made_directories(answer.standbys, marks)


def promotion_request(
    move: PlannedMove, marks: Mapping[str, VolumeMark], snapshot_id: str
) -> NodeCallRequest:
    """Return the call that has the target of a switch make its directories."""
    wanted = PromoteStandbys(
        names=move.standby_volumes,
        snapshot_id=snapshot_id,
        not_before_ns=move.equal_at_ns,
        marks={
            n: to_message(e, objects_pb2.VolumeMark) for n, e in marks.items() if n in move.standby_volumes
        },
    )
    return NodeCallRequest(node_id=move.to_node_id, promote_standbys=wanted)


def made_directories(answer: StandbyList, marks: Mapping[str, VolumeMark]) -> tuple[ReportedVolume, ...]:
    """Describe the directories that such a call has made."""
    made = answer.standbys
    return tuple(ReportedVolume(e.name, created_ns=e.volume_created_ns, mark=marks.get(e.name)) for e in made)


async def read_times(view: View, loop: StandbyLoop, moves: Sequence[PlannedMove]) -> dict[str, int]:
    """Ask the ready targets of switches until when their standbys have all writes, by the names of the volumes.

    The store then has their marks, by which a recovery compares them with other copies.
    """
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
    await loop.store_progress()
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
