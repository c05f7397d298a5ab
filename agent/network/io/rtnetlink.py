"""Encodes links, addresses, routes, FDB entries and neighbours as rtnetlink messages.

The code relies on this behaviour of the kernel:

* One RTM_NEWLINK can set bridge, state, MTU, MAC address and the other end's namespace.
* The message that creates a veth pair must not bring the other end up (ENOTCONN).
* A VXLAN device that is created in one namespace with IFLA_NET_NS_FD of another keeps its UDP socket in the first.
"""

import socket
import struct
from ipaddress import IPv4Network, ip_address, ip_interface, ip_network

from covey.model.networks.network_options import IPVLAN_FLAGS, MODES

from ..firewall import family_of
from ..state import MAIN_TABLE, Address, BridgePort, Link, LinkKind, Route, RoutingRule
from .netlink import (
    NLM_F_ACK,
    NLM_F_APPEND,
    NLM_F_CREATE,
    NLM_F_EXCL,
    NLM_F_REPLACE,
    NLM_F_REQUEST,
    NetlinkMessage,
    attribute,
    nested,
    packed_address,
    text,
    u8,
    u16,
    u16_big,
    u32,
)

RTM_NEWLINK = 16
RTM_DELLINK = 17
RTM_GETLINK = 18
RTM_NEWADDR = 20
RTM_DELADDR = 21
RTM_GETADDR = 22
RTM_NEWROUTE = 24
RTM_DELROUTE = 25
RTM_GETROUTE = 26
RTM_NEWNEIGH = 28
RTM_DELNEIGH = 29
RTM_GETNEIGH = 30
RTM_NEWRULE = 32
RTM_DELRULE = 33
RTM_GETRULE = 34

IFF_UP = 1
IFLA_ADDRESS = 1
IFLA_IFNAME = 3
IFLA_MTU = 4
IFLA_LINK = 5
IFLA_MASTER = 10
IFLA_LINKINFO = 18
IFLA_NET_NS_FD = 28
IFLA_INFO_KIND = 1
IFLA_INFO_DATA = 2
IFLA_INFO_SLAVE_KIND = 4
IFLA_INFO_SLAVE_DATA = 5

IFLA_BR_MCAST_SNOOPING = 23
IFLA_MACVLAN_MODE = 1
IFLA_IPVLAN_MODE = 1
IFLA_IPVLAN_FLAGS = 2
IPVLAN_MODE_L2 = 0
IFLA_VXLAN_ID = 1
IFLA_VXLAN_LOCAL = 4
IFLA_VXLAN_LOCAL6 = 17
IFLA_VXLAN_LEARNING = 7
IFLA_VXLAN_LIMIT = 9
IFLA_VXLAN_PROXY = 11
IFLA_VXLAN_PORT = 15
VETH_INFO_PEER = 1
IFLA_BRPORT_LEARNING = 8
IFLA_BRPORT_UNICAST_FLOOD = 9
IFLA_BRPORT_MCAST_FLOOD = 27
IFLA_BRPORT_ISOLATED = 33

IFA_ADDRESS = 1
IFA_LOCAL = 2
IFA_BROADCAST = 4
IFA_F_NODAD = 2
RTA_DST = 1
RTA_OIF = 4
RTA_GATEWAY = 5
RTA_PRIORITY = 6
RT_TABLE_MAIN = MAIN_TABLE
IP6_RT_PRIO_USER = 1_024  # the kernel's metric of IPv6 routes for which none was given
RTPROT_STATIC = 4
RTPROT_UNSPEC = 0
RTPROT_RA = 9
RTN_UNICAST = 1
RTN_LOCAL = 2
RTNH_F_ONLINK = 4
FR_ACT_TO_TBL = 1
FIB_RULE_INVERT = 2
FRA_PRIORITY = 6
FRA_FWMARK = 10
FRA_FWMASK = 16
RULE_PRIORITY = 100
NDA_DST = 1
NDA_LLADDR = 2
NUD_NOARP = 0x40
NUD_PERMANENT = 0x80
NTF_SELF = 2
NTF_MASTER = 4

