"""The last step of an upgrade: a cluster of an earlier release switches to encrypted networks."""

from collections.abc import Sequence

from click import echo

from cli.app import print_warnings
from cli.encryption import switch_networks
from covey import limits
from covey.client.cluster import connect
from covey.client.host import Host
from covey.feature_level import ENCRYPTION_SWITCH
from covey.io.waiting import poll_until
from covey.model.names import listed, node_name
from covey.model.networks.encryption import ENCRYPT_COMMAND, PLAIN_COMMAND, cannot_encrypt
from covey.model.objects import Node
from covey.model.states import NodeState
from covey.version_gate import older

_POLL_S = 0.5


async def settle_networks(host: Host, *, stays_plain: bool) -> None:
    """Encrypt the networks, or store that they stay plain, unless somebody has chosen before."""
    async with connect(host) as cluster:
        spec, nodes = (await cluster.cluster()).spec, await cluster.nodes()
        if spec.encrypt_networks or (
            spec.encrypt_networks is not None and not (stays_plain or spec.over_vpn)
        ):
            return
        if names := older(ENCRYPTION_SWITCH, nodes):
            command = PLAIN_COMMAND if stays_plain else ENCRYPT_COMMAND
            print_warnings([f"the networks stay plain; run `{command}` once {listed(names)} is upgraded too"])
            return

        async def can_switch() -> bool:
            return (await cluster.cluster()).feature_level >= ENCRYPTION_SWITCH.level

        await poll_until(can_switch, _POLL_S, limits.membership_timeout_s)
        if stays_plain:
            await switch_networks(cluster, encrypts=False)
        elif spec.over_vpn or all(each.description.networking.on_vpn for each in nodes):
            echo("The nodes' own VPN encrypts the traffic between them, which uses nothing else from now on.")
        elif reason := why_not_encrypted(nodes):
            print_warnings([f"the traffic between nodes is not encrypted, because {reason}"])
        else:
            await switch_networks(cluster, encrypts=True)
            echo("The traffic between nodes is encrypted now.")


def why_not_encrypted(nodes: Sequence[Node]) -> str:
    """Say why an upgrade does not switch, and what to do; empty if it does. One node has no tunnel that could be slow."""
    if names := sorted(node_name(each) for each in nodes if each.status.state is NodeState.DOWN):
        return f"not all nodes are up; bring back or remove {listed(names)}, and run `{ENCRYPT_COMMAND}`"
    if len(nodes) > 1 and (names := sorted(map(node_name, filter(cannot_encrypt, nodes)))):
        return (
            f"{listed(names)} cannot encrypt; `covey node inspect --pretty {names[0]}` shows why. Correct that, restart "
            f"coveyd there, and run `{ENCRYPT_COMMAND}`"
        )
    slow = sorted(
        node_name(each) for each in nodes if each.description.networking.encryption == "wireguard-go"
    )
    if slow and len(nodes) > 1:
        return (
            f"the kernel of {listed(slow)} lacks WireGuard, and wireguard-go is slow. `{ENCRYPT_COMMAND}` encrypts "
            f"with it all the same; `{PLAIN_COMMAND}` says that you trust the network"
        )
    return ""
