"""Decides when tunnels get new keys."""

from msgspec.structs import replace

from covey.model import network_options
from covey.model.objects import Cluster, Network, TunnelTurn
from manager.store.view import View


def next_generation(view: View, cluster: Cluster, now_ns: int) -> Cluster | None:
    """Return the cluster with a new generation of keys if one is due, else None.

    While no network is encrypted, no node has a key, and none is due. If the clock was set back, the time is counted from
    now on, so that a generation lasts longer but not for ever.
    """
    if not any(network_options.encrypted(each.spec.options) for each in view.all(Network)):
        return None
    current = cluster.tunnels
    if not current.since_ns or now_ns < current.since_ns:
        return replace(cluster, tunnels=TunnelTurn(current.generation, now_ns))
    if now_ns - current.since_ns < cluster.spec.tunnel_rotation_ns:
        return None
    return replace(cluster, tunnels=TunnelTurn(current.generation + 1, now_ns))
