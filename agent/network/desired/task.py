"""The namespace of a task: its interfaces, its default route, and the virtual addresses that it can call. Pure."""

from dataclasses import replace

from covey import limits
from covey.model.networks.addressing import mac
from covey.model.networks.predefined import BRIDGE
from covey.model.networks.tables import NetworkTable, ServiceRow
from covey.model.states import Affinity

from .. import firewall, names
from ..firewall import (
    DSTNAT,
    FAMILIES,
    FILTER,
    BaseChain,
    Chain,
    Family,
    Hook,
    KeyKind,
    NftTable,
    RejectCode,
    VerdictMap,
    family_of,
)
from ..networks import Attachment, Sandbox
from ..state import NODE, Address, Link, LinkKind, Netns, Route
from . import macvlan, overlay
from .addressing import subnet
from .cache import VipChains
from .facts import (
    NetworkFacts,
    NetworkHostInfo,
    attachments_but_ingress,
    ingress_attachment,
    is_lan,
    mtu,
    overlay_attachments,
    usable_addresses,
)
from .forwarding_rules import balance_rules, targets_at
from .return_path import DEFAULT_ROUTE, ReturnPath, return_path, with_host_ports
from .table_index import TableIndex, virtual_ips_of

HALF_CLOSED_TIMEOUT = "net/netfilter/nf_conntrack_tcp_timeout_close_wait"
_GONE = "gone"


def uses_gateway(sandbox: Sandbox) -> bool:
    """Tell whether the task has an interface to the gateway bridge, with its default route.

    It has none if it has only loopback, if its default route is on a LAN, or if all its networks are internal.
    """
    attached = attachments_but_ingress(sandbox)
    if sandbox.loopback_only or macvlan.default_route_attachment(sandbox) is not None:
        return False
    return sandbox.on_bridge or not attached or not all(each.network.spec.internal for each in attached)


def desired(facts: NetworkFacts, sandbox: Sandbox) -> Netns:
    """What the task's namespace should hold. If only tables change, all but the firewall is the same object as before."""
    built, task = facts.cache.built_tasks, sandbox.task_id
    gateway, networks = facts.gateway, tuple([facts.latest(each.network) for each in sandbox.attachments])
    own_address = gateway.task_addresses.get(task)
    made_from = (sandbox, facts.host, networks, gateway.subnet, gateway.ipv6, own_address)
    known = built.get(task)
    if known is None or known[0] != made_from:
        known = built[task] = made_from, _without_virtual_ips(facts, sandbox)
    rest, families = known[1], facts.families(sandbox)
    # the table of IPv4 is always there, and may be empty
    tables = [vip_table(facts, sandbox, each) for each in FAMILIES if each in families or each is Family.IPV4]
    if sandbox.closed:
        tables += [_closed_table(each.family) for each in tables]
    return replace(
        rest,
        nft_states={**{table.name: table.state() for table in tables}, **rest.nft_states},
        nft_tables={**{table.name: table for table in tables}, **rest.nft_tables},
    )


def _closed_table(family: Family) -> NftTable:
    """The table that refuses inbound connections, new and open ones. ICMP passes, as IPv6 finds neighbours by it.

    It is in the task's own namespace, because traffic from a LAN or an overlay passes no rule of the node.
    """
    rules = (
        (firewall.Iifname("lo"), firewall.Accept()),
        (firewall.IsReply(), firewall.Accept()),
        (firewall.IsTcp(), firewall.TcpReset()),
        (firewall.IsUdp(), firewall.Drop()),
    )
    chain = Chain("input", rules, BaseChain("filter", Hook.INPUT, FILTER))
    return NftTable(names.table_name(names.CLOSED_TABLE, family), (chain,), family=family)


