"""Checks the subnets that people ask for a network: their IP versions, gateways, ranges and reserved addresses."""

import itertools
from collections.abc import Sequence
from ipaddress import IPv6Network, ip_address, ip_network

from covey import limits
from covey.model.networks.addressing import NUMBERS, IPNetwork, is_ipv6
from covey.model.specs import IpamConfig, NetworkSpec

from .errors import invalid, is_word

_RESERVED = tuple(map(ip_network, ("0.0.0.0/8", "::/8")))
"""Blocks without usable addresses, besides loopback, multicast and link-local ones."""


def check_ipam(spec: NetworkSpec) -> None:
    """Check the IP versions and subnets of a network spec."""
    _check_families(spec)
    if len(spec.ipam) > limits.subnets_per_network_max:
        raise invalid(
            "subnet",
            len(spec.ipam),
            f"subnets are more than the maximum of {limits.subnets_per_network_max}; give fewer",
        )
    of_ipv6 = [config for config in spec.ipam if is_ipv6(config.subnet)]
    if spec.ingress and len(spec.ipam) - len(of_ipv6) > 1:
        number = len(spec.ipam) - len(of_ipv6)
        raise invalid(
            "subnet", number, "IPv4 subnets are too many for the ingress network; give one, or none"
        )
    if len(of_ipv6) > 1 or (not spec.ipv4 and len(spec.ipam) > 1):
        problem = "IPv6 subnets are too many, as each task gets only one IPv6 address; give one, or none"
        raise invalid("subnet", len(spec.ipam) if not spec.ipv4 else len(of_ipv6), problem)
    _check_apart([_check_config(config, spec) for config in spec.ipam if config.subnet])
    for config in spec.ipam:
        if not config.subnet and (config.gateway or config.ip_range or config.reserved):
            given = config.gateway or config.ip_range or ", ".join(sorted(config.reserved))
            raise invalid(
                "subnet",
                "",
                f"is not set, but it is needed with a gateway, ip-range or aux-address ({given}); add it",
            )


def _check_families(spec: NetworkSpec) -> None:
    if not spec.ipv4 and spec.ingress:
        raise invalid(
            "ipv4", spec.name, "is an ingress network, which needs IPv4; leave it on, and add ipv6 for both"
        )
    if not spec.ipv4 and not spec.ipv6:
        raise invalid("ipv4", spec.name, "would have neither IPv4 nor IPv6; leave ipv4 on, or add ipv6")
    for config in spec.ipam:
        if is_ipv6(config.subnet) and not spec.ipv6:
            raise invalid("subnet", config.subnet, "is IPv6, but the network has only IPv4; add ipv6")
        if config.subnet and not is_ipv6(config.subnet) and not spec.ipv4:
            raise invalid("subnet", config.subnet, "is IPv4, but the network has only IPv6; remove it")


def _check_config(config: IpamConfig, spec: NetworkSpec) -> IPNetwork:
    network = _check_subnet(config.subnet)
    if config.gateway:
        _check_inside("gateway", config.gateway, network)
    window = _check_range(config.ip_range, network) if config.ip_range else network
    if config.ip_range and is_ipv6(config.subnet):
        _check_ipv6_range(config.ip_range, network, with_ipv4=spec.ipv4)
    for name, address in config.reserved.items():
        if not is_word(name):
            raise invalid("aux-address", name, "is not a name; write it like router=10.1.0.9")
        _check_inside("aux-address", address, network)
    given = [config.gateway or str(network.network_address + 1), *config.reserved.values()]
    reserved = [ip_address(address) for address in given]
    for one, other in itertools.combinations(reserved, 2):
        if one == other:
            raise invalid(
                "aux-address",
                str(other),
                "is reserved twice, or is the gateway's address; use each address once",
            )
    edges = {network.network_address, network.broadcast_address, *reserved}
    if isinstance(network, IPv6Network):
        edges.add(network.network_address + 1)  # endpoints are numbered from 2
    if window.num_addresses <= sum(address in window for address in edges):
        where = config.ip_range or config.subnet
        raise invalid(
            "subnet", where, "has no address left for tasks; use a larger one, or reserve fewer addresses"
        )
    return network


def _check_subnet(subnet: str) -> IPNetwork:
    try:
        network = ip_network(subnet)
    except ValueError as error:
        raise invalid("subnet", subnet, f"is not a subnet ({error}); {_without_host_bits(subnet)}") from error
    least, most = limits.subnet_prefix_length_min, 30
    if isinstance(network, IPv6Network):
        least, most = limits.subnet_prefix_length_ipv6_min, limits.subnet_prefix_length_ipv6_max
    if network.prefixlen > most:
        why = ", as the last 32 bits of an address are the endpoint's number" if network.version == 6 else ""
        raise invalid("subnet", subnet, f"is too small{why}; use /{most} or larger")
    if network.prefixlen < least:
        raise invalid("subnet", subnet, f"is too large; use /{least} or smaller")
    if (
        network.is_loopback
        or network.is_multicast
        or network.is_link_local
        or network.is_unspecified
        or any(network.overlaps(kept) for kept in _RESERVED)
    ):
        usual = "10.0.0.0/8 or 172.16.0.0/12" if network.version == 4 else "fd00::/8"
        raise invalid("subnet", subnet, f"is reserved for other purposes; use one from {usual}")
    return network


def _without_host_bits(subnet: str) -> str:
    """Suggest what was probably meant."""
    try:
        return f"did you mean {ip_network(subnet, strict=False)}?"
    except ValueError:
        return "write it like 10.1.0.0/24, or fd00:1::/64"


def _check_inside(field: str, text: str, network: IPNetwork) -> None:
    try:
        address = ip_address(text)
    except ValueError as error:
        raise invalid(field, text, f"is not an address in {network}; use one that is") from error
    if address not in network:
        raise invalid(field, text, f"is not an address in {network}; use one that is")
    if address in (network.network_address, network.broadcast_address):
        raise invalid(
            field, text, f"is the first or last address of {network}, which no host can have; use another one"
        )


def _check_range(ip_range: str, network: IPNetwork) -> IPNetwork:
    try:
        inner = ip_network(ip_range)
    except ValueError as error:
        raise invalid(
            "ip-range", ip_range, f"is not a subnet ({error}); {_without_host_bits(ip_range)}"
        ) from error
    if inner.prefixlen < network.prefixlen or inner.network_address not in network:
        raise invalid("ip-range", ip_range, f"is not inside the subnet {network}; use a range that is")
    return inner


def _check_ipv6_range(ip_range: str, network: IPNetwork, *, with_ipv4: bool) -> None:
    if with_ipv4:
        problem = "cannot be used if the network has IPv4, as IPv6 addresses derive from IPv4 ones; give an IPv4 range"
        raise invalid("ip-range", ip_range, problem)
    beyond = int(ip_network(ip_range).network_address) - int(network.network_address)
    if beyond >= NUMBERS:
        base = IPv6Network((int(network.network_address), limits.subnet_prefix_length_ipv6_max))
        raise invalid(
            "ip-range",
            ip_range,
            f"is not inside {base}, from which addresses are assigned; use a range that is",
        )


def _check_apart(subnets: Sequence[IPNetwork]) -> None:
    for one, other in itertools.combinations(subnets, 2):
        if one.overlaps(other):
            raise invalid("subnet", str(other), f"overlaps {one}; use subnets that do not overlap")
