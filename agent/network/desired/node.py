"""The node's own namespace: the gateway bridge, the ingress network, and the firewall tables for both. Pure.

This namespace is the host's. The desired state has only what is ours, and nothing else is read or changed. The few kernel
settings are those without which no packet would be forwarded.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from functools import lru_cache
from itertools import product

from covey.model.networks.addressing import mac
from covey.model.networks.predefined import BRIDGE
from covey.model.objects import Network
from covey.model.states import PublishMode

from .. import names
from ..firewall import (
    FAMILIES,
    FILTER,
    SRCNAT,
    BaseChain,
    Chain,
    Count,
    DestAddress,
    DestPort,
    DnatTarget,
    Drop,
    Family,
    Hook,
    Iifname,
    IsDnatted,
    KeyKind,
    Masquerade,
    NftRule,
    NftTable,
    Oifname,
    RejectCode,
    SourceAddress,
    VerdictMap,
    family_of,
)
from ..networks import Sandbox
from ..state import FORWARDING, Address, Link, LinkKind, LinkMac, Netns, Vxlan
from . import mesh, underlay
from .addressing import subnet
from .allow_lists import before_translation, host_mode_limits
from .blocked_subnets import blocked_subnets_table
from .bridge_filter import bridge_table
from .closed_ingress import gateway_closure
from .facts import NetworkFacts, has_ipv6, ingress_attachment, mtu
from .forwarding_rules import (
    LOOPBACK,
    PORTS,
    balance_rules,
    bridge_sysctls,
    dnat_chains,
    has_ipv6_sysctls,
    is_published_in,
    jump_to,
    loopback_guard,
    loopback_route,
    only_at_port,
    port_key,
    refuse_ipv6_loopback,
    reject_rules,
)
from .invalid_segments import invalid_segments_table
from .overlay import neighbour_proxy_sysctls, task_bridge_port, vxlan_bridge_port
from .task import gateway_mac, interfaces, uses_gateway
from .transit import transit_tables

_ALL_ADDRESSES = {Family.IPV4: "", Family.IPV6: "::"}


def desired(facts: NetworkFacts) -> Netns:
    """What the node's namespace should hold of ours."""
    node = _for_tasks(facts)
    tables = {each.name: each for each in transit_tables(facts.host.routing, node.sysctls)}
    states = {name: each.state() for name, each in tables.items()}
    return replace(node, nft_states={**node.nft_states, **states}, nft_tables={**node.nft_tables, **tables})


def _for_tasks(facts: NetworkFacts) -> Netns:
    parts = [_underlay(facts)]
    if any(uses_gateway(sandbox) for sandbox in facts.sandboxes.values()):
        parts.append(_gateway(facts))
    if (ingress := _ingress(facts)) is not None:
        parts.append(ingress)
    if len(parts) == 1:
        return parts[0]
    ipv6 = any(part.routes for part in parts)
    parts += [_invalid_segments(facts, parts), _blocked_subnets(facts, ipv6=ipv6)]
    return Netns(
        links={name: link for part in parts for name, link in part.links.items()},
        addresses=frozenset(each for part in parts for each in part.addresses),
        routes=frozenset(each for part in parts for each in part.routes),
        bridge_fdb=frozenset(each for part in parts for each in part.bridge_fdb),
        vxlan_fdb=ingress.vxlan_fdb if ingress is not None else {},
        neighbours=ingress.neighbours if ingress is not None else {},
        nft_states={name: view for part in parts for name, view in part.nft_states.items()},
        nft_tables={name: table for part in parts for name, table in part.nft_tables.items()},
        sysctls={
            FORWARDING[Family.IPV4]: "1",
            **(_forwarding(facts) if ipv6 else {}),
            **{path: value for part in parts for path, value in part.sysctls.items()},
        },
    )


