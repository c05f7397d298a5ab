"""Reads the network state of a namespace with pyroute2, independently of Covey's own netlink code.

Do not call it from within `netns.call_inside`: that has a single thread, and would deadlock.
"""

import asyncio
import socket
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from pyroute2 import AsyncIPRoute
from pyroute2.netlink.exceptions import NetlinkDumpInterrupted

from agent.network.firewall import Family
from agent.network.state import (
    LOCAL_TABLE,
    MAIN_TABLE,
    Address,
    BridgePort,
    Link,
    LinkKind,
    Netns,
    Route,
    RoutingRule,
    Vxlan,
)
from covey.io import netns
from tests.support.waiting import wait_until

_TRIES = 100
_UP, _ONLINK, _INVERTED = 1, 4, 2  # flags of a link, a route and a rule
_TENTATIVE = 0x40
_GLOBAL, _LINK = 0, 253  # scopes of addresses
_NOARP, _PERMANENT, _SELF = 0x40, 0x80, 0x02  # states and a flag of neighbours
_UNICAST, _LOCAL = 1, 2  # types of routes
_IPV6_METRIC = 1024  # of routes for which none was given
_FAMILIES = (socket.AF_INET, socket.AF_INET6)


def seen(path: Path, kind: str, **only: Any) -> list[Any]:
    """Dump all objects of a kind (link, addr, route, rule, neigh, fdb) in pyroute2's format."""

    async def ask() -> list[Any]:
        async with AsyncIPRoute() as kernel:
            return [each async for each in await getattr(kernel, kind)("dump", **only)]

    for _ in range(_TRIES):
        with suppress(NetlinkDumpInterrupted):  # the dump was interrupted by a change, and may have gaps
            return netns.call_inside(path, lambda: asyncio.run(ask()))
    raise AssertionError(f"{path}: its {kind}s change all the time")


def links(path: Path) -> dict[str, Any]:
    """The links by name."""
    return {each.get("ifname"): each for each in seen(path, "link")}


def addresses(path: Path, family: int = socket.AF_UNSPEC) -> dict[str, str]:
    """Map each global address, with its prefix length, to its link."""
    found, names = _with_names(path, "addr", family=family)
    return {
        f"{each.get('address')}/{each['prefixlen']}": names[each["index"]]
        for each in found
        if each["scope"] == _GLOBAL
    }


def link_local(path: Path, link: str) -> str:
    """Return the link's link-local IPv6 address, or "" while it is not usable yet."""
    index = links(path)[link]["index"]
    for each in seen(path, "addr", family=socket.AF_INET6, index=index):
        if each["scope"] == _LINK and not each.get("flags") & _TENTATIVE:
            return str(each.get("address"))
    return ""


def routes(path: Path) -> set[tuple[str, str, str]]:
    """The main table's routes: destination, gateway and link."""
    found = _routes(path)
    return {(each.cidr, each.via, each.link) for each in found if each.table == MAIN_TABLE}


def read_netns(path: Path) -> Netns:
    """Read everything that Covey may have created in a namespace, except firewall tables and sysctls."""
    names = _names(path)
    neighbours = [each for family in _FAMILIES for each in seen(path, "neigh", family=family)]
    fdb = [(names[each["ifindex"]], each.get("lladdr"), each) for each in seen(path, "fdb")]
    return Netns(
        links={name: _link(each, names) for name, each in links(path).items()},
        addresses=frozenset(Address(link, each) for each, link in addresses(path).items()),
        routes=frozenset(each for each in _routes(path) if each.via or each.table == LOCAL_TABLE),
        routing_rules=frozenset(_rules(path)),
        bridge_fdb=frozenset(
            (link, mac)
            for link, mac, each in fdb
            if each["state"] & (_NOARP | _PERMANENT) == _NOARP and not each["flags"] & _SELF
        ),
        vxlan_fdb={
            (link, mac): each.get("dst")
            for link, mac, each in fdb
            if each["flags"] & _SELF and each.get("dst")
        },
        neighbours={
            (names[each["ifindex"]], each.get("dst")): each.get("lladdr")
            for each in neighbours
            if each["state"] & _PERMANENT
        },
    )


def _names(path: Path) -> dict[int, str]:
    return {each["index"]: name for name, each in links(path).items()}


def _with_names(path: Path, what: str, **filters: Any) -> tuple[list[Any], dict[int, str]]:
    """Read entries that refer to links, and the names of those. A link may come or go between two reads."""
    before = _names(path)
    found = list(seen(path, what, **filters))
    return found, before | _names(path)


def _link(found: Any, names: dict[int, str]) -> Link:
    name, mtu, up = found.get("ifname"), found.get("mtu"), bool(found["flags"] & _UP)
    if (info := found.get("linkinfo")) is None:
        return Link(name, LinkKind.LOOPBACK, mtu, up=up)
    kind, port, data = LinkKind(info.get("kind")), info.get("slave_data"), info.get("data")
    settings = ("learning", "unicast_flood", "mcast_flood", "isolated")
    return Link(
        name,
        kind,
        mtu,
        found.get("address"),
        up,
        names.get(found.get("master"), ""),
        BridgePort(*(bool(port.get(each)) for each in settings)) if port else None,
        Vxlan(*(data.get(f"vxlan_{each}") for each in ("id", "local", "port")))
        if kind is LinkKind.VXLAN
        else None,
    )


def _routes(path: Path) -> Iterator[Route]:
    """Unicast routes, and local ones of IPv6 loopback over other links than that."""
    found, names = _with_names(path, "route")
    for each in found:
        ipv6, link = each["family"] == socket.AF_INET6, names[each.get("oif")]
        cidr = f"{each.get('dst') or ('::' if ipv6 else '0.0.0.0')}/{each['dst_len']}"
        if each["type"] == _UNICAST or (each["type"] == _LOCAL and cidr == "::1/128" and link != "lo"):
            metric = each.get("priority") or 0
            yield Route(
                cidr,
                each.get("gateway") or "",
                link,
                bool(each["flags"] & _ONLINK),
                each.get("table"),
                0 if ipv6 and metric == _IPV6_METRIC else metric,
            )


def _rules(path: Path) -> Iterator[RoutingRule]:
    for family in _FAMILIES:
        for each in seen(path, "rule", family=family):
            if mask := each.get("fwmask"):
                inverted = bool(each["flags"] & _INVERTED)
                yield RoutingRule(each.get("fwmark") or 0, mask, each.get("table"), Family(family), inverted)


def until_local(namespace: Path, address: str) -> None:
    """Wait until packets reach a new address. For IPv6, the kernel adds the route later, even with `nodad`."""
    wait_until(
        f"the route to {address}",
        lambda: any(each.get("RTA_DST") == address for each in seen(namespace, "route", table=255)),
    )
