"""`covey volume move` and `covey volume use`."""

from collections.abc import Sequence

import click
from click import echo

from cli.app import print_notes, run
from cli.chosen_nodes import choose_nodes
from cli.dependent_restarts import DependentRestarts, no_restart_option
from cli.moves.plan import plan_moves
from cli.moves.transfer import carry_out, old_copy_text
from cli.nodes import find_node
from cli.options import example
from cli.risk_option import accept_risk_option
from cli.volume_switch import moved_services
from cli.wait_for import WaitTarget, wait_for
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.volumes import NodeVolume
from covey.errors import NotFound
from covey.model.names import listed, node_name
from covey.model.node_names import NodeNames
from covey.model.objects import Node, location_id
from covey.model.states import NodeState
from covey.model.volumes import REPLACED, VANISHED
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import CreateVolume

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
    and the tasks start where they were. The old copy stays until you remove it.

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
                    echo(old_copy_text(each.name, NodeNames(nodes).typed(each.node_id)))
            return (await moved_services(cluster, service_ids))[0]

    with restarts.reporting():
        waited = run(work)
        if not detach:
            wait_for(host, waited, quiet)
