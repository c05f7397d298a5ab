"""What a network needs: a VNI if it is an overlay, and subnets that overlap with none of another network."""

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Sequence
from functools import lru_cache
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network

from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument, Refused, ResourceExhausted
from covey.model.names import node_name
from covey.model.networks import network_options
from covey.model.networks.addressing import DEFAULT_POOLS, IPNetwork, ipv6_pools, is_ipv6
from covey.model.objects import Cluster, Network, Node, Subnet
from covey.model.specs import IpamConfig, NetworkSpec

ADDRESSES_CACHED = 32_768  # of networks and nodes


@lru_cache(maxsize=ADDRESSES_CACHED)
def _parse(cidr: str) -> IPNetwork:
    """Parse a subnet. The result is cached, because each new network is compared with all of them."""
    return ip_network(cidr)


@lru_cache(maxsize=ADDRESSES_CACHED)
def _span(cidr: str) -> tuple[int, int, int]:
    """Return the IP version of a subnet, its first address, and the one behind its last."""
    net = _parse(cidr)
    return net.version, int(net.network_address), int(net.broadcast_address) + 1


class Ranges:
    """An interval set: numbers, kept as half-open ranges."""

    def __init__(self) -> None:
        self._bounds: list[int] = []  # start, stop, start, stop ..., rising

    def add(self, start: int, stop: int) -> None:
        """Add a range. It is merged with those that it touches."""
        left, right = bisect_left(self._bounds, start), bisect_right(self._bounds, stop)
        self._bounds[left:right] = [bound for bound, at in ((start, left), (stop, right)) if at % 2 == 0]

    def overlap_end(self, start: int, stop: int) -> int:
        """Return the stop of the first range that overlaps the given one; 0 if none does."""
        at = bisect_right(self._bounds, start)
        if at % 2:
            return self._bounds[at]
        return self._bounds[at + 1] if at < len(self._bounds) and self._bounds[at] < stop else 0


