"""The operator's commands about volumes, with the steps that `covey.client` takes on the nodes. See `commands`."""

from typing import TYPE_CHECKING

from covey import errors
from covey.model.assignments import ReportedVolume
from covey.model.objects import Volume, VolumeMark
from covey.model.states import VolumeState
from covey.model.volume_moves import moved_mark
from covey.v1 import assignments_pb2
from covey.v1 import control_pb2 as pb
from covey.wire.codec import from_message, to_message
from covey.wire.services import ControlService as Control
from manager.store.view import BY_VOLUME
from tests.sim.files.places import Place, Rows

if TYPE_CHECKING:
    from tests.sim.agent import Agent
    from tests.sim.files.world import FilesWorld

_POLLS_MAX = 20
_POLL_MS = 400


def _place(agent: "Agent", name: str) -> Place:
    return Place(agent.description.hostname, name)


def _written(world: "FilesWorld", *, with_trash: bool = False) -> list[tuple["Agent", str]]:
    """List the named volumes that have files on the disks of the hosts."""
    found = list[tuple["Agent", str]]()
    for agent in world.agents:
        disk = agent.host.disk
        names = [name for name, each in disk.volumes.items() if each.rows]
        names += (each.name for each in disk.trash if with_trash and each.rows)
        found += ((agent, name) for name in dict.fromkeys(names) if not world.is_on_server(name))
    return found


def _stored_on(world: "FilesWorld", agent: "Agent", name: str) -> list[Volume]:
    return [each for each in world.tables.find(Volume, BY_VOLUME, name) if each.home == agent.name]


def _await_retirement(world: "FilesWorld", agent: "Agent", names: list[str]) -> bool:
    for _ in range(_POLLS_MAX):
        if not any(each.retirement for name in names for each in _stored_on(world, agent, name)):
            return True
        world.pause(_POLL_MS)
    return False


def _messages(directories: list[ReportedVolume]) -> list[assignments_pb2.ReportedVolume]:
    return [to_message(each, assignments_pb2.ReportedVolume) for each in directories]


# --- moves ---


def move_volume(world: "FilesWorld") -> bool:
    found = _written(world)
    return bool(found) and move(
        world, world.choices.choice(found)[1], world.choices.choice(world.agents).name
    )


def move(world: "FilesWorld", name: str, node_id: str, from_node_id: str = "") -> bool:
    """Move a volume with those that its tasks need besides."""
    request = pb.PlanVolumeMovesRequest(names=[name], to_node_id=node_id, from_node_id=from_node_id)
    if not (planned := world.ask(Control.plan_volume_moves, request)) or not planned.moves:
        return False
    move = planned.moves[0]
    source, target, names = world.agent(move.from_node_id), world.agent(move.to_node_id), list(move.volumes)
    if not (_answer(world, source, target) and _await_retirement(world, target, names)):
        return False
    if any(target.host.disk.rows_of(each) or each not in source.host.disk.volumes for each in names):
        return False  # the command asks both nodes, and refuses
    text = f"volume move {' '.join(names)} from {source.name} to {target.name}"
    if not world.type(text, Control.begin_volume_move, pb.BeginVolumeMoveRequest(move=move)).is_refused:
        _end_move(world, move, _copy(world, move, source, target))
    return True


def _answer(world: "FilesWorld", *agents: "Agent") -> bool:
    return all(each in world.agents and world.is_up(each.description.hostname) for each in agents)


def _copy(
    world: "FilesWorld", move: pb.PlannedMove, source: "Agent", target: "Agent"
) -> list[ReportedVolume]:
    """Copy the files once the tasks have stopped, and return what the target has made; nothing after a failure."""
    for name in move.volumes if _answer(world, target) else ():
        target.host.disk.create(name)
    for _ in range(_POLLS_MAX):
        world.pause(_POLL_MS)
        renewed = world.ask(Control.renew_volume_move, pb.RenewVolumeMoveRequest(move=move))
        if renewed is None or not _answer(world, source, target):
            return []
        if not renewed.waits_for:
            break
    else:
        return []
    made = list[ReportedVolume]()
    for name, mark in zip(move.volumes, (from_message(each, VolumeMark) for each in move.marks), strict=True):
        try:
            source.host.disk.require(name, mark, stamp=0)
            made.append(target.host.disk.receive_move(name, source.host.disk.rows_of(name), moved_mark(mark)))
        except errors.CoveyError as error:
            world.trace(f"  the copy fails: {error}")
            return []
    return made if world.choices.random() < 0.9 else []  # or it is interrupted


def _end_move(world: "FilesWorld", move: pb.PlannedMove, made: list[ReportedVolume]) -> None:
    source, target = world.agent(move.from_node_id), world.agent(move.to_node_id)
    places = [(_place(source, name), _place(target, name)) for name in move.volumes]
    request = pb.EndVolumeMoveRequest(move=move, verified=bool(made), directories=_messages(made))
    with world.ledger.moving(places) as keep:
        ended = world.ask(Control.end_volume_move, request)
        while ended is None:  # calling it off tells whether it is complete
            world.pause(_POLL_MS)
            ended = world.ask(Control.end_volume_move, pb.EndVolumeMoveRequest(move=move))
        keep(is_moved=ended.complete)
    world.trace(f"  the move is {'complete' if ended.complete else 'cancelled'}")


