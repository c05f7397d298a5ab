"""Finds the conntrack entries that must be deleted once an endpoint is gone. Pure.

Connection tracking sends all packets of a flow to the backend that got the first one. That is right while an endpoint
drains. But once its row has left the table, a UDP client would go on sending to nobody, and a TCP client would wait for
its timeout. Without the entry, the next packet goes through the firewall rules again: UDP reaches another backend, and
TCP is reset at once.

A flow is stale if it was sent to one of our addresses, and no endpoint in the table has the address that should answer.
This needs no record of who has left, and also finds what was sent to a virtual address before there was a rule for it.
Endpoints that are only joining do not count: no flow was sent to them yet, but in a full subnet one may have the address
of an endpoint that just left.
"""

from collections.abc import Collection, Container, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import Any

from .delta_dict import changed_keys
from .desired.facts import NetworkFacts, TableIndex, overlay_attachments
from .desired.node import ingress_network
from .desired.table_index import is_joining
from .state import NODE


@dataclass(frozen=True, slots=True)
class Flow:
    """An open flow: where it was sent, who answers, and the kernel's bytes for its original tuple and id."""

    destination: str
    answered_by: str
    original: bytes = b""
    id: bytes = b""


@dataclass(frozen=True, slots=True)
class StaleFlowFilter:
    """Tells which flows of one namespace are stale.

    These are flows that were sent to `destinations`, or that the mesh sent into `subnets`, if none of `live_addresses`
    answers.
    """

    netns: str
    destinations: Container[str]
    subnets: tuple[IPv4Network | IPv6Network, ...]
    live_addresses: Container[str]

    def is_stale(self, flow: Flow) -> bool:
        """Tell whether the flow's entry must be deleted."""
        if flow.answered_by in self.live_addresses:
            return False
        if flow.destination in self.destinations:
            return True
        translated = flow.answered_by != flow.destination
        answered_by = ip_address(flow.answered_by)
        return translated and any(answered_by in each for each in self.subnets)


def can_leave_stale_flows(before: TableIndex, after: TableIndex) -> bool:
    """Tell whether a change of a table can have left stale flows: an endpoint has left, or there is a new virtual
    address.
    """
    left = any(
        each not in after.live_addresses for each in changed_keys(before.live_addresses, after.live_addresses)
    )
    return left or any(
        each not in before.virtual_ips for each in changed_keys(before.virtual_ips, after.virtual_ips)
    )


def netns_to_clean(facts: NetworkFacts, network_ids: Collection[str]) -> list[str]:
    """The namespaces that may have stale flows after a change of these networks' tables."""
    return [
        each for each in (*facts.sandboxes, NODE) if stale_flow_filter(facts, each, network_ids) is not None
    ]


def stale_flow_filter(
    facts: NetworkFacts, netns: str, network_ids: Collection[str]
) -> StaleFlowFilter | None:
    """The filter for one namespace; None if it cannot have stale flows.

    Make it when the flows are listed: connections to endpoints that came since would look stale.
    """
    if netns == NODE:
        mesh = ingress_network(facts)
        if mesh is None or mesh.id not in network_ids:
            return None
        subnets = tuple(ip_network(each.cidr) for each in mesh.subnets)
        return StaleFlowFilter(NODE, frozenset(), subnets, AnyOf(_live_addresses(facts, mesh.id)))
    if (sandbox := facts.sandboxes.get(netns)) is None:
        return None
    concerned = {each.network.id for each in overlay_attachments(sandbox)} & set(network_ids)
    virtual_ips = [found for each in concerned if (found := facts.own_table_index(each).virtual_ips)]
    live = [part for each in concerned for part in _live_addresses(facts, each)]
    return StaleFlowFilter(netns, AnyOf(virtual_ips), (), AnyOf(live)) if virtual_ips else None


@dataclass(frozen=True, slots=True)
class AnyOf:
    """The union of some mappings and sets, without copying them: they may be large."""

    parts: Sequence[Container[Any]]

    def __contains__(self, address: object) -> bool:
        """Tell whether one of them contains the address."""
        return any(address in part for part in self.parts)


def _live_addresses(facts: NetworkFacts, network_id: str) -> list[Container[str]]:
    index = facts.own_table_index(network_id)
    here = (each.endpoint for _, each in facts.attachments(network_id))
    not_joining = (each for each in here if not is_joining(index.endpoints.get(each.id)))
    return [index.live_addresses, frozenset(ip for each in not_joining for ip in each.addresses)]
