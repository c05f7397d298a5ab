"""Collects a network's state: which version of its table each node has, and where its services' connections go."""

from collections import defaultdict
from collections.abc import Callable

from covey.client.views import NetworkBackend, NetworkFollower, NetworkService, NetworkTruth
from covey.errors import Unavailable
from covey.model.networks.tables import EndpointRow
from covey.model.objects import ClusterVersion, Endpoint, Network, Node
from manager.dispatcher.applied_versions import AppliedVersions
from manager.dispatcher.network_table import network_table
from manager.store.view import BY_NETWORK, View

from .changes import removal_progress


def network_status(
    view: View, network: Network, versions: AppliedVersions, is_cancelled: Callable[[], bool] = lambda: False
) -> NetworkTruth:
    """Combine what the store has with what nodes have reported. Raises `Unavailable` if it is cancelled."""
    newest = versions.newest or ClusterVersion()
    rows = network_table(view, network, newest)
    backends: defaultdict[str, list[NetworkBackend]] = defaultdict(list)
    for row in rows.endpoints:
        if is_cancelled():
            raise Unavailable(f"inspecting network {network.spec.name} took too long; try again later")
        if row.task_id:
            backends[row.service_id].append(_backend(view, row))
    services = tuple(
        NetworkService(
            service_id=row.service_id,
            name=row.name,
            aliases=row.aliases,
            mode=row.mode,
            virtual_ips=row.virtual_ips,
            ports=row.ports,
            affinity=row.affinity,
            backends=tuple(sorted(backends[row.service_id], key=lambda backend: backend.task_name)),
        )
        for row in rows.services
    )
    return NetworkTruth(
        version=newest,
        nodes=_followers(view, network, versions),
        services=services,
        removal=removal_progress(view, network) if network.pending_delete else "",
    )


def _followers(view: View, network: Network, versions: AppliedVersions) -> tuple[NetworkFollower, ...]:
    """List the nodes with an endpoint on a network, ordered by name."""
    by_node: defaultdict[str, list[Endpoint]] = defaultdict(list)
    for endpoint in view.find(Endpoint, BY_NETWORK, network.id):
        if endpoint.node_id and not endpoint.standby:
            by_node[endpoint.node_id].append(endpoint)
    nodes = [
        NetworkFollower(
            node_id=node_id,
            node_name=_name(view, node_id),
            connected=node_id in versions.connected,
            applied=versions.applied.get(node_id, ClusterVersion()),
            behind_entries=_behind(versions.newest, versions.applied.get(node_id)),
            endpoints=tuple(endpoints),
        )
        for node_id, endpoints in by_node.items()
    ]
    return tuple(sorted(nodes, key=lambda node: (node.node_name, node.node_id)))


def _behind(newest: ClusterVersion | None, applied: ClusterVersion | None) -> int:
    if newest is None or applied is None or applied.epoch != newest.epoch:
        return -1
    return max(newest.index - applied.index, 0)


def _backend(view: View, row: EndpointRow) -> NetworkBackend:
    return NetworkBackend(
        task_id=row.task_id,
        task_name=row.task_name,
        node_id=row.node_id,
        node_name=_name(view, row.node_id),
        addresses=row.addresses,
        state=row.state,
    )


def _name(view: View, node_id: str) -> str:
    node = view.get(Node, node_id)
    return node.description.hostname if node is not None else ""
