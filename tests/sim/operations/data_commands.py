"""The operator's commands about volumes and backups. See `commands`."""

from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey.model.objects import Service
from covey.model.volume_moves import PlannedMove
from manager.control.volumes import moves
from manager.control.volumes.move_plan import plan_moves
from manager.control.volumes.other_copy import use_volume
from manager.store.draft import Draft
from tests.sim.operations.backup_commands import lose_everything
from tests.sim.operations.stack import volume_of
from tests.sim.operations.told import Typed, inspect

if TYPE_CHECKING:
    from tests.sim.operations.operator import Operator

_STEP_MS = 300
_WAIT_MS = 60_000  # then a move is called off, as its command does after a time


def move_volume(operator: "Operator", draft: Draft) -> Typed | None:
    """Begin to move a volume. The further steps follow by themselves, between other commands."""
    world, service = operator.world, operator.choose(draft, lambda _, spec: bool(volume_of(spec)))
    if service is None:
        return None
    volume, target = volume_of(inspect(draft, service).spec), operator.rng.choice(world.agents)
    move = replace(plan_moves(draft, [volume], target.name)[0], id=world.new_name("move"))
    moves.begin_move(draft, move)

    def create_target() -> None:
        if target.running:
            target.host.volumes.add(volume)
            target.list_volumes()
            until_ms = world.clock.now_ms + _WAIT_MS
            operator.type_after(_STEP_MS, partial(_continue_move, move=move, until_ms=until_ms))

    return Typed("volume move", f"{volume} to {target.name}", then=create_target)


def _continue_move(operator: "Operator", draft: Draft, move: PlannedMove, until_ms: float) -> Typed:
    world, volume = operator.world, move.volumes[0]
    if moves.renew_move(draft, move):
        if world.clock.now_ms > until_ms:
            moves.end_move(draft, move, verified=False)
            return Typed("volume move: give up")
        again = partial(_continue_move, move=move, until_ms=until_ms)
        return Typed("volume move: wait", then=lambda: operator.type_after(2 * _STEP_MS, again))
    source, target = world.agent(move.from_node_id), world.agent(move.to_node_id)
    if verified := source.running and target.running:
        copy = source.name, volume
        world.write_volume(target, volume, world.disks.rows[copy], world.disks.origins.get(copy, ""))
    moves.end_move(draft, move, verified=verified)

    def remove_source() -> None:
        if verified and operator.rng.random() < 0.5:
            source.host.volumes.discard(volume)
            source.host.restored_ns.pop(volume, None)
            del world.disks.rows[source.name, volume]
            source.list_volumes()

    return Typed("volume move: end", then=remove_source)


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
    use_volume(draft, volume, node := operator.rng.choice(nodes), "", operator.rng, operator.now_ns)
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
