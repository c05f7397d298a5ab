"""What the operator does. Each command runs beside the others, and ends at its first error."""

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey import errors
from covey.derived.recovery_plan import RecoveryPlan, RecoverySwitch
from covey.model.assignments import ReportedVolume
from covey.model.objects import Binding, Node, Service, Volume, VolumeMark
from covey.model.specs import ServiceSpec
from covey.model.states import Availability, NodeState
from covey.model.updates.stable_revision import current_revision
from covey.model.volume_moves import PlannedMove, moved_mark
from manager.control.nodes import remove_node, update_node
from manager.control.services.changes import update_service
from manager.control.volumes.choices import InTrash, use_files
from manager.control.volumes.move_plan import plan_drain, plan_moves
from manager.control.volumes.moves import begin_move, end_move, renew_move, what_waits
from manager.control.volumes.switch_plan import awaits_retirement, plan_switches
from manager.control.volumes.switch_records import cancel_switch, request_switches
from manager.standbys.passes import read_standbys
from manager.store.draft import Draft
from manager.store.view import BY_BOUND, BY_NAME, BY_NODE, BY_VOLUME
from tests.fakes.fake_standbys import FakeStandbys
from tests.sim.operations.stack import with_constraints
from tests.sim.standbys.coroutines import sleep
from tests.sim.standbys.leader import StandbyLeader
from tests.sim.standbys.switches import promote

if TYPE_CHECKING:
    from tests.sim.standbys.world import StandbysWorld

INTERVAL_NS = 10**9
_WAIT_MS = 12_000

Command = Callable[["StandbysWorld", StandbyLeader], Awaitable[None]]


async def move_to_standby(world: "StandbysWorld", leader: StandbyLeader) -> None:
    if placed := [each for each in leader.statuses() if each.node_id]:
        chosen = world.choices.choice(placed)
        await _switch_all(world, leader, plan_moves(leader.view, [chosen.volume], chosen.node_id))


async def move_volumes_away(world: "StandbysWorld", leader: StandbyLeader) -> None:
    await _switch_all(world, leader, plan_drain(leader.view, world.choices.choice(world.agents).name, {}))


async def _switch_all(world: "StandbysWorld", leader: StandbyLeader, moves: list[PlannedMove]) -> None:
    for move in (each for each in moves if each.volumes == each.standby_volumes):
        await _until(world, lambda move=move: not awaits_retirement(leader.view, move))
        await _pass(leader, move)
        await make_switch(world, leader, move)


async def recover(world: "StandbysWorld", leader: StandbyLeader) -> None:
    """Switch the volumes of each node that is down, even if it is only cut off."""
    for node in [each for each in leader.view.all(Node) if each.status.state is NodeState.DOWN]:
        for switch in plan_switches(leader.view, node.id, {}):
            each, job = leader.chores.find(node.id, switch.move.volumes[0])
            async with leader.holding(each.names):
                await read_standbys(leader, job)
        times = {
            each.volume: each.equal_at_ns for each in leader.statuses() if each.source_node_id == node.id
        }
        for switch in plan_switches(leader.view, node.id, times):
            if not switch.skipped:
                await sleep(world.clock, world.choices.choice((0, 0, 1_500)))  # the question
                if any("different moments" in each for each in switch.warnings):
                    world.rows.partial_ns.add(switch.move.equal_at_ns)
                await _request(world, leader, switch)


async def _request(world: "StandbysWorld", leader: StandbyLeader, planned: RecoverySwitch) -> None:
    """Ask for a switch, which this leader or a later one carries out. Some are cancelled, or lose a manager."""
    switch = replace(planned, move=replace(planned.move, id=world.new_name("move")))
    world.trace(f"$ recover {switch.move}")
    world.rows.on_switch(switch.move)
    plan = RecoveryPlan(switch.move.from_node_id, switches=(switch,))
    await leader.update(lambda draft: request_switches(draft, plan, accepts_risk=True))
    await sleep(world.clock, world.choices.uniform(0, 400))
    if (chance := world.choices.random()) < 0.15:
        await leader.update(lambda draft: cancel_switch(draft, switch.move.id))
    elif chance < 0.5 and not world.faults_stopped:
        world.faults.crash()