def _forwarding(facts: NetworkFacts) -> dict[str, str]:
    """Settings that forward IPv6. A link then accepts router advertisements only if its `accept_ra` is 2."""
    accepting = {f"net/ipv6/conf/{link}/accept_ra": "2" for link in facts.host.links_with_ra}
    return accepting | {FORWARDING[Family.IPV6]: "1"}


def host_port_keys(sandbox: Sandbox, families: Collection[Family]) -> list[str]:
    """The ports that a task publishes in host mode: `tcp 8080`, or `tcp 8080 192.0.2.1` if on one address.

    For all IPv6 addresses it is `tcp 8080 ::`.
    """
    return [
        f"{port_key(port)} {port.published_address or _ALL_ADDRESSES[family]}".rstrip()
        for port in sandbox.host_ports
        for family in families
        if port.publish_mode is PublishMode.HOST and is_published_in(port, family)
    ]


def forwarded_port_keys(node: Netns) -> set[str]:
    """All ports of this host that are forwarded to tasks, as `host_port_keys` writes them."""
    keys = set[str]()
    for name, family in product((names.GATEWAY_TABLE, names.MESH_TABLE), FAMILIES):
        table = node.nft_tables.get(names.table_name(name, family))
        ports = next((each for each in table.maps if each.name == PORTS), None) if table is not None else None
        if table is None or ports is None:
            continue
        for key, chain in ports.elements.items():
            for address in _addresses(table.chain(chain)):
                keys.add(f"{key} {address or _ALL_ADDRESSES[family]}".rstrip())
    return keys


def _addresses(chain: Chain) -> set[str]:
    """The addresses of this host that a port's chain serves; "" stands for all."""
    first = [rule[0] for rule in chain.rules]
    return {each.cidr.partition("/")[0] if isinstance(each, DestAddress) else "" for each in first}


def _invalid_segments(facts: NetworkFacts, parts: Iterable[Netns]) -> Netns:
    published: dict[Family, set[str]] = {}
    for table in (each for part in parts for each in part.nft_tables.values()):
        for ports in (each for each in table.maps if each.name == PORTS):
            published.setdefault(table.family, set()).update(ports.elements)
    tables = [
        invalid_segments_table(family, sorted(keys), matches_sockets=facts.host.matches_sockets)
        for family, keys in published.items()
    ]
    return Netns(
        nft_states={table.name: table.state() for table in tables},
        nft_tables={table.name: table for table in tables},
    )


def _blocked_subnets(facts: NetworkFacts, *, ipv6: bool) -> Netns:
    blocked, ingress = facts.host.blocked_subnets, ingress_network(facts)
    tables = [
        blocked_subnets_table(family, blocked, [each.cidr for each in ingress.subnets] if ingress else ())
        for family in sorted(set(map(family_of, blocked)))
        if family is Family.IPV4 or ipv6
    ]
    return Netns(
        nft_states={table.name: table.state() for table in tables},
        nft_tables={table.name: table for table in tables},
    )


def _underlay(facts: NetworkFacts) -> Netns:
    table = underlay.underlay_table(facts)
    return Netns(nft_states={table.name: table.state()}, nft_tables={table.name: table}) if table else Netns()


def _gateway(facts: NetworkFacts) -> Netns:
    gateway, size = facts.gateway, facts.host.mtu
    bridge = names.GATEWAY_BRIDGE
    tasks = {task: each for task, each in facts.sandboxes.items() if uses_gateway(each)}
    ipv6 = any(Family.IPV6 in facts.families(each) for each in tasks.values())
    ports = [
        _gateway_port(task, f"eth{each.place_of(BRIDGE)}", gateway.task_addresses[task], size, ipv6=ipv6)
        for task, each in tasks.items()
    ]
    links = [Link(bridge, LinkKind.BRIDGE, size, gateway_mac(gateway.address)), *(link for link, _ in ports)]
    families_used = FAMILIES if ipv6 else (Family.IPV4,)
    tables = [_gateway_table(facts, tasks, family) for family in families_used]
    return Netns(
        links={link.name: link for link in links},
        addresses=frozenset(
            Address(bridge, f"{gateway.address_in(each)}/{gateway.subnet_in(each).prefixlen}")
            for each in families_used
        ),
        routes=frozenset({loopback_route(bridge)} if ipv6 else ()),
        bridge_fdb=frozenset(entry for _, entry in ports),
        nft_states={table.name: table.state() for table in tables},
        nft_tables={table.name: table for table in tables},
        sysctls=bridge_sysctls(facts, bridge, size, ipv6=ipv6),
    )


