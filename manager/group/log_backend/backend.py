"""What a manager needs of the place where its log is kept, and opening it."""

# shell: reads from disk which backend this manager uses, and opens it

import asyncio
from collections.abc import Mapping
from typing import Protocol

from covey.model.cluster import store_access
from covey.model.nodes.node_config import NodeConfig
from covey.wire.method import BoundMethod
from covey.wire.tls import LoadIdentity
from manager.group.bootstrap import StartMode
from manager.raft.replica import Replica
from manager.store.log.log import Log
from manager.store.store import Store

from .etcd_backend import open_etcd_backend
from .raft_backend import open_raft_backend


class LogBackend(Protocol):
    """The log, and what depends on where it is kept.

    Used in this order: the store is opened from `log`, `start` takes that store, then everything else may be asked.
    """

    @property
    def log(self) -> Log:
        """What the store is opened from. The store closes it."""
        ...

    @property
    def mode(self) -> StartMode:
        """How this manager starts."""
        ...

    @property
    def group(self) -> Replica | None:
        """The Raft group this manager is a member of; None if etcd keeps the log."""
        ...

    @property
    def store_access(self) -> bytes:
        """What a new manager needs to open the log, besides its certificate."""
        ...

    @property
    def join_error(self) -> str:
        """Why the other managers have not let this one join yet; empty if nothing is wrong."""
        ...

    async def start(self, store: Store) -> None:
        """Take the store. Raises `Removed` if the cluster has gone on without this manager."""
        ...

    async def run(self) -> None:
        """Take part until cancelled: join, and stay reachable. This manager must be serving by now."""
        ...

    async def watch_epoch(self) -> None:
        """While this manager leads: raise `Removed` once the cluster has gone on without it."""
        ...

    async def track_staleness(self) -> None:
        """Keep `staleness_ms` up to date until cancelled, or return if that needs no work."""
        ...

    def staleness_ms(self) -> int:
        """How long ago this manager last knew that its state was current.

        0 if it leads; -1 if it has not known since it started.
        """
        ...

    def extra_wait_s(self) -> float:
        """What slow links and disks add to a wait for a leader."""
        ...

    async def transfer_leadership(self) -> None:
        """Let another manager lead, if this one does and another can."""
        ...

    async def find_lost_leader(self, wait_s: float) -> str:
        """For a new leader: the node of the one before, if its host gives no sign of life for `wait_s`; else ""."""
        ...

    def manager_addresses(self) -> tuple[str, ...]:
        """The control addresses of all managers, the leader's first."""
        ...

    def live_managers(self) -> Mapping[str, str]:
        """The addresses of the managers that are alive, by node id; empty if the Raft group knows that itself."""
        ...

    def bindings(self) -> list[BoundMethod]:
        """The RPCs that this backend serves on the control port."""
        ...


async def open_backend(config: NodeConfig, identity: LoadIdentity, stop: asyncio.Event) -> LogBackend | None:
    """Open the log; raises what keeps this manager from starting, with the remedy. None: stopped while it waited."""
    if store_access.path_in(config.state).exists():
        return await open_etcd_backend(config, stop)
    return await open_raft_backend(config, identity)
