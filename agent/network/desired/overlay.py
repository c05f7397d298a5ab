"""The namespace of an overlay network on this node: a bridge with the VXLAN device and a port for each task. Pure."""

from functools import lru_cache

from covey.model.networks.addressing import mac

from .. import names
from ..state import BridgePort, Link, LinkKind, Netns, Vxlan
from .facts import (
    NetworkFacts,
    NetworkHostInfo,
    has_ipv6,
    mtu,
    overlay_attachments,
)


def vxlan_bridge_port(*, ipv6: bool) -> BridgePort:
    """The bridge port of the VXLAN device. Frames to unknown MAC addresses go there, since only other nodes can have
    them.

    So does multicast if there is IPv6, which uses it to ask for neighbours: the device answers. It floods nothing
    further.
    """
    return BridgePort(flood=True, multicast_flood=ipv6)


def task_bridge_port(*, ipv6: bool, isolated: bool = False) -> BridgePort:
    """The bridge port of a task."""
    return BridgePort(multicast_flood=ipv6, isolated=isolated)


def overlay_netns_names(facts: NetworkFacts) -> set[str]:
    """The names of the namespaces that should exist: one for each overlay network with a task here."""
    return {
        names.overlay_netns(attachment.network.id)
        for sandbox in facts.sandboxes.values()
        for attachment in overlay_attachments(sandbox)
    }


def desired(facts: NetworkFacts, name: str) -> Netns:
    """What the namespace `name` should hold."""
    members = list(facts.attachments(names.network_of_netns(name)))
    network = facts.latest(members[0][1].network)
    size, ipv6 = mtu(network, facts.host), has_ipv6(network, facts.host)
    links = [
        Link("lo", LinkKind.LOOPBACK),
        Link(names.OVERLAY_BRIDGE, LinkKind.BRIDGE, size),
    ]
    vtep, bridge, uplink = facts.vxlan_source(network), names.OVERLAY_BRIDGE, vxlan_bridge_port(ipv6=ipv6)
    if vtep:
        vxlan = Vxlan(network.vni, vtep, facts.host.vxlan_port)
        links.append(Link(names.OVERLAY_VXLAN, LinkKind.VXLAN, size, master=bridge, port=uplink, vxlan=vxlan))
    bridge_fdb = []
    for task_id, attachment in members:
        place = facts.sandboxes[task_id].place_of(network.id)
        links.append(port := _task_link(task_id, network.id, place, size, ipv6=ipv6))
        if not attachment.endpoint.standby:
            bridge_fdb.append((port.name, mac(attachment.endpoint.number)))
    index = facts.table_index(network.id)
    return Netns(
        links={link.name: link for link in links},
        bridge_fdb=frozenset(bridge_fdb),
        vxlan_fdb=index.vxlan_fdb if vtep else {},
        neighbours=index.neighbours if vtep else {},
        sysctls=netns_sysctls(facts.host)
        | (neighbour_proxy_sysctls(names.OVERLAY_VXLAN) if ipv6 and vtep else {}),
    )


@lru_cache(maxsize=8_192)  # whenever a task comes or goes, the links of all are asked for
def _task_link(task_id: str, network_id: str, place: int, size: int, *, ipv6: bool) -> Link:
    """The port of a task, whose interface to the network is number `place`."""
    return Link(
        names.overlay_port(task_id, network_id),
        LinkKind.VETH,
        size,
        master=names.OVERLAY_BRIDGE,
        port=task_bridge_port(ipv6=ipv6),
        peer=(task_id, f"eth{place}"),
    )


def neighbour_proxy_sysctls(vxlan: str) -> dict[str, str]:
    """Settings of a VXLAN device that answers neighbour solicitations: it needs IPv6 for that, but no address of its
    own.
    """
    return {f"net/ipv6/conf/{vxlan}/addr_gen_mode": "1", f"net/ipv6/conf/{vxlan}/disable_ipv6": "0"}


def netns_sysctls(host: NetworkHostInfo, *, ipv6: bool = False) -> dict[str, str]:
    """Settings of the namespaces that we create: IPv6 only if the task has it, and no firewall for bridged frames.

    A bridge needs no IPv6 to forward that of others. With IPv6, all addresses come from us: the namespace ignores routers
    and does not search for duplicates.
    """
    settings = {}
    if host.ipv6:
        settings["net/ipv6/conf/default/disable_ipv6"] = "0" if ipv6 else "1"
    if host.ipv6 and ipv6:
        settings |= {
            f"net/ipv6/conf/default/{name}": "0" for name in ("accept_ra", "accept_redirects", "accept_dad")
        }
        settings["net/ipv6/conf/lo/disable_ipv6"] = "0"  # new namespaces may inherit what the host's has
    if host.has_br_netfilter:
        for family in ("ip", "ip6", "arp"):
            settings[f"net/bridge/bridge-nf-call-{family}tables"] = "0"
    return settings
