"""Reads links, addresses, routes, rules, FDB entries and neighbours by rtnetlink, as the types of `state`."""

import errno
import socket
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from covey.model.address import is_loopback
from covey.model.networks.network_options import IPVLAN_FLAGS, LAN_DRIVERS, MODES

from ..firewall import Family
from ..packet_filter import Interface
from ..state import (
    LOCAL_TABLE,
    Address,
    BridgePort,
    Link,
    LinkIp,
    LinkKind,
    LinkMac,
    Macvlan,
    Route,
    RoutingRule,
    Vxlan,
)
from . import rtnetlink as rt
from .netlink import NetlinkChannel, NetlinkMessage, address_text, attributes, decoding, string

_KINDS = {kind.value: kind for kind in LinkKind}
_MODES = {number: mode for mode, number in MODES.items()}
_IPVLAN_FLAGS = {number: flag for flag, number in IPVLAN_FLAGS.items()}
_IFF_LOOPBACK = 8
_GUEST_PORTS = ("veth", "tun", "dummy", "vxlan")
_FAMILIES = (socket.AF_INET, socket.AF_INET6)
_ETHERNET_MTU = 1500
_LINK_LOCAL = b"\xfe\x80"  # as the kernel makes them, of fe80::/10
_LOOPBACK = "::1/128"
_DEFAULT = ("0.0.0.0/0", "::/0")


@dataclass(frozen=True, slots=True)
class IndexedLink:
    """A link with the kernel's index."""

    link: Link
    index: int


@decoding()
def interfaces(channel: NetlinkChannel) -> tuple[dict[int, str], frozenset[str]]:
    """The names of all links by index, and the names of those that are neither loopback nor in a bridge."""
    found = link_entries(channel)
    names = {head[2]: string(each[rt.IFLA_IFNAME]) for head, each in found}
    free = [
        names[head[2]] for head, each in found if not head[3] & _IFF_LOOPBACK and rt.IFLA_MASTER not in each
    ]
    return names, frozenset(free)


@decoding()
def link_entries(channel: NetlinkChannel) -> list[tuple[tuple[int, ...], dict[int, bytes]]]:
    """Every link of the namespace as the kernel lists it: the fields of `IFINFO`, and its attributes."""
    return [_as_entry(body) for _, body in channel.dump(_link_request(0))]


def _link_request(index: int) -> NetlinkMessage:
    return NetlinkMessage(rt.RTM_GETLINK, 0, rt.IFINFO.pack(0, 0, index, 0, 0))


def _as_entry(body: bytes) -> tuple[tuple[int, ...], dict[int, bytes]]:
    return rt.IFINFO.unpack_from(body), attributes(body[rt.IFINFO.size :])


_NO_NAMES: Mapping[int, str] = {}


@decoding()
def links(channel: NetlinkChannel, outside: Mapping[int, str] = _NO_NAMES) -> dict[str, IndexedLink]:
    """The links of the namespace by name, without kinds that we never create.

    `outside` has the names of the node's links by index, for the parents of macvlan devices.
    """
    entries = link_entries(channel)
    names = {head[2]: string(found[rt.IFLA_IFNAME]) for head, found in entries}
    result = {}
    for (_, _, index, flags, _), found in entries:
        info = attributes(found.get(rt.IFLA_LINKINFO, b""))
        kind = _KINDS.get(string(info.get(rt.IFLA_INFO_KIND, b"")))
        if flags & _IFF_LOOPBACK:
            kind = LinkKind.LOOPBACK
        if kind is None:
            continue
        master = names.get(_u32(found.get(rt.IFLA_MASTER, b"")), "")
        link = Link(
            names[index],
            kind,
            mtu=_u32(found[rt.IFLA_MTU]),
            mac=_mac(found.get(rt.IFLA_ADDRESS, b"")) if kind is not LinkKind.LOOPBACK else "",
            up=bool(flags & rt.IFF_UP),
            master=master,
            port=_port(info) if master else None,
            vxlan=_vxlan(info) if kind is LinkKind.VXLAN else None,
            macvlan=_macvlan(kind, found, info, outside) if kind in LAN_DRIVERS else None,
        )
        result[link.name] = IndexedLink(link, index)
    return result


