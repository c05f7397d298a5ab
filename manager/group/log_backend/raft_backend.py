"""The log that managers replicate with Raft: this manager is a member of the Raft group, or asks to become one."""

# shell: opens the log, asks to join, and announces this manager's address

import asyncio
import logging
import time
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path

from covey import limits
from covey.errors import CoveyError, FailedPrecondition, Unavailable
from covey.io.interfaces import address_to_dial
from covey.io.waiting import aligned_s
from covey.model.nodes import node_config
from covey.model.nodes.node_config import NodeConfig
from covey.wire.method import BoundMethod
from covey.wire.tls import LoadIdentity
from manager.group.bootstrap import ForceNewCluster, StartMode, StartNewCluster, start_mode
from manager.group.bootstrap.epoch_check import check_epoch, epoch_of, status_fetcher, watch_epoch
from manager.group.bootstrap.join_client import JoiningManager, announce_address, ask_to_join, join
from manager.group.roles.join_server import JoinServer, dial_back
from manager.raft.grpc_transport import GrpcTransport
from manager.raft.io.database import probe
from manager.raft.io.recovery import force_single_member
from manager.raft.io.sqlite_disk import SqliteDisk
from manager.raft.raft_server import RaftServer
from manager.raft.ready import RaftRole
from manager.raft.replica import Replica
from manager.store.log.log import Log
from manager.store.log.replicated_log import ReplicatedLog, open_replicated
from manager.store.store import Store

from .lost_leader import is_gone

LEADER_CHECK_MS = 500  # how often a manager records when it last heard from the leader
MOVED_MEMBERS_CHECK_S = 1.0

log = logging.getLogger(__name__)


