"""Builds the rows of a network's table: its endpoints, services and tunnels, as every node on it needs to know them."""

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.ids import SHORT_LENGTH
from covey.model.names import service_dns_name, task_dns_name
from covey.model.networks import network_options
from covey.model.networks.addressing import is_ipv6
from covey.model.networks.tables import UNKNOWN_LOGIN, EndpointRow, NetworkTable, PeerRow, ServiceRow
from covey.model.networks.tunnels import tunnel_address
from covey.model.objects import Cluster, ClusterVersion, Endpoint, Network, Node, Revision, Service, Task
from covey.model.one_offs import follows_docker
from covey.model.routing.access import merged
from covey.model.routing.routes import route_settings
from covey.model.specs import PortConfig, ServiceSpec
from covey.model.stacks import stack_of
from covey.model.states import (
    EndpointMode,
    EndpointState,
    HealthState,
    NodeState,
    PublishMode,
    TaskState,
    UnhealthyAction,
)
from covey.model.templates.expansion import hostname_of
from covey.model.updates.canaries import preview_name
from covey.model.updates.stable_revision import current_revision, stable_revision
from manager.store.lookup import find_cluster, is_single_node
from manager.store.revisions import access_in_force
from manager.store.view import BY_NETWORK, BY_ROUTED, View


def network_table(view: View, network: Network, version: ClusterVersion) -> NetworkTable:
    """Build the whole table of one network from what is committed."""
    builder = RowBuilder(view, network)
    found = (builder.endpoint_row(each.id) for each in view.find(Endpoint, BY_NETWORK, network.id))
    rows = [row for row in found if row is not None]
    services = {id: row for id in sorted(builder.candidate_services()) if (row := builder.service_row(id))}
    served = {row.service_id for row in rows if row.state is EndpointState.ACTIVE}
    endpoints = (
        replace(row, state=EndpointState.ACTIVE)
        if row.service_id not in served and builder.is_namesake(row, services.get(row.service_id))
        else row
        for row in rows
    )
    peers = map(builder.peer_row, sorted({row.node_id for row in rows}))
    return NetworkTable(
        network.id, version, tuple(endpoints), tuple(services.values()), tuple(filter(None, peers))
    )


class RowBuilder:
    """Builds single rows of one network's table from a view that does not change meanwhile; None if there is none."""

    def __init__(self, view: View, network: Network) -> None:
        self._view = view
        self._network = network
        encrypted = network_options.encrypted(network.spec.options)
        self._tunnels_of = find_cluster(view) if encrypted else None
        self._has_peers = encrypted and not is_single_node(view)

    def endpoint_row(self, endpoint_id: str) -> EndpointRow | None:
        """Describe an endpoint, with the state that the store has."""
        endpoint = self._view.get(Endpoint, endpoint_id)
        if endpoint is None or endpoint.standby or endpoint.network_id != self._network.id:
            return None
        return _endpoint_row(
            self._view, endpoint, self._tunnels_of.id if self._tunnels_of is not None else ""
        )

    def is_namesake(self, row: EndpointRow, service: ServiceRow | None) -> bool:
        """Tell whether a task that is not healthy yet has a name of its service as its hostname.

        That name leads to the service, so nobody could reach the task by it. But members of a clustered store only get
        healthy once they reach each other. So a service without active tasks sends to these. The name keeps its virtual
        address, which clients remember for long.
        """
        if self._network.spec.ingress or service is None or row.state is not EndpointState.JOINING:
            return False
        is_named = row.hostname.lower() in (name.lower() for name in (service.name, *service.aliases))
        return bool(row.hostname) and is_named and awaits_health(self._view.get(Task, row.task_id))

    def candidate_services(self) -> set[str]:
        """Return the ids of the services that may have a row."""
        if self._network.spec.ingress:
            routed = {each.service_id for each in self._view.find(Revision, BY_ROUTED, True)}
            return routed | {service.id for service in self._view.all(Service) if service.ports}
        return {each.service_id for each in self._view.find(Revision, BY_NETWORK, self._network.id)}

    def service_row(self, service_id: str) -> ServiceRow | None:
        """Describe a service as its stable revision has it, if it is reached through this network.

        One that is being removed is not: another service may already have its name and ports. Nor is a container of
        Docker's API that does not run: another may have its aliases.
        """
        service, network = self._view.get(Service, service_id), self._network
        if service is None or service.pending_delete:
            return None
        revision = stable_revision(self._view, service)
        if (service.unstarted or service.ended) and follows_docker(revision.spec):
            return None
        if network.spec.ingress:
            return self._ingress_row(service, revision.spec)
        is_here = any(each.target == network.id for each in revision.spec.task.networks)
        return _service_row(service, revision.spec, network) if is_here else None

    def _ingress_row(self, service: Service, spec: ServiceSpec) -> ServiceRow | None:
        row, access = _service_row(service, spec, self._network), access_in_force(self._view, service)
        row = replace(row, allow_from=merged(access.allow_from))
        if routes := spec.endpoint.routes:
            settings = route_settings(self._view.all(Cluster))
            asked = current_revision(self._view, service).spec.endpoint  # also while an update waits
            has_rules = asked.route_deny or asked.route_rate_limit or service.maintenance
            return replace(
                row,
                routes=routes,
                route_settings=settings,
                route_login=(UNKNOWN_LOGIN if has_rules else "") + access.route_login,
                route_deny=asked.route_deny,
                route_rate_limit=asked.route_rate_limit,
                maintenance=service.maintenance,
            )
        return row if row.ports else None

    def peer_row(self, node_id: str) -> PeerRow | None:
        """Describe the tunnel of a node that has an endpoint's row, if the network needs tunnels."""
        cluster = self._tunnels_of
        if cluster is None or not self._has_peers or (node := self._view.get(Node, node_id)) is None:
            return None
        return peer_row(cluster, node)


