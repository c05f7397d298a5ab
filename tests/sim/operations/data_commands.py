"""The operator's commands about volumes and backups. See `commands`."""

from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey import errors
from covey.model.assignments import ReportedVolume
from covey.model.objects import Service
from covey.model.volume_moves import PlannedMove, moved_mark
from manager.control.volumes import moves
from manager.control.volumes.choices import use_files
from manager.control.volumes.move_plan import plan_moves
from manager.store.draft import Draft
from tests.sim.operations.backup_commands import lose_everything
from tests.sim.operations.stack import volume_of
from tests.sim.operations.told import Typed, inspect

if TYPE_CHECKING:
    from tests.sim.operations.operator import Operator
    from tests.sim.operations.world import OperatorWorld

_STEP_MS = 300
_WAIT_MS = 60_000  # then a move is called off, as its command does after a time


def move_volume(operator: "Operator", draft: Draft) -> Typed | None:
    """Begin to move a volume. The further steps follow by themselves, between other commands."""
    world, service = operator.world, operator.choose(draft, lambda _, spec: bool(volume_of(spec)))
    if service is None:
        return None
    volume, target = volume_of(inspect(draft, service).spec), operator.rng.choice(world.agents)
    move = replace(plan_moves(draft, [volume], target.name)[0], id=world.new_name("move"))
    if world.holds_data(target.name, volume):
        return None  # the command asks the node, and refuses
    moves.begin_move(draft, move)

    def create_target() -> None:
        if target.running:
            target.host.disk.create(volume)
            until_ms = world.clock.now_ms + _WAIT_MS
            operator.type_after(_STEP_MS, partial(_continue_move, move=move, until_ms=until_ms))

    return Typed("volume move", f"{volume} to {target.name}", then=create_target)


def _continue_move(operator: "Operator", draft: Draft, move: PlannedMove, until_ms: float) -> Typed:
    world = operator.world
    if moves.renew_move(draft, move):
        if world.clock.now_ms > until_ms:
            moves.end_move(draft, move, verified=False)
            return Typed("volume move: give up")
        again = partial(_continue_move, move=move, until_ms=until_ms)
        return Typed("volume move: wait", then=lambda: operator.type_after(2 * _STEP_MS, again))
    source, target = world.agent(move.from_node_id), world.agent(move.to_node_id)
    made = _copy(world, move) if source.running and target.running else []
    moves.end_move(draft, move, verified=bool(made), made=made, now_ns=operator.now_ns)
    return Typed("volume move: end")


def _copy(world: "OperatorWorld", move: PlannedMove) -> list[ReportedVolume]:
    (volume,), (mark,) = move.volumes, move.marks
    source, target = (world.agent(each).host.disk for each in (move.from_node_id, move.to_node_id))
    try:
        source.require(volume, mark, stamp=0)
    except errors.CoveyError:
        return []
    world.disks.origins[move.to_node_id, volume] = world.disks.origins.get((move.from_node_id, volume), "")
    return [target.receive_move(volume, source.rows_of(volume), moved_mark(mark))]


def use_newest_copy(operator: "Operator", draft: Draft) -> Typed | None:
    """Answer a task that waits for its data, or a backup that doubts it: name the copy that has all rows."""
    world = operator.world

    def waits(service: Service, _: object) -> bool:
        told = world.told[service.name]
        return world.waits_for_data(told) or world.doubts_data(told)

    service = operator.choose(draft, waits)
    if service is None or not (
        nodes := world.disks.newest(volume := volume_of(inspect(draft, service).spec))
    ):
        return None
    node = operator.rng.choice(nodes)
    use_files(
        draft, volume, node, operator.now_ns, directories=[world.agent(node).host.disk.directory(volume)]
    )
    return Typed("volume use", f"{volume} on {node}")


def back_up(operator: "Operator", draft: Draft) -> Typed:
    def write_file() -> None:
        operator.world.back_up()
        operator.follow_up(move_volume, chance=0.5)  # so that the nodes know more than the backup
        operator.follow_up(restore, chance=0.4, within_ms=15_000)
        operator.follow_up(lose_everything, chance=0.25, within_ms=15_000)

    return Typed("backup", then=write_file)


def restore(operator: "Operator", draft: Draft) -> Typed | None:
    """Give up all managers, and restore the last backup."""
    world = operator.world
    if world.backup is None or any(manager.core is None for manager in world.managers.values()):
        return None
    if world.saved_workers() != {agent.name for agent in world.agents}:
        return None  # the state is of other hosts; `lose_everything` restores such a one
    return Typed("restore", then=world.restore)
