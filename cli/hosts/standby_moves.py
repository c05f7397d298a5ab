"""Moves services to their standbys before their node reboots, and back. One that cannot move stays where it is."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from click import echo

from cli.app import print_notes, print_warnings
from cli.volume_switch import switch_to_standby
from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.node_reboots import plan_standby_moves
from covey.client.stored_volumes import read_volumes
from covey.client.volume_moves import StandbyNotUpdated
from covey.errors import FailedPrecondition, Refused
from covey.io.waiting import Poll
from covey.model.names import listed, node_name
from covey.model.objects import Node, RebootMove, Volume
from covey.model.quantity import duration_text
from covey.model.standbys import StandbyStatus
from covey.model.volume_moves import PlannedMove, move_operation

from .any_manager import AnyManager
from .moved_services import in_effect, return_text
from .reboot_rules import catching_up, move_text, not_serving_again, start_failure

STEADY_S = (
    5.0  # a task may fail just after its start, or be found unhealthy only now that its database was away
)
_POLL_S = 1.0
_RETRY_S = 5.0  # each attempt to update a standby may send much
_FAULT_S = 45.0  # the leader repeats a failed pass within 30 s
_KILLED_MOVE_S = 2 * limits.volume_move_lease_ms / 1000


async def moves_in_effect(managers: AnyManager, moves: Sequence[RebootMove]) -> list[RebootMove]:
    """Return those of the recorded moves that have taken place, and have not been undone."""
    if not moves:
        return []
    return in_effect(moves, await managers.look(), (await managers.call(read_volumes)).all(Volume))


@dataclass(frozen=True, slots=True)
class StandbyMoves:
    """The moves off one node. Each is planned from the cluster's state, so a second run finds those that are left."""

    managers: AnyManager
    node: Node
    timeout_ns: int

    async def plan(self) -> list[PlannedMove]:
        """Plan the moves, once that of a killed run is cancelled, and standbys have caught up after the last reboot."""
        await self._until_not_moving(self.node.id)
        await self._until_caught_up(lambda each: each.source_node_id == self.node.id)
        moves, notes = await self.managers.call(partial(plan_standby_moves, node_id=self.node.id))
        print_warnings(notes)
        return moves

    async def _until_not_moving(self, node_id: str) -> None:
        async def is_moving(cluster: ClusterClient) -> bool:
            return any(
                (move := move_operation(each)) is not None and node_id in (each.home, move.to_node_id)
                for each in (await read_volumes(cluster)).all(Volume)
            )

        poll = Poll(_POLL_S, _KILLED_MOVE_S)
        while await self.managers.call(is_moving) and not poll.expired:
            await poll.pause()

    async def carry_out(self, move: PlannedMove, serving: Mapping[str, int]) -> None:
        """Make one move, and undo it if those of its services that were `serving` do not serve on the other node."""
        name, state = node_name(self.node), await self.managers.look()
        echo(f"{name}: moving {move_text(state, move)}")
        try:
            await self.managers.call(partial(switch_to_standby, move=move, quiet=True))
        except FailedPrecondition as error:
            print_warnings([f"the move has failed, so its services are down while {name} reboots: {error}"])
            return
        wanted = {id: count for id, count in serving.items() if id in move.service_ids}
        if why := await self._why_not_serving(move, wanted, {each.id for each in state.tasks}):
            print_warnings([f"{why}; it moves back, and is down while {name} reboots"])
            await self._undo(move)
        else:  # the node should have its standby before it goes down
            await self._until_caught_up(lambda e: e.node_id == self.node.id and e.volume in move.volumes)

    async def move_back(self, move: RebootMove, serving: Mapping[str, int]) -> None:
        """Return services to their first node. If that fails, or they do not serve there, warn and leave them away."""
        state = await self.managers.look()
        text = return_text(state, move)
        echo(f"{node_name(self.node)}: moving {text}")
        back = PlannedMove("", move.to_node_id, move.first_node_id, move.volumes, move.service_ids)
        try:
            await self._switch_when_ready(back)
        except Refused as error:
            print_warnings([f"cannot move {text}: {error}"])
            return
        wanted = {id: count for id, count in serving.items() if id in move.service_ids}
        if why := await self._why_not_serving(back, wanted, {each.id for each in state.tasks}):
            print_warnings([f"{why}; it returns to the node on which it has served"])
            await self._undo(back)

    async def _switch_when_ready(self, move: PlannedMove) -> None:
        """Wait for the standby, whose node has just booted. Only what has stopped no task is tried again."""
        await self._until_not_moving(move.from_node_id)

        def is_meant(each: StandbyStatus) -> bool:
            return each.source_node_id == move.from_node_id and each.volume in move.volumes

        if behind := await self._until_caught_up(is_meant):
            raise FailedPrecondition(
                f"the standby of volume {listed(behind)} is not up to date; see `covey cluster status`"
            )
        patience = Poll(_RETRY_S, min(_FAULT_S, self.timeout_ns / 1e9))
        while True:
            try:
                await self._switch(move.volumes, move.from_node_id, move.to_node_id)
            except StandbyNotUpdated:
                if not await patience.again():
                    raise
            else:
                return

    async def _why_not_serving(
        self, move: PlannedMove, wanted: Mapping[str, int], old_tasks: set[str]
    ) -> str:
        poll, steady = Poll(_POLL_S, self.timeout_ns / 1e9), Poll(_POLL_S, STEADY_S)
        while True:
            if lacking := not_serving_again(state := await self.managers.look(), wanted):
                if failure := start_failure(state, move, wanted, old_tasks):
                    return failure
                if poll.expired:
                    return f"{listed(lacking)} does not serve {duration_text(self.timeout_ns)} after its move"
                steady.restart()
            elif steady.expired:
                return ""
            await poll.pause()

    async def _switch(self, volumes: Sequence[str], from_node_id: str, to_node_id: str) -> None:
        async def act(cluster: ClusterClient) -> None:
            for each in await cluster.plan_volume_moves(volumes, to_node_id, from_node_id, {}):
                if each.standby_volumes != each.volumes:
                    raise FailedPrecondition("the node no longer has its standby")
                await switch_to_standby(cluster, each, quiet=True)

        await self.managers.call(act)

    async def _undo(self, move: PlannedMove) -> None:
        source = node_name((await self.managers.look()).node(Node(id=move.from_node_id)))
        try:
            await self._switch(move.volumes, move.to_node_id, move.from_node_id)
        except Refused as error:
            raise FailedPrecondition(
                f"cannot move volume {listed(move.volumes)} back: {error}\nCorrect the cause, run `covey volume move "
                f"{' '.join(move.volumes)} --to {source}`, and then run this command again"
            ) from error

    async def _until_caught_up(self, is_meant: Callable[[StandbyStatus], bool]) -> list[str]:
        """Wait for the standbys that are being sent, but only briefly for those with a fault. Returns those behind."""
        poll, patience, told = Poll(_POLL_S, self.timeout_ns / 1e9), Poll(_POLL_S, _FAULT_S), ""
        while True:
            standbys = list(filter(is_meant, await self.managers.call(ClusterClient.list_standbys)))
            names = listed(catching_up(standbys, with_faults=not patience.expired))
            if not names or not await poll.again():
                return catching_up(standbys, with_faults=True)
            if told != names:
                print_notes([f"waiting for the standby of volume {(told := names)}"])
