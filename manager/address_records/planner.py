"""Decides which addresses of nodes are published. Pure.

A node's known public address counts once another node has reached `/covey-health` there. Addresses that people
state are not checked, and replace the known ones. A drained node stays published, since it still serves routes. A
withdrawn one returns at once if no other is left, or if its reboot is given up. At `dns_addresses_max`, it returns
only to a free place. Nothing is withdrawn during a mass silence.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.model.names import node_name
from covey.model.nodes.conditions import is_unreachable, should_serve_routes, why_no_routes
from covey.model.nodes.node_troubles import DOWN
from covey.model.objects import AddressRecords, Node, NodeAddress
from covey.model.routing.address_records import (
    NONE,
    AddressState,
    Places,
    addresses_of,
    in_order,
    is_ipv6,
    is_mass_silence,
    stated_addresses,
)
from covey.model.states import NodeState
from covey.statemachine.backoff import doubled

PROBE_RETRY_MS, PROBE_RETRY_MS_MAX = 2_000, 30_000

_NOT_WITHDRAWN = (AddressState.PUBLISHED, AddressState.LAST, AddressState.UNTESTED)
_RANKS = {str(state): rank for rank, state in enumerate(AddressState)}


class AddressProbe(NamedTuple):
    """Have a node ask for `/covey-health` at the address of another."""

    address: str
    by_node_id: str


class _Probes(NamedTuple):
    begun: int = 0
    next_ms: int = 0
    error: str | None = None  # empty after a success


class AddressPlanner:
    """Call `plan` each second, and store the result. A new leader counts a node's healthy time from 0 again."""

    def __init__(self) -> None:
        self._healthy_ms = dict[tuple[str, str], int]()  # since when, by the ids of node and boot
        self._down_ms = dict[str, int]()
        self._probes = dict[str, _Probes]()
        self._absent_ms = dict[str, int]()  # since when no name has a former address
        self._asked_ms = dict[str, int]()
        self._now_ms = 0

    def name_asked(self, name: str, at_ms: int) -> None:
        """Take note that what is stored of a name is an answer to a query of that time."""
        self._asked_ms[name] = at_ms

    def plan(
        self, records: AddressRecords, nodes: Sequence[Node], now_ms: int, now_ns: int
    ) -> AddressRecords:
        """Return the records with the present states of all addresses."""
        self._observe(nodes, now_ms, now_ns)
        stored = {each.address: each for each in records.addresses}
        served = Counter(address for each in records.names for address in each.addresses)
        places = Places(records.addresses)
        is_silent, probers = is_mass_silence(nodes), _probers(nodes)
        ready = {node.id for node in nodes if node.status.state is NodeState.READY}
        found, crowded_out = dict[str, NodeAddress](), set[str]()
        for node in nodes:
            for address in addresses_of(node):
                is_new = address not in stored and address not in served
                is_offered = should_serve_routes(node) and node.spec.dns_address != NONE
                if is_new and not (is_offered and places.has_room_for(address)):
                    continue
                old = stored.get(address, NodeAddress(address, state=AddressState.UNTESTED))
                if old.state == AddressState.FORMER:
                    old = replace(old, error="")
                new = self._with_probe(replace(old, node_id=node.id, node_name=node_name(node)))
                # That the others are down does not undo a failed probe.
                is_alone = len(nodes) == 1 or (probers == [node.id] and not new.error)
                if is_alone or address in stated_addresses(node) or served[address] == len(records.names):
                    new = replace(new, is_tested=True, error="")
                new = replace(new, state=self._state(node, new, is_silent))
                if new.state in Places.STATES:
                    if address in stored and not places.has_room_for(address):
                        crowded_out.add(address)
                        continue
                    places.take(address)
                elif is_new and max(len(stored), len(found)) >= limits.dns_addresses_max:
                    continue  # there is nothing to withdraw, and the stored list stays short
                # Nodes may share an address, as behind one router. The best of them counts.
                found[address] = min(
                    found.get(address, new),
                    new,
                    key=lambda e: (_RANKS[e.state], e.node_id not in ready, e.node_id),
                )
        _keep_one(found, [each for each in found if not is_ipv6(each)], ready)
        _keep_one(found, found, ready)
        for each in self._former(records, found):
            why = "the names have no room for it" if each in crowded_out else ""
            found[each] = replace(stored[each], state=AddressState.FORMER, error=why)
        self._probes = {address: each for address, each in self._probes.items() if address in found}
        return replace(records, addresses=tuple(found[each] for each in in_order(found)))

    def _observe(self, nodes: Sequence[Node], now_ms: int, now_ns: int) -> None:
        self._now_ms = now_ms
        healthy = (_boot(node) for node in nodes if node.status.state is NodeState.READY and _can_serve(node))
        self._healthy_ms = {key: self._healthy_ms.get(key, now_ms) for key in healthy}
        self._down_ms = {
            node.id: self._down_ms.get(node.id, now_ms - _down_for_ms(node, now_ns))
            for node in nodes
            if node.status.state is not NodeState.READY
        }

    def _with_probe(self, address: NodeAddress) -> NodeAddress:
        error = self._probes.get(address.address, _Probes()).error
        return (
            address
            if address.is_tested or error is None
            else replace(address, is_tested=not error, error=error)
        )

    def _state(self, node: Node, address: NodeAddress, is_silent: bool) -> str:
        if node.spec.dns_address == NONE:
            return AddressState.KEPT_OUT
        if node.id in self._down_ms:
            is_lost = not is_silent and self._now_ms - self._down_ms[node.id] >= limits.dns_withdraw_ms
            return AddressState.DOWN if is_lost else address.state
        if not _can_serve(node):
            return AddressState.NO_ROUTES
        # The description has more after the kernel's id.
        if node.reboot is not None and node.description.boot_id.partition(" ")[0] == node.reboot.boot_id:
            return AddressState.REBOOTING
        if not address.is_tested:
            return AddressState.UNTESTED
        is_steady = self._now_ms - self._healthy_ms[_boot(node)] >= limits.dns_return_ms
        return (
            AddressState.PUBLISHED if is_steady or address.state in _NOT_WITHDRAWN else AddressState.RETURNING
        )

    def _former(self, records: AddressRecords, present: Iterable[str]) -> list[str]:
        """Return the addresses that no node has or that have no place, and whose removal is not confirmed yet."""
        served = {address for each in records.names for address in each.addresses}
        former = sorted({each.address for each in records.addresses} - set(present))
        self._absent_ms = {
            each: self._absent_ms.get(each, self._now_ms) for each in former if each not in served
        }
        asked_ms = min(self._asked_ms.get(each.name, 0) for each in records.names)
        return [e for e in former if e in served or asked_ms < self._absent_ms[e] + limits.dns_late_call_ms]

    def take_probes(self, records: AddressRecords, nodes: Sequence[Node]) -> list[AddressProbe]:
        """Return the probes that are due. The other nodes take turns: one may lack IPv6, or be cut off."""
        due = list[AddressProbe]()
        for each in records.addresses:
            probes = self._probes.get(each.address, _Probes())
            if (
                each.state != AddressState.UNTESTED
                or each.node_id in self._down_ms
                or self._now_ms < probes.next_ms
            ):
                continue
            if others := [id for id in _probers(nodes) if id != each.node_id]:
                due.append(AddressProbe(each.address, others[probes.begun % len(others)]))
                next_ms = self._now_ms + doubled(PROBE_RETRY_MS, PROBE_RETRY_MS_MAX, probes.begun)
                self._probes[each.address] = _Probes(probes.begun + 1, next_ms, probes.error)
        return due

    def probed(self, probe: AddressProbe, error: str) -> None:
        """Take the result of a probe: why it has failed, or nothing. The first failure is kept, so it is stored once."""
        probes = self._probes.get(probe.address)
        if probes is not None and (probes.error is None or not error):
            self._probes[probe.address] = probes._replace(error=error)


