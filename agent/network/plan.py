"""From what is there to what should be: the operations that lead there, in order. Pure.

Tests hold these properties:

* From any state, a plan leads to the desired state.
* If that is reached, the plan is empty.
* If a plan is interrupted after any step, a new plan from there leads to the desired state.

A veth pair is one thing in two namespaces. If one end is missing, or wrong in what cannot be changed, both ends are
removed and a new pair is created.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Set
from dataclasses import fields, replace
from operator import attrgetter, is_

from . import names, ops
from .delta_dict import difference
from .firewall import NftTable, NftTableState
from .ops import NetworkOperation
from .state import FORWARDING, NEW_NETNS, Link, LinkKind, Namespaces, Netns, Route

_CONNTRACK = "net/netfilter/"
_PHASE = {kind: number for number, kinds in enumerate(ops.PHASES) for kind in kinds}


def plan(have: Namespaces, want: Namespaces, unbound: Collection[str] = ()) -> list[NetworkOperation]:
    """The operations that turn `have` into `want`. `unbound` are names whose file exists, but with no namespace bound
    to it.
    """
    steps: list[NetworkOperation] = []
    for name in [*have, *(each for each in unbound if each not in have)]:
        if name not in want or name in unbound:
            steps += _remove_netns(name, have.get(name))
    base = {name: have[name] if name in have and name not in unbound else NEW_NETNS for name in want}
    steps += [
        ops.CreateNetns(name, want[name].user_namespace)
        for name in want
        if name not in have or name in unbound
    ]
    removed = _links_to_remove(base, want)
    for name, links in removed.items():
        steps += [
            ops.RemoveLink(name, link)
            for link in sorted(links)
            if not _goes_with_its_peer(base[name].links[link], want, unbound)
        ]
    for name in want:
        steps += _change_netns(name, _without_links(base[name], removed[name]), want)
    return sorted(steps, key=lambda step: _PHASE[type(step)])


def _remove_netns(name: str, have: Netns | None) -> Iterator[NetworkOperation]:
    """Remove a namespace, its VXLAN device first: the kernel deletes namespaces later, and the VNI must be free now.

    So must an address on a LAN.
    """
    for link in have.links.values() if have else ():
        if link.kind is LinkKind.VXLAN or link.macvlan is not None:
            yield ops.RemoveLink(name, link.name)
    yield ops.RemoveNetns(name)


def _goes_with_its_peer(link: Link, want: Namespaces, unbound: Collection[str]) -> bool:
    """Tell whether the link's other end is in a namespace that this plan removes.

    Then the kernel removes this end by itself a moment later. To ask for it would take 20 ms per link.
    """
    return link.peer is not None and link.peer[0] not in want and link.peer[0] not in unbound


def _links_to_remove(have: Namespaces, want: Namespaces) -> dict[str, set[str]]:
    """The links that must be removed: unwanted ones, those that cannot be changed into what is wanted, and single
    ends of pairs.
    """
    removed: dict[str, set[str]] = {name: set() for name in have}
    changed = [name for name, now in have.items() if now.links is not want[name].links]
    for name in changed:
        wanted_links = want[name].links
        removed[name] = {
            link.name
            for link in have[name].links.values()
            if link is not wanted_links.get(link.name)
            and link.kind is not LinkKind.LOOPBACK
            and (link.name not in wanted_links or not _is_changeable(link, wanted_links[link.name]))
        }
    for name in changed:
        for link in want[name].links.values():
            if link.peer is None or _stays(have, removed, name, link.name):
                continue
            other, end = link.peer
            if other in have and end in have[other].links:
                removed[other].add(end)
    return removed


def _stays(have: Namespaces, removed: Mapping[str, set[str]], netns: str, link: str) -> bool:
    return link in have[netns].links and link not in removed[netns]


def _is_changeable(now: Link, wanted: Link) -> bool:
    """Tell whether a link can be changed into the desired one, and need not be created again."""
    if now.kind is not wanted.kind or now.vxlan != wanted.vxlan or now.macvlan != wanted.macvlan:
        return False
    return wanted.kind is not LinkKind.VETH or not wanted.mac or now.mac == wanted.mac


def _without_links(have: Netns, gone: Set[str]) -> Netns:
    """What is left of a namespace without the links `gone`: their addresses, routes and entries disappear with them."""
    if not gone:
        return have
    return Netns(
        links={
            name: link if link.master not in gone else replace(link, master="", port=None)
            for name, link in have.links.items()
            if name not in gone
        },
        addresses=frozenset(each for each in have.addresses if each.link not in gone),
        routes=frozenset(each for each in have.routes if each.link not in gone),
        routing_rules=have.routing_rules,
        bridge_fdb=frozenset(
            each for each in have.bridge_fdb if each[0] not in gone and have.links[each[0]].master not in gone
        ),
        vxlan_fdb={key: value for key, value in have.vxlan_fdb.items() if key[0] not in gone},
        neighbours={key: value for key, value in have.neighbours.items() if key[0] not in gone},
        nft_states={name: view for name, view in have.nft_states.items() if name not in names.LINK_TABLES},
        sysctls={path: value for path, value in have.sysctls.items() if _link_of(path) not in gone},
        unrouted=have.unrouted,
    )


def _link_of(path: str) -> str:
    """The link that a setting belongs to (`net/ipv4/conf/eth0/rp_filter`), "" if none."""
    parts = path.split("/")
    return parts[3] if len(parts) == 5 and parts[2] in ("conf", "neigh") else ""


def _change_netns(name: str, have: Netns, node: Namespaces) -> Iterator[NetworkOperation]:
    """The operations inside one namespace; its unwanted links are already gone."""
    want = node[name]
    if not _differs_only_in_tables(have, want):
        yield from _change_all_but_tables(name, have, node)
    for table in want.nft_tables.values():
        yield from _table(name, have.nft_states.get(table.name), table)
    for gone in have.nft_states.keys() - want.nft_tables.keys():
        yield ops.RemoveTable(name, gone)


def _differs_only_in_tables(have: Netns, want: Netns) -> bool:
    """Tell whether nothing but the firewall can differ, as with most changes of a network's table. It looks only at
    whether the parts are the same objects.
    """
    return all(map(is_, _all_but_tables(have), _all_but_tables(want)))


_all_but_tables = attrgetter(
    *(each.name for each in fields(Netns) if each.name not in ("nft_states", "nft_tables"))
)


def _change_all_but_tables(name: str, have: Netns, node: Namespaces) -> Iterator[NetworkOperation]:
    want = node[name]
    for path, value in want.sysctls.items():
        if have.sysctls.get(path) != value:
            yield _sysctl_step(path, want)(name, path, value)
    for wanted in sorted(want.links.values(), key=lambda link: _CREATION_ORDER[link.kind]):
        now = have.links.get(wanted.name)
        if now is not wanted:
            yield from _create_link(name, wanted, node) if now is None else _change_link(name, now, wanted)
    yield from _addresses_and_routes(name, have, want)
    yield from _forwarding(name, have, want)


def _sysctl_step(path: str, want: Netns) -> type[ops.SetSysctl | ops.SetLinkSysctl | ops.SetLateSysctl]:
    """The operation that writes a setting once it exists."""
    if _link_of(path) in want.links:
        return ops.SetLinkSysctl
    is_late = path.startswith(_CONNTRACK) or path in FORWARDING.values()
    return ops.SetLateSysctl if is_late else ops.SetSysctl


_CREATION_ORDER = {
    LinkKind.LOOPBACK: 0,
    LinkKind.BRIDGE: 1,
    LinkKind.VXLAN: 2,
    LinkKind.VETH: 3,
    LinkKind.MACVLAN: 3,
    LinkKind.IPVLAN: 3,
}  # masters before their ports


def _create_link(name: str, wanted: Link, node: Namespaces) -> Iterator[NetworkOperation]:
    """A veth pair is created from the end that is in a bridge; the other end is then only brought up."""
    if wanted.peer is not None and not wanted.master:
        yield ops.SetLink(name, wanted)
        return
    if wanted.macvlan is not None:
        down = replace(wanted, up=False)
        yield ops.CreateLink(name, down, None)
        yield from _change_link(name, down, wanted)
        return
    yield ops.CreateLink(name, wanted, node[wanted.peer[0]].links[wanted.peer[1]] if wanted.peer else None)
    if wanted.port is not None:
        yield ops.SetBridgePort(name, wanted.name, wanted.port)


def _change_link(name: str, now: Link, wanted: Link) -> Iterator[NetworkOperation]:
    if (
        now.up != wanted.up
        or now.master != wanted.master
        or (wanted.mtu and now.mtu != wanted.mtu)
        or (wanted.mac and now.mac != wanted.mac)
    ):
        # the kernel forgets the neighbours on a link that is given a MAC address, even if it has that one
        step = ops.RaiseLink if wanted.macvlan is not None and wanted.up and not now.up else ops.SetLink
        yield step(name, wanted if now.mac != wanted.mac else replace(wanted, mac=""))
    port = now.port if now.master == wanted.master else None
    if wanted.port is not None and port != wanted.port:
        yield ops.SetBridgePort(name, wanted.name, wanted.port)


def _addresses_and_routes(name: str, have: Netns, want: Netns) -> Iterator[NetworkOperation]:
    kept = (have.addresses & want.addresses) - have.unrouted
    renumbered = {each.link for each in have.addresses - kept}
    for address in sorted(have.addresses - kept):
        yield ops.RemoveAddress(name, address)
    for address in sorted(want.addresses - kept):
        yield ops.AddAddress(name, address)
    yield from (ops.RemoveRoute(name, each) for each in _wrong_routes(have, want))
    for route in sorted(want.routes):
        if route not in have.routes or route.link in renumbered:
            yield ops.AddRoute(name, route)
    for policy in sorted(have.routing_rules - want.routing_rules):
        yield ops.RemoveRoutingRule(name, policy)
    for policy in sorted(want.routing_rules - have.routing_rules):
        yield ops.AddRoutingRule(name, policy)


def _wrong_routes(have: Netns, want: Netns) -> list[Route]:
    """The routes that must be removed before others are added, without those that a wanted route replaces.

    Those with a metric come first: if a request names none, the kernel may remove any. Routes of IPv4 have disappeared
    with their addresses, those of IPv6 have not.
    """
    wrong = have.routes - want.routes
    routes_with_key = Counter(each.replace_key for each in have.routes)
    replaced = {each.replace_key for each in want.routes if routes_with_key[each.replace_key] == 1}
    return sorted(
        (each for each in wrong if each.replace_key not in replaced), key=lambda each: (-each.metric, each)
    )


def _forwarding(name: str, have: Netns, want: Netns) -> Iterator[NetworkOperation]:
    for port, mac in sorted(want.bridge_fdb - have.bridge_fdb):
        yield ops.AddBridgeFdbEntry(name, port, mac)
    for port, mac in sorted(have.bridge_fdb - want.bridge_fdb):
        yield ops.RemoveBridgeFdbEntry(name, port, mac)
    set_, unset = difference(have.vxlan_fdb, want.vxlan_fdb)
    for link, mac in set_:
        yield ops.SetVxlanFdbEntry(name, link, mac, want.vxlan_fdb[link, mac])
    for link, mac in unset:
        yield ops.RemoveVxlanFdbEntry(name, link, mac)
    set_, unset = difference(have.neighbours, want.neighbours)
    for link, ip in set_:
        yield ops.SetNeighbour(name, link, ip, want.neighbours[link, ip])
    for link, ip in unset:
        yield ops.RemoveNeighbour(name, link, ip)


def _table(name: str, now: NftTableState | None, wanted: NftTable) -> Iterator[NetworkOperation]:
    """Edit a table if only regular chains and map elements differ; else replace it as a whole."""
    if now is None:
        yield ops.ReplaceTable(name, wanted)
        return
    view = wanted.state()
    put, drop = difference(now.chains, view.chains)
    base = [now.chains.get(chain, "") for chain in (*put, *drop)] + [view.chains[chain] for chain in put]
    if any(digest.startswith("base-") for digest in base) or now.maps.keys() != view.maps.keys():
        yield ops.ReplaceTable(name, wanted)  # base chains and the set of maps cannot be edited
        return
    unset: dict[str, tuple[str, ...]] = {}
    set_: dict[str, dict[str, str]] = {}
    for each, elements in view.maps.items():
        before = now.maps[each]
        new, gone = difference(before, elements)
        if gone := [*gone, *(key for key in new if key in before)]:
            unset[each] = tuple(gone)
        if new:
            set_[each] = {key: elements[key] for key in new}
    if put or drop or unset or set_:
        chains = tuple(wanted.chain(chain) for chain in put)
        yield ops.EditTable(name, wanted, put=chains, drop=tuple(drop), unset=unset, set=set_)
