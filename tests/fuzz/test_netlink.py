"""Answers of the kernel by netlink, without a socket. They are refused by `OSError`, as failed requests are.

The first byte chooses the reader. Then come the answers to its requests, with `NEXT` between them.
"""

import socket
import struct
from collections.abc import Callable, Iterator
from typing import Any

from agent.network.firewall import Family
from agent.network.io import conntrack, dump, inbound_connections
from agent.network.io import rtnetlink as rt
from agent.network.io.netlink import (
    NLMSG_ERROR,
    NetlinkChannel,
    NetlinkMessage,
    attribute,
    nested,
    text,
    u8,
    u32,
    u32_big,
)
from agent.network.io.nftables import counters, readback, userdata
from agent.network.io.nftables.host_chains import HostChains
from agent.network.io.nftables.messages import message
from agent.network.names import UNDERLAY_TABLE
from agent.network.packet_filter import Interface, forwarded_packets, vxlan_packets
from agent.network.state import Address, Link, LinkKind, Macvlan, Route, RoutingRule, Vxlan
from tests.fakes.fake_netlink import FakeNetlinkChannel, answer
from tests.fuzz.campaign import fuzz
from tests.fuzz.target import Target

NEXT = b"NEXT"
NAMES, MAC, IP = {0: "eth0", 2: "eth1"}, "02:00:00:00:00:01", "10.0.0.1"
PACKETS = (*forwarded_packets({}, Interface("eth0", 2), Family.IPV4)[:2], *vxlan_packets(None, 4789).values())


def host_firewall(channel: NetlinkChannel) -> object:
    return [chain.drops(packet) for chain in HostChains(channel).base_chains() for packet in PACKETS]


def nft(*attributes: bytes) -> NetlinkMessage:
    return message(0, b"".join(attributes))


def expression(name: str, *attributes: bytes) -> bytes:
    return nested(1, text(1, name), nested(2, *attributes))


def verdict(code: int, chain: str = "") -> bytes:
    return nested(2, nested(2, u32_big(1, code), text(2, chain)))


def rule(chain: str, *expressions: bytes, table: str = "t") -> NetlinkMessage:
    return nft(
        text(1, table), text(2, chain), nested(4, *expressions), attribute(7, userdata.of_rule("d", 1, 1))
    )


def value(kind: int, data: bytes) -> bytes:
    return nested(kind, attribute(1, data))


def flow() -> NetlinkMessage:
    ends = nested(1, attribute(1, bytes(4)), attribute(2, bytes(4)))
    return nft(nested(1, ends), nested(2, ends), nested(4, nested(1, u8(1, 7))), u32(12, 1))


LINKS = [
    rt.bridge(Link("br0", LinkKind.BRIDGE, 1500, MAC)),
    rt.vxlan(Link("vx0", LinkKind.VXLAN, 1450, vxlan=Vxlan(7, IP, 4789)), None),
    rt.macvlan(Link("mv0", LinkKind.MACVLAN, 1500, macvlan=Macvlan("eth0", "bridge")), 2, 0),
    rt.macvlan(Link("iv0", LinkKind.IPVLAN, 1500, macvlan=Macvlan("eth0", "bridge")), 2, 0),
    rt.veth(Link("ve0", LinkKind.VETH, 1500), Link("ve1", LinkKind.VETH, 1500), 0, 2),
]
ADDRESSES = [rt.address(Address("eth0", each), 0) for each in (f"{IP}/24", "fd00::1/64")]
ROUTES = [rt.route(Route(*each, "eth0"), 0) for each in (("0.0.0.0/0", IP), ("fd00::/64", "fd00::1"))]
NEIGHBOURS = [rt.neighbour(2, IP, MAC), rt.vxlan_fdb_entry(2, MAC, IP), rt.bridge_fdb_entry(2, MAC)]
CHAINS = [
    nft(text(1, "t"), text(3, "c"), nested(4, u32_big(1, 2)), u32_big(5, 0)),
    nft(text(1, "t"), text(3, "d")),
]
SET = nft(text(1, "t"), text(2, "s"), u32_big(3, 4), u32_big(5, 4))
ELEMENTS = nft(nested(3, nested(1, value(1, bytes(4)), verdict(-3, "d")), nested(1, value(1, b"\xff" * 4))))
STATE = expression("ct", u32_big(1, 1), u32_big(2, 0))
RULES = [
    rule(
        "c",
        STATE,
        expression(
            "bitwise", u32_big(1, 1), u32_big(2, 1), u32_big(3, 4), value(4, b"\2\0\0\0"), value(5, bytes(4))
        ),
        expression("cmp", u32_big(1, 1), u32_big(2, 1), value(3, bytes(4))),
        expression("immediate", u32_big(1, 0), verdict(1)),
    ),
    rule(
        "c", expression("match", text(1, "udp"), u32_big(2, 0), attribute(3, bytes(12))), expression("reject")
    ),
    rule("c", expression("match", text(1, "conntrack"), u32_big(2, 3), attribute(3, b"\1" * 164))),
    rule("c", STATE, expression("lookup", text(1, "s"), u32_big(2, 1), u32_big(3, 0))),
]
JUMP = rule("d", expression("limit"), expression("immediate", u32_big(1, 0), verdict(-3, "e")))
COUNTED = rule(
    counters.UNKNOWN_SENDER_CHAIN, expression("counter", attribute(2, b"\1" * 8)), table=UNDERLAY_TABLE
)
FAILURE = NetlinkMessage(NLMSG_ERROR, 0x300, struct.pack("=i16x", -22) + text(1, "no"))
REQUEST = rt.bring_up("eth0")

