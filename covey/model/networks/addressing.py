"""The addresses of endpoints: the number of an endpoint in its network determines its IPv4 and IPv6 address.

In a network with IPv4, the number is the IPv4 address. The IPv6 address is the base of the network's IPv6
subnet plus the number. So such a subnet must leave at least 32 bits for it.

Two independent families would mean two searches, two ways to run out, and endpoints with only one of their addresses.
With SLAAC or DHCPv6, nodes would have to report addresses before names could be right. The number has 32 bits because
the MAC address and the mesh's packet mark hold it.
"""

import ipaddress
from collections.abc import Iterable

from covey import limits
from covey.model.objects import Cluster, Subnet

IPNetwork = ipaddress.IPv4Network | ipaddress.IPv6Network

NUMBERS = 1 << 32
"""How many there are."""

UPPER_POOL = "10.128.0.0/9"
DEFAULT_POOLS = ((limits.address_pool_default,), (UPPER_POOL,))
"""What `covey init` chooses from. Both contain the default subnet of the ingress network."""


def is_ipv6(text: str) -> bool:
    """Return whether an address or a subnet is IPv6."""
    return ":" in text


def number_of(address: str) -> int:
    """Return the number of the endpoint that has an address on an overlay network."""
    return int(ipaddress.ip_address(address)) % NUMBERS


def mac(number: int) -> str:
    """Return the MAC address of the endpoint with this number: 02:42 and the number."""
    return (b"\x02\x42" + number.to_bytes(4)).hex(":")


def addresses_of(subnets: Iterable[Subnet], number: int) -> tuple[str, ...]:
    """Return the addresses of an endpoint on a network from its number: the IPv4 address first, then the IPv6 address."""
    ipv4 = ipv6 = ""
    for each in subnets:
        if is_ipv6(each.cidr):
            ipv6 = ipv6 or each.cidr
        else:
            ipv4 = f"{number >> 24}.{number >> 16 & 255}.{number >> 8 & 255}.{number & 255}"
    found = [ipv4] if ipv4 else []
    if ipv6:
        found.append(str(ipaddress.IPv6Address(int(ipaddress.IPv6Network(ipv6).network_address) + number)))
    return tuple(found)


def ipv6_pools(cluster: Cluster) -> tuple[str, ...]:
    """Return the pools for IPv6 subnets of networks: those that the user chose, or unique local addresses (RFC 4193).

    The 40 random bits of the latter come from the cluster's id, so that every manager knows them, also in old clusters.
    """
    if cluster.spec.address_pools_ipv6:
        return cluster.spec.address_pools_ipv6
    from hashlib import sha256  # here, because it loads all of OpenSSL, which most commands never need

    bits = sha256(f"networks of cluster {cluster.id}".encode()).digest()[:5]
    return (str(ipaddress.IPv6Network((b"\xfd" + bits + bytes(10), 48))),)
