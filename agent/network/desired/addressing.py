"""IP addresses of endpoints, and the address families that a task has on this node. Pure.

An endpoint's number is its IPv4 address as a number, and the end of its MAC address. An IPv6 address is its subnet's base
plus the same number. On a host without IPv6, such addresses are ignored.

So a network's one IPv6 subnet is from /32 to /96, and beside IPv4 it has no range of its own. Without IPv4, the
numbers count up from 2, to 65,534 addresses unless there is a range.
"""

from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network

from covey.errors import FailedPrecondition
from covey.model.networks.tables import EndpointRow
from covey.model.objects import Endpoint, Network

from ..firewall import FAMILIES, Family, family_of
from ..networks import Attachment, Sandbox

IpNetwork = IPv4Network | IPv6Network


def network_name(network: Network) -> str:
    """The name of a network for people; its id if the name is not known."""
    return network.spec.name or network.id


def address_in(family: Family, endpoint: Endpoint | EndpointRow) -> str:
    """The endpoint's address in `family`, or "" if it has none."""
    return next((each for each in endpoint.addresses if family_of(each) is family), "")


def allocated_addresses(attachment: Attachment) -> tuple[str, ...]:
    """The addresses of an attachment; raises `FailedPrecondition` if none was allocated."""
    if not attachment.endpoint.addresses:
        raise FailedPrecondition(
            f"endpoint {attachment.endpoint.id} on network {attachment.network.id} has no address; "
            "the manager must allocate one before the task is assigned"
        )
    return attachment.endpoint.addresses


def subnet(network: Network, within: str) -> IpNetwork:
    """The network's subnet that contains the address `within`; raises `FailedPrecondition` if none does."""
    own = ip_address(within)
    for each in network.subnets:
        if own in (found := ip_network(each.cidr)):
            return found
    known = ", ".join(each.cidr for each in network.subnets) or "none"
    raise FailedPrecondition(
        f"address {within} is not in any subnet of network {network.id} (subnets: {known})"
    )


def families(sandbox: Sandbox, *, ipv6: bool) -> tuple[Family, ...]:
    """The families that a task has addresses of; IPv4 if it is on no network."""
    has = {family_of(each) for one in sandbox.attachments for each in one.endpoint.addresses}
    if not ipv6:
        has.discard(Family.IPV6)
    return tuple(each for each in FAMILIES if each in has) or (Family.IPV4,)


def check_families(sandbox: Sandbox, *, ipv6: bool) -> None:
    """Raise `FailedPrecondition` if a network of the task has only IPv6, and this host has none."""
    for attachment in sandbox.attachments:
        network = attachment.network
        if not ipv6 and not address_in(Family.IPV4, attachment.endpoint):
            raise FailedPrecondition(
                f"network {network_name(network)} has only IPv6, and this host has none (booted with "
                "ipv6.disable=1, or without the module ipv6); enable it, or constrain the service to other nodes"
            )
