"""The first step of a drain with `--move-volumes`: other nodes get the volumes that bind tasks to the node."""

from collections.abc import Callable, Collection, Iterator

from click import echo
from msgspec.structs import replace

from cli.app import SomeFailedError, print_error, print_notes, run
from cli.moves.plan import CheckedMoves, plan_moves
from cli.moves.transfer import carry_out
from cli.nodes import find_node
from cli.plan_option import print_node_plan
from cli.wait_for import wait_for
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.stored_volumes import read_volumes
from covey.errors import CoveyError, FailedPrecondition
from covey.model.names import listed, node_name
from covey.model.objects import Volume
from covey.model.quantity import data_size
from covey.model.specs import NodeSpec
from covey.model.states import VolumeState
from covey.model.volumes import is_folder

from .members import wait_for_members

DRAIN_ROUNDS_MAX = 5  # tasks with new volumes may come to a node while others are moved off it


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

    run(prepare)
    moved = list[str]()
    for _ in range(DRAIN_ROUNDS_MAX):
        try:
            plan = run(lambda: plan_moves(host, (), "", node))
            if not plan.moves:
                run(lambda: _name_the_rest(host, node))
                return moved
            for each in plan.moves:
                waited = carry_out(host, each, plan.disks, quiet=False)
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


def print_moves_plan(host: Host, node: str, change: Callable[[NodeSpec], NodeSpec]) -> None:
    """Print what `move_volumes_off` and the drain would do. What would refuse the moves refuses this too."""
    plan = run(lambda: plan_moves(host, (), "", node))
    moved = {name for each in plan.moves for name in each.volumes}

    async def describe() -> list[str]:
        async with connect(host) as cluster:
            node_id = (await find_node(cluster, host, node)).id
            names = {each.service.id: each.service.name for each in await cluster.services()}
            standbys = sorted(e.volume for e in await cluster.list_standbys() if e.node_id == node_id)
        last = [f"Other nodes would get the standby of volume {listed(standbys)}."] if standbys else []
        return [*_move_lines(plan, names), *last]

    echo("\n".join(run(describe)))
    run(lambda: _name_the_rest(host, node, moved))
    print_node_plan(host, node, change, plan.moves)


def _move_lines(plan: CheckedMoves, service_names: dict[str, str]) -> Iterator[str]:
    yield "Moves, one after the other:" if plan.moves else "No volume would move."
    for move in plan.moves:
        source, target = plan.disks[move.from_node_id], plan.disks[move.to_node_id]
        for name in move.volumes:
            size = source.volumes[name].size_bytes
            if name in move.standby_volumes:
                how = "its standby is there, so only the last changes are sent"
            else:
                amount = data_size(size) if size >= 0 else "an unknown amount"
                how = f"{amount} to copy, {data_size(target.free_bytes)} free there"
            yield f"  volume {name} to {node_name(target.node)}: {how}"
        if services := sorted(service_names.get(id, id) for id in move.service_ids):
            yield f"    meanwhile, the tasks of {listed(services)} that use the data are stopped"


async def _name_the_rest(host: Host, node: str, moved: Collection[str] = ()) -> None:
    async with connect(host) as cluster:
        id, stored = (await find_node(cluster, host, node)).id, await read_volumes(cluster)
    found = (
        e for e in stored.all(Volume) if e.home == id and e.is_written and e.state is not VolumeState.OLD
    )
    if rest := sorted(e.name for e in found if not (e.is_remote or is_folder(e.name) or e.name in moved)):
        print_notes(
            [
                f"volume {listed(rest)} is not needed by any task and stays on {node}; `covey volume move` moves it"
            ]
        )