READERS: tuple[tuple[Callable[[Any], object], list[list[NetlinkMessage]]], ...] = (  # with good answers
    (lambda channel: dump.links(channel, NAMES), [LINKS]),
    (dump.interfaces, [LINKS]),
    (lambda channel: dump.mtu_for_tasks(channel, "127.0.0.1"), [ROUTES, LINKS, LINKS]),
    (lambda channel: dump.mtu_of(channel, IP), [ADDRESSES, LINKS]),
    (lambda channel: dump.interface_with(channel, IP), [ADDRESSES, LINKS]),
    (lambda channel: dump.addresses(channel, NAMES), [ADDRESSES]),
    (lambda channel: dump.routes(channel, NAMES), [ROUTES]),
    (dump.link_routes, [LINKS, ROUTES]),
    (dump.links_with_advertised_routes, [LINKS, ROUTES]),
    (dump.routing_rules, [[rt.routing_rule(RoutingRule(1, 1, 7, Family.IPV4, False))]]),
    (lambda channel: dump.neighbours(channel, NAMES), [NEIGHBOURS]),
    (lambda channel: (dump.vxlan_fdb(channel, NAMES), dump.bridge_fdb(channel, NAMES)), [NEIGHBOURS] * 2),
    (
        lambda channel: (conntrack.count(channel), conntrack.open_flows(conntrack.entries(channel))),
        [[nft(u32_big(1, 1))], [flow()]],
    ),
    (
        lambda channel: inbound_connections._sockets(channel, (1,)),
        [[NetlinkMessage(20, 0, bytes([socket.AF_INET]) + bytes(71))]] * 2,
    ),
    (
        lambda channel: readback.read_tables(channel, ("t",)),
        [[nft(text(1, "t"))], CHAINS, RULES, [SET], [ELEMENTS]],
    ),
    (readback.generation, [[nft(u32_big(1, 9))]]),
    (counters.read_dropped_vxlan, [[COUNTED], [], [ELEMENTS]]),
    (host_firewall, [CHAINS, RULES, [SET], [ELEMENTS], [JUMP]]),
    (lambda channel: [str(each) for each in channel.batch([REQUEST])], [[FAILURE]]),
    (lambda channel: channel.transaction(REQUEST, [REQUEST], REQUEST), [[FAILURE]]),
)


def parse(data: bytes) -> None:
    READERS[data[0] % len(READERS) if data else 0][0](FakeNetlinkChannel(data[1:].split(NEXT)))


def seeds() -> Iterator[bytes]:
    for number, (_, answers) in enumerate(READERS):
        yield bytes([number]) + NEXT.join(answer(*each) for each in answers)


TARGET = Target(
    parse, (OSError,), seeds, (NEXT, answer(FAILURE), b"SEQ!", b"meta\0", b"payload\0", b"target\0")
)


def test_netlink_answers() -> None:
    fuzz("netlink")
