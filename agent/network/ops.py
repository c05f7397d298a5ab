"""Operations: the steps that lead from what is there to what should be, as data.

Each can be repeated, also after an interruption: creating what exists replaces it, and removing what is gone is no error.
`PHASES` is their order in a plan, with these rules:

* A wrong namespace or link is removed before the right one is created.
* Links are created before the addresses and routes on them.
* A new endpoint can be reached before the firewall sends connections there; and the firewall stops that before the
  entries that lead to the endpoint are removed.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from .firewall import Chain, NftTable
from .state import Address, BridgePort, Link, Route, RoutingRule


@dataclass(frozen=True, slots=True)
class RemoveLink:
    """Remove a link; with one end of a veth pair, the other goes too."""

    netns: str
    name: str


@dataclass(frozen=True, slots=True)
class RemoveNetns:
    """Remove a namespace, with its links and the other ends of its veth pairs."""

    netns: str


@dataclass(frozen=True, slots=True)
class CreateNetns:
    """Create an empty namespace, perhaps with a user namespace that owns it."""

    netns: str
    user_namespace: bool = False


@dataclass(frozen=True, slots=True)
class SetSysctl:
    """Write a kernel setting of the namespace."""

    netns: str
    path: str
    value: str


@dataclass(frozen=True, slots=True)
class SetLinkSysctl:
    """Write a kernel setting that exists only once its link does."""

    netns: str
    path: str
    value: str


@dataclass(frozen=True, slots=True)
class SetLateSysctl:
    """Write a setting after the firewall tables. Those of conntrack exist only then, and forwarding is safe only then."""

    netns: str
    path: str
    value: str


@dataclass(frozen=True, slots=True)
class CreateLink:
    """Create a link, with its bridge and state; the `other` end of a veth pair is created with it, down."""

    netns: str
    link: Link
    other: Link | None = None


@dataclass(frozen=True, slots=True)
class SetLink:
    """Set a link's state, and its MTU, MAC address and bridge where they are given."""

    netns: str
    link: Link


@dataclass(frozen=True, slots=True)
class RaiseLink(SetLink):
    """Bring a link on a LAN up. This comes after its addresses, since the kernel announces only those that it has."""


@dataclass(frozen=True, slots=True)
class SetBridgePort:
    """Set the options of a bridge's port."""

    netns: str
    name: str
    port: BridgePort


@dataclass(frozen=True, slots=True)
class RemoveAddress:
    """Remove an address from a link; the kernel removes the routes that need it."""

    netns: str
    address: Address


@dataclass(frozen=True, slots=True)
class AddAddress:
    """Add an address to a link."""

    netns: str
    address: Address


@dataclass(frozen=True, slots=True)
class RemoveRoute:
    """Remove a route."""

    netns: str
    route: Route


@dataclass(frozen=True, slots=True)
class AddRoute:
    """Add a route, or replace the one to the same destination."""

    netns: str
    route: Route


@dataclass(frozen=True, slots=True)
class RemoveRoutingRule:
    """Remove a routing rule."""

    netns: str
    rule: RoutingRule


@dataclass(frozen=True, slots=True)
class AddRoutingRule:
    """Add a rule that sends marked packets to another routing table."""

    netns: str
    rule: RoutingRule


@dataclass(frozen=True, slots=True)
class AddBridgeFdbEntry:
    """Add to a bridge's forwarding table the port that a MAC address is behind."""

    netns: str
    link: str
    mac: str


@dataclass(frozen=True, slots=True)
class RemoveBridgeFdbEntry:
    """Remove a MAC address from a bridge's forwarding table."""

    netns: str
    link: str
    mac: str


@dataclass(frozen=True, slots=True)
class SetVxlanFdbEntry:
    """Set in a VXLAN device's forwarding table the VTEP that a MAC address is behind."""

    netns: str
    link: str
    mac: str
    vtep: str


@dataclass(frozen=True, slots=True)
class RemoveVxlanFdbEntry:
    """Remove a MAC address from a VXLAN device's forwarding table."""

    netns: str
    link: str
    mac: str


@dataclass(frozen=True, slots=True)
class SetNeighbour:
    """Set the MAC address that a link has for an IP address; a VXLAN device answers ARP with it."""

    netns: str
    link: str
    ip: str
    mac: str


@dataclass(frozen=True, slots=True)
class RemoveNeighbour:
    """Remove a neighbour."""

    netns: str
    link: str
    ip: str


@dataclass(frozen=True, slots=True)
class ReplaceTable:
    """Replace a firewall table as a whole, or create it, in one transaction."""

    netns: str
    table: NftTable


@dataclass(frozen=True, slots=True)
class EditTable:
    """Change chains and map elements of a table, in one transaction.

    First the chains `put` are created or refilled, then map elements are removed (`unset`) and added (`set`), then the
    chains `drop` are removed.
    """

    netns: str
    table: NftTable
    put: tuple[Chain, ...] = ()
    drop: tuple[str, ...] = ()
    unset: Mapping[str, tuple[str, ...]] = field(default_factory=dict[str, tuple[str, ...]])
    set: Mapping[str, Mapping[str, str]] = field(default_factory=dict[str, Mapping[str, str]])


@dataclass(frozen=True, slots=True)
class RemoveTable:
    """Remove a firewall table."""

    netns: str
    name: str


NetworkOperation = (
    RemoveLink
    | RemoveNetns
    | CreateNetns
    | SetSysctl
    | SetLinkSysctl
    | SetLateSysctl
    | CreateLink
    | SetLink
    | SetBridgePort
    | RemoveAddress
    | AddAddress
    | RemoveRoute
    | AddRoute
    | RemoveRoutingRule
    | AddRoutingRule
    | AddBridgeFdbEntry
    | RemoveBridgeFdbEntry
    | SetVxlanFdbEntry
    | RemoveVxlanFdbEntry
    | SetNeighbour
    | RemoveNeighbour
    | ReplaceTable
    | EditTable
    | RemoveTable
)

PHASES: tuple[tuple[type[NetworkOperation], ...], ...] = (
    (RemoveLink,),
    (RemoveNetns,),
    (CreateNetns,),
    (SetSysctl,),
    (CreateLink,),
    (SetLink, SetBridgePort),
    (SetLinkSysctl,),  # one that was too small for IPv6 has settings of it only once it has grown
    (RemoveAddress,),
    (AddAddress,),
    (RaiseLink,),
    (RemoveRoute,),
    (AddRoute,),
    (RemoveRoutingRule,),
    (AddRoutingRule,),
    (AddBridgeFdbEntry, SetVxlanFdbEntry, SetNeighbour),
    (ReplaceTable, EditTable, RemoveTable),
    (SetLateSysctl,),
    (RemoveBridgeFdbEntry, RemoveVxlanFdbEntry, RemoveNeighbour),
)

UNBATCHED = (CreateNetns, RemoveNetns, CreateLink, ReplaceTable, EditTable, RemoveTable)
"""These need a request of their own. Others are sent together with the next ones in the same namespace."""
