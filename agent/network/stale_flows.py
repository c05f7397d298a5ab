"""Finds the conntrack entries that must be deleted once an endpoint is gone. Pure.

Connection tracking sends all packets of a flow to the backend that got the first one. That is right while an endpoint
drains. But once its row has left the table, a UDP client would go on sending to nobody, and a TCP client would wait for
its timeout. Without the entry, the next packet goes through the firewall rules again: UDP reaches another backend, and
TCP is reset at once.

A flow is stale if it was sent to one of our addresses, and no endpoint in the table has the address that should answer.
This needs no record of who has left, and also finds what was sent to a virtual address before there was a rule for it.
Endpoints that are only joining do not count: no flow was sent to them yet, but in a full subnet one may have the address
of an endpoint that just left. Nor do *abandoned* ones: the row of a task on a node that is down stays until that node
reports its end, although the task was replaced long ago.

A TCP client that sends nothing would still wait, so its socket is aborted. That includes connections to a task's own
address, whose entries translate nothing.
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
    is_tcp: bool = False


@dataclass(frozen=True, slots=True)
class StaleFlowFilter:
    """Tells which flows of one namespace are stale.

    These are flows that were sent to `destinations`, or that the mesh sent into `subnets`, if none of `live_addresses`
    answers. `dead_addresses` are those of endpoints that have left, or are abandoned.
    """

    netns: str
    destinations: Container[str]
    subnets: tuple[IPv4Network | IPv6Network, ...]
    live_addresses: Container[str]
    dead_addresses: Container[str] = ()

    def must_abort(self, flow: Flow) -> bool:
        """Tell whether a task has opened this TCP connection, and its server is gone."""
        if not flow.is_tcp or self.netns == NODE or flow.answered_by in self.live_addresses:
            return False
        return flow.destination in self.destinations or flow.answered_by in self.dead_addresses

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
    dead = [part for each in concerned for part in _dead_addresses(facts, each) if part]
    if not (virtual_ips or dead):
        return None
    return StaleFlowFilter(netns, AnyOf(virtual_ips), (), AnyOf(live), AnyOf(dead))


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


def _dead_addresses(facts: NetworkFacts, network_id: str) -> list[Collection[str]]:
    gone = facts.gone.get(network_id)
    return [facts.own_table_index(network_id).abandoned_addresses, *(gone.elements.values() if gone else ())]