async def _pass(leader: StandbyLeader, move: PlannedMove) -> str:
    each, _ = leader.chores.find(move.from_node_id, move.volumes[0])
    async with leader.holding(each.names):
        await leader.chores.pass_now(move.from_node_id, move.volumes[0], leader)
        await leader.chores.plan()
    mine = (
        e for e in leader.statuses() if e.source_node_id == move.from_node_id and e.volume in move.volumes
    )
    ids = {each.snapshot_id if each.node_id == move.to_node_id else "" for each in mine}
    if len(ids) != 1 or "" in ids:
        raise errors.FailedPrecondition("the standby has changed")
    return ids.pop()


async def make_switch(world: "StandbysWorld", leader: StandbyLeader, planned: PlannedMove) -> bool:
    """Do what the command and `manager/standbys/switches.py` do. Some are cancelled at the last moment.

    Returns whether it is complete.
    """
    move = replace(planned, id=world.new_name("move"))
    world.trace(f"$ switch {move}")
    world.rows.on_switch(move)
    is_verified, made = False, ()
    await leader.update(lambda draft: begin_move(draft, move))
    try:
        await _wait(world, leader, move)
        made = await promote(leader, move, "" if move.equal_at_ns else await _pass(leader, move))
        await sleep(world.clock, world.choices.choice((0, 0, 100, 4_000)))
        is_verified = world.choices.random() < 0.8
    except errors.CoveyError as error:
        world.trace(f"  {move.id} fails: {error}")
    await leader.update(
        lambda draft: end_move(draft, move, verified=is_verified, made=made, now_ns=leader.now_ns())
    )
    world.seen[
        ("switch after a loss" if move.equal_at_ns else "planned switch") if is_verified else "cancel"
    ] += 1
    return is_verified


async def reunite(
    world: "StandbysWorld", leader: StandbyLeader, node_id: str, name: str = "rows", source_id: str = ""
) -> None:
    """Move a volume by copying, as is advised once a switch has taken only one of a task's two."""
    (planned,) = plan_moves(leader.view, [name], node_id, source_id)
    move = replace(planned, id=world.new_name("move"), standby_volumes=())
    world.trace(f"$ volume move {move}")
    await leader.update(lambda draft: begin_move(draft, move))
    made = list[ReportedVolume]()
    try:
        await _wait(world, leader, move)
        for each, mark in zip(move.volumes, move.marks, strict=True):
            made.append(await _copy(leader, move, each, mark))
        await leader.update(
            lambda draft: end_move(draft, move, verified=True, made=made, now_ns=leader.now_ns())
        )
        world.seen["move by copying"] += 1
    except errors.CoveyError:
        await leader.update(lambda draft: end_move(draft, move, verified=False))
        raise


async def _copy(leader: StandbyLeader, move: PlannedMove, name: str, mark: VolumeMark) -> ReportedVolume:
    def send(disk: FakeStandbys) -> object:
        disk.require(name, mark, stamp=0)
        return disk.volumes[name].rows

    def receive(disk: FakeStandbys) -> ReportedVolume:
        if not disk.make_way(name) or (name in disk.volumes and disk.directory(name).used):
            raise errors.AlreadyExists("the node has a volume of that name")
        made = disk.receive_move(name, rows, moved_mark(mark))
        disk.volumes[name].is_promoted = True  # as on a node, it counts as unused until a task has it
        return made

    rows = await leader.on_node(move.from_node_id, send)
    return await leader.on_node(move.to_node_id, receive)


async def copy_to_any_node(world: "StandbysWorld", leader: StandbyLeader) -> None:
    await reunite(
        world, leader, world.choices.choice(world.agents).name, world.choices.choice(("rows", "notes"))
    )