# --- choices ---


def use_copy(world: "FilesWorld") -> bool:
    found = _written(world, with_trash=True)
    others = [(agent, name) for agent, name in found if sum(each == name for _, each in found) > 1]
    if not (found := found if world.lost_agents or world.waiting_specs() else others):
        return False
    agent, name = world.choices.choice(found)
    return use(world, name, agent.name)


def use(world: "FilesWorld", name: str, node_id: str, from_node_id: str = "") -> bool:
    """`volume use`. It first takes from the trash what the managers name."""
    agent = world.agent(node_id)
    if not (_answer(world, agent) and _await_retirement(world, agent, [name])):
        return False
    disk = agent.host.disk
    directories = {name: disk.directory(name) or ReportedVolume(name, lost=True)}
    for _ in range(_POLLS_MAX):
        request = pb.UseVolumeRequest(name=name, node_id=node_id, from_node_id=from_node_id)
        request.directories.extend(_messages(list(directories.values())))
        with world.ledger.choosing(_place(agent, name)) as conclude:
            answer = world.type(f"volume use {name} on {node_id} {from_node_id}", Control.use_volume, request)
            in_trash = dict(answer.response.from_trash) if answer.response else {}
            conclude(has_succeeded=None if answer.is_unknown else not (answer.error or in_trash))
        if not in_trash or not _answer(world, agent):
            return not answer.is_refused
        if not all(in_trash.values()):
            world.pause(_POLL_MS)
            directories[name] = disk.directory(name) or ReportedVolume(name, lost=True)
        elif not all(restore_trash(world, agent, id) for _, id in sorted(in_trash.items())):
            return True
        else:
            directories |= {each: disk.directory(each) for each in in_trash}
    return True


def restore_trash(world: "FilesWorld", agent: "Agent", id: str) -> bool:
    disk = agent.host.disk
    entry = next((each for each in disk.trash if each.id == id), None)
    if entry is None or entry.name in disk.volumes or not _answer(world, agent):
        return False
    world.trace(f"$ trash restore {entry.name} on {agent.name}")
    disk.restore_entry(entry)
    world.ledger.on_restore(_place(agent, entry.name), entry.rows)
    return True


def restore_volume(world: "FilesWorld") -> bool:
    """Restore an archive of a volume's first files, on any host."""
    if not (found := _written(world)):
        return False
    (saved, name), agent = world.choices.choice(found), world.choices.choice(world.agents)
    return restore(world, name, agent, frozenset([min(saved.host.disk.rows_of(name))]))


def restore(world: "FilesWorld", name: str, agent: "Agent", rows: Rows) -> bool:
    """`volume restore --force --node`, which the node refuses while a container has the volume."""
    if not (_answer(world, agent) and _await_retirement(world, agent, [name])) or agent.host.disk.in_use(
        name
    ):
        return False
    world.trace(f"$ volume restore {name} on {agent.name}")
    agent.host.disk.replace_files(name, rows)
    world.ledger.on_restore(_place(agent, name), rows)
    return True


def remove_volume(world: "FilesWorld") -> bool:
    """`volume rm --force --node`, of a volume that no service mounts, or of an old copy."""
    mounted = {each.source.partition("-")[0] for e in world.asked_specs() for each in e.task.container.mounts}

    def is_spare(agent: "Agent", name: str) -> bool:
        is_old = all(each.state is VolumeState.OLD for each in _stored_on(world, agent, name))
        return (is_old or name.partition("-")[0] not in mounted) and not agent.host.disk.in_use(name)

    if not world.is_at_rest or not (found := [e for e in _written(world) if is_spare(*e) and e[0].running]):
        return False
    agent, name = world.choices.choice(found)
    world.trace(f"$ volume rm {name} on {agent.name}")
    agent.host.disk.remove_volume(name)
    world.ledger.on_removal(_place(agent, name))
    world.come_to_rest()
    return True


# --- what happens to files ---


def write(world: "FilesWorld") -> bool:
    """Clients write to all tasks that serve."""
    for container in (serving := world.serving()):
        world.ledger.write(container)
    world.written_ms = world.clock.now_ms
    return bool(serving)


def put_back_old_disk(world: "FilesWorld") -> bool:
    """Boot a host from an earlier image of its volumes. A minute has passed since the last write, as ADR 79 requires."""
    agent = world.choices.choice([each for each, _ in _written(world)] or world.agents)
    if not (world.is_at_rest and agent.name in world.images and _answer(world, agent)):
        return False
    faults = world.faults.started
    agent.volumes.raise_stamps()
    if faults or not world.come_to_rest() or world.faults.started:
        return False
    world.trace(f"$ an old disk in {agent.name}")
    agent.power_off()
    agent.host.disk.put_back(world.images.pop(agent.name))
    world.seen["an old disk"] += 1
    world.pause(world.choices.choice((100, 1_000, 8_000)))
    if not agent.running:
        agent.boot()
    return True