def _without_virtual_ips(facts: NetworkFacts, sandbox: Sandbox) -> Netns:
    """What does not depend on the networks' tables: interfaces with their addresses, routes, and settings."""
    task = sandbox.task_id
    links = [Link("lo", LinkKind.LOOPBACK)]
    addresses = []
    for attachment, interface in interfaces(sandbox):
        network = facts.latest(attachment.network)
        if is_lan(network) and macvlan.parent_interface(attachment) not in facts.host.interfaces:
            continue  # the interface went while the task was running; its other networks go on
        end, standby = _link(facts, task, attachment, interface), attachment.endpoint.standby
        links.append(replace(end, up=False) if standby and is_lan(network) else end)
        for _, own in () if standby else usable_addresses(attachment, facts.host):
            addresses.append(Address(interface, f"{own}/{subnet(network, own).prefixlen}"))
    link_names, families = {link.name for link in links if link.up}, facts.families(sandbox)
    lan_attachment = macvlan.default_route_attachment(sandbox)
    routes = [
        each
        for attachment, interface in interfaces(sandbox)
        if attachment is lan_attachment and interface in link_names
        for each in macvlan.routes(attachment, interface, facts.host)
    ]
    if uses_gateway(sandbox):
        interface, gateway = f"eth{sandbox.place_of(BRIDGE)}", facts.gateway
        links.append(gateway_link(task, interface, gateway.task_addresses[task], facts.host))
        for family in families:
            own, length = gateway.task_address_in(family, task), gateway.subnet_in(family).prefixlen
            addresses.append(Address(interface, f"{own}/{length}"))
            routes.append(Route(DEFAULT_ROUTE[family], gateway.address_in(family), interface))
    returning = task_return_path(facts, sandbox)
    if sandbox.self_managed and sandbox.host_ports and uses_gateway(sandbox):
        link = f"eth{sandbox.place_of(BRIDGE)}"
        returning = with_host_ports(returning, link, facts.gateway, families, sandbox.host_ports)
    return Netns(
        links={link.name: link for link in links},
        addresses=frozenset(addresses),
        routes=frozenset([*routes, *returning.routes]),
        routing_rules=returning.routing_rules,
        neighbours=returning.neighbours,
        nft_states={table.name: table.state() for table in returning.tables},
        nft_tables={table.name: table for table in returning.tables},
        sysctls=task_sysctls(facts.host, ipv6=Family.IPV6 in families)
        | macvlan.announcing_sysctls(sandbox, ipv6=Family.IPV6 in families),
        user_namespace=sandbox.user_namespace,
    )


def _link(facts: NetworkFacts, task: str, attachment: Attachment, interface: str) -> Link:
    """The task's end of its interface to a network."""
    network = facts.latest(attachment.network)
    if is_lan(network):
        return macvlan.link(attachment, interface)
    port = names.ingress_port(task) if network.spec.ingress else names.overlay_port(task, network.id)
    outside = NODE if network.spec.ingress else names.overlay_netns(network.id)
    own = mac(attachment.endpoint.number)
    return Link(interface, LinkKind.VETH, mtu(network, facts.host), own, peer=(outside, port))


def task_return_path(facts: NetworkFacts, sandbox: Sandbox) -> ReturnPath:
    """The return path for connections through the routing mesh, if the task is on it and the kernel supports that.

    Recent kernels refuse rules that rewrite frames in a network namespace of another user namespace.
    """
    ingress = ingress_attachment(sandbox)
    if ingress is None or not facts.host.keeps_client_address or sandbox.user_namespace:
        return ReturnPath()
    network = facts.latest(ingress.network)
    link = interfaces(sandbox)[-1][1]
    subnets = {family: subnet(network, own) for family, own in usable_addresses(ingress, facts.host)}
    if (lan_attachment := macvlan.default_route_attachment(sandbox)) is not None:
        return return_path(link, subnets, dict(usable_addresses(lan_attachment, facts.host)))
    out = facts.families(sandbox) if uses_gateway(sandbox) else ()
    return return_path(
        link, subnets, {each: facts.gateway.task_address_in(each, sandbox.task_id) for each in out}
    )


def interfaces(sandbox: Sandbox) -> list[tuple[Attachment, str]]:
    """The attachments with the names of their interfaces: in the order of the spec, ingress last."""
    ingress = ingress_attachment(sandbox)
    ordered = [*attachments_but_ingress(sandbox), *([ingress] if ingress else [])]
    return [(each, f"eth{sandbox.place_of(each.network.id)}") for each in ordered]


def gateway_link(task: str, interface: str, own: str, host: NetworkHostInfo) -> Link:
    """The task's interface to the gateway bridge."""
    return Link(interface, LinkKind.VETH, host.mtu, gateway_mac(own), peer=(NODE, names.gateway_port(task)))


def gateway_mac(own: str) -> str:
    """The MAC address for an address on the gateway bridge: it follows from the address, as on overlays."""
    return mac(int.from_bytes(bytes(int(part) for part in own.split(".")), "big"))


