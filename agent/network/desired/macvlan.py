"""Tasks on a LAN of the nodes: a macvlan or ipvlan device over one of the node's own interfaces. Pure.

The task's default route leads to the LAN's gateway, unless the network is internal: a request from outside the LAN must
be answered that way. So such a task has no interface to the gateway bridge, unless `gw-priority` prefers that.

With macvlan it has its own MAC address, with ipvlan (in mode l2) that of the interface. Nothing else differs, so
"macvlan" stands for both in the agent's names.

If the node's interface disappears, its tasks are reconnected within 30 s of its return. `mode` (macvlan) and
`ipvlan_flag` are `bridge`, `private` or `vepa`, and all ipvlan networks on one interface need the same flag.
Ipvlan's modes l3 and l3s are not offered, since the LAN's routers would need a route to each task's node. With
ipvlan, an address that moves gets another MAC address; machines that ignore the task's announcement reach it only
when their ARP entry has expired.
"""

from collections.abc import Iterator, Mapping

from covey.errors import FailedPrecondition
from covey.model.networks import network_options
from covey.model.networks.addressing import mac

from ..networks import Attachment, Sandbox
from ..state import Link, LinkKind, Macvlan, Route
from .addressing import network_name, subnet
from .facts import NetworkHostInfo, attachments_but_ingress, is_lan, usable_addresses
from .return_path import DEFAULT_ROUTE


def parent_interface(attachment: Attachment) -> str:
    """The node's interface that a macvlan network uses."""
    return network_options.parent(attachment.network.spec.options)


def link(attachment: Attachment, name: str) -> Link:
    """The task's interface. Without the option `mtu` it has the MTU of the parent interface."""
    options = attachment.network.spec.options
    device = Macvlan(parent_interface(attachment), network_options.mode(options))
    kind = LinkKind(attachment.network.spec.driver)
    own = mac(attachment.endpoint.number) if kind is LinkKind.MACVLAN else ""
    return Link(name, kind, network_options.mtu(options), own, macvlan=device)


def macvlan_attachments(sandbox: Sandbox) -> list[Attachment]:
    """The sandbox's attachments to macvlan networks."""
    return [each for each in sandbox.attachments if is_lan(each.network)]


def parent_interfaces(sandboxes: Mapping[str, Sandbox]) -> dict[str, str]:
    """The parent interfaces that tasks here need, each with the name of a network that uses it."""
    return {
        parent_interface(each): each.network.spec.name
        for box in sandboxes.values()
        for each in macvlan_attachments(box)
    }


def default_route_attachment(sandbox: Sandbox) -> Attachment | None:
    """The attachment whose gateway is the task's default route; None if that leads through the node.

    Of the networks that are not internal, the highest priority decides. Among equals it is the first macvlan network.
    """
    outward = [each for each in attachments_but_ingress(sandbox) if not each.network.spec.internal]
    best = max(outward, key=lambda each: (each.gw_priority, is_lan(each.network)), default=None)
    if best is None or not is_lan(best.network) or (sandbox.on_bridge and best.gw_priority < 0):
        return None
    return best


def announcing_sysctls(sandbox: Sandbox, *, ipv6: bool) -> dict[str, str]:
    """Settings by which a task tells a LAN its addresses, when an interface comes up that has them (`ops.RaiseLink`).

    Otherwise switches and hosts would send to the last node that had the address, for a minute or so.
    """
    paths = ("net/ipv4/conf/all/arp_notify", *(("net/ipv6/conf/all/ndisc_notify",) if ipv6 else ()))
    return dict.fromkeys(paths, "1") if macvlan_attachments(sandbox) else {}


def routes(attachment: Attachment, interface: str, host: NetworkHostInfo) -> Iterator[Route]:
    """The default route in each family, to the LAN's gateway."""
    for family, own in usable_addresses(attachment, host):
        net = str(subnet(attachment.network, own))
        gateway = next(each.gateway for each in attachment.network.subnets if each.cidr == net)
        yield Route(DEFAULT_ROUTE[family], gateway, interface)


def check_parents(sandbox: Sandbox, host: NetworkHostInfo) -> None:
    """Raise `FailedPrecondition` if the node lacks the parent interface of a macvlan network."""
    for each in macvlan_attachments(sandbox):
        if parent_interface(each) not in host.interfaces:
            known = ", ".join(sorted(host.interfaces)) or "none"
            raise FailedPrecondition(
                f"network {network_name(each.network)}: this node has no free interface "
                f"{parent_interface(each)} (it has {known}); constrain the service to nodes that have it, "
                "or create it here"
            )
