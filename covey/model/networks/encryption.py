"""What protects the traffic between nodes: the cluster's setting, and what it means for each overlay network.

| `encrypt_networks` | `over_vpn` | Overlay networks |
|---|---|---|
| True | | all go through Covey's tunnels |
| False | True | are plain, and may use only the nodes' own VPN |
| False | | are plain, because somebody has chosen that |
| None | | are plain, as an earlier release has left them |

A network whose creator gave it the option `encrypted` goes through the tunnels in any case.
"""

from msgspec.structs import replace

from covey.model.networks import network_options
from covey.model.objects import Network, Node
from covey.model.specs import ClusterSpec, NetworkSpec

TUNNEL, VPN = "tunnel", "vpn"
"""The values of `Network.protection`, besides none."""

ENCRYPT_COMMAND = "covey cluster update --encrypt-networks"
PLAIN_COMMAND = "covey cluster update --plain-networks"


def protection_of(cluster: ClusterSpec) -> str:
    """Return what the cluster gives its overlay networks."""
    return TUNNEL if cluster.encrypt_networks else VPN if cluster.over_vpn else ""


def cannot_encrypt(node: Node) -> bool:
    """Tell whether a node's agent has found no WireGuard that works. Before it first connects, that is not known."""
    return bool(node.description.data_address) and not node.description.networking.encryption


def is_overlay(spec: NetworkSpec) -> bool:
    """Tell whether a network's packets cross between nodes by VXLAN."""
    return not spec.config_only and spec.driver not in network_options.LAN_DRIVERS


def with_encryption(spec: NetworkSpec, cluster: ClusterSpec) -> NetworkSpec:
    """Return the spec with the option `encrypted`, if the cluster encrypts all its overlay networks."""
    if not cluster.encrypt_networks or not is_overlay(spec):
        return spec
    return replace(spec, options=spec.options | {"encrypted": ""})


def protected(network: Network, cluster: ClusterSpec) -> Network:
    """Return a network as it is under the cluster's setting, whatever an earlier setting has made of it."""
    spec = network.spec
    if network.protection == TUNNEL:
        spec = replace(spec, options={k: v for k, v in spec.options.items() if k != "encrypted"})
    needs_none = not is_overlay(spec) or network_options.encrypted(spec.options)
    protection = "" if needs_none else protection_of(cluster)
    return replace(network, spec=with_encryption(spec, cluster), protection=protection)