def peer_row(cluster: Cluster, node: Node) -> PeerRow:
    """Describe a node's end of the tunnels."""
    return PeerRow(
        node_id=node.id,
        data_address=node.description.data_address,
        tunnel_address=tunnel_address(cluster.id, node.id),
        keys=node.description.networking.tunnel_keys,
        generation=cluster.tunnels.generation,
    )


def awaits_health(task: object) -> bool:
    """Tell whether this is a task that has started, and gets traffic once its health check passes."""
    if not isinstance(task, Task):
        return False
    status = task.status
    return status.kept_unhealthy or (
        status.state is TaskState.STARTING and status.health is HealthState.STARTING
    )


def _endpoint_row(view: View, endpoint: Endpoint, tunnels_of: str) -> EndpointRow | None:
    """Describe one endpoint; None while it is on no node that packets could be sent to.

    `tunnels_of` is the cluster's id if the network is encrypted. Packets then go to the node's tunnel address.
    A preview belongs to no service, and has the name of previews as its hostname.
    """
    node = view.get(Node, endpoint.node_id) if endpoint.node_id else None
    if node is None or not node.description.data_address:
        return None
    name = hostname = preview = ""
    abandoned = False
    keeps_connections, keeps_client_address = False, node.description.networking.keeps_client_address
    if endpoint.task_id:
        task = view.get(Task, endpoint.task_id)
        revision = view.get(Revision, task.revision_id) if task is not None else None
        if task is None or revision is None:
            return None
        name = task_dns_name(revision.spec, task)
        abandoned = is_down(node) and not task.desired_state.wants_up
        preview = preview_name(revision.spec, task)
        # Not by `kept_unhealthy`: after a recovery, the endpoint becomes active one commit later.
        keeps_connections = (
            revision.spec.task.unhealthy_action is UnhealthyAction.KEEP
            and task.status.state >= TaskState.RUNNING
        )
        keeps_client_address &= not revision.spec.task.container.userns_mode  # it has no return path
        hostname = preview or _hostname(revision.spec, task, node)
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
        service_id="" if preview else endpoint.service_id,
        keeps_client_address=keeps_client_address,
        probed=is_probed(node),
        node_down=is_down(node),
        keeps_connections=keeps_connections,
        abandoned=abandoned,
        closed=not endpoint.task_id and any(each.spec.closed_ingress for each in view.all(Cluster)),
    )


def is_down(node: Node) -> bool:
    """Tell whether proxies give up the requests that they have sent to a node's tasks."""
    return node.status.state is NodeState.DOWN


def is_probed(node: Node) -> bool:
    """Tell whether other nodes probe their paths to a node. Each of them would report one that is down."""
    return node.description.networking.answers_probes and not is_down(node)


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


def _service_row(service: Service, spec: ServiceSpec, network: Network) -> ServiceRow:
    virtual_ips = tuple(each.address for each in service.virtual_ips if each.network_id == network.id)
    aliases = [
        a for attachment in spec.task.networks if attachment.target == network.id for a in attachment.aliases
    ]
    if spec.one_off is not None and spec.task.container.hostname:  # else its short id is its host name
        aliases.append(service.id[:SHORT_LENGTH])
    return ServiceRow(
        service_id=service.id,
        name=service.name if network.spec.ingress else service_dns_name(service.name, service.id),
        aliases=tuple(aliases),
        mode=spec.endpoint.mode if virtual_ips else EndpointMode.DNSRR,
        virtual_ips=virtual_ips,
        ports=_ports(service, network),
        affinity=spec.endpoint.affinity,
        stack="" if network.spec.ingress else stack_of(spec.labels),
    )


def _ports(service: Service, network: Network) -> tuple[PortConfig, ...]:
    """Return the ports that nodes need: on the ingress network those of the mesh, elsewhere those with a name."""
    if network.spec.ingress:
        return tuple(port for port in service.ports if port.publish_mode is PublishMode.INGRESS)
    return tuple(port for port in service.ports if port.name)
