"""What the commands of `covey` do, by the managers' own functions. They raise the errors that the user would read."""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from covey import errors
from covey.backups.selection import ChosenBackup, choose_backups
from covey.derived.recovery_plan import RecoveryPlan
from covey.v1.node_calls_pb2 import NodeCallResponse
from manager.backups.known_series import live_series, with_losses, without_earlier_series
from manager.backups.restore_plan import RestoredVolume, RestorePlan, plan_restore
from manager.backups.runner.restorer import Restorer
from manager.control import lost_nodes, node_recovery
from manager.control.services.changes import start_service, stop_service
from manager.control.volumes.empty_start import start_empty
from manager.control.volumes.other_copy import use_volume
from manager.data_check.check import check_change
from manager.standbys.passes import read_standbys
from manager.standbys.sets import node_fault
from manager.store.draft import Draft
from manager.store.lookup import find_service
from tests.fakes.fake_standbys import Rows
from tests.sim.standbys.commands import make_switch
from tests.sim.standbys.coroutines import sleep

if TYPE_CHECKING:
    from tests.sim.copies.world import CopiesWorld


async def change(world: "CopiesWorld", write: Callable[[Draft], object]) -> None:
    """Make a change that passes the check for data, and read its warnings."""
    warnings = list[str]()

    def checked(draft: Draft) -> None:
        write(draft)
        warnings[:] = check_change(draft, accepted=False)

    await world.leading.update(checked)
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


async def start_without_data(world: "CopiesWorld", slot: str) -> None:
    name, _, number = slot.partition(".")
    await world.leading.update(
        lambda draft: start_empty(draft, find_service(draft, name).id, int(number) if number else None)
    )


# --- recovery ---


async def plan_recovery(
    world: "CopiesWorld", node: str = "", service: str = "", replaced: Sequence[str] = ()
) -> RecoveryPlan:
    """Do what `manager/backups/runner/series_server.py` does."""
    leader, equal_at = world.leading, dict[str, int]()
    view = leader.view
    lost = lost_nodes.find_lost_service(view, service) if service else lost_nodes.find_lost_node(view, node)
    for move in (each.move for each in node_recovery.lost_switches(view, lost, {})):
        if not node_fault(view, move.to_node_id):
            each, job = leader.chores.find(move.from_node_id, move.volumes[0])
            async with leader.holding(each.names):
                await read_standbys(leader, job)
            statuses = (e for e in leader.statuses() if e.source_node_id == move.from_node_id)
            equal_at |= {e.volume: e.equal_at_ns for e in statuses if e.volume in each.names}
    switches = node_recovery.lost_switches(view, lost, equal_at)
    names = node_recovery.wanted_series(view, lost, switches)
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


def _write_files(world: "CopiesWorld", node: str, name: str, rows: Rows, cause: str) -> None:
    disk = world.nodes[node]
    if not world.is_up(node):
        raise errors.Unavailable(f"node {node} does not answer")
    if disk.in_use(name):
        raise errors.FailedPrecondition(
            f"volume {name} is in use; stop its services first: covey service stop"
        )
    if name in disk.volumes:
        world.rows.released |= disk.volumes[name].rows - rows
    disk.replace_files(name, rows, cause)
    world.agent(node).host.restored_ns[name] = disk.now_ns()
    disk.on_volume(name)


class _Store:
    """The leader's state, as a `Restorer` reads and changes it."""

    def __init__(self, world: "CopiesWorld") -> None:
        self._leader = world.leading

    def __getattr__(self, name: str) -> Any:
        return getattr(self._leader.view, name)

    async def update(self, write: Callable[[Draft], object]) -> object:
        results = list[object]()
        await self._leader.update(lambda draft: results.append(write(draft)))
        return results[-1]


class _Restorer(Restorer):
    """The product's restore, with the calls to the node replaced."""

    def __init__(self, world: "CopiesWorld", plan: RestorePlan, *, force: bool) -> None:
        super().__init__(_Store(world), None, None, plan, force=force)
        self._world = world

    def _rows(self, chosen: ChosenBackup | None) -> Rows:
        made = self._world.destination.made[chosen.series.name] if chosen else ()
        return next((each.rows for each in made if each.id == chosen.backup.id), frozenset())

    async def _find_volume(self, name: str) -> None:
        return None

    async def _replace_files(self, volume: RestoredVolume) -> NodeCallResponse:
        # Nobody reads a database before its dump is loaded, so the volume gets the writes at once.
        rows = self._rows(volume.chosen or self._plan.dump)
        _write_files(self._world, self._plan.node.id, volume.name, rows, "restore")
        self._is_changed = True
        return NodeCallResponse()

    async def _load_in_time(self, *_: object) -> NodeCallResponse:
        await sleep(self._world.clock, 500)
        return NodeCallResponse()


async def restore_backups(world: "CopiesWorld", names: Sequence[str], node: str = "", *, force: bool) -> None:
    view, destination = world.leading.view, world.destination
    found = with_losses(live_series(view), [destination.listed(each) for each in destination.names()], names)
    chosen = choose_backups(without_earlier_series(view, found, names), names)
    plan = plan_restore(view, chosen, node, "", force=force)
    restorer = _Restorer(world, plan, force=force)
    destination.restoring = [each.series.name for each in chosen]
    try:
        for name in destination.restoring:
            destination.hold(name)
        async for step in restorer.load_dump(plan.dump, "") if plan.dump else restorer.restore_volumes():
            world.print(step.note, step.warning)
    finally:
        destination.restoring = []
    world.seen["restored dump" if plan.dump else "restored backup"] += 1


async def restore_trash(world: "CopiesWorld", id: str) -> None:
    found = [(e.name, each) for e in world.agents for each in world.nodes[e.name].trash if each.id == id]
    if not found:
        raise errors.NotFound(f"there is no entry {id}")
    ((node, entry),) = found
    disk = world.nodes[node]
    if entry.created_ns and entry.name not in disk.volumes and world.is_up(node):
        disk.created_ns[entry.name] = entry.created_ns
    _write_files(world, node, entry.name, entry.rows, "trash-restore")
    await sleep(world.clock, 300)  # an agent reports the entry until the restore has ended
    if entry in disk.trash:
        disk.trash.remove(entry)
    disk.on_trash()
    world.seen["restored entry"] += 1
    world.rows.note_resumed(entry.name, world.rows.newest_ms(entry.rows))
    await world.until(lambda: world.agent(node).listed_ms + 300 < world.clock.now_ms)


async def copy_volume(world: "CopiesWorld", name: str, source: str, target: str) -> None:
    """Do what `covey volume backup | covey volume restore` does."""
    if not world.is_up(source) or name not in world.nodes[source].volumes:
        raise errors.Unavailable(f"node {source} does not send volume {name}")
    _write_files(world, target, name, world.nodes[source].volumes[name].rows, "restore")
    await world.until(lambda: world.agent(target).listed_ms + 300 < world.clock.now_ms)


async def use(world: "CopiesWorld", name: str, node: str) -> None:
    """Do what `covey volume use` does."""
    if not world.is_up(node):
        raise errors.Unavailable(f"node {node} does not answer")
    leader = world.leading
    await leader.update(lambda draft: use_volume(draft, name, node, "", world.choices, leader.now_ns()))
    world.rows.on_old_disks.discard((node, name))
    world.seen["volume use"] += 1
