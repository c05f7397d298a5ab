"""Builds the table of a network: its endpoints, services and tunnels, as every node on it needs to know them.

`DeltaHistory` keeps the last deltas of each table, for agents that reconnect and only lack those.
"""

from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model import network_options
from covey.model.addressing import is_ipv6
from covey.model.expansion import hostname_of
from covey.model.names import task_name
from covey.model.objects import Cluster, ClusterVersion, Endpoint, Network, Node, Revision, Service, Task
from covey.model.specs import PortConfig, ServiceSpec
from covey.model.states import EndpointMode, EndpointState, HealthState, NodeState, PublishMode, TaskState
from covey.model.tables import EndpointRow, NetworkTable, NetworkTableDelta, PeerRow, ServiceRow
from covey.model.tunnels import tunnel_address
from manager.store.view import BY_NETWORK, View

TABLE_CHANGES_KEPT = 64  # per table, for agents that reconnect


def network_table(view: View, network: Network, version: ClusterVersion) -> NetworkTable:
    """Build the whole table of one network from what is committed."""
    endpoints, specs = [], dict[str, ServiceSpec]()
    encrypted = network_options.encrypted(network.spec.options)
    cluster = next(iter(view.all(Cluster)), None) if encrypted else None
    cluster_id = cluster.id if cluster is not None else ""
    for endpoint in view.find(Endpoint, BY_NETWORK, network.id):
        row = _endpoint_row(view, endpoint, cluster_id)
        if row is not None:
            endpoints.append(row)
    for service in _services_on(view, network):
        revision = view.get(Revision, service.revision_id)
        assert revision is not None, f"service {service.id} has no revision {service.revision_id}"
        specs[service.id] = revision.spec
    services = tuple(_service_row(view, id, spec, network) for id, spec in specs.items())
    return NetworkTable(
        network_id=network.id,
        version=version,
        endpoints=tuple(endpoints if network.spec.ingress else _with_namesakes(view, endpoints, services)),
        services=services,
        peers=_peers(view, endpoints, cluster) if cluster is not None else (),
    )


def _with_namesakes(view: View, rows: list[EndpointRow], services: Iterable[ServiceRow]) -> list[EndpointRow]:
    """Let a service without active tasks send to those that are not healthy yet, if it has their hostname as its name.

    That name leads to the service, so nobody could reach these tasks by it. But members of a clustered store only get
    healthy once they reach each other. The name keeps its virtual address, which clients remember for long.
    """
    named = [row for row in rows if row.hostname and row.state is EndpointState.JOINING]
    if not named:
        return rows
    served = {row.service_id for row in rows if row.state is EndpointState.ACTIVE}
    names = {(each.service_id, name.lower()) for each in services for name in (each.name, *each.aliases)}
    reached = {
        row.endpoint_id
        for row in named
        if row.service_id not in served
        and (row.service_id, row.hostname.lower()) in names
        and awaits_health(view.get(Task, row.task_id))
    }
    return [replace(row, state=EndpointState.ACTIVE) if row.endpoint_id in reached else row for row in rows]


def awaits_health(task: object) -> bool:
    """Tell whether this is a task that has started, and has not passed its health check yet."""
    if not isinstance(task, Task):
        return False
    return task.status.state is TaskState.STARTING and task.status.health is HealthState.STARTING


def _peers(view: View, endpoints: Iterable[EndpointRow], cluster: Cluster) -> tuple[PeerRow, ...]:
    """Describe the tunnels of the nodes with an endpoint on an encrypted network, ordered by node."""
    addresses = {row.node_id: row.vtep for row in endpoints}
    return tuple(
        PeerRow(
            node_id=node_id,
            data_address=node.description.data_address,
            tunnel_address=address,
            keys=node.description.networking.tunnel_keys,
            generation=cluster.tunnels.generation,
        )
        for node_id, address in sorted(addresses.items())
        if (node := view.get(Node, node_id)) is not None
    )


