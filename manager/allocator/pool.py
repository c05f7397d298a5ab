"""The addresses of one subnet, as numbers within it: which are in use, and which comes next."""

from collections.abc import Iterable, Sequence
from ipaddress import IPv6Network, ip_address, ip_network

from covey import limits
from covey.model.networks.addressing import NUMBERS, is_ipv6
from covey.model.objects import Subnet


class Pool:
    """A reference count for each address, in a byte: 0 or 1, except while a refused draft is undone.

    Allocation is next-fit: the first zero byte after the last number given, wrapping around. Network, broadcast, gateway
    and reserved addresses are never allocated, nor are 0 and 1 of an IPv6 subnet. Nor are numbers that are reserved in
    the subnets `beside`: an endpoint has the same number in its subnets of both IP versions.
    """

    def __init__(self, subnet: Subnet, beside: Iterable[Subnet] = ()) -> None:
        network = ip_network(subnet.cidr)
        window = ip_network(subnet.ip_range) if subnet.ip_range else network
        most = limits.addresses_per_subnet_max
        edges = {int(network.network_address) % NUMBERS}
        if isinstance(network, IPv6Network):
            edges.add(1)
            most = most if subnet.ip_range else limits.addresses_per_ipv6_subnet_max
        else:
            edges.add(int(network.broadcast_address))
        self._first = int(window.network_address) % NUMBERS
        self._held = bytearray(min(window.num_addresses, most, NUMBERS - self._first))
        self._next = 0
        for number in edges.union(reserved_numbers(subnet), *map(reserved_numbers, beside)):
            self.hold(number)

    def _index(self, number: int) -> int | None:
        index = number - self._first
        return index if 0 <= index < len(self._held) else None

    def holds(self, number: int) -> bool:
        """Tell whether a number is in use or reserved."""
        index = self._index(number)
        return index is not None and bool(self._held[index])

    def is_free(self, number: int) -> bool:
        """Tell whether a number belongs to this pool, and may be allocated."""
        return self._index(number) is not None and not self.holds(number)

    def hold(self, number: int) -> None:
        """Add a user of a number. A number outside this pool is ignored."""
        index = self._index(number)
        if index is not None:
            self._held[index] += 1

    def release(self, number: int) -> None:
        """Take away a user of a number."""
        index = self._index(number)
        if index is not None:
            assert self._held[index], f"number {number} was held"
            self._held[index] -= 1

    def differing(self, other: "Pool") -> list[int]:
        """List the numbers that have more or fewer users than in another pool of the same subnet."""
        if self._held == other._held:
            return []
        pairs = enumerate(zip(self._held, other._held, strict=True), self._first)
        return [number for number, (mine, theirs) in pairs if mine != theirs]

    def continue_after(self, number: int) -> None:
        """Set the cursor after this number, which was allocated last."""
        index = self._index(number)
        if index is not None:
            self._next = index + 1

    def take(self) -> int | None:
        """Find the next free number; None if there is none. The caller says who has it."""
        index = self._held.find(0, self._next)
        if index < 0:
            index = self._held.find(0, 0, self._next)
        if index < 0:
            return None
        self._next = index + 1
        return self._first + index


def numbered_subnets(subnets: Sequence[Subnet]) -> list[Subnet]:
    """List the subnets that numbers come from: those of IPv4 if the network has any, else that of IPv6."""
    return [subnet for subnet in subnets if not is_ipv6(subnet.cidr)] or list(subnets)


def pools_of(subnets: Sequence[Subnet]) -> list[Pool]:
    """Make the pools of a network."""
    first = numbered_subnets(subnets)
    return [Pool(subnet, [each for each in subnets if each not in first]) for subnet in first]


def reserved_numbers(subnet: Subnet) -> set[int]:
    """List the numbers of the addresses that a subnet reserves."""
    base = int(ip_network(subnet.cidr).network_address)
    base -= base % NUMBERS
    kept = (
        int(ip_address(address)) - base for address in (subnet.gateway, *subnet.reserved.values()) if address
    )
    return {number for number in kept if number < NUMBERS}  # higher ones are never allocated
