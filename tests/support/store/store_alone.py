"""The store of a single-manager cluster, on a real disk."""

from pathlib import Path

from manager.raft.io.sqlite_disk import SqliteDisk
from manager.store.log.replicated_log import ReplicatedLog, open_replicated
from manager.store.store import Store
from tests.fakes.loopback import LoopbackNetwork, LoopbackTransport

ADDRESS = "127.0.0.1:2377"
NODE = "n" * 25


async def open_log(directory: Path, cluster_id: str) -> ReplicatedLog:
    """Open or create the log in STATE/manager. Its manager is the leader."""
    disk = await SqliteDisk.open(directory, cluster_id)
    return await open_replicated(
        disk, LoopbackTransport(LoopbackNetwork()), node_id=NODE, address=ADDRESS, bootstrap=True
    )


async def open_alone(state: Path, cluster_id: str) -> Store:
    """Open or make the store in STATE."""
    return await Store.start(await open_log(state / "manager", cluster_id))
