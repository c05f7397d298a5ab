"""The firewall table for the frames on this node's bridges, where no task can change it. Pure.

If the ingress network is closed:

* A task sends only from its own MAC and IP addresses, and claims no others by ARP or neighbour discovery. This holds on
  the gateway bridge too, since a forged packet there could open a way for its answers.
* On the ingress network, its packets are bridged only to nodes. All others are handed to this node (`closed_ingress`).
  So are those that come from tasks of a node which does not close the network, or not yet.

Closed or not, a task with an allow list gets nothing from other nodes that has the address of a client outside the list.
The node that was asked drops that already (`allow_lists`), unless its agent is down or has not heard of the list.

The family is `bridge`, since chains of `netdev` name their links, and a saved listing of them would not load at boot.
"""

from collections.abc import Iterator
from functools import lru_cache

from covey.model.networks.addressing import mac
from covey.model.objects import Network

from .. import names
from ..firewall import (
    BRIDGE_FILTER,
    FAMILIES,
    Accept,
    BaseChain,
    Chain,
    Drop,
    Family,
    Hook,
    InSubnets,
    Jump,
    KeyKind,
    NftRule,
    NftTable,
    SourceAddress,
    Statement,
    VerdictMap,
    VmapJump,
    family_of,
)
from ..frame_statements import (
    ArpSender,
    DeliverLocally,
    DestMac,
    DestMacInSet,
    EtherType,
    FrameKind,
    IsIcmp,
    IsNeighbourAdvertisement,
    IsNeighbourSolicitation,
    SourceMacIsNot,
    SourceMacNotInSet,
)
from .allow_lists import subnets_in
from .closed_ingress import is_closed, own_mac
from .facts import NetworkFacts, ingress_attachment, usable_addresses
from .forwarding_rules import host_cidr
from .table_index import TableIndex
from .task import gateway_mac, uses_gateway

_LINKS, _NODES, _LIMITED = "links", "nodes", "limited"
_TO_NODES, _FROM_OTHER_NODES, _FROM_THEIR_TASKS = "to-nodes", "from-other-nodes", "from-their-tasks"
_IP = {Family.IPV4: EtherType(FrameKind.IPV4), Family.IPV6: EtherType(FrameKind.IPV6)}
_IPV6, _ARP = _IP[Family.IPV6], EtherType(FrameKind.ARP)
_LINK_LOCAL = "fe80::/10"


def bridge_table(facts: NetworkFacts, network: Network, index: TableIndex) -> NftTable | None:
    """The table, given the ingress network and its index; None if there is nothing to filter."""
    limited = dict(_limited_tasks(facts, network, index))
    if not limited and not is_closed(index):
        return None
    chains = [Chain("arriving", ((VmapJump(_LINKS),),), BaseChain("filter", Hook.PREROUTING, BRIDGE_FILTER))]
    from_other_nodes: list[NftRule] = [(VmapJump(_LIMITED),)]
    ports = dict[str, Chain]()
    if is_closed(index):
        ports = dict(_task_ports(facts))
        chains += _through_this_node(own_mac(index))
        from_other_nodes[:0] = (
            (DestMac(own_mac(index)), Accept()),
            (SourceMacNotInSet(_NODES), Jump(_FROM_THEIR_TASKS)),
        )
    links = {names.INGRESS_VXLAN: _FROM_OTHER_NODES} | {port: chain.name for port, chain in ports.items()}
    return NftTable(
        names.BRIDGE_TABLE,
        (*chains, Chain(_FROM_OTHER_NODES, tuple(from_other_nodes)), *ports.values(), *limited.values()),
        (
            VerdictMap(_LINKS, KeyKind.LINK, links),
            VerdictMap(_NODES, KeyKind.MAC, index.node_macs, verdicts=False),
            VerdictMap(_LIMITED, KeyKind.MAC, {own: chain.name for own, chain in limited.items()}),
        ),
        Family.BRIDGE,
    )


def _through_this_node(node_mac: str) -> tuple[Chain, Chain]:
    deliver = DeliverLocally(node_mac), Accept()
    answered_here = _IPV6, IsNeighbourAdvertisement(), Accept()  # by the VXLAN device, in the name of a task
    return (
        Chain(_TO_NODES, ((DestMacInSet(_NODES), Accept()), deliver)),
        Chain(_FROM_THEIR_TASKS, (answered_here, *((_IP[each], *deliver) for each in FAMILIES))),
    )


def _task_ports(facts: NetworkFacts) -> Iterator[tuple[str, Chain]]:
    """The ports of tasks on both bridges, each with its chain."""
    for task, sandbox in facts.sandboxes.items():
        if (attachment := ingress_attachment(sandbox)) is not None:
            own = tuple(address for _, address in usable_addresses(attachment, facts.host))
            port = names.ingress_port(task)
            yield port, _from_task(port, mac(attachment.endpoint.number), own, Jump(_TO_NODES))
        if uses_gateway(sandbox):
            own = tuple(facts.gateway.task_address_in(each, task) for each in facts.families(sandbox))
            port = names.gateway_port(task)
            yield port, _from_task(port, gateway_mac(facts.gateway.task_addresses[task]), own, Accept())


@lru_cache(maxsize=8_192)  # whenever a task comes or goes, the chains of all are asked for
def _from_task(port: str, task_mac: str, addresses: tuple[str, ...], then: Statement) -> Chain:
    """The chain of a task's port. It lets the task find its neighbours, and passes its own packets on to `then`."""
    rules: list[NftRule] = [(SourceMacIsNot(task_mac), Drop())]
    for address in addresses:
        own = _IP[family_of(address)], SourceAddress(host_cidr(address))
        if family_of(address) is Family.IPV4:
            rules += [(*own, then), (_ARP, ArpSender(address), Accept())]
            continue
        rules += [
            (*own, IsNeighbourSolicitation(), Accept()),
            (*own, IsNeighbourAdvertisement(address), Accept()),
            (_IPV6, IsNeighbourAdvertisement(), Drop()),
            (*own, then),
            (_IPV6, SourceAddress(_LINK_LOCAL), IsNeighbourSolicitation(), Accept()),
        ]
    return Chain(f"from-{port}", (*rules, (Drop(),)))


def _limited_tasks(facts: NetworkFacts, network: Network, index: TableIndex) -> Iterator[tuple[str, Chain]]:
    """The MAC addresses of the tasks here whose services have an allow list, each with its chain."""
    for task, attachment in facts.attachments(network.id):
        row = index.endpoints.get(attachment.endpoint.id)
        service = index.services.get(row.service_id) if row is not None else None
        if service is not None and service.allow_from:
            # nodes send from the network's own subnets: the requests of routes, and what they masquerade
            admitted = (*(each.cidr for each in network.subnets), *service.allow_from)
            yield mac(attachment.endpoint.number), _to_task(task, admitted)


@lru_cache(maxsize=1_024)
def _to_task(task: str, admitted: tuple[str, ...]) -> Chain:
    rules: list[NftRule] = [
        (_IP[each], InSubnets(listed), Accept())
        for each in FAMILIES
        if (listed := subnets_in(each, admitted))
    ]
    # Routers report the path's MTU.
    rules += [
        (_IP[Family.IPV4], IsIcmp(4), Accept()),
        (_IPV6, IsIcmp(6), Accept()),
    ]
    return Chain(f"to-{task}", (*rules, (_ARP, Accept()), (Drop(),)))