IFINFO = struct.Struct("=BxHiII")
IFADDR = struct.Struct("=BBBBi")
RTMSG = struct.Struct("=BBBBBBBBI")
NDMSG = struct.Struct("=BxxxiHBB")

_DO = NLM_F_REQUEST | NLM_F_ACK
_MAKE = _DO | NLM_F_CREATE | NLM_F_EXCL
_APPEND = _DO | NLM_F_CREATE | NLM_F_APPEND
_PUT = _DO | NLM_F_CREATE | NLM_F_REPLACE


def mac_bytes(mac: str) -> bytes:
    """The six bytes of a MAC address."""
    return bytes.fromhex(mac.replace(":", ""))


def bridge(link: Link) -> NetlinkMessage:
    """Create a bridge, without multicast snooping: nothing here needs it."""
    kind = (text(IFLA_INFO_KIND, "bridge"), nested(IFLA_INFO_DATA, u8(IFLA_BR_MCAST_SNOOPING, 0)))
    return _new_link(link, nested(IFLA_LINKINFO, *kind))


def vxlan(link: Link, namespace_fd: int | None, *, learned_max: int = 0) -> NetlinkMessage:
    """Create a VXLAN device in the namespace `namespace_fd`, with its UDP socket in the channel's own.

    The socket has the family of the device's local address, and receives only that. The device does not learn, has no
    default destination, and answers ARP from its neighbour entries. With `learned_max` it learns that many FDB entries
    instead, and passes ARP on.
    """
    assert link.vxlan is not None
    data = nested(
        IFLA_INFO_DATA,
        u32(IFLA_VXLAN_ID, link.vxlan.vni),
        attribute(
            IFLA_VXLAN_LOCAL6 if ":" in link.vxlan.local else IFLA_VXLAN_LOCAL,
            packed_address(link.vxlan.local),
        ),
        u8(IFLA_VXLAN_LEARNING, bool(learned_max)),
        u32(IFLA_VXLAN_LIMIT, learned_max),
        u8(IFLA_VXLAN_PROXY, not learned_max),
        u16_big(IFLA_VXLAN_PORT, link.vxlan.port),
    )
    where = u32(IFLA_NET_NS_FD, namespace_fd) if namespace_fd is not None else b""
    return _new_link(link, nested(IFLA_LINKINFO, text(IFLA_INFO_KIND, "vxlan"), data) + where, up=False)


def macvlan(link: Link, parent: int, namespace_fd: int) -> NetlinkMessage:
    """Create a macvlan or ipvlan device over the channel's own interface `parent`, in the namespace `namespace_fd`."""
    assert link.macvlan is not None
    if link.kind is LinkKind.IPVLAN:
        flags = IPVLAN_FLAGS[link.macvlan.mode]
        data = nested(IFLA_INFO_DATA, u16(IFLA_IPVLAN_MODE, IPVLAN_MODE_L2), u16(IFLA_IPVLAN_FLAGS, flags))
    else:
        data = nested(IFLA_INFO_DATA, u32(IFLA_MACVLAN_MODE, MODES[link.macvlan.mode]))
    where = u32(IFLA_LINK, parent) + u32(IFLA_NET_NS_FD, namespace_fd)
    return _new_link(link, nested(IFLA_LINKINFO, text(IFLA_INFO_KIND, link.kind), data) + where, up=False)


def veth(link: Link, other: Link, other_fd: int, master: int, *, index: int = 0) -> NetlinkMessage:
    """Create a veth pair: `link` here, up and in the bridge `master`, and `other`, down, in the namespace `other_fd`."""
    peer = IFINFO.pack(0, 0, 0, 0, 0) + _described(other) + u32(IFLA_NET_NS_FD, other_fd)
    data = nested(IFLA_INFO_DATA, attribute(VETH_INFO_PEER, peer))
    info = nested(IFLA_LINKINFO, text(IFLA_INFO_KIND, "veth"), data)
    return _new_link(link, info + u32(IFLA_MASTER, master), index=index)


