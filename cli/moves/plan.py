"""Plans moves of volumes: the managers choose them, and the nodes say whether the files are there and fit."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from cli.nodes import find_node
from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.client.stored_volumes import read_volumes
from covey.client.volumes import NodeVolume, find_volumes, volume_from
from covey.errors import FailedPrecondition, NotFound
from covey.model.names import listed, node_name
from covey.model.objects import Node, Volume, location_id
from covey.model.quantity import data_size
from covey.model.volume_moves import PlannedMove
from covey.wire.channel import Channel


class Disk(NamedTuple):
    """A node with its volumes, by name, and the space that is left for them.

    `with_data` names those that must not be overwritten. The managers learn only after a while of files that were copied
    there by hand.
    """

    node: Node
    volumes: Mapping[str, NodeVolume]
    free_bytes: int
    with_data: Collection[str] = ()


async def read_disks(channel: Channel, nodes: Iterable[Node]) -> dict[str, Disk]:
    """Ask nodes about their volumes. Raises if one does not answer."""
    stored = await read_volumes(ClusterClient(channel))
    retiring = {(each.home, each.name) for each in stored.all(Volume) if each.retirement is not None}
    found, disks = await find_volumes(channel, nodes, sizes=True), dict[str, Disk]()
    for node, error in found.problems:
        raise FailedPrecondition(f"cannot list the volumes of node {node_name(node)}: {error}")
    for node, answer in found.answers:
        with_data = {name for name in answer.volumes.used if (node.id, name) not in retiring}
        volumes = {each.name: volume_from(each, node) for each in answer.volumes.volumes}
        disks[node.id] = Disk(node, volumes, answer.volumes.free_bytes, with_data)
    return disks


def check_sources(moves: Sequence[PlannedMove], disks: Mapping[str, Disk]) -> None:
    """Refuse volumes whose files are not in the node's own directory for volumes."""
    for move in moves:
        source = disks[move.from_node_id]
        for name in move.volumes:
            if name not in source.volumes:
                raise NotFound(f"volume {name} has just been removed on node {node_name(source.node)}")
            if device := source.volumes[name].options.get("device"):
                raise FailedPrecondition(
                    f"volume {name} is {device} of node {node_name(source.node)}, so it cannot be moved; create it on "
                    f"the other node, stop its service, then: covey volume backup --node {node_name(source.node)} {name} "
                    f"| covey volume restore --node NODE {name} && covey volume use {name} --node NODE"
                )


def unfit_targets(moves: Sequence[PlannedMove], disks: Mapping[str, Disk]) -> dict[str, str]:
    """Say why targets cannot take their volumes, by the `location_id` of a node and a volume."""
    unfit, taken = dict[str, str](), Counter[str]()
    for move in moves:
        source, target = disks[move.from_node_id], disks[move.to_node_id]
        copied = [name for name in move.volumes if name not in move.standby_volumes]
        node, there = node_name(target.node), [target.volumes[e] for e in copied if e in target.volumes]
        needed = sum(max(source.volumes[name].size_bytes, 0) for name in copied)
        freed = sum(max(each.size_bytes, 0) for each in there)  # leftovers are deleted first
        free = target.free_bytes + freed - taken[move.to_node_id]
        if other := next(
            (each.name for each in there if each.options or each.name in target.with_data), None
        ):
            why = (
                f"node {node} has a volume {other} already; remove it if you do not need its files: "
                f"covey volume rm --force --node {node} {other}"
            )
        elif copied and needed > free:
            why = (
                f"node {node} has {data_size(free)} free, and volume {listed(copied)} needs {data_size(needed)}; "
                "free some space there (covey system df), or choose another node"
            )
        else:
            taken[move.to_node_id] += needed - freed
            continue
        unfit[location_id(move.to_node_id, move.volumes[0])] = why
    return unfit


class CheckedMoves(NamedTuple):
    """Moves that have passed all checks, and what their nodes have said."""

    moves: Sequence[PlannedMove]
    disks: Mapping[str, Disk]


async def plan_moves(host: Host, names: Sequence[str], target: str, source: str) -> CheckedMoves:
    """Have the managers plan, and check what only the nodes know. Without `target`, try others until all fit."""
    async with open_manager(host) as channel:
        cluster = ClusterClient(channel)
        to_id, from_id = [each and (await find_node(cluster, host, each)).id for each in (target, source)]
        disks, ruled_out = dict[str, Disk](), dict[str, str]()
        while True:  # each turn rules out another pair of a node and a volume
            moves = await cluster.plan_volume_moves(names, to_id, from_id, ruled_out)
            new = {id for each in moves for id in (each.from_node_id, each.to_node_id)} - disks.keys()
            disks |= await read_disks(channel, [await cluster.get_node(id) for id in sorted(new)])
            check_sources(moves, disks)
            if not (unfit := unfit_targets(moves, disks)):
                return CheckedMoves(moves, disks)
            if target or unfit.keys() <= ruled_out.keys():
                raise FailedPrecondition(next(iter(unfit.values())))
            ruled_out |= unfit
