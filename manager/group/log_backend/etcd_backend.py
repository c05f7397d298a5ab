"""The log in an etcd cluster: managers are the nodes with that role, and one of them holds the leader's key.

There is no group to join. Each manager writes its address to etcd, and any of them may become the leader. So that a
demoted node does not lead, each one looks up its own role: the cluster may have changed it before the process is stopped.
"""

# shell: opens the log in etcd, and looks now and then whether this node may lead

import asyncio
import logging
from collections.abc import Mapping

from covey.errors import CoveyError, FailedPrecondition
from covey.io.logs import RepeatFilter
from covey.model.cluster import store_access
from covey.model.nodes.node_config import NodeConfig
from covey.model.objects import Node
from covey.model.states import NodeRole
from covey.wire.method import BoundMethod
from manager.group.bootstrap import ForceNewCluster, StartMode, StartNewCluster, start_mode
from manager.group.roles.role_manager import ROLES_CHECK_MS
from manager.store.log.etcd import EtcdLog, open_etcd
from manager.store.log.log import Log
from manager.store.store import Store
from manager.store.view import View

from .access_follower import AccessFollower
from .refusing_socket import RefusingSocket

ETCD_REOPEN_S = 1.0

log = logging.getLogger(__name__)


class EtcdBackend:
    """A `LogBackend` on etcd."""

    def __init__(self, config: NodeConfig, mode: StartMode, etcd_log: EtcdLog) -> None:
        self._node_id = config.node_id
        self._follower = AccessFollower(config, etcd_log)
        self._etcd_log = etcd_log
        self._elector = etcd_log.elector
        self._nodes: View | None = None  # where nodes' roles are looked up; from `start` on
        self.mode = mode
        self.log: Log = etcd_log
        self.group: None = None
        self.join_error = ""  # there is nothing to join

    @property
    def store_access(self) -> bytes:
        """The endpoints, credentials and key that this manager uses now."""
        return store_access.encode(self._etcd_log.etcd.access)

    async def start(self, store: Store) -> None:
        """Take the store, to look up who is a manager. With one etcd the cluster cannot go on without this manager."""
        self._nodes = store

    async def run(self) -> None:
        """Stand for election, now that this manager can serve, for as long as this node is a manager."""
        async with asyncio.TaskGroup() as parts:
            parts.create_task(self._follower.run(), name="access to etcd")
            await self._follow_role()

    async def _follow_role(self) -> None:
        while True:
            # A node the store does not know yet is a new cluster's first: somebody has to write that it exists.
            self._elector.set_eligible(self._role_of(self._node_id) in (None, NodeRole.MANAGER))
            await asyncio.sleep(ROLES_CHECK_MS / 1000)

    def _role_of(self, node_id: str) -> NodeRole | None:
        """What the store says a node is; None if it does not know the node."""
        assert self._nodes is not None, "call `start` first"
        node = self._nodes.get(Node, node_id)
        return node.role if node is not None else None

    async def watch_epoch(self) -> None:
        """Nothing to watch: see `start`."""

    async def track_staleness(self) -> None:
        """Nothing to do: the lease says when etcd last answered."""

    def staleness_ms(self) -> int:
        """How long ago etcd last answered; 0 if this manager leads, -1 if etcd never did."""
        return 0 if self._etcd_log.leader_status.leads else self._elector.silent_ms

    def extra_wait_s(self) -> float:
        """Nothing: the leases in etcd have fixed times."""
        return 0.0

    async def transfer_leadership(self) -> None:
        """Stop leading, and do not stand for election any more."""
        self._elector.set_eligible(False)

    async def find_lost_leader(self, wait_s: float) -> str:
        """None: managers do not hear each other, and a lease that ends says nothing about a host."""
        return ""

    def manager_addresses(self) -> tuple[str, ...]:
        """The control addresses of all managers, the leader's first.

        etcd keeps the address of every manager there ever was; those whose node has another role now are left out.
        """
        leader = self._etcd_log.leader_status.address
        known = self._elector.managers.items()
        current = {address for node_id, address in known if self._role_of(node_id) is NodeRole.MANAGER}
        others = sorted(current - {leader, ""})
        return (leader, *others) if leader else tuple(others)

    def live_managers(self) -> Mapping[str, str]:
        """The addresses of the managers whose lease in etcd is valid, by node id."""
        return self._elector.live_managers

    def bindings(self) -> list[BoundMethod]:
        """None: managers meet in etcd."""
        return []


async def open_etcd_backend(config: NodeConfig, stop: asyncio.Event) -> EtcdBackend | None:
    """Open the log in etcd, however long that takes; None if `stop` is set first. Calls are told why it fails."""
    mode = start_mode(config, has_log=True)
    if isinstance(mode, ForceNewCluster):
        raise FailedPrecondition(
            f"{config.state}/manager/recovery.msgpack asks for a new cluster with this manager alone, but "
            "the state is in etcd, where any manager can continue alone; remove that file"
        )
    socket = RefusingSocket(config.manager_socket)
    opening = asyncio.create_task(_keep_opening(config, isinstance(mode, StartNewCluster), socket))
    stopping = asyncio.create_task(stop.wait())
    try:
        await asyncio.wait((opening, stopping), return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in (opening, stopping):
            task.cancel()
        await asyncio.wait((opening, stopping))
        await socket.close()
    return None if opening.cancelled() else EtcdBackend(config, mode, opening.result())


async def _keep_opening(config: NodeConfig, bootstrap: bool, socket: RefusingSocket) -> EtcdLog:
    errors = RepeatFilter()

    async def failed(error: CoveyError) -> None:
        if errors.is_new(str(error)):
            log.error("cannot open the state in etcd, trying again: %s", error)
        await socket.refuse(error)

    while True:
        if (access := store_access.load(config.state)) is None:
            raise FailedPrecondition(
                f"{store_access.path_in(config.state)} is gone; copy it from another manager"
            )
        try:
            etcd_log = await open_etcd(
                access,
                config.cluster_id,
                node_id=config.node_id,
                address=config.control_address,
                bootstrap=bootstrap,
                eligible=False,
                waiting=failed,
            )
        except CoveyError as error:
            await failed(error)
            await asyncio.sleep(ETCD_REOPEN_S)
        else:
            log.info(
                "the state of cluster %s is in etcd at %s", config.cluster_id, ", ".join(access.endpoints)
            )
            return etcd_log