def set_link(link: Link, index: int, master: int | None) -> NetlinkMessage:
    """Set a link's state, and its MTU, MAC address and bridge where given."""
    up = IFF_UP if link.up else 0
    body = IFINFO.pack(0, 0, index, up, IFF_UP) + _described(link, named=False)
    if master is not None:
        body += u32(IFLA_MASTER, master)
    return NetlinkMessage(RTM_NEWLINK, _DO, body)


def rename(index: int, name: str) -> NetlinkMessage:
    """Give a link that is down another name."""
    return NetlinkMessage(RTM_NEWLINK, _DO, IFINFO.pack(0, 0, index, 0, 0) + text(IFLA_IFNAME, name))


def set_port(index: int, port: BridgePort) -> NetlinkMessage:
    """Set the options of a bridge's port."""
    data = nested(
        IFLA_INFO_SLAVE_DATA,
        u8(IFLA_BRPORT_LEARNING, port.learning),
        u8(IFLA_BRPORT_UNICAST_FLOOD, port.flood),
        u8(IFLA_BRPORT_MCAST_FLOOD, port.multicast_flood),
        u8(IFLA_BRPORT_ISOLATED, port.isolated),
    )
    info = nested(IFLA_LINKINFO, text(IFLA_INFO_SLAVE_KIND, "bridge"), data)
    return NetlinkMessage(RTM_NEWLINK, _DO, IFINFO.pack(0, 0, index, 0, 0) + info)


def bring_up(name: str) -> NetlinkMessage:
    """Bring a link up by its name."""
    return NetlinkMessage(RTM_NEWLINK, _DO, IFINFO.pack(0, 0, 0, IFF_UP, IFF_UP) + text(IFLA_IFNAME, name))


def remove_link(name: str) -> NetlinkMessage:
    """Remove a link by its name."""
    return NetlinkMessage(RTM_DELLINK, _DO, IFINFO.pack(0, 0, 0, 0, 0) + text(IFLA_IFNAME, name))


def address(given: Address, index: int, *, remove: bool = False) -> NetlinkMessage:
    """Add an address to a link, or remove it."""
    interface = ip_interface(given.cidr)
    own, net = interface.ip.packed, interface.network
    # addresses are unique: duplicate address detection would only delay the first packets
    flags = IFA_F_NODAD if net.version == 6 else 0
    body = IFADDR.pack(family_of(given.cidr), net.prefixlen, flags, 0, index)
    body += attribute(IFA_LOCAL, own) + attribute(IFA_ADDRESS, own)
    if isinstance(net, IPv4Network) and net.prefixlen < 31 and not remove:
        body += attribute(IFA_BROADCAST, net.broadcast_address.packed)
    return NetlinkMessage(RTM_DELADDR, _DO, body) if remove else NetlinkMessage(RTM_NEWADDR, _PUT, body)


def route(given: Route, index: int, *, remove: bool = False) -> NetlinkMessage:
    """Add or replace a route over a gateway, or a local one if it has none; or remove it."""
    net = ip_network(given.cidr)
    flags = RTNH_F_ONLINK if given.onlink else 0
    kind = RTN_UNICAST if given.via else RTN_LOCAL
    made_by = RTPROT_UNSPEC if remove else RTPROT_STATIC  # whatever program has made it
    body = RTMSG.pack(family_of(given.cidr), net.prefixlen, 0, 0, given.table, made_by, 0, kind, flags)
    if net.prefixlen:
        body += attribute(RTA_DST, net.network_address.packed)
    if given.via:
        body += attribute(RTA_GATEWAY, ip_address(given.via).packed)
    body += u32(RTA_OIF, index)
    if given.metric:
        body += u32(RTA_PRIORITY, given.metric)
    # there is one local route for each link; with NLM_F_REPLACE the kernel would replace that of another link
    make = _PUT if given.via else _APPEND
    return NetlinkMessage(RTM_DELROUTE, _DO, body) if remove else NetlinkMessage(RTM_NEWROUTE, make, body)


