"""Finds a node by its name."""

from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.node_info import node_info
from covey.errors import FailedPrecondition
from covey.model.objects import Node


async def find_node(cluster: ClusterClient, host: Host, name: str) -> Node:
    """Find a node by id, id prefix or host name. `self` is the host that `covey` is connected to."""
    if name != "self":
        return await cluster.get_node(name)
    info = await node_info(host)
    if not info.node_id:
        raise FailedPrecondition("self: this host is not in a cluster")
    return await cluster.get_node(info.node_id)
