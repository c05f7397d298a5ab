"""The routing mesh: sends what arrives at a published port of this node to one of the service's tasks, on any node. Pure.

A map leads from a port's number to its chain. If a port is published on one address, its rules match that address. So one
chain can serve several ports with the same number, each on its own address, which may be `127.0.0.1`.

The task sees the client's own address if its node can send replies back through this node (`return_path`). If it cannot,
or if the port is published so, this node replaces the client's address by its own (masquerade).

Each family has its own table. IPv6 connections go to the tasks' IPv6 addresses: if the ingress network has none, ports
are published only by IPv4.

Known limits:

* Clients on loopback, and tasks of this node, are masqueraded, since no reply would reach them otherwise.
* Link-local addresses (`fe80::`) do not answer. `[::1]` answers only if the host does not filter bridged IPv6
  frames (`bridge-nf-call-ip6tables`), since the kernel would drop the replies.
* On a host that filters bridged frames, a task cannot reach a host-mode port on its own node by the node's address.
* A UDP server that listens only on its ingress address gets nothing from outside, unless all its networks are
  internal.
* A program that marks its packets (`SO_MARK`) with a number of the ingress subnet sends them into the ingress
  network.
"""

from covey.model.networks.tables import NetworkTable, ServiceRow
from covey.model.specs import PortConfig
from covey.model.states import Affinity, MeshMode, PublishMode

from .. import names
from ..firewall import (
    FILTER,
    SRCNAT,
    BaseChain,
    Chain,
    Drop,
    Family,
    Hook,
    Iifname,
    IsDnatted,
    Jump,
    KeyKind,
    Masquerade,
    NftRule,
    NftTable,
    Oifname,
    OriginalDest,
    RejectCode,
    SourceAddress,
    VerdictMap,
    VmapJump,
    family_of,
)
from .allow_lists import before_translation, mesh_limits
from .cache import PortChains
from .closed_ingress import is_closed, mesh_closure, routed_back
from .facts import NetworkFacts
from .forwarding_rules import (
    LOOPBACK,
    PORTS,
    PROTOCOLS,
    balance_rules,
    dnat_chains,
    is_published_in,
    jump_to,
    loopback_guard,
    only_at_port,
    port_key,
    refuse_ipv6_loopback,
    targets_at,
)
from .table_index import SNAT_CHAIN, TableIndex

_MASQUERADED = "masqueraded"
_NEEDS_SNAT = "unkept"


def mesh_table(facts: NetworkFacts, network_id: str, within: str) -> NftTable:
    """The table of published ports in one family, that of the ingress network's subnet `within`."""
    family = family_of(within)
    index = facts.table_index(network_id, names.INGRESS_VXLAN)
    ports = facts.cache.port_chains[family] = _ports(facts, index, family)
    out = BaseChain("nat", Hook.POSTROUTING, SRCNAT)
    limits, closure = mesh_limits(facts, index, family), mesh_closure(facts, index, within)
    chains = [
        loopback_guard(names.INGRESS_BRIDGE, family),
        *dnat_chains(family),
        Chain(
            "forward",
            # tasks send only answers this way: no VXLAN that they forge, nor anything from a task without a gateway
            (
                (
                    Iifname(names.INGRESS_BRIDGE),
                    Oifname(names.INGRESS_BRIDGE, negated=True),
                    IsDnatted(negated=True),
                    Drop(),
                ),
                *limits.forwarded,
                *closure.forwarded,
            ),
            BaseChain("filter", Hook.FORWARD, FILTER),
        ),
        Chain("postrouting", ((Oifname(names.INGRESS_BRIDGE), Jump(_MASQUERADED)),), out),
        Chain(_MASQUERADED, tuple(_masqueraded(facts, index, ports, within))),
        *refuse_ipv6_loopback(facts, family),
    ]
    maps = [VerdictMap(PORTS, KeyKind.PORT, ports.elements)]
    if facts.host.keeps_client_address:
        chains.append(Chain(SNAT_CHAIN, ((Masquerade(),),)))
        maps.append(VerdictMap(_NEEDS_SNAT, KeyKind.ADDRESS, index.backends[family].needs_snat))
    for part in (limits, closure):
        chains += part.chains
        maps += part.maps
    return NftTable(
        names.table_name(names.MESH_TABLE, family),
        tuple(chains),
        tuple(maps),
        family,
        bulk_chains=ports.chains,
    )


