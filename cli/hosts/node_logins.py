"""Finds out which node each login leads to."""

from collections.abc import Sequence

from cli.nodes import find_node
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.remote_address import RemoteAddress
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument
from covey.model.names import listed, node_name
from covey.model.objects import Node

from .remote_host import RemoteHost


async def find_hosts(
    host: Host, logins: Sequence[RemoteAddress], skipped: Sequence[str]
) -> list[tuple[Node, RemoteHost]]:
    """Return each node that is not skipped, with its host. Raises an error unless it has exactly one login."""
    async with connect(host) as cluster:
        cluster_id, nodes = (await cluster.cluster()).id, await cluster.nodes()
        skipped_ids = {(await find_node(cluster, host, name)).id for name in skipped}
    found = dict[str, RemoteHost]()
    for login in dict.fromkeys(logins):
        remote = await RemoteHost.inspect(login)
        node = await _node_of(remote, cluster_id, nodes)
        if node.id in found:
            raise InvalidArgument(
                f"{found[node.id].login} and {login} are both {node_name(node)}; give one of them"
            )
        if remote.runs_from_package and remote.unit_state == "inactive" and node.id not in skipped_ids:
            raise FailedPrecondition(
                f"coveyd is stopped on {login}; start it, or use --skip {node_name(node)}"
            )
        found[node.id] = remote
    wanted = [node for node in nodes if node.id not in skipped_ids]
    if missing := [node_name(node) for node in wanted if node.id not in found]:
        raise InvalidArgument(
            f"there is no login for {listed(missing)}; give one for each node, or use --skip NODE"
        )
    return [(node, found[node.id]) for node in wanted]


async def _node_of(remote: RemoteHost, cluster_id: str, nodes: Sequence[Node]) -> Node:
    """Ask a host which node it is. One whose coveyd cannot be asked, as after a failed upgrade, goes by its name."""
    try:
        info = await remote.info()
        its_cluster, matching = info.cluster_id, [node for node in nodes if node.id == info.node_id]
    except CoveyError:
        if remote.runs_from_package and remote.is_active:
            raise
        its_cluster, matching = (
            remote.stored_cluster_id,
            [n for n in nodes if node_name(n) == remote.hostname],
        )
    if its_cluster not in ("", cluster_id):
        raise FailedPrecondition(f"{remote.login} is a node of another cluster ({its_cluster}); leave it out")
    if len(matching) != 1:
        raise FailedPrecondition(
            f"{remote.login} is not known as a node of this cluster; see `covey info` there, or leave it out"
        )
    return matching[0]
