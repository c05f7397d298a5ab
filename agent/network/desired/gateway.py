"""Addresses on the gateway bridge: a subnet of each family that overlaps no other, and an address for each task. Pure.

They are used on this node only. A task is assigned an IPv4 address; its IPv6 address is the subnet's base plus the same
32 bits, as on overlays. Nothing is stored: after a restart, `recover` reads the subnets from the bridge and the addresses
from the tasks' namespaces.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, IPv6Interface, IPv6Network, ip_interface
from itertools import chain
from socket import inet_aton

from covey import limits
from covey.errors import ResourceExhausted

from .. import names
from ..firewall import Family, family_of
from ..state import NODE, Namespaces

_NUMBER_BITS = 32
_IPV6 = tuple(IPv6Network(f"fdc0:7e79:{place:x}::/64") for place in range(16))


@dataclass(frozen=True, slots=True)
class Gateway:
    """The subnets, of which the bridge has the first address, and the IPv4 addresses of tasks."""

    subnet: IPv4Network
    task_addresses: Mapping[str, str] = field(default_factory=dict[str, str])
    ipv6: IPv6Network = _IPV6[0]

    @property
    def address(self) -> str:
        """The bridge's own address: the default gateway of tasks."""
        return str(self.subnet[1])

    def subnet_in(self, family: Family) -> IPv4Network | IPv6Network:
        """The subnet in a family."""
        return self.subnet if family is Family.IPV4 else self.ipv6

    def address_in(self, family: Family) -> str:
        """The bridge's own address in a family."""
        return self._in(family, self.address)

    def task_address_in(self, family: Family, task: str) -> str:
        """The task's address in a family."""
        return self._in(family, self.task_addresses[task])

    def _in(self, family: Family, address: str) -> str:
        number = int(IPv4Address(address))
        return address if family is Family.IPV4 else str(self.ipv6[number])

    def with_tasks(self, tasks: Collection[str]) -> "Gateway":
        """The same gateway with addresses for exactly these tasks; those that have one keep it.

        A released address is assigned again as late as possible, since others may still remember who had it.
        """
        if self.task_addresses.keys() == set(tasks):
            return self
        assigned = {task: address for task, address in self.task_addresses.items() if task in tasks}
        taken = {int.from_bytes(inet_aton(address), "big") for address in assigned.values()}
        free = (number for number in self._numbers(max(taken, default=0)) if number not in taken)
        for task in sorted(set(tasks) - assigned.keys()):
            number = next(free, None)
            if number is None:
                raise ResourceExhausted(
                    f"no address left in {self.subnet} on {names.GATEWAY_BRIDGE} for task {task}: "
                    f"{len(assigned)} tasks have one; move tasks to another node"
                )
            assigned[task] = str(IPv4Address(number))
        return replace(self, task_addresses=assigned)

    def _numbers(self, last: int) -> Iterator[int]:
        """Every number that can be assigned: first those after `last`, then the rest."""
        network = int(self.subnet.network_address)
        first, end = network + 2, network + self.subnet.num_addresses - 1
        middle = max(first, min(last + 1, end))
        return chain(range(middle, end), range(first, middle))


def candidates() -> Iterator[IPv4Network]:
    """Subnets to choose from, in the order of preference: the ranges that Docker uses, from their other end.

    Those that clouds use come last: hosts behind a peering may have such an address, though no route says so. AWS gives
    172.31.0.0/16 to each default VPC, and Azure reserves both.
    """
    for second in range(29, 16, -1):
        yield IPv4Network(f"172.{second}.0.0/16")
    for third in range(240, -1, -16):
        yield IPv4Network(f"192.168.{third}.0/20")
    for second in (30, 31):
        yield IPv4Network(f"172.{second}.0.0/16")


def _choose_ipv6(taken: Collection[str]) -> IPv6Network:
    """The first of ours that overlaps nothing, else the last: an overlap is unlikely, with 2^56 subnets there could
    be.
    """
    others = [IPv6Network(each, strict=False) for each in taken if family_of(each) is Family.IPV6]
    others = [each for each in others if each.prefixlen >= limits.gateway_route_prefix_length_min]
    return next((one for one in _IPV6 if not any(one.overlaps(other) for other in others)), _IPV6[-1])


def choose(taken: Collection[str], wanted: str = "") -> Gateway:
    """A gateway with the first subnets that overlap none of `taken` (the host's routes, the cluster's subnets).

    If a subnet is `wanted`, it is used in any case.
    """
    if wanted:
        return Gateway(IPv4Network(wanted), ipv6=_choose_ipv6(taken))
    others = [IPv4Network(each, strict=False) for each in taken if ":" not in each]
    others = [each for each in others if each.prefixlen >= limits.gateway_route_prefix_length_min]
    for each in candidates():
        if not any(each.overlaps(other) for other in others):
            return Gateway(each, ipv6=_choose_ipv6(taken))
    raise ResourceExhausted(
        "no private subnet is left for the gateway bridge, over which tasks reach the outside: all in 172.17.0.0/16 to "
        "172.31.0.0/16 and 192.168.0.0/16 overlap a route of this host; set gateway-subnet in coveyd.toml to a free one"
    )


def recover(have: Namespaces, taken: Collection[str] = ()) -> Gateway | None:
    """The gateway that is there, with the addresses that tasks really have; None if there is none."""
    addresses = have[NODE].addresses if NODE in have else ()
    cidrs = [each.cidr for each in addresses if each.link == names.GATEWAY_BRIDGE]
    subnet = next((IPv4Interface(each).network for each in cidrs if family_of(each) is Family.IPV4), None)
    if subnet is None:
        return None
    ipv6 = next((IPv6Interface(each).network for each in cidrs if family_of(each) is Family.IPV6), None)
    task_addresses = {
        netns: str(IPv4Address(int(interface.ip) % (1 << _NUMBER_BITS)))
        for netns, holds in have.items()
        if netns != NODE
        for each in holds.addresses
        if each.link != "lo" and (interface := ip_interface(each.cidr)).network in (subnet, ipv6)
    }
    # A container may have changed its addresses. The bridge knows its MAC address, which ends with the one from us.
    tasks = {names.gateway_port(netns): netns for netns in have}
    for port, mac in sorted(have[NODE].bridge_fdb):
        if port in tasks and (own := IPv4Address(bytes.fromhex(mac.replace(":", ""))[2:])) in subnet:
            task_addresses[tasks[port]] = str(own)
    return Gateway(subnet, task_addresses, ipv6 or _choose_ipv6(taken))
