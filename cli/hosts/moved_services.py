"""Which services `covey cluster patch` has left on the nodes of their standbys, and what moves them back. Pure.

A move is recorded before it begins, so a record alone proves nothing: `in_effect` compares it with the volumes.
"""

import shlex
from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from covey.model.names import listed, node_name
from covey.model.node_names import NodeNames
from covey.model.objects import Node, RebootMove, Service, Volume
from covey.model.states import Availability, VolumeState
from covey.model.volume_moves import PlannedMove

from .reboot_rules import ClusterState


def with_move(moves: Sequence[RebootMove], move: PlannedMove) -> list[RebootMove]:
    """Add a move that is about to begin. Volumes that were moved before keep their first node."""
    earlier = (e for e in moves if e.to_node_id == move.from_node_id and set(e.volumes) & set(move.volumes))
    first_id = next((each.first_node_id for each in earlier), move.from_node_id)
    if first_id == move.to_node_id:
        return list(moves)
    return [*moves, RebootMove(first_id, move.to_node_id, move.volumes, move.service_ids)]


def in_effect(moves: Iterable[RebootMove], state: ClusterState, stored: Iterable[Volume]) -> list[RebootMove]:
    """Keep the moves whose volumes are on their target, and whose first node and services still exist."""
    active = {
        (each.home, each.name) for each in stored if each.is_written and each.state is not VolumeState.OLD
    }
    found = list[RebootMove]()
    for move in moves:
        volumes = tuple(name for name in move.volumes if (move.to_node_id, name) in active)
        if volumes and service_names(state, move) and state.view.get(Node, move.first_node_id):
            found.append(replace(move, volumes=volumes))
    return found


def service_names(state: ClusterState, move: RebootMove) -> str:
    """List the services of a move that have not been removed."""
    services = (state.view.get(Service, id) for id in move.service_ids)
    return listed(sorted(each.name for each in services if each and not each.pending_delete))


def place_text(state: ClusterState, move: RebootMove) -> str:
    """Say where the services of a move are now, and where they were."""
    names = NodeNames(state.nodes)
    now, first = names.shown(move.to_node_id), names.shown(move.first_node_id)
    return f"{service_names(state, move)}: now on {now}, moved from {first}"


def return_text(state: ClusterState, move: RebootMove) -> str:
    """Say which services go back to which node."""
    return f"{service_names(state, move)} back to {node_name(state.node(Node(id=move.first_node_id)))}"


def return_commands(state: ClusterState, moves: Sequence[RebootMove], program: Sequence[str]) -> list[str]:
    """Return the commands that undo these moves. `program` is `covey`, with the options that lead to the cluster.

    Only an active node takes tasks. A paused one keeps them, so it is paused again.
    """
    names, commands = NodeNames(state.nodes), list[list[str]]()
    for id in dict.fromkeys(each.first_node_id for each in moves):
        first, availability = names.typed(id), state.node(Node(id=id)).spec.availability
        if availability is not Availability.ACTIVE:
            commands.append(["node", "update", "--availability", "active", first])
        commands += [
            ["volume", "move", *each.volumes, "--from", names.typed(each.to_node_id), "--to", first]
            for each in moves
            if each.first_node_id == id
        ]
        if availability is Availability.PAUSE:
            commands.append(["node", "update", "--availability", "pause", first])
    return [shlex.join([*program, *each]) for each in commands]
