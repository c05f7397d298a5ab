"""What the commands of `covey` do, by the managers' own functions. They raise the errors that the user would read."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from covey import errors
from covey.derived.lost_data import choice_after_restore
from covey.derived.recovery_plan import RecoveryPlan
from covey.model.assignments import ReportedVolume
from covey.model.objects import Volume
from manager.backups.known_series import live_series, with_losses
from manager.control import lost_nodes, node_recovery
from manager.control.services.changes import start_service, stop_service
from manager.control.volumes.choices import InTrash, use_files
from manager.control.volumes.empty_start import start_empty
from manager.data_check.check import check_change
from manager.store.draft import Draft
from manager.store.lookup import find_service
from manager.store.view import BY_NODE
from tests.sim.copies.restores import Files, Standbys, restore_backups, take_from_trash
from tests.sim.standbys.commands import make_switch
from tests.sim.standbys.coroutines import sleep

if TYPE_CHECKING:
    from tests.sim.copies.world import CopiesWorld


async def change(world: "CopiesWorld", write: Callable[[Draft], object], insists: float = 1.0) -> None:
    """Make a change, and read its warnings. If it is refused as risky, the operator may insist with `--accept-risk`."""
    warnings = list[str]()

    def checked(draft: Draft, accepted: bool) -> None:
        write(draft)
        warnings[:] = check_change(draft, accepted=accepted)

    try:
        await world.leading.update(partial(checked, accepted=False))
    except errors.FailedPrecondition as refusal:
        if "--accept-risk" not in str(refusal) or world.choices.random() > insists:
            raise
        world.print(str(refusal))
        await world.leading.update(partial(checked, accepted=True))
    world.print(*warnings)


async def stop(world: "CopiesWorld", names: Sequence[str]) -> None:
    for name in names:
        await world.leading.update(lambda draft, name=name: stop_service(draft, find_service(draft, name).id))
    ids = {find_service(world.tables, name).id for name in names}
    await world.until(lambda: all(each.task.service_id not in ids for each in world.serving()))
    await sleep(world.clock, 500 if names else 0)


async def start(world: "CopiesWorld", names: Sequence[str]) -> None:
    for name in names:
        await change(world, lambda draft, name=name: start_service(draft, find_service(draft, name).id))


async def start_without_data(world: "CopiesWorld", name: str, slot: str) -> None:
    number, now_ns = int(slot) if slot else None, world.leading.now_ns()
    await world.leading.update(lambda draft: start_empty(draft, find_service(draft, name).id, number, now_ns))


# --- recovery ---


async def plan_recovery(
    world: "CopiesWorld", node: str = "", service: str = "", replaced: Sequence[str] = ()
) -> RecoveryPlan:
    """Do what `manager/backups/runner/series_server.py` does."""
    view = world.leading.view
    lost = lost_nodes.find_lost_service(view, service) if service else lost_nodes.find_lost_node(view, node)
    equal_at = await Standbys(world).read_times(
        [each.move for each in node_recovery.lost_switches(view, lost, {})]
    )
    switches = node_recovery.lost_switches(view, lost, equal_at)
    names = node_recovery.wanted_series(view, lost, switches)
    names += node_recovery.unknown_series(view, lost, world.destination.entries.values())
    listed = [world.destination.listed(each) for each in world.destination.names() if each in names]
    return node_recovery.plan_recovery(
        view, lost, with_losses(live_series(view), listed, names), replaced, switches
    )


async def carry_out(world: "CopiesWorld", plan: RecoveryPlan) -> None:
    """Do what `cli/commands/node/recover.py` does. If a switch fails, the operator runs the command again."""
    for switch in (each for each in plan.switches if not each.skipped):
        if not await make_switch(world, world.leading, switch.move):
            raise errors.Unavailable("the switch was cancelled")
    for step in (each for each in plan.steps if not each.skipped):
        try:
            await stop(world, step.stop)
            await restore_backups(world, step.backups, step.node_id, force=step.force)
        finally:
            await start(world, step.stop)


# --- restores ---


async def _hand_over(world: "CopiesWorld", node: str, name: str) -> None:
    """Do what `covey/client/volume_restores.py` does after a restore."""
    await world.until(lambda: world.agent(node).listed_ms + 300 < world.clock.now_ms)
    if choice := choice_after_restore(world.tables, name, node):
        try:
            await use(world, name, node, choice.source, alone=True)
        except errors.Refused as refusal:
            world.print(str(refusal))


async def restore_trash(world: "CopiesWorld", id: str) -> None:
    found = [(e.name, each.name) for e in world.agents for each in world.nodes[e.name].trash if each.id == id]
    if not found:
        raise errors.NotFound(f"there is no entry {id}")
    ((node, name),) = found
    await world.leading.on_node(node, lambda disk: take_from_trash(world, disk, id))
    await _hand_over(world, node, name)


async def copy_volume(world: "CopiesWorld", name: str, source: str, target: str) -> None:
    """Do what `covey volume backup | covey volume restore` does."""
    await Files(world).send(name, source, target)
    await _hand_over(world, target, name)


async def use(world: "CopiesWorld", name: str, node: str, source: str = "", *, alone: bool = False) -> None:
    """Do what `covey/client/volume_choices.py` does."""
    if not world.is_up(node):
        raise errors.Unavailable(f"node {node} does not answer")
    leader, disk = world.leading, world.nodes[node]

    def choose(draft: Draft) -> None:
        listed = [disk.directory(each) or ReportedVolume(each, lost=True) for each in names]
        use_files(draft, name, node, leader.now_ns(), from_node_id=source, directories=listed, alone=alone)

    names = [name]
    await world.until(lambda: not any(each.retirement for each in leader.view.find(Volume, BY_NODE, node)))
    with world.rows.choosing():
        try:
            await leader.update(choose)
        except InTrash as refusal:
            for entry in [each for each in disk.trash if each.id in refusal.entries.values()]:
                disk.restore_entry(entry)
                names.append(entry.name)
            await leader.update(choose)
    world.seen["volume use"] += 1
