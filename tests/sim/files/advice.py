"""Does what waiting tasks advise. In the end, that must leave no task waiting for its data."""

from typing import TYPE_CHECKING

from msgspec.structs import replace

from covey.derived.waits import why_waiting
from covey.model.data_waits import awaits_data
from covey.model.objects import Advice, Node
from covey.model.states import AdviceKind, Availability
from covey.v1 import control_pb2 as pb
from covey.v1 import specs_pb2
from covey.wire.codec import to_message
from covey.wire.services import ControlService as Control
from tests.sim.checkers import InvariantViolation
from tests.sim.files import volume_commands
from tests.sim.operations.told import find_service

if TYPE_CHECKING:
    from tests.sim.files.commands import Command
    from tests.sim.files.world import FilesWorld

_ROUNDS_MAX = 20


def start_empty(world: "FilesWorld", name: str) -> bool:
    if (service := find_service(world.tables, name)) is None:
        return False
    with world.ledger.starting_empty(name) as conclude:
        request = pb.StartServiceEmptyRequest(service_id=service.id)
        answer = world.type(f"start --empty {name}", Control.start_service_empty, request)
        conclude(is_refused=answer.is_refused)
    return not answer.is_refused


def set_availability(world: "FilesWorld", node: Node, availability: Availability) -> bool:
    spec = to_message(replace(node.spec, availability=availability), specs_pb2.NodeSpec)
    request = pb.UpdateNodeRequest(node_id=node.id, version=node.meta.version, spec=spec)
    return not world.type(f"{availability.name.lower()} {node.id}", Control.update_node, request).is_refused


def _follow(world: "FilesWorld", advice: Advice) -> bool:
    """Return False if the advice cannot be followed now. This profile has no backups and no standbys."""
    agent = next((each for each in world.agents if each.name == advice.node_id), None)
    match advice.kind:
        case AdviceKind.START_EMPTY:
            return start_empty(world, advice.service)
        case AdviceKind.MOVE:
            nodes = [agent] if advice.node_id else world.choices.sample(world.agents, len(world.agents))
            return any(e and volume_commands.move(world, advice.volume, e.name, advice.source) for e in nodes)
        case AdviceKind.START_NODE if agent and not agent.running:
            agent.boot()
            return True
        case AdviceKind.ACTIVATE_NODE if agent:
            return set_availability(world, world.tables.get(Node, agent.name), Availability.ACTIVE)
        case AdviceKind.USE if agent:
            return volume_commands.use(world, advice.volume, agent.name, advice.source)
        case _:
            return False


def _advised(world: "FilesWorld") -> list[Advice]:
    waits = (why_waiting(world.tables, each) for each in world.wanted_tasks())
    return list(dict.fromkeys(advice for wait in waits if wait for advice in wait.advice))


def follow_one(world: "FilesWorld") -> bool:
    """Follow any advice of any task."""
    found = _advised(world)
    for advice in world.choices.sample(found, len(found)):
        world.trace(f"  reads: {advice}")
        if _follow(world, advice):
            world.seen[advice.kind.name] += 1
            return True
    return False


def end_all_waits(world: "FilesWorld", lift_constraints: "Command") -> None:
    """Follow advice until no task waits. No advice helps against constraints that contradict each other."""
    for round in range(_ROUNDS_MAX):
        world.come_to_rest()
        if not (waiting := list(filter(awaits_data, world.wanted_tasks()))):
            return
        may_lift = round > 1 and round % 2 == 0  # in turns, since the update that lifts them may wait too
        if not ((may_lift and lift_constraints(world)) or follow_one(world)):
            lift_constraints(world)
    task = waiting[0]
    raise InvariantViolation(
        f"no advice ends the wait of {world.history.name_of(task.service_id)}.{task.slot}: {task.status.err}"
    )
