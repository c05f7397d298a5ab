"""Decides when the tunnels of encrypted networks get new keys, and has the leader commit that.

Each node makes its own keys; managers only say when. The store has a number for this, the *generation*, and the time
since when it is valid. The leader raises it once `ClusterSpec.tunnel_rotation_ns` has passed. The dispatcher adds it to
the tables of encrypted networks, with the public keys that nodes have reported; what nodes do then is in `agent.tunnels`.
Without a leader, keys are used longer. A node that is down takes up the current generation when it is back.
"""

# shell: waits between checks, and commits the new generation

import asyncio
import logging
import time

from msgspec.structs import replace

from covey.errors import NotLeader, Refused, Unavailable
from covey.model.networks import network_options
from covey.model.objects import Cluster, Network, TunnelTurn
from manager.store.draft import Draft
from manager.store.store import Store
from manager.store.view import View

TUNNEL_ROTATION_CHECK_S = 5.0

log = logging.getLogger(__name__)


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


async def rotate_keys(store: Store) -> None:
    """Raise the generation of keys whenever it is due. The leader runs this until it is cancelled."""
    while True:
        due = [
            each for each in store.all(Cluster) if next_generation(store, each, time.time_ns()) is not None
        ]
        try:
            if due:
                generation = await store.update(_write)
                log.info("rotating tunnel keys to generation %d", generation)
        except (NotLeader, Refused, Unavailable) as error:
            log.warning(
                "cannot rotate tunnel keys now: %s; trying again in %g s",
                error,
                TUNNEL_ROTATION_CHECK_S,
            )
        await asyncio.sleep(TUNNEL_ROTATION_CHECK_S)


def _write(draft: Draft) -> int:
    """Write the next generation, if it is still due."""
    generation = 0
    for cluster in draft.all(Cluster):
        changed = next_generation(draft, cluster, time.time_ns())
        if changed is not None:
            draft.put(changed)
        generation = (changed or cluster).tunnels.generation
    return generation
