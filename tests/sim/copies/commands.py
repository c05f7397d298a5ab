"""What the commands of `covey` do, by the managers' own functions. They raise the errors that the user would read."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from covey import errors
from covey.backups.selection import ChosenBackup, choose_backups
from covey.derived.lost_data import choice_after_restore
from covey.derived.recovery_plan import RecoveryPlan
from covey.model.assignments import ReportedVolume
from covey.model.objects import Binding, Volume, VolumeMark
from covey.v1 import objects_pb2, volumes_pb2
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.wire.codec import to_message
from manager.backups.known_series import live_series, with_losses, without_earlier_series
from manager.backups.restore_plan import RestoredVolume, RestorePlan, plan_restore
from manager.backups.runner.restorer import Restorer
from manager.control import lost_nodes, node_recovery
from manager.control.services.changes import start_service, stop_service
from manager.control.volumes.choices import InTrash, use_files
from manager.control.volumes.empty_start import start_empty
from manager.data_check.check import check_change
from manager.standbys.passes import read_standbys
from manager.standbys.sets import node_fault
from manager.store.draft import Draft
from manager.store.lookup import find_service
from manager.store.view import BY_NODE
from tests.fakes.fake_volume_disk import Rows
from tests.sim.copies.storage import Disk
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
    await leader.chores.plan()
    switches = node_recovery.lost_switches(view, lost, equal_at)
    names = node_recovery.wanted_series(view, lost, switches)
    names += node_recovery.unknown_series(view, lost, world.destination.entries.values()) if names else ()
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


def _writable_disk(world: "CopiesWorld", node: str, name: str, rows: Rows) -> Disk:
    disk = world.nodes[node]
    if not world.is_up(node):
        raise errors.Unavailable(f"node {node} does not answer")
    if disk.in_use(name):
        raise errors.FailedPrecondition(
            f"volume {name} is in use; stop its services first: covey service stop"
        )
    disk.make_way(name)
    world.rows.released |= disk.rows_of(name) - rows
    return disk


async def _hand_over(world: "CopiesWorld", node: str, name: str) -> None:
    """Do what `covey/client/volume_restores.py` does after a restore."""
    await world.until(lambda: world.agent(node).listed_ms + 300 < world.clock.now_ms)
    if choice := choice_after_restore(world.tables, name, node):
        try:
            await use(world, name, node, choice.source, alone=True)
        except errors.Refused as refusal:
            world.print(str(refusal))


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

    async def _find_volume(self, name: str) -> volumes_pb2.Volume | None:
        if (found := self._world.nodes[self._plan.node.id].directory(name)) is None:
            return None
        mark = to_message(found.mark, objects_pb2.VolumeMark)
        return volumes_pb2.Volume(name=name, created_ns=found.created_ns, mark=mark)

    async def _replace_files(self, volume: RestoredVolume, mark: VolumeMark) -> NodeCallResponse:
        # Nobody reads a database before its dump is loaded, so the volume gets the writes at once.
        rows = self._rows(volume.chosen or self._plan.dump)
        _writable_disk(self._world, self._plan.node.id, volume.name, rows).replace_files(
            volume.name, rows, mark
        )
        self._may_be_written = True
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
        async for step in restorer.run(""):
            world.print(step.note, step.warning)
    finally:
        destination.restoring = []
    world.seen["restored dump" if plan.dump else "restored backup"] += 1


async def restore_trash(world: "CopiesWorld", id: str) -> None:
    found = [(e.name, each) for e in world.agents for each in world.nodes[e.name].trash if each.id == id]
    if not found:
        raise errors.NotFound(f"there is no entry {id}")
    ((node, entry),) = found
    disk, name = _writable_disk(world, node, entry.name, entry.rows), entry.name
    if name in disk.volumes or disk.told.in_use(name) or entry.cause.endswith("restore"):
        disk.replace_files(name, entry.rows, cause="trash-restore", entry=entry)
        await sleep(world.clock, 300)  # an agent reports the entry until the restore has ended
        if entry in disk.trash:
            disk.trash.remove(entry)
        disk.on_change()
    else:
        disk.restore_entry(entry)
    world.seen["restored entry"] += 1
    world.rows.note_resumed(name, world.rows.newest_ms(entry.rows))
    await _hand_over(world, node, name)


async def copy_volume(world: "CopiesWorld", name: str, source: str, target: str) -> None:
    """Do what `covey volume backup | covey volume restore` does."""
    if not world.is_up(source) or name not in world.nodes[source].volumes:
        raise errors.Unavailable(f"node {source} does not send volume {name}")
    rows = world.nodes[source].rows_of(name)
    _writable_disk(world, target, name, rows).replace_files(name, rows)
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
    homes = {leader.view.get(Volume, each.volume_id) for each in leader.view.all(Binding)}
    sound = [(e.home, e.name) for e in homes if e.home != node and world.is_up(e.home) and not e.fault]
    await world.until(lambda: not any(each.retirement for each in leader.view.find(Volume, BY_NODE, node)))
    try:
        await leader.update(choose)
    except InTrash as refusal:
        for entry in [each for each in disk.trash if each.id in refusal.entries.values()]:
            disk.restore_entry(entry)
            names.append(entry.name)
        await leader.update(choose)
    bound = {leader.view.get(Volume, each.volume_id).home + each.name for each in leader.view.all(Binding)}
    world.rows.discarded |= {
        (home, each): disk.rows_of(each) for home, each in sound if home + each not in bound
    }
    world.rows.old_directories.pop((node, name), None)
    world.seen["volume use"] += 1
