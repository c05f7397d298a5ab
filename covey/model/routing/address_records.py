"""The records that point names at the nodes: which addresses a node has, and which records may change. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Sequence, Set
from enum import StrEnum
from functools import lru_cache
from ipaddress import ip_address, ip_network
from typing import NamedTuple

from covey import limits
from covey.errors import InvalidArgument
from covey.model.names import listed, node_name
from covey.model.nodes.conditions import should_serve_routes
from covey.model.objects import AddressRecords, Node, NodeAddress
from covey.model.states import NodeState

AUTO, NONE = "auto", "none"
"""Values of `NodeSpec.dns_address`."""

# RFC 5737 and RFC 3849: no private network uses these; they stand for public addresses.
_EXAMPLES = tuple(map(ip_network, ("192.0.2.0/24", "198.51.100.0/24", "203.0.113.0/24", "2001:db8::/32")))


class AddressState(StrEnum):
    """What the leader does with an address. The first two are added, the third is left alone, the others are removed."""

    PUBLISHED = "published"
    LAST = "last"
    """Its host is about to reboot, but no other one could take the requests."""
    UNTESTED = "untested"
    RETURNING = "returning"
    REBOOTING = "rebooting"
    DOWN = "down"
    NO_ROUTES = "no-routes"
    KEPT_OUT = "kept-out"
    FORMER = "former"
    """Its node was removed, or has another address now; or, as its `error` says, others have taken its place."""


class Places:
    """The addresses that count toward the limit of their family. One that is withdrawn for long gives up its place."""

    STATES = (
        AddressState.PUBLISHED,
        AddressState.LAST,
        AddressState.UNTESTED,
        AddressState.RETURNING,
        AddressState.REBOOTING,
    )

    def __init__(self, addresses: Iterable[NodeAddress]) -> None:
        self._taken = defaultdict[bool, set[str]](set)
        for each in addresses:
            if each.state in self.STATES:
                self.take(each.address)

    def take(self, address: str) -> None:
        """Give an address a place."""
        self._taken[is_ipv6(address)].add(address)

    def has_room_for(self, address: str) -> bool:
        """Tell whether an address has a place, or can get one."""
        taken = self._taken[is_ipv6(address)]
        return address in taken or len(taken) < limits.dns_addresses_max


class WantedAddresses(NamedTuple):
    """Which addresses the names should have, and which they should not. The `healthy` ones are wanted, and serve now."""

    present: frozenset[str]
    absent: frozenset[str]
    healthy: frozenset[str]

    def removable(self, found: Set[str]) -> frozenset[str]:
        """Return which of a name's addresses may be removed: only those that a healthy one among them can replace.

        All clients can use an A record, but not all an AAAA record.
        """
        staying = self.healthy & found
        has_ipv4 = not all(map(is_ipv6, staying))
        return frozenset(each for each in self.absent & found if has_ipv4 or (staying and is_ipv6(each)))

    def irreplaceable(self, found: Set[str]) -> frozenset[str]:
        """Return which of a name's addresses should go, but stay even once the wanted ones are added."""
        return (self.absent & found) - self.removable(self.present | found)


def wanted_addresses(records: AddressRecords, nodes: Sequence[Node]) -> WantedAddresses:
    """Say what follows from the stored states. During a mass silence, nothing is to be removed."""
    ready = {node.id for node in nodes if node.status.state is NodeState.READY}
    wanted = [each for each in records.addresses if each.state in (AddressState.PUBLISHED, AddressState.LAST)]
    present = frozenset(each.address for each in wanted)
    others = frozenset(each.address for each in records.addresses if each.state != AddressState.UNTESTED)
    return WantedAddresses(
        present,
        frozenset() if is_mass_silence(nodes) else others - present,
        frozenset(each.address for each in wanted if each.node_id in ready),
    )


def is_mass_silence(nodes: Iterable[Node]) -> bool:
    """Tell whether so many nodes are silent that the fault is more likely on the way to the managers."""
    return any(node.status.keeps_tasks for node in nodes)


def is_ipv6(address: str) -> bool:
    """Tell whether an address belongs in an AAAA record."""
    return ":" in address


def in_order(addresses: Iterable[str]) -> tuple[str, ...]:
    """Sort addresses, IPv4 first."""
    return tuple(sorted(addresses, key=lambda each: (is_ipv6(each), int(ip_address(each)))))


def dns_address_setting(text: str) -> str:
    """Return a value of `--dns-address` as it is stored. Raises `InvalidArgument`."""
    if (word := text.strip().lower()) in (AUTO, NONE):
        return word
    try:
        found = [ip_address(each.strip()) for each in text.split(",")]
    except ValueError:
        found = []
    if not found or len({each.version for each in found}) < len(found):
        raise InvalidArgument(
            f"{text[:100]!r} is not valid; give {AUTO}, {NONE}, an IPv4 address, an IPv6 address, or both with a comma"
        )
    for each in found:
        is_special = each.is_unspecified or each.is_loopback or each.is_multicast or each.is_link_local
        if is_special or each.is_reserved or "%" in str(each) or getattr(each, "ipv4_mapped", None):
            raise InvalidArgument(f"clients cannot reach a node at {each}; give the address that they use")
    return ",".join(in_order(map(str, found)))


def stated_addresses(node: Node) -> tuple[str, ...]:
    """Return the addresses that a person has given a node."""
    setting = node.spec.dns_address
    return () if setting is None or setting == NONE else tuple(setting.split(","))


def addresses_of(node: Node) -> tuple[str, ...]:
    """Return a node's stated addresses, or else a public one of each family that it is known by."""
    known = filter(None, map(_if_public, (node.status.address, node.description.data_address)))
    # The data address wins, because it does not depend on which manager leads.
    return stated_addresses(node) or tuple({is_ipv6(each): each for each in known}.values())


@lru_cache(maxsize=4096)
def _if_public(text: str) -> str:
    try:
        address = ip_address(text)
    except ValueError:
        return ""
    address = getattr(address, "ipv4_mapped", None) or address
    is_public = address.is_global or any(address in each for each in _EXAMPLES)
    return str(address) if is_public and not address.is_multicast and "%" not in text else ""


def unpublished_nodes(records: AddressRecords, nodes: Iterable[Node]) -> list[str]:
    """Name the ready nodes that serve routes, but lack a usable address; with the remedy."""
    stored, names = {each.address: each for each in records.addresses}, defaultdict[str, list[str]](list)
    places = Places(records.addresses)
    for node in nodes:
        if (
            node.status.state is NodeState.READY
            and should_serve_routes(node)
            and node.spec.dns_address != NONE
        ):
            found = [stored.get(each) for each in addresses_of(node)]
            if not found:
                names["no public address is known; state one"].append(node_name(node))
            elif not all(map(places.has_room_for, addresses_of(node))):
                names[f"a name gets at most {limits.dns_addresses_max} addresses; choose"].append(
                    node_name(node)
                )
            for each in found:
                if each and each.state == AddressState.UNTESTED and each.error:
                    why = f"{each.error}; check that there is a route and that the port is open, or state the address"
                    names[why].append(f"{node_name(node)} at {each.address}")
    return [
        f"Covey does not publish {listed(sorted(each))}: {why}: covey node update --dns-address ADDRESS|none NODE"
        for why, each in sorted(names.items())
    ][: limits.conditions_shown_max]
