"""`covey volume move`, `covey volume use`, and the moves of `covey node update --move-volumes`."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

import click
from click import echo
from msgspec.structs import replace

from cli.app import INTERRUPTED, SomeFailedError, print_error, print_notes, print_warnings, run
from cli.chosen_nodes import choose_nodes
from cli.dependent_restarts import DependentRestarts, no_restart_option
from cli.nodes import find_node
from cli.options import example
from cli.risk_option import accept_risk_option
from cli.show.transfer_progress import MoveDisplay
from cli.volume_switch import moved_services
from cli.wait_for import WaitTarget, wait_for
from covey.client.cluster import ClusterClient, connect, metadata_of
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.client.volume_moves import StandbyNotUpdated, VolumeMover
from covey.client.volumes import NodeVolume, find_volumes, volume_from
from covey.derived.copy_state import INCOMPLETE, OLD, CopyState, copy_state
from covey.errors import CoveyError, FailedPrecondition, NotFound
from covey.model.names import listed, node_name
from covey.model.objects import Node, location_id
from covey.model.quantity import data_size
from covey.model.specs import NodeSpec
from covey.model.states import NodeState
from covey.model.volume_doubts import NodeNames
from covey.model.volume_moves import PlannedMove
from covey.model.volumes import REPLACED, VANISHED
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import CreateVolume
from covey.wire.channel import Channel

from ..node.members import wait_for_members

DRAIN_ROUNDS_MAX = 5  # tasks with new volumes may come to a node while others are moved off it

_quiet = click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")
_detach = click.option("-d", "--detach", is_flag=True, help="Do not wait for the tasks to start on the node.")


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
    found, disks = await find_volumes(channel, nodes, sizes=True), dict[str, Disk]()
    for node, error in found.problems:
        raise FailedPrecondition(f"cannot list the volumes of node {node_name(node)}: {error}")
    for node, answer in found.answers:
        locations = await ClusterClient(channel).list_volume_locations(node_id=node.id)
        with_data = set(answer.volumes.used) - {
            each.name for each in locations if copy_state(each) in INCOMPLETE
        }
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
    """Say why targets cannot take their volumes, by the id that the location would have."""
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


class _Plan(NamedTuple):
    """Moves that have passed all checks, and what their nodes have said."""

    moves: Sequence[PlannedMove]
    disks: Mapping[str, Disk]


@click.command(epilog=example("covey volume move data --to w2", "covey volume move data --from w1 --to w2"))
@click.argument("names", nargs=-1, required=True, metavar="VOLUME...")
@click.option("--to", "target", required=True, metavar="NODE", help="Destination node.")
@click.option(
    "--from", "source", default="", metavar="NODE", help="Source node, if several nodes have the volumes."
)
@_quiet
@_detach
@accept_risk_option
@click.pass_obj
def move(host: Host, names: Sequence[str], target: str, source: str, quiet: bool, detach: bool) -> None:
    """Move volumes to another node, with the tasks that use them.

    The tasks are stopped, the files are copied and verified, and the tasks start on the other node. Other volumes that
    these tasks need are moved, too. The files pass through this command. If it fails or is killed, the move is cancelled
    and the tasks start where they were. The old copy stays until you remove it.

    A move to the node with the standby takes seconds, because only the last changes are sent after the stop. The old
    node then keeps the standby.
    """
    plan = run(lambda: _plan(host, names, target, source))
    if more := [name for each in plan.moves for name in each.volumes if name not in names]:
        print_notes([f"volume {listed(more)} is moved, too, as the same tasks need it"])
    for each in plan.moves:
        waited = _carry_out(host, each, plan.disks, quiet)
        if not detach:
            wait_for(host, waited, quiet)


def move_volumes_off(
    host: Host, node: str, change: Callable[[NodeSpec], NodeSpec], *, detach: bool
) -> list[str]:
    """Move all volumes that bind tasks to a node, which is to be drained by this `change`. Returns their names.

    The node stays as it is meanwhile. So whenever the command ends, each task can run where its data is.
    """

    async def prepare() -> None:
        async with connect(host) as cluster:
            found = await find_node(cluster, host, node)
            await wait_for_members(cluster, replace(found, spec=change(found.spec)))

    async def name_the_rest() -> None:
        async with connect(host) as cluster:
            found = await cluster.list_volume_locations(node_id=(await find_node(cluster, host, node)).id)
        if rest := sorted(
            each.name for each in found if each.used and copy_state(each) not in (*OLD, CopyState.SHARED)
        ):
            print_notes(
                [
                    f"volume {listed(rest)} is not needed by any task and stays on {node}; `covey volume move` moves it"
                ]
            )

    run(prepare)
    moved = list[str]()
    for _ in range(DRAIN_ROUNDS_MAX):
        try:
            plan = run(lambda: _plan(host, (), "", node))
            if not plan.moves:
                run(name_the_rest)
                return moved
            for each in plan.moves:
                waited = _carry_out(host, each, plan.disks, quiet=False)
                moved += each.volumes
                wait_for(host, () if detach else waited, quiet=False)
        except CoveyError as error:
            if not isinstance(error, SomeFailedError):
                print_error(error)
            echo(f"Node {node} has not been drained; run the same command again to continue.", err=True)
            raise SomeFailedError from error
    raise FailedPrecondition(
        f"tasks with volumes keep being scheduled on node {node}; pause it first: covey node "
        f"update --availability pause {node}"
    )


async def _plan(host: Host, names: Sequence[str], target: str, source: str) -> _Plan:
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
                return _Plan(moves, disks)
            if target or unfit.keys() <= ruled_out.keys():
                raise FailedPrecondition(next(iter(unfit.values())))
            ruled_out |= unfit


def _carry_out(host: Host, move: PlannedMove, disks: Mapping[str, Disk], quiet: bool) -> list[WaitTarget]:
    """Carry out one move, and return the services to wait for. A faulty standby keeps no volume on a full disk."""
    try:
        return _attempt(host, move, disks, quiet)
    except StandbyNotUpdated as error:
        copying = replace(move, standby_volumes=())
        if unfit_targets([copying], disks):
            raise
        print_warnings(
            [f"{error}. All files are copied instead, while the tasks are stopped; Ctrl-C cancels"]
        )
    return _attempt(host, copying, disks, quiet)


def _attempt(host: Host, move: PlannedMove, disks: Mapping[str, Disk], quiet: bool) -> list[WaitTarget]:
    source, target = disks[move.from_node_id], disks[move.to_node_id]
    movers = list[VolumeMover]()
    copied = [name for name in move.volumes if name not in move.standby_volumes]
    if unknown := [name for name in copied if source.volumes[name].size_bytes < 0]:
        print_notes(
            [f"the size of volume {listed(unknown)} is not known; if it does not fit, the move is cancelled"]
        )

    async def work() -> list[WaitTarget]:
        async with open_manager(host) as channel:
            waited, stop_s = await moved_services(ClusterClient(channel), move.service_ids)
            leftovers = [name for name in move.volumes if name in target.volumes]
            with MoveDisplay(quiet) as display:
                nodes = source.node, target.node
                movers.append(
                    VolumeMover(
                        channel.with_metadata(metadata_of(host)),
                        move,
                        nodes,
                        source.volumes,
                        leftovers,
                        display.show,
                    )
                )
                await movers[0].run(stop_s, warn=print_warnings)
            return waited

    try:
        waited = run(work)
    except (CoveyError, KeyboardInterrupt) as error:
        if not (movers and movers[0].outcome):
            raise
        if isinstance(error, CoveyError):
            print_error(error)
        echo(movers[0].outcome, err=True)
        raise (
            SomeFailedError() if isinstance(error, CoveyError) else click.exceptions.Exit(INTERRUPTED)
        ) from error
    _print_moved(move, source, target)
    return waited


def _print_moved(move: PlannedMove, source: Disk, target: Disk) -> None:
    for name in move.volumes:
        size, old = source.volumes[name].size_bytes, node_name(source.node)
        echo(
            f"Moved volume {name}{f' ({data_size(size)})' if size >= 0 else ''} from {old} to {node_name(target.node)}."
        )
        if name not in move.standby_volumes:
            echo(_old_copy_text(name, old))
    if move.standby_volumes:
        old, names = node_name(source.node), listed(move.standby_volumes)
        keeper = "another node gets" if move.leaves_node else "that node keeps"
        echo(f"The old copy of {names} goes to the trash of {old}, and {keeper} the standby.")


def _old_copy_text(name: str, node: str) -> str:
    return f"The old copy of {name} stays on {node} until you remove it: covey volume rm --force --node {node} {name}"


async def _accept_files(host: Host, name: str, node: Node) -> NodeVolume | None:
    """If a volume has vanished from a node, accept the files that are there now, and return it.

    Refuses a volume that the node has just removed, which the managers would still accept.
    """
    async with choose_nodes(host, [node.id]) as chosen:
        found = await chosen.copies(name)
        known = [each for each in found.locations if each.id == location_id(node.id, name)]
        if any(each.reported for each in known) and not (found.named(name) or found.answers.problems):
            raise NotFound(f"there is no volume {name} on node {node_name(node)}; see `covey volume ls`")
        is_lost = any(each.lost for each in known)
        copy = next(
            (each for each in found.named(name) if is_lost or each.fault in (VANISHED, REPLACED)), None
        )
        if copy is not None:
            await chosen.ask(NodeCallRequest(create_volume=CreateVolume(name=name, accept_files=True)))
            echo(f"Accepted the files of volume {name} on {copy.node}. Tasks that wait for them will start.")
            if copy.used_by:
                print_notes(
                    [
                        f"{listed(copy.used_by)} may still use the previous directory; run `covey service restart`"
                    ]
                )
        return copy


@click.command(epilog=example("covey volume use data --node w1"))
@click.argument("name", metavar="VOLUME")
@click.option("--node", required=True, metavar="NODE", help="Node whose copy becomes the active one.")
@click.option(
    "--from",
    "source",
    default="",
    metavar="NODE",
    help="Switch the tasks that have their copy on this node. [default: those that had the copy before]",
)
@_quiet
@_detach
@no_restart_option
@click.pass_obj
def use(host: Host, name: str, node: str, source: str, quiet: bool, detach: bool, no_restart: bool) -> None:
    """Switch tasks to the copy of their volume on another node. Nothing is copied.

    Use this to recover after a task started without its data. What it has written since stays in the copy that it
    leaves. A task with several volumes takes all of them on that node.

    If the volume had vanished from the node, this accepts the files that you have copied back. Its waiting tasks then
    start in the background.
    """
    restarts = DependentRestarts(host, spared=no_restart, waits=not detach)

    async def work() -> list[WaitTarget]:
        async with connect(host) as cluster:
            found = await find_node(cluster, host, node)
            from_id = source and (await find_node(cluster, host, source)).id
            nodes = await cluster.nodes()
            await restarts.begin(cluster, volumes=[name])
            if (copy := await _accept_files(host, name, found)) and not (
                source or copy.superseded or copy.unconfirmed
            ):
                return []  # no task has to change its node
            service_ids, left = await cluster.use_volume(name, found.id, from_id)
            echo(f"Volume {name} on {node_name(found)} is now the active copy.")
            # What a host had before it joined again is the very copy that is now active.
            gone = (each for each in nodes if each.status.state is not NodeState.READY)
            same_host = {each.id for each in gone if node_name(each) == node_name(found)}
            for each in left:
                if each.superseded and each.node_id not in same_host:
                    echo(_old_copy_text(each.name, NodeNames(nodes).typed(each.node_id)))
            return (await moved_services(cluster, service_ids))[0]

    with restarts.reporting():
        waited = run(work)
        if not detach:
            wait_for(host, waited, quiet)
