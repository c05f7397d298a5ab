"""Sends a task's replies back through the node by which the request came, so that the task can see the client's address.
Pure.

With the routing mesh, a request arrives at one node, which sends it to a task on another. If the task answered the client
over its own default route, the client would get the answer from a wrong address. So firewall and routing rules in the
task's namespace send it back. They need no list of nodes: the node that sent a frame is known by the end of its MAC
address, its number.

1. The first packet that arrives by the ingress interface marks its connection with that number.
2. What the task sends on this connection gets the same mark, and is routed again.
3. A routing rule sends marked packets out of the ingress interface, to a gateway that does not exist.
4. On the way out the mark replaces the end of the frame's destination address, so the frame goes to that node.

Steps 1 to 3 exist once for each family. Step 4 is shared, since it works on frames. The routing rules match marks in the
ingress network's IPv4 subnet. Without one they match all marks, since the numbers then need not have a common prefix.

A UDP program that listens on all addresses answers from the address of its default route, not from the one that was
asked. So if the task has one, UDP requests from outside the ingress network are sent to that address.
"""

import sys
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network

from covey.model.specs import PortConfig

from .. import names
from ..firewall import (
    DSTNAT,
    MANGLE,
    Balance,
    BaseChain,
    Chain,
    CtMarkUnset,
    DestPort,
    DnatTarget,
    Family,
    Hook,
    Iifname,
    IsUdp,
    NftTable,
    RestoreMark,
    SetCtMarkFromSourceMac,
    SetDestMacFromMark,
    SourceAddress,
)
from ..state import LinkIp, Route, RoutingRule
from .addressing import IpNetwork
from .gateway import Gateway

# nobody has this address: its MAC address is set by us, and only the first two bytes of that are used
RETURN_GATEWAY = {Family.IPV4: "169.254.0.1", Family.IPV6: "fe80::1"}
DEFAULT_ROUTE = {Family.IPV4: "0.0.0.0/0", Family.IPV6: "::/0"}
RETURN_GATEWAY_MAC = "02:42:00:00:00:00"
RETURN_ROUTING_TABLE = 100
HOST_RETURN_ROUTING_TABLE = 101
_ALL = 0xFFFF_FFFF
_ANSWERING = Chain("answering", ((RestoreMark(),),), BaseChain("route", Hook.OUTPUT, MANGLE))


@dataclass(frozen=True, slots=True)
class ReturnPath:
    """What the return path adds to a task's namespace."""

    routes: tuple[Route, ...] = ()
    routing_rules: frozenset[RoutingRule] = frozenset()
    neighbours: Mapping[LinkIp, str] = field(default_factory=dict[LinkIp, str])
    tables: tuple[NftTable, ...] = ()


def return_path(
    link: str, subnets: Mapping[Family, IpNetwork], own_addresses: Mapping[Family, str]
) -> ReturnPath:
    """The return path over the ingress interface `link`, in each family in which the ingress network has one of
    `subnets`.

    `own_addresses` are the task's addresses on the interface with its default route, if it has one.
    """
    routes, routing_rules, neighbours, tables = [], [], {}, []
    for family, subnet in subnets.items():
        gateway, default = RETURN_GATEWAY[family], DEFAULT_ROUTE[family]
        routes.append(Route(default, gateway, link, onlink=True, table=RETURN_ROUTING_TABLE))
        # Without any route to the client, the task could not even begin an answer.
        if family not in own_addresses:
            routes.append(Route(default, gateway, link, onlink=True))
        routing_rules.append(_routing_rule(subnets.get(Family.IPV4, subnet), family))
        neighbours[link, gateway] = RETURN_GATEWAY_MAC
        tables.append(_mark_table(family, link, str(subnet), own_addresses.get(family, "")))
    return ReturnPath(tuple(routes), frozenset(routing_rules), neighbours, (*tables, _egress_table(link)))


def with_host_ports(
    path: ReturnPath, link: str, gateway: Gateway, families: Iterable[Family], ports: Iterable[PortConfig]
) -> ReturnPath:
    """Add the way back for ports in host mode, over the gateway's `link`. The default route may lead into a tunnel."""
    mark = int.from_bytes(IPv4Address(gateway.address).packed, sys.byteorder)
    targets = sorted({(port.protocol.name.lower(), port.target_port) for port in ports})
    rules = tuple(
        (Iifname(link), DestPort(*each), CtMarkUnset(), SetCtMarkFromSourceMac()) for each in targets
    )
    chains = (Chain("arriving", rules, BaseChain("filter", Hook.PREROUTING, MANGLE)), _ANSWERING)
    for family in families:
        route = Route(
            DEFAULT_ROUTE[family], gateway.address_in(family), link, table=HOST_RETURN_ROUTING_TABLE
        )
        path = ReturnPath(
            (*path.routes, route),
            path.routing_rules | {RoutingRule(mark, _ALL, HOST_RETURN_ROUTING_TABLE, family)},
            path.neighbours,
            (
                *path.tables,
                NftTable(names.table_name(names.HOST_RETURN_TABLE, family), chains, family=family),
            ),
        )
    return path


def _routing_rule(subnet: IpNetwork, family: Family) -> RoutingRule:
    if not isinstance(subnet, IPv4Network):
        return RoutingRule(0, _ALL, RETURN_ROUTING_TABLE, Family.IPV6, negated=True)
    mark, mask = (
        int.from_bytes(each.packed, sys.byteorder) for each in (subnet.network_address, subnet.netmask)
    )
    return RoutingRule(mark, mask, RETURN_ROUTING_TABLE, family)


def _mark_table(family: Family, link: str, subnet: str, own_address: str) -> NftTable:
    chains = [
        Chain(
            "arriving",
            ((Iifname(link), CtMarkUnset(), SetCtMarkFromSourceMac()),),
            BaseChain("filter", Hook.PREROUTING, MANGLE),
        ),
        _ANSWERING,
    ]
    if own_address:
        chains.append(
            Chain(
                "asked",
                (
                    (
                        Iifname(link),
                        SourceAddress(subnet, negated=True),
                        IsUdp(),
                        Balance((DnatTarget(own_address),)),
                    ),
                ),
                BaseChain("nat", Hook.PREROUTING, DSTNAT),
            )
        )
    return NftTable(names.table_name(names.RETURN_TABLE, family), tuple(chains), family=family)


def _egress_table(link: str) -> NftTable:
    base = BaseChain("filter", Hook.EGRESS, 0, link)
    return NftTable(
        names.EGRESS_TABLE, (Chain("sending", ((SetDestMacFromMark(),),), base),), family=Family.LINK
    )