@decoding()
def mtu_for_tasks(channel: NetlinkChannel, data_address: str) -> int:
    """The MTU below a node's networks. On a loopback address it is that of the way out, which packets of tasks take."""
    if not is_loopback(data_address):
        return mtu_of(channel, data_address)
    way_out = uplink(channel)
    links = (each for head, each in link_entries(channel) if way_out and head[2] == way_out.number)
    return next((_u32(each[rt.IFLA_MTU]) for each in links), _ETHERNET_MTU)


@decoding()
def mtu_of(channel: NetlinkChannel, address: str) -> int:
    """The MTU of the link that has this IPv4 address; 0 if none has."""
    found = _link_entry(channel, address)
    return _u32(found[1][rt.IFLA_MTU]) if found is not None else 0


@decoding()
def interface_with(channel: NetlinkChannel, address: str) -> Interface | None:
    """The link that has this IPv4 address."""
    found = _link_entry(channel, address)
    return Interface(string(found[1][rt.IFLA_IFNAME]), found[0][2]) if found is not None else None


def uplink(channel: NetlinkChannel) -> Interface | None:
    """The link of the default route: of IPv4's, if there is one."""
    routes = [each for each in _routes(channel) if each.table == rt.RT_TABLE_MAIN and each.cidr in _DEFAULT]
    found = min(routes, key=lambda each: (_DEFAULT.index(each.cidr), each.metric), default=None)
    return Interface(_names(channel).get(found.index, ""), found.index) if found is not None else None


@decoding()
def lan_bridges(channel: NetlinkChannel, data_address: str) -> set[str]:
    """The bridges with a port that is no guest's, such as a network card, or with the default route or this address."""
    entries = link_entries(channel)
    kinds = {
        head[2]: string(attributes(each.get(rt.IFLA_LINKINFO, b"")).get(rt.IFLA_INFO_KIND, b""))
        for head, each in entries
    }
    outer = {
        _u32(each.get(rt.IFLA_MASTER, b"")) for head, each in entries if kinds[head[2]] not in _GUEST_PORTS
    }
    outer |= {each.number for each in (uplink(channel), interface_with(channel, data_address)) if each}
    bridges = {index for index in outer if kinds.get(index) == LinkKind.BRIDGE}
    return {string(each[rt.IFLA_IFNAME]) for head, each in entries if head[2] in bridges}


def _link_entry(channel: NetlinkChannel, address: str) -> tuple[tuple[int, ...], dict[int, bytes]] | None:
    """The link that has this IPv4 address, as in `link_entries`."""
    wanted = socket.inet_aton(address)
    request = NetlinkMessage(rt.RTM_GETADDR, 0, rt.IFADDR.pack(socket.AF_INET, 0, 0, 0, 0))
    holders = {
        rt.IFADDR.unpack_from(body)[4]
        for _, body in channel.dump(request)
        if attributes(body[rt.IFADDR.size :]).get(rt.IFA_LOCAL) == wanted
    }
    try:
        return _as_entry(channel.ask(_link_request(min(holders)))) if holders else None
    except OSError as error:
        if error.errno == errno.ENODEV:  # it has just been removed
            return None
        raise


@decoding()
def addresses(channel: NetlinkChannel, names: Mapping[int, str]) -> frozenset[Address]:
    """The addresses on the links `names` (index to name), except for IPv6 link-local ones."""
    found = set()
    for _, body in channel.dump(NetlinkMessage(rt.RTM_GETADDR, 0, rt.IFADDR.pack(0, 0, 0, 0, 0))):
        family, prefix, _, _, index = rt.IFADDR.unpack_from(body)
        entry = attributes(body[rt.IFADDR.size :])
        # IPv6 has IFA_LOCAL only on point-to-point links.
        own = entry.get(rt.IFA_LOCAL, entry.get(rt.IFA_ADDRESS))
        if family not in _FAMILIES or index not in names or own is None or own[:2] == _LINK_LOCAL:
            continue
        found.add(Address(names[index], f"{socket.inet_ntop(family, own)}/{prefix}"))
    return frozenset(found)


def routes(channel: NetlinkChannel, names: Mapping[int, str]) -> frozenset[Route]:
    """The routes over the links `names` with a gateway, and that of IPv6 loopback, in all routing tables."""
    found = set()
    for each in _routes(channel):
        if (each.gateway or each.cidr == _LOOPBACK) and each.index in names:
            found.add(Route(each.cidr, each.gateway, names[each.index], each.onlink, each.table, each.metric))
    return frozenset(found)