class RaftBackend:
    """A `LogBackend` on a Raft group. `group` is for who changes its members, or shows them."""

    def __init__(
        self,
        config: NodeConfig,
        mode: StartMode,
        replicated_log: ReplicatedLog,
        transport: GrpcTransport,
        identity: LoadIdentity,
    ) -> None:
        self._config = config
        self._identity = identity
        self._transport = transport
        self._fetch_status = status_fetcher(identity)
        self._store: Store | None = None  # from `start` on
        self._current_at_s: float | None = None  # when this manager last knew that its state was current
        self.join_error = ""
        self.mode = mode
        self.store_access = b""  # nothing beside a certificate is needed
        self.log: Log = replicated_log
        self.group: Replica = replicated_log.replica

    # --- taking part ---

    async def start(self, store: Store) -> None:
        """Take the store. Raises `Removed` if the cluster has gone on without this manager."""
        self._store = store
        await check_epoch(self.group, self._epoch, self._fetch_status)

    async def watch_epoch(self) -> None:
        """Go on asking while this manager leads."""
        await watch_epoch(self.group, self._epoch, self._fetch_status)

    def _epoch(self) -> int:
        assert self._store is not None, "call `start` first"
        return epoch_of(self._store)

    async def run(self) -> None:
        """Join the group if this manager is no member, then see to it that the members know its address."""
        own = JoiningManager(self._config.cluster_id, self.group.own.id, self.group.own.address)
        if self.group.membership.get(own.raft_id) is None:
            await self._join(own)
            await self._wait_while_leader_heard()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._find_moved_members(), name="moved members")
            while True:
                await announce_address(
                    self.group, own, self._other_managers, lambda address: self._ask_again(address, own)
                )
                await self._wait_while_leader_heard()

    async def _find_moved_members(self) -> None:
        """While no leader is heard, ask who answers at the addresses that coveyd has, and connect to them there.

        If most managers have moved, the log has only their old addresses, and cannot be changed until they have met.
        """

        async def ask(address: str) -> None:
            with suppress(CoveyError):  # the transport logs which members it cannot reach
                self._transport.found_at((await self._fetch_status(address)).answered_by, address)

        while True:
            await asyncio.sleep(aligned_s(MOVED_MEMBERS_CHECK_S))
            await self._wait_while_leader_heard()
            await asyncio.gather(*map(ask, self._other_managers()))

    async def _join(self, own: JoiningManager) -> None:
        if not self._other_managers():
            raise FailedPrecondition(
                f"{self._config.state}/manager has no state of cluster {own.cluster_id}, and this node knows no other "
                "manager to join; restore a backup, or `covey leave --force` and join again"
            )
        self.group.set_known_members(
            await join(self._other_managers, self._identity, own, self._set_join_error)
        )
        self._set_join_error("")
        log.info("joined the managers as member %s", own.raft_id)

    def _set_join_error(self, reason: str) -> None:
        self.join_error = reason

    async def _ask_again(self, address: str, own: JoiningManager) -> None:
        """Ask a manager, possibly this one, to take note of this manager's address."""
        if address == own.address and not self.log.leader_status.leader:
            raise Unavailable("this manager knows no leader")
        address = address_to_dial(self._config, address)
        self.group.set_known_members(await ask_to_join(address, self._identity(), own))

    def _other_managers(self) -> tuple[str, ...]:
        """The addresses of other managers, from the file that coveyd keeps up to date."""
        try:
            known = node_config.load(self._config.run / "node.json").managers
        except (OSError, CoveyError):
            known = self._config.managers
        return tuple(address for address in known if address != self.group.own.address)

    def extra_wait_s(self) -> float:
        """What slow links and disks add to a wait for a leader."""
        return self.group.extra_wait_s()

    async def transfer_leadership(self) -> None:
        """Let another manager lead, if this one does and another can."""
        try:
            if self.group.soft_state.role is RaftRole.LEADER:
                await self.group.transfer()
        except CoveyError as error:
            log.info("no other manager became the leader: %s", error)

    # --- how current its state is ---

    def staleness_ms(self) -> int:
        """How long ago this manager last knew that its state was current: when it last led, or heard the leader.

        0 if it leads; -1 if it has not known since it started.
        """
        now_s, raft = time.monotonic(), self.group.soft_state
        if raft.role is RaftRole.LEADER:
            self._current_at_s = now_s
        elif (silent_s := self._transport.silent_s(raft.leader)) is not None:
            self._current_at_s = max(now_s - silent_s, self._current_at_s or 0.0)
        return -1 if self._current_at_s is None else round((now_s - self._current_at_s) * 1000)

    async def track_staleness(self) -> None:
        """Look at the leader's connection now and then: what it tells is gone when it breaks."""
        while True:
            self.staleness_ms()
            await asyncio.sleep(aligned_s(LEADER_CHECK_MS / 1000))

    async def _wait_while_leader_heard(self) -> None:
        """Return once no leader has been heard for a while: one may not know this manager's address."""
        while 0 <= self.staleness_ms() < limits.leader_lost_ms:  # noqa: ASYNC110  silence is no event
            await asyncio.sleep(aligned_s(LEADER_CHECK_MS / 1000))

    # --- the other managers ---

    async def find_lost_leader(self, wait_s: float) -> str:
        """The node of the leader before this one, if its host gives no sign of life for `wait_s`; else ""."""
        if (former := self.group.former_leader) is None:
            return ""
        silent_s = partial(self._transport.silent_s, former.id)
        return former.node_id if await is_gone(former.address, silent_s, wait_s) else ""

    def manager_addresses(self) -> tuple[str, ...]:
        """The control addresses of all managers, the leader's first. The log may still have an old one of this."""
        leader, own = self.log.leader_status.address, self.group.own
        known = {own.address if each.id == own.id else each.address for each in self.group.membership.members}
        others = sorted(known - {leader, ""})
        return (leader, *others) if leader else tuple(others)

    def live_managers(self) -> Mapping[str, str]:
        """Empty: the group knows who answers."""
        return {}

    def bindings(self) -> list[BoundMethod]:
        """The Raft service: members' streams and snapshots, and requests to join."""
        assert self._store is not None, "call `start` first"
        dial = dial_back(self._identity, partial(address_to_dial, self._config))
        joining = JoinServer(self._store, self.group, self._config.cluster_id, dial)
        return RaftServer(self._transport, joining.join).bindings()


async def open_raft_backend(config: NodeConfig, identity: LoadIdentity) -> RaftBackend:
    """Open the log on this manager's disk; raises what keeps this manager from starting, with the remedy."""
    directory = config.state / "manager"
    address = config.control_address
    mode = start_mode(config, await asyncio.to_thread(_has_log, directory, config.cluster_id))
    if isinstance(mode, ForceNewCluster):
        await asyncio.to_thread(
            force_single_member, directory, config.cluster_id, node_id=config.node_id, address=address
        )
    disk = await SqliteDisk.open(directory, config.cluster_id, reserved_bytes=limits.log_reserved_bytes)
    transport = GrpcTransport(config.cluster_id, identity)
    replicated_log = await open_replicated(
        disk,
        transport,
        node_id=config.node_id,
        address=address,
        bootstrap=isinstance(mode, StartNewCluster),
    )
    return RaftBackend(config, mode, replicated_log, transport, identity)


def _has_log(directory: Path, cluster_id: str) -> bool:
    return probe(directory / "log.db", cluster_id) is not None
