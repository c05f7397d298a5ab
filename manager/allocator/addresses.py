"""Who has which address on which network: a cache of the endpoints and services in the store."""

from collections import Counter
from collections.abc import Iterator

from covey.model.names import node_name
from covey.model.networks.addressing import addresses_of, number_of
from covey.model.networks.fixed_addresses import AddressKey, fixed_numbers, kept_free
from covey.model.objects import Binding, Endpoint, Network, Node, Revision, Service, Subnet

from .pool import Pool, pools_of
from .subnets import node_addresses


class AddressPools:
    """The address pools of all networks, and the addresses of each endpoint and service.

    The latter make updates idempotent.
    """

    def __init__(self) -> None:
        self._subnets: dict[str, tuple[Subnet, ...]] = {}
        self._pools: dict[str, list[Pool]] = {}
        self._held: dict[str, tuple[AddressKey, ...]] = {}
        self._holders: dict[str, set[str]] = {}  # by network
        self._fixed_by: dict[str, tuple[AddressKey, ...]] = {}  # a revision or a network
        self._fixed = Counter[AddressKey]()  # how many name it; automatic addresses leave it out
        self._preferred_by: dict[str, list[int]] = {}  # by volume location
        self._preferred = Counter[int]()  # the numbers that members last had, on whichever network
        self._newest: dict[str, tuple[int, int]] = {}
        self._nodes: dict[str, Node] = {}
        self._reserved: dict[str, frozenset[str]] = {}  # by node; automatic addresses leave them out
        # The nodes' own IPv4 addresses as numbers; computed lazily, because only macvlan networks need them.
        self._numbers_of_nodes: set[int] | None = None

    def observe_network(self, id: str, network: Network | None) -> None:
        """Take note of a network's subnets. They never change once they are allocated."""
        self._set_fixed(id, () if network is None else tuple((id, each) for each in kept_free(network.spec)))
        subnets = network.subnets if network is not None else ()
        if self._subnets.get(id, ()) == subnets:
            return
        self._subnets.pop(id, None)
        self._pools.pop(id, None)
        self._newest.pop(id, None)
        if subnets:
            pools = pools_of(subnets)
            self._subnets[id], self._pools[id] = subnets, pools
            for holder in self._holders.get(id, ()):
                for network_id, number in self._held[holder]:
                    if network_id == id:
                        _hold(pools, number)

    def observe_endpoint(self, id: str, endpoint: Endpoint | None) -> None:
        """Record an endpoint's address. After an election, the newest endpoint sets the cursor of the pool.

        Of the endpoints that one commit created, the one with the highest number is the newest: numbers are allocated
        in order. The last write does not tell: it may be to an old endpoint, whose next address has just been freed.
        """
        if endpoint is None or endpoint.standby:
            self._set(id, ())
            return
        known = id in self._held or self.is_fixed((endpoint.network_id, endpoint.number))
        self._set(id, ((endpoint.network_id, endpoint.number),))
        stamp = (endpoint.meta.created_at_ns, endpoint.number)
        if stamp > self._newest.get(endpoint.network_id, (1, 0)):
            self._newest[endpoint.network_id] = stamp
            for pool in self._pools.get(endpoint.network_id, ()) if not known else ():
                pool.continue_after(endpoint.number)

    def observe_service(self, id: str, service: Service | None) -> None:
        """Take note of a service's virtual addresses."""
        ips = service.virtual_ips if service is not None else ()
        held = dict.fromkeys((ip.network_id, number_of(ip.address)) for ip in ips)  # one of both families
        self._set(id, tuple(held))

    def observe_revision(self, id: str, revision: Revision | None) -> tuple[AddressKey, ...]:
        """Take note of a revision's fixed addresses, and return them. Those of old ones stay free for a rollback."""
        return self._set_fixed(id, () if revision is None else tuple(fixed_numbers(revision.spec).items()))

    def observe_binding(self, id: str, binding: Binding | None) -> None:
        """Take note of the last addresses of a member."""
        if before := self._preferred_by.pop(id, None):
            self._preferred -= Counter(before)
        if numbers := [number_of(address) for address in (binding.addresses if binding else ())]:
            self._preferred_by[id] = numbers
            self._preferred.update(numbers)

    def _set_fixed(self, id: str, fixed: tuple[AddressKey, ...]) -> tuple[AddressKey, ...]:
        if before := self._fixed_by.pop(id, ()):
            self._fixed -= Counter(before)
        if fixed:
            self._fixed_by[id] = fixed
            self._fixed.update(fixed)
        return fixed

    def is_fixed(self, key: AddressKey) -> bool:
        """Tell whether a revision or its network names this as a fixed address."""
        return key in self._fixed

    def is_free(self, key: AddressKey) -> bool:
        """Tell whether an address may be allocated: it is in a pool of its network, and is neither in use nor fixed."""
        return not self.is_fixed(key) and any(pool.is_free(key[1]) for pool in self._pools.get(key[0], ()))

    def holders_of(self, key: AddressKey) -> list[str]:
        """List the ids of the endpoints and services that have an address."""
        return sorted(id for id in self._holders.get(key[0], ()) if key in self._held[id])

    def observe_node(self, id: str, node: Node | None) -> None:
        """Take note of a node's reserved addresses, and of its own: a macvlan network may be on the same LAN."""
        self._numbers_of_nodes = None
        if node is not None and node.network_reservation is not None:
            self._reserved[id] = frozenset(node.network_reservation.addresses)
        else:
            self._reserved.pop(id, None)
        if node is not None:
            self._nodes[id] = node
        else:
            self._nodes.pop(id, None)

    def reserving_node(self, key: AddressKey) -> str:
        """Name a node that may still use an address without having an endpoint for it; empty if there is none."""
        given = addresses_of(self._subnets.get(key[0], ()), key[1]) if self._reserved else ()
        ids = (id for id, reserved in self._reserved.items() if not reserved.isdisjoint(given))
        return min((node_name(self._nodes[id]) for id in ids), default="")

    def reserving_nodes(self, network_id: str) -> list[str]:
        """Name the nodes that have reserved addresses which a network could give otherwise."""
        numbers = {number_of(address) for reserved in self._reserved.values() for address in reserved}
        keys = ((network_id, number) for number in numbers)
        return sorted({self.reserving_node(key) for key in keys if self.is_free(key)} - {""})

    def _taken_by_nodes(self) -> set[int]:
        if self._numbers_of_nodes is None:
            hosts = node_addresses(self._nodes.values())
            self._numbers_of_nodes = {int(host.network_address) for host in hosts if host.version == 4}
        return self._numbers_of_nodes

    def _set(self, holder: str, held: tuple[AddressKey, ...]) -> None:
        before = self._held.get(holder, ())
        if before == held:
            return
        for network_id, number in before:
            for pool in self._pools.get(network_id, ()):
                pool.release(number)
            if holders := self._holders.get(network_id):
                holders.discard(holder)
                if not holders:
                    del self._holders[network_id]
        for network_id, number in held:
            _hold(self._pools.get(network_id, ()), number)
            self._holders.setdefault(network_id, set()).add(holder)
        if held:
            self._held[holder] = held
        else:
            del self._held[holder]

    def known(self, network_id: str) -> bool:
        """Tell whether a network has subnets."""
        return network_id in self._pools

    def take(self, network_id: str, *, on_lan: bool = False) -> int | None:
        """Find the next free number of a network; None if all are in use. The caller observes who has it.

        Fixed and reserved addresses are skipped, and with `on_lan` those of the nodes. The last address of a member is
        taken only if no other is free.
        """
        excluded = self._taken_by_nodes() if on_lan else ()
        reserved = sum(map(len, self._reserved.values()))
        last_resort = None
        for pool in self._pools[network_id]:
            for _ in range(len(excluded) + len(self._fixed) + len(self._preferred) + reserved + 1):
                if (number := pool.take()) is None:
                    break
                key = network_id, number
                if not (number in excluded or key in self._fixed or (reserved and self.reserving_node(key))):
                    if number not in self._preferred:
                        return number
                    last_resort = number
        return last_resort

    def holds(self, network_id: str, number: int) -> bool:
        """Tell whether an address of a network is in use or reserved."""
        return any(pool.holds(number) for pool in self._pools.get(network_id, ()))

    def differences(self, right: "AddressPools") -> Iterator[str]:
        """Compare this cache with a correct one, `right`, and describe each difference.

        The words name the values, so that two changes in progress do not read like one difference that lasts.
        """
        described: set[AddressKey] = set()
        for holder in sorted(self._held.keys() | right._held.keys()):
            here, there = self._held.get(holder, ()), right._held.get(holder, ())
            if here != there:
                described.update(here, there)
                yield f"{holder} has {_text(there)}, but the allocator believes {_text(here)}"
        for id in sorted(self._pools.keys() | right._pools.keys()):
            mine, other = self._subnets.get(id, ()), right._subnets.get(id, ())
            if mine != other:
                yield f"network {id} has {_cidrs(other)}, but the allocator believes {_cidrs(mine)}"
                continue
            for pool, right_pool in zip(self._pools[id], right._pools[id], strict=True):
                for number in pool.differing(right_pool):
                    if (id, number) not in described:
                        yield f"the allocator has miscounted the users of number {number} of network {id}"


def _cidrs(subnets: tuple[Subnet, ...]) -> str:
    return ", ".join(f"subnet {subnet.cidr}" for subnet in subnets) or "no subnet"


def _text(held: tuple[AddressKey, ...]) -> str:
    return ", ".join(f"number {number} of network {network_id}" for network_id, number in held) or "none"


def _hold(pools: list[Pool] | tuple[()], number: int) -> None:
    for pool in pools:
        pool.hold(number)