@decoding()
def routing_rules(channel: NetlinkChannel) -> frozenset[RoutingRule]:
    """The routing rules that `rtnetlink.routing_rule` has made, known by their priority."""
    return frozenset(
        rule for priority, rule in ranked_rules(channel) if rule and priority == rt.RULE_PRIORITY
    )


def ranked_rules(channel: NetlinkChannel) -> Iterator[tuple[int, RoutingRule | None]]:
    """All routing rules with their priorities; None for one that is not about marks."""
    for _, body in channel.dump(NetlinkMessage(rt.RTM_GETRULE, 0, rt.RTMSG.pack(0, 0, 0, 0, 0, 0, 0, 0, 0))):
        family, _, _, _, table, _, _, _, flags = rt.RTMSG.unpack_from(body)
        entry = attributes(body[rt.RTMSG.size :])
        if family in _FAMILIES:
            mark, mask = (
                _u32(entry.get(key, b"")) for key in (rt.FRA_FWMARK, rt.FRA_FWMASK)
            )  # left out if 0
            rule = RoutingRule(mark, mask, table, Family(family), bool(flags & rt.FIB_RULE_INVERT))
            yield _u32(entry.get(rt.FRA_PRIORITY, b"")), rule if mask else None


def link_routes(channel: NetlinkChannel) -> list[tuple[str, str]]:
    """The destinations in all routing tables, each with its link. VPNs such as Tailscale have a table of their own."""
    names = _names(channel)
    return sorted(
        {(each.cidr, names.get(each.index, "?")) for each in _routes(channel) if each.table != LOCAL_TABLE}
    )


def links_with_advertised_routes(channel: NetlinkChannel) -> frozenset[str]:
    """The links of IPv6 routes that routers have advertised."""
    names = _names(channel)
    taught = (each.index for each in _routes(channel) if each.protocol == rt.RTPROT_RA)
    return frozenset(names[index] for index in taught if index in names)


@decoding()
def _names(channel: NetlinkChannel) -> dict[int, str]:
    return {head[2]: string(each[rt.IFLA_IFNAME]) for head, each in link_entries(channel)}


def bridge_fdb(channel: NetlinkChannel, names: Mapping[int, str]) -> frozenset[LinkMac]:
    """The static FDB entries of the bridge ports `names`: neither learned ones nor a port's own address."""
    found = set()
    for index, state, flags, entry in _neighbours(channel, socket.AF_BRIDGE):
        ours = state & rt.NUD_NOARP and not state & rt.NUD_PERMANENT
        if index in names and ours and not flags & rt.NTF_SELF and rt.NDA_LLADDR in entry:
            found.add((names[index], _mac(entry[rt.NDA_LLADDR])))
    return frozenset(found)


@decoding()
def vxlan_fdb(channel: NetlinkChannel, names: Mapping[int, str]) -> dict[LinkMac, str]:
    """The FDB entries of the VXLAN devices `names`: by device and MAC address, the VTEP."""
    found = {}
    for index, _, flags, entry in _neighbours(channel, socket.AF_BRIDGE):
        if index in names and flags & rt.NTF_SELF and rt.NDA_DST in entry and rt.NDA_LLADDR in entry:
            found[names[index], _mac(entry[rt.NDA_LLADDR])] = address_text(entry[rt.NDA_DST])
    return found


@decoding()
def neighbours(channel: NetlinkChannel, names: Mapping[int, str]) -> dict[LinkIp, str]:
    """The permanent neighbours on the links `names`."""
    found = {}
    for family in _FAMILIES:
        for index, state, _, entry in _neighbours(channel, family):
            if index in names and state & rt.NUD_PERMANENT and rt.NDA_LLADDR in entry:
                ip = socket.inet_ntop(family, entry[rt.NDA_DST])
                found[names[index], ip] = _mac(entry[rt.NDA_LLADDR])
    return found


@dataclass(frozen=True, slots=True)
class _Route:
    """A route as it was read, with the index of its link."""

    cidr: str
    gateway: str
    index: int
    onlink: bool
    table: int
    protocol: int
    metric: int


