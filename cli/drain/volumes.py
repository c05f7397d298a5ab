"""The first step of a drain with `--move-volumes`: other nodes get the volumes that bind tasks to the node."""

from collections.abc import Callable

from click import echo
from msgspec.structs import replace

from cli.app import SomeFailedError, print_error, print_notes, run
from cli.moves.plan import plan_moves
from cli.moves.transfer import carry_out
from cli.nodes import find_node
from cli.wait_for import wait_for
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.stored_volumes import read_volumes
from covey.errors import CoveyError, FailedPrecondition
from covey.model.names import listed
from covey.model.objects import Volume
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

    async def name_the_rest() -> None:
        async with connect(host) as cluster:
            id, stored = (await find_node(cluster, host, node)).id, await read_volumes(cluster)
        found = (
            e for e in stored.all(Volume) if e.home == id and e.is_written and e.state is not VolumeState.OLD
        )
        if rest := sorted(each.name for each in found if not (each.is_remote or is_folder(each.name))):
            print_notes(
                [
                    f"volume {listed(rest)} is not needed by any task and stays on {node}; `covey volume move` moves it"
                ]
            )

    run(prepare)
    moved = list[str]()
    for _ in range(DRAIN_ROUNDS_MAX):
        try:
            plan = run(lambda: plan_moves(host, (), "", node))
            if not plan.moves:
                run(name_the_rest)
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
