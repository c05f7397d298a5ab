"""Writes what a new, restored or forced new cluster holds into the store, before anything else is planned."""

# shell: waits for the store, and takes the time for a new epoch

import logging
import time
from collections.abc import Sequence
from pathlib import Path

from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.io import files
from covey.model.cluster import bootstrap, recovery
from covey.model.objects import Cluster, Object
from manager.store.draft import Draft
from manager.store.kinds import ObjectKind
from manager.store.store import Store

from .content import batches, make_sole_manager
from .epoch import next_epoch
from .start_mode import ForceNewCluster, StartMode, StartNewCluster

log = logging.getLogger(__name__)


async def write_initial_content(store: Store, state: Path, mode: StartMode) -> None:
    """Write the content that the start mode asks for, then remove the file that asked for it.

    For a manager that leads and has applied everything: nothing else may write meanwhile. In the other modes there is
    nothing to do. It may be interrupted and done again: what is there already is not written twice.
    """
    match mode:
        case StartNewCluster(content=content):
            path = bootstrap.path_in(state)
            if path.exists():
                await _write_new_cluster(store, content)
                files.remove(path)
        case ForceNewCluster():
            # Read anew: this manager may lead a second time, long after the order was carried out.
            order = recovery.load(recovery.path_in(state))
            if order is not None:
                await _write_forced_cluster(store, state, order)
                files.remove(recovery.path_in(state))
        case _:
            pass


async def _write_new_cluster(store: Store, content: bootstrap.Bootstrap) -> None:
    """Write the objects in batches, the cluster last: where it is there, so is everything."""
    if store.get(Cluster, content.cluster.id) is not None:
        return
    for batch in batches(content.objects()):

        def write(draft: Draft, batch: Sequence[Object] = batch) -> None:
            for item in batch:
                kind: ObjectKind = type(item)
                if draft.get(kind, item.id) is None:
                    draft.put(item)

        await store.update(write)
    log.info("wrote the initial content of cluster %s", content.cluster.id)


async def _write_forced_cluster(store: Store, state: Path, order: recovery.RecoveryOrder) -> None:
    """Begin a new epoch with this manager alone. The epoch is written to the order first, so that it rises only once."""
    cluster = store.get(Cluster, order.cluster_id)
    if cluster is None:
        raise FailedPrecondition(
            f"{state}/manager has no state of cluster {order.cluster_id} to recover from; run "
            "`covey init --force-new-cluster` on another manager, or restore a backup"
        )
    if not order.epoch:
        order = replace(order, epoch=next_epoch(cluster.epoch, time.time_ns()))
        files.write_atomic(recovery.path_in(state), recovery.encode(order))
    if await store.update(lambda draft: make_sole_manager(draft, order.node_id, order.epoch)):
        log.warning(
            "this manager continues alone, in epoch %s; the nodes of the other managers are workers now",
            order.epoch,
        )