@decoding()
def _routes(channel: NetlinkChannel) -> list[_Route]:
    """All unicast routes, and the local ones of IPv6 loopback."""
    request = rt.RTMSG.pack(0, 0, 0, 0, 0, 0, 0, 0, 0)
    found = []
    for _, body in channel.dump(NetlinkMessage(rt.RTM_GETROUTE, 0, request)):
        family, prefix, _, _, table, protocol, _, kind, flags = rt.RTMSG.unpack_from(body)
        if family not in _FAMILIES or kind not in (rt.RTN_UNICAST, rt.RTN_LOCAL):
            continue
        entry = attributes(body[rt.RTMSG.size :])
        anywhere = bytes(4 if family == socket.AF_INET else 16)
        cidr = f"{socket.inet_ntop(family, entry.get(rt.RTA_DST, anywhere))}/{prefix}"
        if kind == rt.RTN_LOCAL and cidr != _LOOPBACK:
            continue
        gateway, metric = entry.get(rt.RTA_GATEWAY), _u32(entry.get(rt.RTA_PRIORITY, b""))
        found.append(
            _Route(
                cidr,
                socket.inet_ntop(family, gateway) if gateway else "",
                _u32(entry.get(rt.RTA_OIF, b"")),
                bool(flags & rt.RTNH_F_ONLINK),
                table,
                protocol,
                0 if metric == rt.IP6_RT_PRIO_USER and family == socket.AF_INET6 else metric,
            )
        )
    return found


@decoding()
def _neighbours(channel: NetlinkChannel, family: int) -> list[tuple[int, int, int, dict[int, bytes]]]:
    """Link index, state, flags and attributes of each neighbour or FDB entry."""
    found = []
    try:
        entries = channel.dump(NetlinkMessage(rt.RTM_GETNEIGH, 0, rt.NDMSG.pack(family, 0, 0, 0, 0)))
    except OSError as error:
        if error.errno == errno.EOPNOTSUPP:  # no bridge was ever made here
            return []
        raise
    for _, body in entries:
        _, index, state, flags, _ = rt.NDMSG.unpack_from(body)
        found.append((index, state, flags, attributes(body[rt.NDMSG.size :])))
    return found


def _vxlan(info: Mapping[int, bytes]) -> Vxlan:
    data = attributes(info.get(rt.IFLA_INFO_DATA, b""))
    local = data.get(rt.IFLA_VXLAN_LOCAL6) or data.get(rt.IFLA_VXLAN_LOCAL, bytes(4))
    port = int.from_bytes(data.get(rt.IFLA_VXLAN_PORT, b""), "big")
    return Vxlan(_u32(data.get(rt.IFLA_VXLAN_ID, b"")), address_text(local), port)


def _macvlan(
    kind: LinkKind, found: Mapping[int, bytes], info: Mapping[int, bytes], outside: Mapping[int, str]
) -> Macvlan:
    data = attributes(info.get(rt.IFLA_INFO_DATA, b""))
    parent = outside.get(_u32(found.get(rt.IFLA_LINK, b"")), "")
    if kind is LinkKind.IPVLAN:
        mode, flags = (
            int.from_bytes(data.get(each, b""), sys.byteorder)
            for each in (rt.IFLA_IPVLAN_MODE, rt.IFLA_IPVLAN_FLAGS)
        )
        return Macvlan(parent, _IPVLAN_FLAGS.get(flags, "other") if mode == rt.IPVLAN_MODE_L2 else "other")
    return Macvlan(parent, _MODES.get(_u32(data.get(rt.IFLA_MACVLAN_MODE, b"")), "other"))


def _port(info: Mapping[int, bytes]) -> BridgePort:
    data = attributes(info.get(rt.IFLA_INFO_SLAVE_DATA, b""))
    return BridgePort(
        learning=_flag(data, rt.IFLA_BRPORT_LEARNING),
        flood=_flag(data, rt.IFLA_BRPORT_UNICAST_FLOOD),
        multicast_flood=_flag(data, rt.IFLA_BRPORT_MCAST_FLOOD),
        isolated=_flag(data, rt.IFLA_BRPORT_ISOLATED),
    )


def _flag(data: Mapping[int, bytes], kind: int) -> bool:
    return data.get(kind, b"\0")[0] != 0


def _u32(data: bytes) -> int:
    return int.from_bytes(data, sys.byteorder)


def _mac(data: bytes) -> str:
    return ":".join(f"{byte:02x}" for byte in data)
