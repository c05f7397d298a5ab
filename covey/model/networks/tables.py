"""Network tables: what managers tell agents about a network. Forwarding, virtual IPs and DNS names depend on them.

A table is the complete state of one network at one version. A node gets the tables of the networks that its
tasks are on, and always that of the ingress network.
"""

from hashlib import sha256
from typing import Annotated

from msgspec import msgpack

from covey.model.objects import ClusterVersion, Maintenance, Part, TunnelKey
from covey.model.specs import HttpRoute, PortConfig, RouteSettings
from covey.model.states import Affinity, EndpointMode, EndpointState
from covey.option import Option


class EndpointRow(Part, frozen=True):
    """One endpoint of the network. `vtep` is the address of its node outside the overlay.

    `task_name` is `service.slot.taskid` (or `service.nodeid.taskid`), `hostname` that of the container. A row
    without a `task_id` is the endpoint of a node. `keeps_client_address`: traffic from outside can be sent to
    the tasks of the node with the client's address, because replies find their way back. `probed`: its node
    answers probes, and is not down. `closed`, only in the rows of nodes: the ingress network is closed.
    """

    endpoint_id: str = ""
    number: int = 0
    addresses: tuple[str, ...] = ()
    node_id: str = ""
    vtep: str = ""
    state: EndpointState = EndpointState.JOINING
    task_id: str = ""
    task_name: str = ""
    hostname: str = ""
    service_id: str = ""
    keeps_client_address: bool = False
    probed: bool = False
    closed: bool = False
    node_down: bool = False
    keeps_connections: bool = False  # also if it goes back to JOINING, because it is unhealthy
    abandoned: bool = False  # its node is down, and its task is to stop: connections to it are aborted


class ServiceRow(Part, frozen=True):
    """One service on the network: its names, virtual IPs and ports.

    In the table of the ingress network, `ports` are the published ports; in others, they are the named ports,
    for DNS. Only the ingress network has `routes`. Each row with some has the cluster's `route_settings`, which are
    the same in all rows of a table.
    """

    service_id: str = ""
    name: str = ""
    aliases: tuple[str, ...] = ()
    mode: EndpointMode = EndpointMode.VIP
    virtual_ips: tuple[str, ...] = ()
    ports: tuple[PortConfig, ...] = ()
    affinity: Affinity = Affinity.NONE
    routes: tuple[HttpRoute, ...] = ()
    route_settings: RouteSettings | None = None
    allow_from: Annotated[tuple[str, ...], Option(since=4)] = ()
    """On the ingress network, the allow list in force; empty for everybody. IPv4 first, and no two subnets overlap."""
    route_login: Annotated[str, Option(since=4)] = ""
    """The name of the login that its routes ask for. See `UNKNOWN_LOGIN`."""
    stack: Annotated[str, Option(since=7)] = ""
    """Not on the ingress network: its stack, whose tasks get its names before equal ones of others."""
    route_deny: Annotated[tuple[str, ...], Option(since=9)] = ()
    route_rate_limit: Annotated[tuple[str, ...], Option(since=9)] = ()
    maintenance: Annotated[Maintenance | None, Option(since=9)] = None


UNKNOWN_LOGIN = "?"
"""Stands before the `route_login` of a row with a deny list, a rate limit or a maintenance.

An agent of the last release would ignore those. It takes this for a login that it lacks, and so answers 503.
"""


class PeerRow(Part, frozen=True):
    """One node on an encrypted network: its addresses and its keys.

    `tunnel_address` is the `vtep` in the endpoint rows of this network. `keys` are public, the newest last; an
    older one is valid until every peer has the newer one. `generation` is the current generation of keys.
    """

    node_id: str = ""
    data_address: str = ""
    tunnel_address: str = ""
    keys: tuple[TunnelKey, ...] = ()
    generation: int = 0


class NetworkTable(Part, frozen=True):
    """The complete table of one network. Rows are ordered by id."""

    network_id: str = ""
    version: ClusterVersion = ClusterVersion()
    endpoints: tuple[EndpointRow, ...] = ()
    services: tuple[ServiceRow, ...] = ()
    peers: tuple[PeerRow, ...] = ()


class NetworkTableDelta(Part, frozen=True):
    """The changes between two versions of a table. Rows replace those with the same id."""

    network_id: str = ""
    applies_to: ClusterVersion = ClusterVersion()
    version: ClusterVersion = ClusterVersion()
    endpoints: tuple[EndpointRow, ...] = ()
    endpoints_removed: tuple[str, ...] = ()
    services: tuple[ServiceRow, ...] = ()
    services_removed: tuple[str, ...] = ()
    peers: tuple[PeerRow, ...] = ()
    peers_removed: tuple[str, ...] = ()

    @property
    def empty(self) -> bool:
        """Return whether no row differs."""
        changed, removed = (
            (self.endpoints, self.services, self.peers),
            (self.endpoints_removed, self.services_removed),
        )
        return not any((*changed, *removed, self.peers_removed))


def table_digest(table: NetworkTable) -> bytes:
    """Return a hash of a table's rows. It may differ between releases, which only costs sending the table."""
    return sha256(msgpack.encode((table.endpoints, table.services, table.peers))).digest()[:16]
