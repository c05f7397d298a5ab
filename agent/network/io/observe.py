"""Reads a node: what each of our namespaces holds, and the state of the host."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import partial
from ipaddress import ip_interface

from .. import names
from ..firewall import RAW, Accept, BaseChain, Chain, Family, HasSocket, Hook, NftTable, NftTableState
from ..state import FORWARDING, NODE, LinkKind, Namespaces, Netns
from . import dump, sysctl
from .netns_channels import NetnsChannels
from .nftables import readback
from .nftables.transactions import is_supported
from .vpn_links import vpn_links

_LINKS = "net/ipv6/conf"
_FORWARDING = FORWARDING[Family.IPV6]
_NO_LINKS = ("all", "default", "lo")
_FILTERED = {
    "net/bridge/bridge-nf-call-iptables": Family.IPV4,
    "net/bridge/bridge-nf-call-ip6tables": Family.IPV6,
}
_WITH_SOCKETS = NftTable(
    "covey_trial", (Chain("input", ((HasSocket(), Accept()),), BaseChain("filter", Hook.INPUT, RAW)),)
)
_VIRTUAL_KINDS = (LinkKind.BRIDGE, LinkKind.VETH, LinkKind.VXLAN, LinkKind.MACVLAN, LinkKind.IPVLAN)


@dataclass(frozen=True, slots=True)
class ObservedNode:
    """What is there. `unbound` are files in the directory of namespaces to which no namespace is bound."""

    node: Namespaces
    unbound: tuple[str, ...]
    foreign_routes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class HostConditions:
    """What of the host can change while an agent runs. `NetworkHostInfo` explains the fields."""

    mtu: int
    ipv6: bool
    has_br_netfilter: bool
    interfaces: frozenset[str]
    links_with_ra: tuple[str, ...] = ()
    bridge_filtered: frozenset[Family] = frozenset()
    matches_sockets: bool = False
    vpn_links: tuple[str, ...] = ()


def observe_node(channels: NetnsChannels) -> ObservedNode:
    """Read what is ours in the node's own namespace, and every namespace bound in our directory."""
    bound, unbound = channels.bound()
    outside, _ = dump.interfaces(channels.rtnetlink(NODE))
    node = {NODE: replace(observe_host_links(channels), nft_states=observe_tables(channels, NODE))}
    for name in bound:
        node[name] = replace(_netns(channels, name, outside), nft_states=observe_tables(channels, name))
        channels.close_routing(name)
    routes = dump.link_routes(channels.rtnetlink(NODE))
    foreign = tuple(route for route, link in routes if not names.link_is_ours(NODE, link))
    return ObservedNode(node, tuple(unbound), foreign)


def observe_host_links(channels: NetnsChannels) -> Netns:
    """Read our links in the node's own namespace, with their addresses, routes, FDB entries and neighbours."""
    found, routes = _netns(channels, NODE), set(dump.link_routes(channels.rtnetlink(NODE)))
    unrouted = (
        each
        for each in found.addresses
        if found.links[each.link].up
        and (subnet := ip_interface(each.cidr).network).num_addresses > 1
        and (str(subnet), each.link) not in routes
    )
    return replace(found, unrouted=frozenset(unrouted))


def observe_tables(channels: NetnsChannels, name: str) -> dict[str, NftTableState]:
    """Read our firewall tables in one namespace."""
    netfilter = channels.netfilter(name)
    return (
        readback.read_tables(netfilter, names.TABLES)
        | readback.read_tables(netfilter, names.TABLES_IPV6, Family.IPV6)
        | (readback.read_tables(netfilter, names.LINK_TABLES, Family.LINK) if name != NODE else {})
        | (readback.read_tables(netfilter, {names.BRIDGE_TABLE}, Family.BRIDGE) if name == NODE else {})
    )


def with_sysctls(channels: NetnsChannels, name: str, have: Netns, want: Netns | None) -> Netns:
    """The same namespace with the kernel settings that the desired state has."""
    if want is None:
        return have
    return replace(have, sysctls=sysctl.read(channels.path(name), want.sysctls))