@lru_cache(maxsize=8_192)  # whenever a task comes or goes, the ports of all are asked for
def _gateway_port(task: str, end: str, own: str, size: int, *, ipv6: bool) -> tuple[Link, LinkMac]:
    """The port of a task on the gateway bridge, and the bridge's entry for the address behind it."""
    port = names.gateway_port(task)
    # tasks reach each other over overlays, not over the gateway bridge
    isolated = task_bridge_port(ipv6=ipv6, isolated=True)
    link = Link(port, LinkKind.VETH, size, master=names.GATEWAY_BRIDGE, port=isolated, peer=(task, end))
    return link, (port, gateway_mac(own))


def _gateway_table(facts: NetworkFacts, tasks: Mapping[str, Sandbox], family: Family) -> NftTable:
    """The table of the gateway bridge: it masquerades what tasks send out, and has the ports published in host mode.

    It keeps tasks apart, and drops VXLAN packets that they make: other nodes would trust them as this node's.
    """
    bridge, subnet_ = names.GATEWAY_BRIDGE, str(facts.gateway.subnet_in(family))
    chains = _host_port_chains(facts, tasks, family)
    limits = host_mode_limits(facts, tasks, family)
    return NftTable(
        names.table_name(names.GATEWAY_TABLE, family),
        (
            loopback_guard(bridge, family),
            *dnat_chains(family),
            Chain(
                "forward",
                (
                    (Iifname(bridge), Oifname(bridge), IsDnatted(negated=True), Drop()),
                    (Iifname(bridge), DestPort("udp", facts.host.vxlan_port), Count(), Drop()),
                    *limits.forwarded,
                    *gateway_closure(facts, ingress_network(facts), family),
                ),
                BaseChain("filter", Hook.FORWARD, FILTER),
            ),
            Chain(
                "postrouting",
                (
                    # to the ingress network the mesh masquerades, with the node's address there
                    (SourceAddress(subnet_), Oifname(names.INGRESS_BRIDGE, negated=True), Masquerade()),
                    (SourceAddress(LOOPBACK[family]), Oifname(bridge), Masquerade()),
                ),
                BaseChain("nat", Hook.POSTROUTING, SRCNAT),
            ),
            *refuse_ipv6_loopback(facts, family),
            *chains.values(),
            *limits.chains,
        ),
        (VerdictMap(PORTS, KeyKind.PORT, {key: chain.name for key, chain in chains.items()}), *limits.maps),
        family,
    )


def _host_port_chains(facts: NetworkFacts, tasks: Mapping[str, Sandbox], family: Family) -> dict[str, Chain]:
    """The chains of the ports in host mode, by their keys."""
    rules: dict[str, list[NftRule]] = {}
    for task, sandbox in tasks.items():
        if not sandbox.host_ports or family not in facts.families(sandbox):
            continue
        for port in sandbox.host_ports:
            if port.publish_mode is PublishMode.HOST and is_published_in(port, family):
                target = DnatTarget(facts.gateway.task_address_in(family, task), port.target_port)
                balance = balance_rules((target,), RejectCode.PORT_UNREACHABLE, task)
                listed = before_translation(task, sandbox.allow_from, family)
                balance = (*listed, *_refuse_lost(facts, family), *balance)
                rules.setdefault(port_key(port), []).extend(only_at_port(port, balance))
    return {key: Chain(f"host-{key.replace(' ', '-')}", tuple(balance)) for key, balance in rules.items()}