def _keep_one(found: dict[str, NodeAddress], addresses: Iterable[str], ready: set[str]) -> None:
    """If none of these addresses serves, publish those that could: a node on probation is better than none."""
    usable = [each for each in map(found.__getitem__, addresses) if each.is_tested and each.node_id in ready]
    if any(each.state in (AddressState.PUBLISHED, AddressState.LAST) for each in usable):
        return
    returning = [
        replace(e, state=AddressState.PUBLISHED) for e in usable if e.state == AddressState.RETURNING
    ]
    rebooting = [replace(e, state=AddressState.LAST) for e in usable if e.state == AddressState.REBOOTING]
    found.update((each.address, each) for each in returning or rebooting)


def _probers(nodes: Iterable[Node]) -> list[str]:
    return sorted(node.id for node in nodes if node.status.state is NodeState.READY)


def _can_serve(node: Node) -> bool:
    return not why_no_routes(node) and not is_unreachable(node)


def _boot(node: Node) -> tuple[str, str]:
    """A quick reboot may end before the node is down."""
    return node.id, node.description.boot_id


def _down_for_ms(node: Node, now_ns: int) -> int:
    """Count the time under earlier leaders too, so that elections do not keep a dead host in the records."""
    return max(now_ns - node.troubles_began_ns.get(DOWN, now_ns), 0) // 10**6