class InUse:
    """The VNIs and subnets that networks have, and the addresses and VNIs of nodes. It is read once for many networks."""

    def __init__(self, networks: Iterable[Network] = (), nodes: Iterable[Node] = ()) -> None:
        nodes = list(nodes)
        self.vnis: dict[int, str] = {}
        """The names of networks by their VNIs."""
        self.reserved_vnis = {
            vni: node_name(node)
            for node in nodes
            if node.network_reservation
            for vni in node.network_reservation.vnis
        }
        """The names of nodes by the VNIs that they may still use."""
        self.subnets: list[tuple[str, str]] = []
        """Each with the name of its network."""
        self._ranges = {4: Ranges(), 6: Ranges()}
        self._newest: dict[int, tuple[int, int]] = {}  # by IP version: the highest VNI, and its subnet's stop
        self._hosts: dict[int, list[int]] = {4: [], 6: []}
        for version, number in filter(None, map(_host_number, map(_address_of, nodes))):
            self._hosts[version].append(number)
        for numbers in self._hosts.values():
            numbers.sort()
        for network in networks:
            self.add(network)

    def add(self, network: Network) -> None:
        """Add what a network has."""
        if network.vni:
            self.vnis[network.vni] = network.spec.name
        for subnet in network.subnets:
            version, start, stop = _span(subnet.cidr)
            self.subnets.append((subnet.cidr, network.spec.name))
            self._ranges[version].add(start, stop)
            if network.vni > self._newest.get(version, (-1, 0))[0]:
                self._newest[version] = network.vni, stop

    def search_start(self, version: int) -> int:
        """Return the address behind the subnet that was allocated last; 0 if there is none."""
        return self._newest.get(version, (0, 0))[1]

    def overlaps(self, cidr: str) -> bool:
        """Tell whether a subnet overlaps that of a network."""
        version, start, stop = _span(cidr)
        return bool(self._ranges[version].overlap_end(start, stop))

    def first_fit(self, version: int, start: int, stop: int, size: int) -> int | None:
        """Find the first aligned block in a range that overlaps no subnet and holds no host."""
        hosts = self._hosts[version]
        while (start := -(-start // size) * size) + size <= stop:
            at = bisect_left(hosts, start)
            if at < len(hosts) and hosts[at] < start + size:
                start += size
            elif end := self._ranges[version].overlap_end(start, start + size):
                start = end
            else:
                return start
        return None


def next_vni(used: Collection[int]) -> int:
    """Return the VNI after the highest one in use, or the lowest free one at the end of the range."""
    highest = max(used, default=limits.vni_first - 1)
    if highest < limits.vni_last:
        return highest + 1
    taken = set(used)
    for vni in range(limits.vni_first, limits.vni_last):
        if vni not in taken:
            return vni
    raise ResourceExhausted(
        f"all VNIs from {limits.vni_first} to {limits.vni_last} are in use; remove a network"
    )


def vni_for(network: Network, in_use: InUse) -> int:
    """Return the VNI that was asked for, or the next one; raises `Refused` if it is in use."""
    wanted = network_options.vni(network.spec.options)
    if not wanted:
        return next_vni(in_use.vnis.keys() | in_use.reserved_vnis.keys())
    if wanted in in_use.vnis:
        raise InvalidArgument(
            f"opt vni: {wanted} is in use by network {in_use.vnis[wanted]}; choose another one, or leave it out"
        )
    if node := in_use.reserved_vnis.get(wanted):
        raise InvalidArgument(
            f"opt vni: node {node} may still use {wanted} for a removed network; choose another one, leave it out, "
            f"or wait until {node} is back and has cleaned up, or is removed"
        )
    return wanted


def node_addresses(nodes: Iterable[Node]) -> list[IPNetwork]:
    """List the nodes' own addresses. No subnet may be chosen that covers one: tasks could not reach that node."""
    found = (_parse_host(_address_of(node)) for node in nodes)
    return [host for host in found if host is not None]


def _address_of(node: Node) -> str:
    return node.description.data_address or node.status.address


@lru_cache(maxsize=ADDRESSES_CACHED)
def _parse_host(address: str) -> IPNetwork | None:
    try:
        return ip_network(ip_address(address))
    except ValueError:
        return None  # its agent has not registered yet


@lru_cache(maxsize=ADDRESSES_CACHED)
def _host_number(address: str) -> tuple[int, int] | None:
    host = _parse_host(address)
    return None if host is None else (host.version, int(host.network_address))


def families(spec: NetworkSpec) -> list[int]:
    """List the versions of IP of which a network's endpoints have addresses."""
    return [version for version, wanted in ((4, spec.ipv4), (6, spec.ipv6)) if wanted]


def subnets_for(network: Network, in_use: InUse, cluster: Cluster) -> tuple[Subnet, ...]:
    """Choose the subnets of `network`, IPv4 first; raises `Refused` with the reason if it cannot have them.

    An automatic subnet never contains a node's address. That is not checked here for one that the user gives.
    """
    chosen: list[Subnet] = []
    for version in families(network.spec):
        for config in _requested(network, version, in_use, cluster):
            if config.subnet:
                cidr = _parse_requested(config, version)
                others = in_use.subnets if in_use.overlaps(str(cidr)) else ()
                _check_free(cidr, (*others, *((each.cidr, network.spec.name) for each in chosen)))
            else:
                cidr = _find_free(
                    _pools(cluster, version), _length(network, cluster, version), in_use, chosen
                )
            gateway = config.gateway or str(cidr.network_address + 1)
            chosen.append(Subnet(str(cidr), gateway, config.ip_range, config.reserved))
    return tuple(chosen)


def _requested(network: Network, version: int, in_use: InUse, cluster: Cluster) -> Sequence[IpamConfig]:
    """List the subnets of one family that are to be allocated: those that people asked for, else one to choose."""
    first = families(network.spec)[0]
    given = [
        config
        for config in network.spec.ipam
        if (6 if is_ipv6(config.subnet) else 4 if config.subnet else first) == version
    ]
    return given or (IpamConfig(subnet=_ingress_default(network, in_use, cluster) if version == 4 else ""),)


def _ingress_default(network: Network, in_use: InUse, cluster: Cluster) -> str:
    """The ingress network has a subnet of its own, large enough for every task and node, if it is free.

    Where people have chosen the pools, it is taken from them: they may have chosen them to avoid that subnet.
    """
    if not network.spec.ingress or cluster.spec.address_pools not in DEFAULT_POOLS:
        return ""
    return "" if in_use.overlaps(limits.ingress_subnet_default) else limits.ingress_subnet_default


def _parse_requested(config: IpamConfig, version: int) -> IPNetwork:
    try:
        return IPv4Network(config.subnet) if version == 4 else IPv6Network(config.subnet)
    except ValueError as error:
        example = "10.1.0.0/24" if version == 4 else "fd00:1::/64"
        raise InvalidArgument(
            f"{config.subnet!r} is not an IPv{version} subnet such as {example}: {error}"
        ) from error


def _check_free(cidr: IPNetwork, taken: Iterable[tuple[str, str]]) -> None:
    for other, name in taken:
        if cidr.overlaps(net := _parse(other)):
            raise InvalidArgument(
                f"subnet {cidr} overlaps {net} of network {name}; choose another one, or leave it out"
            )


def _pools(cluster: Cluster, version: int) -> list[IPNetwork]:
    return [
        ip_network(pool) for pool in (cluster.spec.address_pools if version == 4 else ipv6_pools(cluster))
    ]


def _length(network: Network, cluster: Cluster, version: int) -> int:
    """How long the prefix of a subnet is. Every task that publishes ports is on the ingress network, so
    it gets a quarter of the first pool if that is more, but never more than its usual subnet."""
    if version == 6:
        usual = limits.subnet_prefix_length_ipv6
        roomy = all(pool.prefixlen <= usual for pool in _pools(cluster, version))
        return usual if roomy else limits.subnet_prefix_length_ipv6_max
    length = cluster.spec.subnet_prefix_length
    if not network.spec.ingress:
        return length
    usual = IPv4Network(limits.ingress_subnet_default).prefixlen
    quarter = IPv4Network(cluster.spec.address_pools[0]).prefixlen + 2
    return min(length, max(usual, quarter))


def _find_free(pools: Sequence[IPNetwork], length: int, in_use: InUse, own: Sequence[Subnet]) -> IPNetwork:
    """Find the next free subnet of the pools, behind the one allocated last. `own` are the network's other subnets."""
    version, size = pools[0].version, 1 << (pools[0].max_prefixlen - length)
    spans = [(int(pool.network_address), int(pool.broadcast_address) + 1) for pool in pools]
    behind = in_use.search_start(version)
    here = next((n for n, (start, stop) in enumerate(spans) if start < behind <= stop), None)
    if here is not None:
        spans = [(behind, spans[here][1]), *spans[here + 1 :], *spans[:here], (spans[here][0], behind)]
    for start, stop in spans:
        while (found := in_use.first_fit(version, start, stop, size)) is not None:
            cidr = IPv4Network((found, length)) if version == 4 else IPv6Network((found, length))
            met = [each.cidr for each in own if cidr.overlaps(_parse(each.cidr))]
            if not met:
                return cidr
            start = _span(met[0])[2]
    raise ResourceExhausted(
        f"no free /{length} is left in the address pools {', '.join(map(str, pools))}; "
        "remove a network, or choose a subnet for this one (--subnet)"
    )


def allocate_network(network: Network, in_use: InUse, cluster: Cluster) -> Network:
    """Return `network` with a VNI and subnets, or with the reason why it cannot have them."""
    try:
        subnets = network.subnets or subnets_for(network, in_use, cluster)
        overlay = network.spec.driver == network_options.OVERLAY
        vni = network.vni or (vni_for(network, in_use) if overlay else 0)
    except Refused as refusal:
        return replace(network, allocation_error=str(refusal))
    return replace(network, vni=vni, subnets=subnets, allocation_error="")