def task_sysctls(host: NetworkHostInfo, *, ipv6: bool) -> dict[str, str]:
    """Kernel settings of a task's namespace; the last two are Docker's, which images rely on.

    `be_liberal`: conntrack otherwise leaves the addresses of a TCP segment outside the window as they are. Then the task
    does not know whom it is from, and resets the connection. `close_wait`: it otherwise forgets a connection
    60 s after the client has closed its sending side, and the answer finds no way back.
    """
    return {
        **overlay.netns_sysctls(host, ipv6=ipv6),
        "net/ipv4/conf/all/rp_filter": "0",  # packets may arrive by one interface and leave by another
        "net/ipv4/conf/default/rp_filter": "0",
        "net/netfilter/nf_conntrack_tcp_be_liberal": "1",
        HALF_CLOSED_TIMEOUT: str(limits.half_closed_s),
        "net/ipv4/ip_unprivileged_port_start": "0",
        "net/ipv4/ping_group_range": "0 2147483647",
    }


def vip_table(facts: NetworkFacts, sandbox: Sandbox, family: Family) -> NftTable:
    """The table that sends connections to services' virtual addresses, in one family, to active endpoints.

    It also resets TCP connections to endpoints that are gone, new and open ones. UDP is left alone: a server that answers
    a client which is gone would get an error from `sendto`, and few expect one.
    """
    vip_chains = facts.cache.vip_chains[sandbox.task_id, family] = _vip_chains(facts, sandbox, family)
    # The first rule has no effect of its own. The kernel tracks connections only while a rule needs that, and connections
    # must go on when the last backend is removed.
    rules = ((firewall.IsDnatted(),), (firewall.VmapJump("services"),))
    output = Chain("output", rules, BaseChain("nat", Hook.OUTPUT, DSTNAT))
    gone = dict[str, str]()
    for attachment in overlay_attachments(sandbox):
        if known := facts.gone.get(attachment.network.id):
            gone |= known.elements[family]
    reset = (firewall.DestInSet(_GONE), firewall.IsTcp(), firewall.TcpReset())
    return NftTable(
        names.table_name(names.VIP_TABLE, family),
        (output, Chain("refusing", (reset,), BaseChain("filter", Hook.OUTPUT, FILTER))),
        (
            VerdictMap("services", KeyKind.ADDRESS, vip_chains.elements),
            VerdictMap(_GONE, KeyKind.ADDRESS, gone, verdicts=False),
        ),
        family,
        bulk_chains=vip_chains.chains,
    )


def _vip_chains(facts: NetworkFacts, sandbox: Sandbox, family: Family) -> VipChains:
    """The chains behind the virtual addresses. Those that did not change are copied from the last time."""
    indexes = {each.network.id: facts.table_index(each.network.id) for each in overlay_attachments(sandbox)}
    known = facts.cache.vip_chains.get((sandbox.task_id, family))
    if known is None or known.table_indexes.keys() != indexes.keys():
        known = VipChains({id: TableIndex(NetworkTable()) for id in indexes})
    chains, gone = dict[str, Chain](), list[str]()
    for network_id, index in indexes.items():
        before = known.table_indexes[network_id]
        for service_id in index.services_changed_since(before, family) if before is not index else ():
            gone += virtual_ips_of(before.services.get(service_id))
            service = index.services.get(service_id)
            for virtual_ip in virtual_ips_of(service):
                assert service is not None
                if family_of(virtual_ip) is family:
                    active = index.backends[family].active.get(service_id, ())
                    chains[virtual_ip] = _vip_chain(service, virtual_ip, active, sandbox.task_id)
    return VipChains(
        indexes,
        known.chains.with_changes(
            {each.name: each for each in chains.values()}, [_name(each) for each in gone]
        ),
        known.elements.with_changes({ip: each.name for ip, each in chains.items()}, gone),
    )


def _vip_chain(service: ServiceRow, virtual_ip: str, active: tuple[str, ...], seed: str) -> Chain:
    targets = targets_at(active)
    by_client = service.affinity is Affinity.CLIENT
    rules = balance_rules(targets, RejectCode.HOST_UNREACHABLE, seed, by_client=by_client)
    return Chain(_name(virtual_ip), rules)


def _name(virtual_ip: str) -> str:
    return f"vip-{virtual_ip.replace(':', '_')}"  # nft reads no colon in a name
