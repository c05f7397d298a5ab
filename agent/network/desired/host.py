"""What the networks need to know of the host."""

from dataclasses import dataclass

from covey import limits

from ..firewall import Family

ALL_LINKS = "all"


@dataclass(frozen=True, slots=True)
class HostRouting:
    """What decides whether the host routes for others: see `transit`."""

    # the families that its kernel forwards
    forwarding: frozenset[Family] = frozenset()
    # the links from which its owner wants everything forwarded, or `ALL_LINKS`
    asked: frozenset[tuple[Family, str]] = frozenset()
    # bridges that lead to other machines, and not only to guests
    lan_bridges: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class NetworkHostInfo:
    """What the networks need to know of the host."""

    node_id: str
    # the address that its VXLAN packets come from, and the MTU of the interface that has it
    vtep: str
    mtu: int
    vxlan_port: int = limits.vxlan_port
    ipv6: bool = True
    has_br_netfilter: bool = False
    # the kernel can send a task's replies back through the node by which the request came: see `return_path`
    keeps_client_address: bool = False
    # links that learn IPv6 routes from routers, which a host that forwards packets does only if told to
    links_with_ra: tuple[str, ...] = ()
    # those that a macvlan network can use
    interfaces: frozenset[str] = frozenset()
    # its VTEP on encrypted networks, "" if it cannot encrypt
    tunnel_address: str = ""
    # its interfaces of WireGuard or Tailscale
    vpn_links: tuple[str, ...] = ()
    # the families of which its firewall sees the frames that bridges forward (br_netfilter)
    bridge_filtered: frozenset[Family] = frozenset()
    # its firewall can tell whether a socket waits for a packet
    matches_sockets: bool = False
    # the subnets to which its tasks must not connect
    blocked_subnets: tuple[str, ...] = ()
    routing: HostRouting = HostRouting()
