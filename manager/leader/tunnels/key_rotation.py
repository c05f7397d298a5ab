"""Has the leader check now and then whether tunnels need new keys."""

# shell: waits between checks, and commits the new generation

import asyncio
import logging
import time

from covey.errors import NotLeader, Refused, Unavailable
from covey.model.objects import Cluster
from manager.store.draft import Draft
from manager.store.store import Store

from .key_generation import next_generation

TUNNEL_ROTATION_CHECK_S = 5.0

log = logging.getLogger(__name__)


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
