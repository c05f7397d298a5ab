"""Switches the protection of all overlay networks in one transaction (see `covey.model.networks.encryption`)."""

from collections.abc import Sequence

from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.feature_level import ENCRYPTION_SWITCH
from covey.model.names import listed, node_name
from covey.model.networks.encryption import cannot_encrypt, is_overlay, protected
from covey.model.objects import Cluster, Network, Node
from covey.model.states import NodeState
from covey.version_gate import older
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import View


def set_protection(draft: Draft, *, encrypts: bool, over_vpn: bool = False) -> None:
    """Store the setting, and what follows from it for each network."""
    cluster = get_cluster(draft)
    spec = replace(cluster.spec, encrypt_networks=encrypts, over_vpn=over_vpn or None)
    draft.put(replace(cluster, spec=spec))
    for network in draft.all(Network):
        if (changed := protected(network, spec)) != network:
            draft.put(changed)


def networks_when_encrypted(view: View) -> list[Network]:
    """Return the overlay networks as they would be if the cluster encrypted."""
    spec = replace(get_cluster(view).spec, encrypt_networks=True)
    found = (each for each in view.all(Network) if is_overlay(each.spec) and not each.pending_delete)
    return [protected(each, spec) for each in found]


def require_able_nodes(nodes: Sequence[Node]) -> None:
    """Refuse to encrypt while the tunnels of a node cannot be tried."""
    if away := sorted(node_name(each) for each in nodes if each.status.state is NodeState.DOWN):
        raise FailedPrecondition(f"all nodes must be up, so bring back or remove {listed(away)}")
    if len(nodes) > 1 and (unable := sorted(node_name(each) for each in nodes if cannot_encrypt(each))):
        raise FailedPrecondition(
            f"{listed(unable)} cannot encrypt. `covey node inspect --pretty {unable[0]}` shows why; correct that, and "
            "restart coveyd there"
        )


def is_vpn_unnoticed(view: View) -> bool:
    """Tell whether a cluster of an earlier release, where nobody has chosen, has all its nodes on a VPN."""
    if not any(each.spec.encrypt_networks is None for each in view.all(Cluster)):
        return False
    nodes = list(view.all(Node))
    return all(each.description.networking.on_vpn for each in nodes) and not older(ENCRYPTION_SWITCH, nodes)