def observe_host(channels: NetnsChannels, vtep: str) -> HostConditions:
    """Read the state of the host. `vtep` is the address that VXLAN packets come from."""
    return HostConditions(
        mtu=dump.mtu_for_tasks(channels.rtnetlink(NODE), vtep),
        ipv6=sysctl.has_ipv6(),
        has_br_netfilter=sysctl.present("net/bridge/bridge-nf-call-iptables"),
        interfaces=macvlan_parents(channels),
        links_with_ra=tuple(_links_with_ra(channels)),
        bridge_filtered=bridge_filtered_families(),
        matches_sockets=is_supported(channels.netfilter(NODE), _WITH_SOCKETS),
        vpn_links=vpn_links(channels.rtnetlink(NODE)),
    )


def bridge_filtered_families() -> frozenset[Family]:
    """The families of which the host's firewall sees frames that bridges forward (br_netfilter)."""
    found = sysctl.read(None, _FILTERED)
    return frozenset(family for path, family in _FILTERED.items() if found.get(path) == "1")


def macvlan_parents(channels: NetnsChannels) -> frozenset[str]:
    """The node's interfaces that a macvlan network can use: not ours, and in no bridge."""
    _, free = dump.interfaces(channels.rtnetlink(NODE))
    return frozenset(name for name in free if not names.link_is_ours(NODE, name))


def _links_with_ra(channels: NetnsChannels) -> Iterator[str]:
    """The links that accept router advertisements only as long as the host forwards nothing: `accept_ra` is 1.

    Of bridges, and of links that may be in them, only those over which a router was heard. Other container engines have
    links of these kinds, and a container must not become a router.
    """
    channel = channels.rtnetlink(NODE)
    with_routes = dump.links_with_advertised_routes(channel)
    virtual = {name for name, each in dump.links(channel).items() if each.link.kind in _VIRTUAL_KINDS}
    virtual |= {*_NO_LINKS, *filter(partial(names.link_is_ours, NODE), sysctl.entries(_LINKS))}
    listening = [each for each in sysctl.entries(_LINKS) if each in with_routes or each not in virtual]
    settings = {f"{_LINKS}/{each}/accept_ra": each for each in listening}
    found = sysctl.read(None, [_FORWARDING, *settings])
    if found.get(_FORWARDING) == "0":
        yield from sorted(link for path, link in settings.items() if found.get(path) == "1")


_NO_NAMES: Mapping[int, str] = {}


def _ours(channels: NetnsChannels, name: str, outside: Mapping[int, str]) -> dict[str, dump.IndexedLink]:
    found = dump.links(channels.rtnetlink(name), outside)
    return {
        link: each
        for link, each in found.items()
        if names.link_is_ours(name, link) and (name != NODE or each.link.kind is not LinkKind.LOOPBACK)
    }


def _netns(channels: NetnsChannels, name: str, outside: Mapping[int, str] = _NO_NAMES) -> Netns:
    channel = channels.rtnetlink(name)
    found = _ours(channels, name, outside)
    indexes = {each.index: link for link, each in found.items() if each.link.kind is not LinkKind.LOOPBACK}
    vxlans = {each.index: link for link, each in found.items() if each.link.kind is LinkKind.VXLAN}
    ports = {each.index: link for link, each in found.items() if each.link.master}
    with_neighbours = vxlans if name == NODE else indexes
    return Netns(
        links={link: each.link for link, each in found.items()},
        addresses=dump.addresses(channel, indexes),
        routes=dump.routes(channel, indexes),
        bridge_fdb=dump.bridge_fdb(channel, ports) if ports else frozenset(),
        vxlan_fdb=dump.vxlan_fdb(channel, vxlans) if vxlans else {},
        neighbours=dump.neighbours(channel, with_neighbours) if with_neighbours else {},
        routing_rules=dump.routing_rules(channel) if name != NODE else frozenset(),
    )
