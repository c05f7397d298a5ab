"""The firewall table that keeps a node from routing between its other links. Pure.

Tasks need the kernel's forwarding, which has one switch for all links. So unless the host is meant to be a router, only
the traffic of its guests passes: Covey's tasks, and the containers and virtual machines of other programs, which are
behind bridges. An `accept` here overrides no other firewall.

The table is there whenever forwarding is on, whoever turned it on, and so also after the node has left. The switch does
not tell who needs it: Docker and libvirt may have come to rely on it, and Docker filters only if it found it off.

Connections whose destination the host translates pass too, as do those to libvirt's bridges (`virbr*`). A bridge
with a network card, the default route or the node's data address counts as a link like any other.
"""

from collections.abc import Mapping

from .. import names
from ..firewall import (
    FAMILIES,
    FILTER,
    Accept,
    BaseChain,
    Chain,
    Drop,
    Family,
    Hook,
    Iifkind,
    Iifname,
    IsDnatted,
    IsReply,
    NftRule,
    NftTable,
    Oifname,
    OifnamePrefix,
)
from ..state import FORWARDING, LinkKind
from .host import ALL_LINKS, HostRouting

_LIBVIRT_BRIDGES = "virbr"  # its networks may be routed, and its own rules say which


def forwarding_families(routing: HostRouting, sysctls: Mapping[str, str]) -> frozenset[Family]:
    """The families in which the host forwards, once these settings are written."""
    return routing.forwarding | {family for family in FAMILIES if FORWARDING[family] in sysctls}


def transit_tables(routing: HostRouting, sysctls: Mapping[str, str]) -> list[NftTable]:
    """The tables of a node's namespace that has these settings."""
    families = sorted(forwarding_families(routing, sysctls))
    return [_table(routing, each) for each in families if (each, ALL_LINKS) not in routing.asked]


def _table(routing: HostRouting, family: Family) -> NftTable:
    rules: tuple[NftRule, ...] = (
        (IsReply(), Accept()),
        (IsDnatted(), Accept()),  # somebody has published it
        (OifnamePrefix(_LIBVIRT_BRIDGES), Accept()),
        *((Iifname(link), Accept()) for of, link in sorted(routing.asked) if of is family),
        # With br_netfilter, this chain also sees the frames that stay on a bridge.
        *((Iifname(each), Oifname(each, negated=True), Drop()) for each in routing.lan_bridges),
        (Iifkind(LinkKind.BRIDGE.value), Accept()),
        (Drop(),),
    )
    chain = Chain("forward", rules, BaseChain("filter", Hook.FORWARD, FILTER))
    return NftTable(names.table_name(names.TRANSIT_TABLE, family), (chain,), family=family)
