"""Firewall rules of a closed ingress network: a task reaches another only at the targets of public ports. Pure.

A port is public if it is published on all addresses, and its service has no allow list. To tell a request from an answer
takes conntrack, which bridges do not have. So `bridge_filter` hands all packets between tasks to the node, which routes
them back onto the ingress network, past the rules here. Those also see what tasks send by their gateway, and what
neighbours of the host route through it. What a node sends itself, such as the requests of routes, does not come here.

The answer must pass the same node. It does by the return path; where there is none, the node masquerades.

Rules in the task that is asked could not tell a forged frame from one of the mesh. Rules without state would let a task
with a public UDP port send "answers" to any port. Conntrack on bridges is not in every kernel, and would track all
bridges of the host. A `netdev` chain for each port would make nft refuse a saved ruleset at boot. Forbidding all
traffic would stop the proxies that pick a task's ingress address, as they can in Swarm.
"""

from collections.abc import Iterable

from covey.model.networks.addressing import mac
from covey.model.networks.tables import ServiceRow
from covey.model.objects import Network

from .. import names
from ..firewall import (
    Accept,
    CtInvalid,
    DestPort,
    Drop,
    Family,
    Iifname,
    IsDnatted,
    IsMidstream,
    IsReply,
    KeyKind,
    NftRule,
    Oifname,
    SourceAddress,
    TcpReset,
    VerdictMap,
    VmapJump,
    family_of,
)
from ..frame_statements import DestMac
from .facts import NetworkFacts
from .forwarding_rules import PROTOCOLS, reject_rules
from .service_chains import TablePart, service_chains
from .table_index import TableIndex

_PUBLIC = "public"


def is_closed(index: TableIndex) -> bool:
    """Tell whether the table of the ingress network says that it is closed."""
    return index.own_endpoint is not None and index.own_endpoint.closed


def own_mac(index: TableIndex) -> str:
    """The MAC address of this node on the ingress network, whose table must have arrived."""
    assert index.own_endpoint is not None
    return mac(index.own_endpoint.number)


def routed_back(index: TableIndex) -> NftRule:
    """Match packets that came by the ingress network to be routed. With br_netfilter, chains also see bridged ones."""
    return Iifname(names.INGRESS_BRIDGE), DestMac(own_mac(index))


def mesh_closure(facts: NetworkFacts, index: TableIndex, within: str) -> TablePart:
    """What the mesh's table needs, in the family of the ingress network's subnet `within`. Its rules come last."""
    if not is_closed(index):
        return TablePart()
    bridge, family = names.INGRESS_BRIDGE, family_of(within)
    public = service_chains(facts, index, family, _PUBLIC, _public_targets)
    rules: tuple[NftRule, ...] = (
        (Oifname(bridge, negated=True), Accept()),
        (
            Iifname(bridge),
            DestMac(own_mac(index), negated=True),
            Accept(),
        ),  # bridged: to or from another node
        *_forged(facts, family, (within,)),
        (IsDnatted(), Accept()),
        (IsReply(), Accept()),
        # It was opened before the network was closed. Its answers do not come this way, so it would hang.
        (IsMidstream(), TcpReset()),
        (VmapJump(_PUBLIC),),
        (CtInvalid(), Drop()),  # a reset would end a good connection
        *reject_rules(),
    )
    return TablePart(
        rules,
        tuple(public.chains.values()),
        (VerdictMap(_PUBLIC, KeyKind.ADDRESS, public.elements),),
    )


def gateway_closure(facts: NetworkFacts, ingress: Network | None, family: Family) -> tuple[NftRule, ...]:
    """The gateway's last rules for forwarding: only answers, and connections to published ports, go to tasks."""
    if ingress is None or not is_closed(facts.table_index(ingress.id, names.INGRESS_VXLAN)):
        return ()
    return (
        (Oifname(names.GATEWAY_BRIDGE, negated=True), Accept()),
        *_forged(facts, family, (each.cidr for each in ingress.subnets)),
        (IsReply(), Accept()),
        (IsDnatted(), Accept()),
        (Drop(),),
    )


def _forged(facts: NetworkFacts, family: Family, ingress_subnets: Iterable[str]) -> list[NftRule]:
    """Drop what claims to be from a task on a bridge, and is not: the answer would go to any port of that task."""
    subnets = [(names.GATEWAY_BRIDGE, str(facts.gateway.subnet_in(family)))]
    subnets += [(names.INGRESS_BRIDGE, each) for each in ingress_subnets if family_of(each) is family]
    return [(SourceAddress(subnet), Iifname(bridge, negated=True), Drop()) for bridge, subnet in subnets]


def _public_targets(service: ServiceRow) -> tuple[NftRule, ...]:
    if service.allow_from:
        return ()
    targets = {
        (PROTOCOLS[each.protocol], each.target_port) for each in service.ports if not each.published_address
    }
    return tuple((DestPort(*each), Accept()) for each in sorted(targets))