def routing_rule(
    given: RoutingRule, *, remove: bool = False, priority: int = RULE_PRIORITY
) -> NetlinkMessage:
    """Add a rule that sends marked packets to another routing table, before the main one is used; or remove it."""
    family, flags = int(given.family), FIB_RULE_INVERT if given.negated else 0
    body = RTMSG.pack(family, 0, 0, 0, given.table, 0, 0, FR_ACT_TO_TBL, flags)
    body += u32(FRA_PRIORITY, priority)
    body += u32(FRA_FWMARK, given.mark) + u32(FRA_FWMASK, given.mask)
    return NetlinkMessage(RTM_DELRULE, _DO, body) if remove else NetlinkMessage(RTM_NEWRULE, _MAKE, body)


def bridge_fdb_entry(index: int, mac: str, *, remove: bool = False) -> NetlinkMessage:
    """Add a static FDB entry to a bridge: a MAC address is behind the port `index`. Or remove it."""
    body = NDMSG.pack(socket.AF_BRIDGE, index, NUD_NOARP, NTF_MASTER, 0)
    body += attribute(NDA_LLADDR, mac_bytes(mac))
    return NetlinkMessage(RTM_DELNEIGH, _DO, body) if remove else NetlinkMessage(RTM_NEWNEIGH, _PUT, body)


def vxlan_fdb_entry(index: int, mac: str, vtep: str) -> NetlinkMessage:
    """Set an FDB entry of a VXLAN device: a MAC address is behind this VTEP."""
    body = NDMSG.pack(socket.AF_BRIDGE, index, NUD_PERMANENT | NUD_NOARP, NTF_SELF, 0)
    body += attribute(NDA_DST, packed_address(vtep)) + attribute(NDA_LLADDR, mac_bytes(mac))
    return NetlinkMessage(RTM_NEWNEIGH, _PUT, body)


def remove_vxlan_fdb_entry(index: int, mac: str) -> NetlinkMessage:
    """Remove an FDB entry of a VXLAN device."""
    body = NDMSG.pack(socket.AF_BRIDGE, index, NUD_PERMANENT, NTF_SELF, 0)
    return NetlinkMessage(RTM_DELNEIGH, _DO, body + attribute(NDA_LLADDR, mac_bytes(mac)))


def neighbour(index: int, ip: str, mac: str) -> NetlinkMessage:
    """Set a permanent neighbour. A VXLAN device answers ARP and neighbour solicitations from these."""
    body = NDMSG.pack(family_of(ip), index, NUD_PERMANENT, 0, 0)
    body += attribute(NDA_DST, packed_address(ip)) + attribute(NDA_LLADDR, mac_bytes(mac))
    return NetlinkMessage(RTM_NEWNEIGH, _PUT, body)


def remove_neighbour(index: int, ip: str) -> NetlinkMessage:
    """Remove a neighbour."""
    body = NDMSG.pack(family_of(ip), index, NUD_PERMANENT, 0, 0)
    return NetlinkMessage(RTM_DELNEIGH, _DO, body + attribute(NDA_DST, packed_address(ip)))


def _new_link(link: Link, rest: bytes, *, up: bool = True, index: int = 0) -> NetlinkMessage:
    flag = IFF_UP if up and link.up else 0
    return NetlinkMessage(RTM_NEWLINK, _MAKE, IFINFO.pack(0, 0, index, flag, flag) + _described(link) + rest)


def _described(link: Link, *, named: bool = True) -> bytes:
    described = text(IFLA_IFNAME, link.name) if named else b""
    if link.mtu and link.kind is not LinkKind.LOOPBACK:
        described += u32(IFLA_MTU, link.mtu)
    if link.mac:
        described += attribute(IFLA_ADDRESS, mac_bytes(link.mac))
    return described
