"""`covey volume move` and `covey volume use`."""

from collections.abc import Sequence

import click
from click import echo

from cli.app import print_notes, print_warnings, run
from cli.dependent_restarts import DependentRestarts, no_restart_option
from cli.moves.plan import plan_moves
from cli.moves.transfer import carry_out, old_copy_text
from cli.nodes import find_node
from cli.options import example
from cli.risk_option import accept_risk_option
from cli.volume_switch import moved_services
from cli.wait_for import WaitTarget, wait_for
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.stored_volumes import read_volumes
from covey.client.volume_choices import use_volume
from covey.errors import NotFound
from covey.model.names import listed, node_name
from covey.model.node_names import NodeNames
from covey.model.objects import Volume
from covey.model.states import NodeState

_quiet = click.option("-q", "--quiet", is_flag=True, help="Do not show progress.")
_detach = click.option("-d", "--detach", is_flag=True, help="Do not wait for the tasks to start on the node.")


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
    and the tasks start where they were. The old copy goes to the trash of its node, and stays there until you remove it.

    A move to the node with the standby takes seconds, because only the last changes are sent after the stop. The old
    node then keeps the standby.
    """
    plan = run(lambda: plan_moves(host, names, target, source))
    if more := [name for each in plan.moves for name in each.volumes if name not in names]:
        print_notes([f"volume {listed(more)} is moved, too, as the same tasks need it"])
    for each in plan.moves:
        waited = carry_out(host, each, plan.disks, quiet)
        if not detach:
            wait_for(host, waited, quiet)


async def _home_id(cluster: ClusterClient, host: Host, name: str, node: str) -> str:
    """Return the id of a node, which may have been removed if it was the home of a volume."""
    try:
        return (await find_node(cluster, host, node)).id
    except NotFound:
        found = (await read_volumes(cluster, name)).all(Volume)
        if len(ids := {each.home for each in found if node in (each.home, each.home_name)}) != 1:
            raise
        return ids.pop()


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
@accept_risk_option
@click.pass_obj
def use(host: Host, name: str, node: str, source: str, quiet: bool, detach: bool, no_restart: bool) -> None:
    """Switch tasks to the files that a node has of their volume. Nothing is copied.

    Use this to undo a move, or after a task has started without its data. Old files are taken from the node's trash.
    The volume that the tasks leave goes to the trash, where it expires, unless it was lost or in doubt. A task with
    several volumes takes all of them on that node.

    If the volume has vanished from the node, or has older files than before, this accepts the files that are there now.
    """
    restarts = DependentRestarts(host, spared=no_restart, waits=not detach)

    async def work() -> list[WaitTarget]:
        async with connect(host) as cluster:
            found = await find_node(cluster, host, node)
            from_id = source and await _home_id(cluster, host, name, source)
            nodes = await cluster.nodes()
            await restarts.begin(cluster, volumes=[name])
            done = await use_volume(cluster, name, found, from_id)
            print_warnings(done.warnings)
            echo(f"Volume {name} on {node_name(found)} is now the active copy.")
            # What a host had before it joined again is the very copy that is now active.
            gone = (each for each in nodes if each.status.state is not NodeState.READY)
            same_host = {each.id for each in gone if node_name(each) == node_name(found)}
            for left in (each for each in done.left if each.node_id not in same_host):
                stays = left.retirement is not None and left.retirement.is_permanent
                echo(old_copy_text(left.name, NodeNames(nodes).typed(left.node_id), stays=stays))
            return (await moved_services(cluster, done.service_ids, [name]))[0]

    with restarts.reporting():
        waited = run(work)
        if not detach:
            wait_for(host, waited, quiet)