def _refuse_lost(facts: NetworkFacts, family: Family) -> tuple[NftRule, ...]:
    """Rules that refuse connections which would be lost if the host's firewall sees bridged frames (br_netfilter).

    The kernel then bridges a packet that arrives by a bridge and is translated to leave by the same one, and the ports of
    tasks are isolated there.
    """
    if family not in facts.host.bridge_filtered:
        return ()
    return (*reject_rules(Iifname(names.GATEWAY_BRIDGE)), *jump_to(refuse_ipv6_loopback(facts, family)))


def ingress_network(facts: NetworkFacts) -> Network | None:
    """The ingress network, from what managers say or from a task's attachment, once it has a VNI."""
    attached = (ingress_attachment(sandbox) for sandbox in facts.sandboxes.values())
    known = [*facts.networks.values(), *(each.network for each in attached if each)]
    return next((each for each in known if each.spec.ingress and each.vni), None)


def _ingress(facts: NetworkFacts) -> Netns | None:
    network = ingress_network(facts)
    if network is None or facts.is_cut_off(network):
        return None
    index = facts.table_index(network.id, names.INGRESS_VXLAN)
    own_endpoint = index.own_endpoint  # None until the table has arrived
    bridge, size = names.INGRESS_BRIDGE, mtu(network, facts.host)
    ipv6 = has_ipv6(network, facts.host)
    links = [Link(bridge, LinkKind.BRIDGE, size, mac(own_endpoint.number) if own_endpoint else "")]
    sysctls = bridge_sysctls(facts, bridge, size, ipv6=ipv6)
    if local := facts.vxlan_source(network):
        vxlan, uplink = Vxlan(network.vni, local, facts.host.vxlan_port), vxlan_bridge_port(ipv6=ipv6)
        links.append(Link(names.INGRESS_VXLAN, LinkKind.VXLAN, size, master=bridge, port=uplink, vxlan=vxlan))
        sysctls = sysctls | _vxlan_settings(facts, size, ipv6=ipv6)
    bridge_fdb = []
    # only the table says whether the network is open
    task_port = task_bridge_port(ipv6=ipv6, isolated=own_endpoint is None)
    for task, sandbox in facts.sandboxes.items():
        attachment = ingress_attachment(sandbox)
        if attachment is not None:
            port, end = names.ingress_port(task), interfaces(sandbox)[-1][1]
            links.append(Link(port, LinkKind.VETH, size, master=bridge, port=task_port, peer=(task, end)))
            bridge_fdb.append((port, mac(attachment.endpoint.number)))
    addresses, tables = [], [frames] if (frames := bridge_table(facts, network, index)) else []
    for each in own_endpoint.addresses if own_endpoint else ():
        if family_of(each) is Family.IPV4 or ipv6:
            own_subnet = subnet(network, each)
            addresses.append(Address(bridge, f"{each}/{own_subnet.prefixlen}"))
            tables.append(mesh.mesh_table(facts, network.id, str(own_subnet)))
    return Netns(
        links={link.name: link for link in links},
        addresses=frozenset(addresses),
        routes=frozenset({loopback_route(bridge)} if ipv6 else ()),
        bridge_fdb=frozenset(bridge_fdb),
        vxlan_fdb=index.vxlan_fdb if local else {},
        neighbours=index.neighbours if local else {},
        nft_states={table.name: table.state() for table in tables},
        nft_tables={table.name: table for table in tables},
        sysctls=sysctls,
    )


def _vxlan_settings(facts: NetworkFacts, size: int, *, ipv6: bool) -> dict[str, str]:
    if ipv6:
        return neighbour_proxy_sysctls(names.INGRESS_VXLAN)
    switched_off = {f"net/ipv6/conf/{names.INGRESS_VXLAN}/disable_ipv6": "1"}
    return switched_off if has_ipv6_sysctls(facts, size) else {}
