"""What network namespaces hold, as data: the same types for what is there and for what should be.

The state of a node is `Namespaces`: a `Netns` for each name. The name is that of the file under `RUN/netns`; the node's
own namespace is `NODE`. A field that is empty in the desired state matches anything: the kernel chooses the value.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from .firewall import Family, NftTable, NftTableState

NODE = ""
MAIN_TABLE = 254  # the routing table that is used unless a rule names another
LOCAL_TABLE = 255  # the routing table of the namespace's own addresses
FORWARDING = {Family.IPV4: "net/ipv4/ip_forward", Family.IPV6: "net/ipv6/conf/all/forwarding"}


class LinkKind(StrEnum):
    """Kinds of links, by the kernel's names."""

    LOOPBACK = "loopback"
    BRIDGE = "bridge"
    VXLAN = "vxlan"
    VETH = "veth"
    MACVLAN = "macvlan"
    IPVLAN = "ipvlan"


@dataclass(frozen=True, slots=True)
class Vxlan:
    """The parameters with which a VXLAN device is created. `local` is the address that its packets come from."""

    vni: int
    local: str
    port: int


@dataclass(frozen=True, slots=True)
class Macvlan:
    """The parameters with which a macvlan or ipvlan device is created.

    `parent` is an interface in the node's own namespace. The `mode` of an ipvlan device is its flag.
    """

    parent: str
    mode: str


@dataclass(frozen=True, slots=True)
class BridgePort:
    """The settings of a bridge's port. `flood`: frames to unknown MAC addresses are sent there."""

    learning: bool = False
    flood: bool = False
    multicast_flood: bool = False
    isolated: bool = False


@dataclass(frozen=True, slots=True)
class Link:
    """A link. `peer` is the other end of a veth pair (namespace, name); None if the link was read back."""

    name: str
    kind: LinkKind
    mtu: int = 0
    mac: str = ""
    up: bool = True
    master: str = ""
    port: BridgePort | None = None
    vxlan: Vxlan | None = None
    peer: tuple[str, str] | None = None
    macvlan: Macvlan | None = None


@dataclass(frozen=True, slots=True, order=True)
class Address:
    """An address with its prefix length (`10.0.0.3/24`, `fd00::3/64`) on a link. Link-local ones are left to the
    kernel.
    """

    link: str
    cidr: str


@dataclass(frozen=True, slots=True, order=True)
class Route:
    """A route over a gateway (`via`). Routes that come with addresses are left to the kernel.

    `onlink`: the gateway is on the link, although no address of the link says so. `table` is the routing table's number.
    Without a gateway, it is a local route: packets that arrive by the link for this destination are for this host.
    `metric` is 0 in the desired state, which leaves it to the kernel; the routes of other programs may have one.
    """

    cidr: str
    via: str
    link: str
    onlink: bool = False
    table: int = MAIN_TABLE
    metric: int = 0

    @property
    def replace_key(self) -> tuple[int, str, int, str]:
        """Routes with the same key replace each other. Local routes do so only on the same link."""
        return self.table, self.cidr, self.metric, "" if self.via else self.link


@dataclass(frozen=True, slots=True, order=True)
class RoutingRule:
    """A rule that sends marked packets to another routing table: those with `mark` under `mask` or, negated, all
    others.
    """

    mark: int
    mask: int
    table: int
    family: Family = Family.IPV4
    negated: bool = False


LinkMac = tuple[str, str]
LinkIp = tuple[str, str]


@dataclass(frozen=True, slots=True)
class Netns:
    """What one namespace holds. `sysctls` are by their paths under /proc/sys."""

    links: Mapping[str, Link] = field(default_factory=dict[str, Link])
    addresses: frozenset[Address] = frozenset()
    routes: frozenset[Route] = frozenset()
    routing_rules: frozenset[RoutingRule] = frozenset()
    # the bridge's port that a MAC address is behind
    bridge_fdb: frozenset[LinkMac] = frozenset()
    # the VTEP that a MAC address is behind, by VXLAN device and address
    vxlan_fdb: Mapping[LinkMac, str] = field(default_factory=dict[LinkMac, str])
    # permanent neighbours: the MAC address of an IP address, by link and address
    neighbours: Mapping[LinkIp, str] = field(default_factory=dict[LinkIp, str])
    # firewall tables: what can be read back of them, and (only in the desired state) the whole
    nft_states: Mapping[str, NftTableState] = field(default_factory=dict[str, NftTableState])
    nft_tables: Mapping[str, NftTable] = field(default_factory=dict[str, NftTable])
    sysctls: Mapping[str, str] = field(default_factory=dict[str, str])
    # only read back: addresses that have lost the route to their subnet, which the kernel adds with them
    unrouted: frozenset[Address] = frozenset()
    # only in the desired state: a new user namespace owns it
    user_namespace: bool = False


LOOPBACK_DOWN = Link("lo", LinkKind.LOOPBACK, up=False)
NEW_NETNS = Netns(links={"lo": LOOPBACK_DOWN})  # what the kernel creates

Namespaces = Mapping[str, Netns]
