"""Finds the nodes that `--node` names, sends them a request, and prints the errors of those that fail."""

from collections.abc import Callable, Sequence

import click

from covey.client.all_nodes import NodeAnswer, ask_nodes
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.client.node_info import node_info
from covey.errors import FailedPrecondition, Unavailable
from covey.model.names import node_name
from covey.model.objects import Node
from covey.v1.node_calls_pb2 import NodeCallRequest

from .app import print_error, print_warnings
from .host_list import require_one_host

of_nodes = click.option(
    "--node",
    "nodes",
    multiple=True,
    metavar="NODE",
    help="Only on this node; repeatable. [default: all nodes]",
)


async def ask(
    host: Host,
    names: Sequence[str],
    request: NodeCallRequest,
    done: Callable[[NodeAnswer], None] = lambda _: None,
) -> list[NodeAnswer]:
    """Ask the nodes with these names, or all nodes if there are none. Raises an error if a name is wrong."""
    async with connect(host) as cluster:
        nodes = list[Node]()
        for name in names:
            nodes.append(await find_node(cluster, host, name))
        chosen = nodes or sorted(await cluster.nodes(), key=node_name)
    async with open_manager(host) as channel:
        return await ask_nodes(channel, {node.id: node for node in chosen}.values(), request, done)


def those_that_answered(answers: Sequence[NodeAnswer]) -> list[NodeAnswer]:
    """Warn of the nodes that did not answer; return the others. Raises `Unavailable` if there are none."""
    print_warnings(_problem(each) for each in answers if each.error is not None)
    good = [each for each in answers if each.error is None]
    if answers and not good:
        raise Unavailable("no node has responded; covey node ls shows their states")
    return good


def print_problem(answer: NodeAnswer) -> None:
    """Print the error of a node."""
    print_error(_problem(answer))


def _problem(answer: NodeAnswer) -> str:
    message = str(answer.error)
    return message if answer.name in message else f"{answer.name}: {message}"


async def find_node(cluster: ClusterClient, host: Host, name: str) -> Node:
    """Find a node by id, id prefix or host name. `self` is the host that `covey` is connected to."""
    if name != "self":
        return await cluster.get_node(name)
    require_one_host("the node `self` is the host that the command connects to")
    info = await node_info(host)
    if not info.node_id:
        raise FailedPrecondition("self: this host is not in a cluster")
    return await cluster.get_node(info.node_id)