def _ports(facts: NetworkFacts, index: TableIndex, family: Family) -> PortChains:
    """The chains of all published ports. Those that did not change are copied from the last time."""
    known = facts.cache.port_chains.get(family)
    if known is None or known.table_index.table.network_id != index.table.network_id:
        known = PortChains(TableIndex(NetworkTable(network_id=index.table.network_id)))
    before = known.table_index
    changed = index.services_changed_since(before, family) if before is not index else set[str]()
    keys = {
        port_key(port)
        for either in (before, index)
        for service_id in changed
        for port in _published(either.services.get(service_id), family)
    }
    publishers = {key: set(known.services.get(key, ())) - changed for key in keys}
    for service_id in changed:
        for port in _published(index.services.get(service_id), family):
            publishers[port_key(port)].add(service_id)
    services = {key: tuple(sorted(ids)) for key, ids in publishers.items() if ids}
    chains = {key: _chain(facts, index, family, key, ids) for key, ids in services.items()}
    gone = keys - services.keys()
    masquerading = {id: _masquerading(index.services.get(id), family) for id in changed}
    return PortChains(
        index,
        known.services.with_changes(services, gone),
        known.chains.with_changes(
            {each.name: each for each in chains.values()}, [_name(key) for key in gone]
        ),
        known.elements.with_changes({key: each.name for key, each in chains.items()}, gone),
        known.masqueraded.with_changes({id: each for id, each in masquerading.items() if each}, changed),
    )


def _published(service: ServiceRow | None, family: Family) -> list[PortConfig]:
    return [
        port
        for port in (service.ports if service is not None else ())
        if port.publish_mode is PublishMode.INGRESS and port.published_port and is_published_in(port, family)
    ]


def _masquerading(service: ServiceRow | None, family: Family) -> tuple[PortConfig, ...]:
    return tuple(port for port in _published(service, family) if port.mesh is MeshMode.MASQUERADE)


def _chain(
    facts: NetworkFacts, index: TableIndex, family: Family, key: str, service_ids: tuple[str, ...]
) -> Chain:
    """The chain of a port: rules for each service that publishes it, several if each has its own address."""
    rules: list[NftRule] = []
    backends = index.backends[family]
    for service_id in service_ids:
        service = index.services[service_id]
        for port in _published(service, family):
            if port_key(port) != key:
                continue
            addresses = backends.local if port.mesh is MeshMode.LOCAL else backends.active
            targets = targets_at(addresses.get(service_id, ()), port.target_port)
            by_client = service.affinity is Affinity.CLIENT
            balance = balance_rules(
                targets, RejectCode.PORT_UNREACHABLE, facts.host.node_id, by_client=by_client
            )
            listed = before_translation(service_id, service.allow_from, family)
            rules += only_at_port(port, (*listed, *jump_to(refuse_ipv6_loopback(facts, family)), *balance))
    return Chain(_name(key), tuple(rules))


def _name(key: str) -> str:
    return key.replace(" ", "-")


def _masqueraded(facts: NetworkFacts, index: TableIndex, ports: PortChains, within: str) -> list[NftRule]:
    """Rules for the connections that get this node's address on their way to a task.

    They match only connections that this node has translated (`IsDnatted`) or routed: with br_netfilter, frames from
    other nodes pass this chain as well.
    """
    family = family_of(within)
    gateway = str(facts.gateway.subnet_in(family))  # tasks on other nodes have the same addresses
    rules: list[NftRule] = [
        (SourceAddress(LOOPBACK[family]), Masquerade()),
        (SourceAddress(gateway), Masquerade()),
    ]
    if is_closed(index):
        how = VmapJump(_NEEDS_SNAT) if facts.host.keeps_client_address else Masquerade()
        rules.append((*routed_back(index), how))
    if not facts.host.keeps_client_address:
        return [*rules, (SourceAddress(within, negated=True), Masquerade())]
    for service_id in sorted(ports.masqueraded):
        for port in ports.masqueraded[service_id]:
            sent = OriginalDest(PROTOCOLS[port.protocol], port.published_port, port.published_address)
            rules.append((IsDnatted(), sent, Masquerade()))
    return [*rules, (IsDnatted(), VmapJump(_NEEDS_SNAT))]