async def use_other_files(world: "StandbysWorld", leader: StandbyLeader, node_id: str = "") -> None:
    """Go back to the files of `notes` that a node has, as `covey/client/volume_choices.py` does."""
    node_id, name, entry_id = node_id or world.choices.choice(world.agents).name, "notes", ""

    def restore(disk: FakeStandbys) -> ReportedVolume:
        entry = next((each for each in disk.trash if each.id == entry_id), None)
        if entry is None or name in disk.volumes:
            raise errors.NotFound("the entry has gone, or another command was faster")
        disk.restore_entry(entry)
        world.unchosen.add((node_id, name))
        return disk.directory(name)

    def use(draft: Draft) -> None:
        directories = [listed or ReportedVolume(name, lost=True)]
        use_files(draft, name, node_id, leader.now_ns(), directories=directories, known_version=version)
        world.rows.on_choice(draft.get(Binding, f":{name}").volume_id, node_id)

    await _until(world, lambda: not any(e.retirement for e in leader.view.find(Volume, BY_NODE, node_id)))
    for _ in range(5):
        version = max((each.meta.version for each in leader.view.find(Volume, BY_VOLUME, name)), default=1)
        listed = await leader.on_node(node_id, restore if entry_id else lambda disk: disk.directory(name))
        world.trace(f"$ volume use {name} --node {node_id}")
        try:
            await leader.update(use)
        except InTrash as refusal:
            entry_id = refusal.entries[name]
        else:
            world.seen["choice from the trash"] += bool(entry_id)
            world.unchosen.discard((node_id, name))
            return


async def _wait(world: "StandbysWorld", leader: StandbyLeader, move: PlannedMove) -> None:
    await _until(world, lambda: not what_waits(leader.view, move))
    await leader.update(lambda draft: renew_move(draft, move))


async def _until(world: "StandbysWorld", is_ready: Callable[[], bool]) -> None:
    for _ in range(_WAIT_MS // 100):
        if is_ready():
            return
        await sleep(world.clock, 100)
    raise errors.Unavailable("the operator gives up")


def edit(
    world: "StandbysWorld", name: str, change: Callable[[ServiceSpec], ServiceSpec]
) -> Callable[[Draft], None]:
    """Return the update of a service."""

    def update(draft: Draft) -> None:
        (service,) = draft.find(Service, BY_NAME, name)
        spec = change(current_revision(draft, service).spec)
        if spec != current_revision(draft, service).spec:
            update_service(draft, service.id, service.meta.version, spec, world.choices)

    return update


async def turn_on_or_off(world: "StandbysWorld", leader: StandbyLeader) -> None:
    name, ns = (
        world.choices.choice(("db", "notes")),
        world.choices.choice((0, INTERVAL_NS, INTERVAL_NS, INTERVAL_NS)),
    )
    world.trace(f"$ service update --standby {ns} {name}")
    await leader.update(edit(world, name, lambda spec: replace(spec, standby_ns=ns)))


async def exclude_node(world: "StandbysWorld", leader: StandbyLeader) -> None:
    """Give the service with a data wait a constraint, and take it back soon."""
    constraint = f"node.hostname!={world.choices.choice(world.agents).name}"
    world.trace(f"$ service update --constraint-add {constraint} notes")
    await leader.update(edit(world, "notes", lambda spec: with_constraints(spec, constraint)))
    await sleep(world.clock, 3_000)
    await leader.update(edit(world, "notes", with_constraints))


def set_availability(node_id: str, availability: Availability) -> Callable[[Draft], None]:
    """Return the update of a node."""

    def update(draft: Draft) -> None:
        if (node := draft.get(Node, node_id)) and node.spec.availability is not availability:
            update_node(draft, node.id, node.meta.version, replace(node.spec, availability=availability))

    return update


async def drain_for_a_while(world: "StandbysWorld", leader: StandbyLeader) -> None:
    node_id = world.choices.choice(world.agents).name
    await leader.update(set_availability(node_id, Availability.DRAIN))
    await sleep(world.clock, 4_000)
    await leader.update(set_availability(node_id, Availability.ACTIVE))


async def remove_lost_node(world: "StandbysWorld", leader: StandbyLeader) -> None:
    """Remove a node that is off, unless it has the only copy of a volume. Its disk stays as it is."""

    def remove(draft: Draft) -> None:
        bound = [e for e in draft.find(Volume, BY_NODE, agent.name) if draft.find(Binding, BY_BOUND, e.id)]
        if not all(world.had_standby(each.name) for each in bound):
            raise errors.FailedPrecondition("the operator still needs it")
        remove_node(draft, agent.name, force=True)

    if len(world.agents) > 2 and (agent := next((each for each in world.agents if not each.running), None)):
        await leader.update(remove)


COMMANDS: dict[Command, int] = {
    move_to_standby: 6,
    recover: 14,
    move_volumes_away: 2,
    copy_to_any_node: 1,
    use_other_files: 1,
    turn_on_or_off: 3,
    exclude_node: 1,
    drain_for_a_while: 1,
    remove_lost_node: 1,
}