def _endpoint_row(view: View, endpoint: Endpoint, tunnels_of: str) -> EndpointRow | None:
    """Describe one endpoint; None while it is on no node that packets could be sent to.

    `tunnels_of` is the cluster's id if the network is encrypted. Packets then go to the node's tunnel address.
    """
    node = view.get(Node, endpoint.node_id) if endpoint.node_id else None
    if node is None or not node.description.data_address:
        return None
    name = hostname = ""
    if endpoint.task_id:
        task = view.get(Task, endpoint.task_id)
        revision = view.get(Revision, task.revision_id) if task is not None else None
        if task is None or revision is None:
            return None
        name = task_name(revision.spec, task)
        hostname = _hostname(revision.spec, task, node)
    return EndpointRow(
        endpoint_id=endpoint.id,
        number=endpoint.number,
        addresses=_reached(endpoint, node),
        node_id=endpoint.node_id,
        vtep=tunnel_address(tunnels_of, node.id) if tunnels_of else node.description.data_address,
        state=endpoint.state,
        task_id=endpoint.task_id,
        task_name=name,
        hostname=hostname,
        service_id=endpoint.service_id,
        keeps_client_address=node.description.networking.keeps_client_address,
        probed=is_probed(node),
    )


def is_probed(node: Node) -> bool:
    """Tell whether other nodes probe their paths to a node. Each of them would report one that is down."""
    return node.description.networking.answers_probes and node.status.state is not NodeState.DOWN


def _reached(endpoint: Endpoint, node: Node) -> tuple[str, ...]:
    """Return the addresses at which an endpoint is reached. Tasks on a host without IPv6 have only IPv4 ones."""
    if not node.description.networking.without_ipv6:
        return endpoint.addresses
    return tuple(each for each in endpoint.addresses if not is_ipv6(each))


def _hostname(spec: ServiceSpec, task: Task, node: Node) -> str:
    """Return the container's host name, as its agent computes it; "" if that fails, and nothing will run there."""
    try:
        return hostname_of(spec, task, node)
    except InvalidArgument:
        return ""


def _services_on(view: View, network: Network) -> list[Service]:
    """List the services that are reached through this network, ordered by id.

    Services that are being removed are left out: another service may already have their name and ports.
    """
    if network.spec.ingress:
        found = [s for s in view.all(Service) if any(p.publish_mode is PublishMode.INGRESS for p in s.ports)]
    else:
        revisions = view.find(Revision, BY_NETWORK, network.id)
        at = {revision.id: view.get(Service, revision.service_id) for revision in revisions}
        found = [s for id, s in at.items() if s is not None and s.revision_id == id]
    return sorted((s for s in found if not s.pending_delete), key=lambda service: service.id)


def _service_row(view: View, service_id: str, spec: ServiceSpec, network: Network) -> ServiceRow:
    service = view.get(Service, service_id)
    assert service is not None
    virtual_ips = tuple(each.address for each in service.virtual_ips if each.network_id == network.id)
    aliases = [
        a for attachment in spec.task.networks if attachment.target == network.id for a in attachment.aliases
    ]
    return ServiceRow(
        service_id=service_id,
        name=service.name,
        aliases=tuple(aliases),
        mode=spec.endpoint.mode if virtual_ips else EndpointMode.DNSRR,
        virtual_ips=virtual_ips,
        ports=_ports(service, network),
        affinity=spec.endpoint.affinity,
    )


def _ports(service: Service, network: Network) -> tuple[PortConfig, ...]:
    """Return the ports that nodes need: on the ingress network those of the mesh, elsewhere those with a name."""
    if network.spec.ingress:
        return tuple(port for port in service.ports if port.publish_mode is PublishMode.INGRESS)
    return tuple(port for port in service.ports if port.name)


@dataclass(slots=True)
class DeltaHistory:
    """The last deltas of each network's table, each of which applies to the one before. Their number is bounded."""

    deltas: dict[str, deque[NetworkTableDelta]] = field(default_factory=dict[str, deque[NetworkTableDelta]])

    def record(self, delta: NetworkTableDelta) -> None:
        """Add the newest delta of a table."""
        known = self.deltas.setdefault(delta.network_id, deque(maxlen=TABLE_CHANGES_KEPT))
        known.append(delta)

    def forget(self, network_id: str) -> None:
        """Delete the deltas of a network that was removed."""
        self.deltas.pop(network_id, None)

    def missing_since(
        self, table: NetworkTable, held: ClusterVersion | None
    ) -> Sequence[NetworkTable | NetworkTableDelta]:
        """Return what an agent that holds version `held` needs to get to `table`: deltas, or else the whole table.

        Tables of the same version are equal, whichever leader built them: they are built from the same objects.
        """
        if held == table.version:
            return ()
        missing: list[NetworkTable | NetworkTableDelta] = []
        for delta in reversed(self.deltas.get(table.network_id, ())):
            missing.append(delta)
            if delta.applies_to == held:
                return missing[::-1]
        return (table,)
