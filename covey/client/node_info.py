"""Describes the node that a client is connected to."""

from .cluster import connect
from .daemon import DaemonInfo, connect_daemon
from .host import Host


async def node_info(host: Host) -> DaemonInfo:
    """Ask coveyd for its state and that of this node. By TCP only a manager answers, which knows no processes."""
    if host.remote is None or not host.remote.is_tcp:
        async with connect_daemon(host) as daemon:
            return await daemon.info()
    async with connect(host) as cluster:
        status = await cluster.status()
        node, state = await cluster.get_node(status.answered_by), await cluster.cluster()
    addresses = {manager.node_id: manager.address for manager in status.managers}
    return DaemonInfo(
        version=node.description.engine_version,
        node_id=node.id,
        cluster_id=state.id,
        node_name=node.description.hostname,
        role=node.role,
        managers=tuple(addresses.values()),
        advertise_address=addresses.get(node.id, "").rpartition(":")[0].strip("[]"),
    )
