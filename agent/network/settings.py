"""What does not change while an agent runs: who the node is, and what its kernel can do."""

from dataclasses import dataclass
from pathlib import Path

from covey import limits

from .desired.facts import NetworkHostInfo
from .desired.host import HostRouting
from .io.observe import HostConditions


@dataclass(frozen=True, slots=True)
class NetworkSettings:
    """The settings of `NetlinkNetworks`.

    `netns_dir` has the files that namespaces are bound to. VXLAN packets come from `data_address`, or from
    `tunnel_address` on encrypted networks ("": this node cannot encrypt). `io/client_address_probe` finds out
    `keeps_client_address`. `gateway_subnet` is that of the gateway bridge, "" to choose one. The host routes for
    others with `forward_other`, or if the sysctl files below `sysctl_root` say so.
    """

    netns_dir: Path
    node_id: str
    data_address: str
    vxlan_port: int = limits.vxlan_port
    keeps_client_address: bool = False
    tunnel_address: str = ""
    gateway_subnet: str = ""
    blocked_subnets: tuple[str, ...] = ()
    forward_other: bool = False
    sysctl_root: Path | None = None

    def host(self, conditions: HostConditions, routing: HostRouting) -> NetworkHostInfo:
        """What the networks need to know of the host: these settings, and what was read of it now."""
        return NetworkHostInfo(
            node_id=self.node_id,
            vtep=self.data_address,
            mtu=conditions.mtu,
            vxlan_port=self.vxlan_port,
            ipv6=conditions.ipv6,
            has_br_netfilter=conditions.has_br_netfilter,
            keeps_client_address=self.keeps_client_address,
            links_with_ra=conditions.links_with_ra,
            interfaces=conditions.interfaces,
            tunnel_address=self.tunnel_address,
            vpn_links=conditions.vpn_links,
            bridge_filtered=conditions.bridge_filtered,
            matches_sockets=conditions.matches_sockets,
            blocked_subnets=self.blocked_subnets,
            routing=routing,
        )
