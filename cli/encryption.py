"""What commands say and do about the encryption of a cluster's networks."""

from click import echo

from covey.client.cluster import ClusterClient
from covey.client.encryption import set_encryption
from covey.errors import Unavailable
from covey.model.names import listed
from covey.model.networks.encryption import is_overlay
from covey.model.networks.network_options import encrypted
from covey.model.specs import ClusterSpec

from .app import print_notes


def encryption_text(spec: ClusterSpec) -> str:
    """Say which networks are encrypted."""
    if spec.over_vpn:
        return "all, by the nodes' own VPN"
    return "all" if spec.encrypt_networks else "those with --opt encrypted"


async def switch_networks(cluster: ClusterClient, *, encrypts: bool) -> None:
    """Switch all overlay networks, and wait until the nodes have followed."""
    if encrypts and not (await cluster.cluster()).spec.encrypt_networks:
        echo("Trying the tunnels between all nodes, and then switching to them", err=True)
    if late := await set_encryption(cluster.channel, encrypts=encrypts):
        raise Unavailable(
            f"the networks are {'encrypted' if encrypts else 'plain'} now, but {listed(late)} did not confirm that. Such "
            "a node follows as soon as it reaches a manager, and until then its tasks may reach no other node; "
            "`covey cluster status` shows what is wrong"
        )
    overlays = [] if encrypts else [each.spec for each in await cluster.networks() if is_overlay(each.spec)]
    if names := sorted(each.name for each in overlays if encrypted(each.options)):
        print_notes([f"these networks were created with the option encrypted, and keep it: {listed(names)}"])
