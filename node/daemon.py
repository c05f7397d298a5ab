"""The operations of coveyd: init, join, leave, certificate renewal, and continuing after a restart."""

# shell: runs coveyd's operations one at a time

import asyncio
import logging
import os
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from random import Random
from typing import TypeVar

from msgspec.structs import replace

from covey import limits
from covey.errors import Corrupt, CoveyError, FailedPrecondition, Unavailable
from covey.identity import NodeIdentity, make_token, node_identity, parse_token
from covey.io import call_errors, files, host_key, process
from covey.io.interfaces import address_to_dial, source_towards
from covey.io.state_disks import OF_AGENT, missing_disk
from covey.model.address import tell_manager_command
from covey.model.cluster import bootstrap, store_access
from covey.model.cluster.store_access import StoreAccess
from covey.model.images.newer_images import CHECKS_VARIABLE
from covey.model.nodes.address_conditions import address_conditions
from covey.model.nodes.node_config import NodeConfig
from covey.model.nodes.refused_nodes import CLONE_FILE, clone_text
from covey.model.specs import ClusterSpec
from covey.model.states import Availability, NodeRole
from covey.statemachine.backoff import Backoff

from . import (
    addresses,
    autolock,
    data_path,
    host_addresses,
    local_manager,
    manager_client,
    membership,
    new_cluster,
)
from .host_addresses import Wanted
from .membership import HostMembership
from .processes import Processes
from .settings import DaemonSettings

CERTIFICATE_RENEWAL_CHECK_S = 30
CERTIFICATE_RENEWAL_RETRY_MS_MIN = 5_000
CERTIFICATE_RENEWAL_RETRY_MS_MAX = 3_600_000

log = logging.getLogger(__name__)
T = TypeVar("T")


class Daemon:
    """The cluster membership of one host, and its processes. Operations run one at a time and are always
    completed.

    `stop_tasks` is the command that stops and removes all containers and networks of this node.
    """

    def __init__(
        self,
        settings: DaemonSettings,
        processes: Processes,
        stop_tasks: list[str],
        environment: dict[str, str],
        rng: Random,
    ) -> None:
        self.settings = settings
        self.processes = processes
        self.member: tuple[HostMembership, NodeIdentity] | None = None
        self.locked: tuple[HostMembership, NodeIdentity] | None = None  # instead of `member`; it has no key
        self.lock_notes: list[str] = []  # what is wrong with autolock on this host
        self._stop_tasks_command = stop_tasks
        self._environment = environment
        self._rng = rng
        self._under_way = ""
        self.problem = ""  # why this host is not the node that it should be
        self.awaits_disk = False  # the state directory must not be touched; `problem` says why

    @property
    def state(self) -> Path:
        """The state directory."""
        return Path(self.settings.state_dir)

    @property
    def run(self) -> Path:
        """The run directory."""
        return Path(self.settings.run_dir)

    @property
    def known(self) -> tuple[HostMembership, NodeIdentity] | None:
        """Which node this host is, also while it is locked."""
        return self.member or self.locked

    @property
    def under_way(self) -> str:
        """The operation in progress, as shown to users, or nothing."""
        return self._under_way

    # --- start and reload --------------------------------------------------------------------------

    async def recover(self) -> None:
        """Continue where the last coveyd stopped: in a cluster, without one, or while leaving one."""
        await self.exclusively("the start of coveyd", lambda: self._noting_problem(self._recover()))

    async def resume(self) -> None:
        """Continue the start of coveyd, after this host was unlocked."""
        await self._noting_problem(self._start_node())

    async def _noting_problem(self, start: Awaitable[None]) -> None:
        try:
            await start
        except (CoveyError, OSError) as error:
            self.problem = str(error)
            raise

    async def _recover(self) -> None:
        files.make_private_directory(self.state)
        files.remove_leftovers(self.state)
        files.remove_leftovers(self.run)
        self._run_host_processes()  # also if what follows fails
        if membership.is_leaving(self.state):
            log.warning("`covey leave` was interrupted; finishing it")
            await self._finish_leave(force=False)
            return
        if not self._stays_locked():
            await self._start_node()

    def _stays_locked(self) -> bool:
        """If this node is locked, run it without its manager, and try the unlock keys that are stored for it."""
        if not autolock.is_locked(self.state):
            return False
        self.locked = membership.load(self.state, with_key=False)
        if self.locked is None:
            return False
        config = membership.node_config(self.settings, *self.locked)
        membership.write_config(config)
        self._run_processes(config)
        key, why_not = autolock.find_stored_key(self.state, self.settings.unlock_key_file)
        if key:
            autolock.unlock(self.state, key)
            log.info("this manager was unlocked by a stored key")
        else:
            self.problem = host_key.LOCKED
            log.warning("%s%s", self.problem, f" ({why_not})" if why_not else "")
        return not key

    async def _start_node(self) -> None:
        try:
            member = membership.load(self.state)
            if member is not None and member[1].identity.role is NodeRole.WORKER:
                try:
                    self._forget_manager()  # complete an interrupted demotion
                except OSError as error:
                    log.error("cannot delete the files from this worker's time as a manager: %s", error)
            elif member is not None and host_key.is_on():
                await self._finish_protecting(member[0].cluster_id)
            if member is not None:
                await self._follow_at_start(*member)
        finally:
            self.locked = None
        self.start_processes()

    async def _follow_at_start(self, known: HostMembership, identity: NodeIdentity) -> None:
        try:
            if (record := await self.followed(known, identity, starting=True)) != known:
                membership.save(self.state, record)
        except (CoveyError, OSError) as error:  # the node must start on a full disk; `moves` tries again
            log.error("cannot save the addresses of this host: %s", error)

    async def _finish_protecting(self, cluster_id: str) -> None:
        try:
            await asyncio.to_thread(autolock.protect, self.state, cluster_id)
        except (CoveyError, OSError) as error:  # the manager can run without that, and asks for it again
            log.error("cannot encrypt the files of this manager: %s", error)

    def _forget_manager(self) -> None:
        membership.forget_manager(self.state)
        autolock.turn_off(self.state)

    def start_processes(self) -> None:
        """Start the processes that this host needs, according to its state on disk."""
        self.member = membership.load(self.state)
        self.problem = ""
        if self.member is None:
            log.info("this host is not in a cluster; run `covey init` or `covey join`")
            return
        config = membership.node_config(self.settings, *self.member)
        membership.write_config(config)
        log.info("node %s (%s) of cluster %s", config.node_id, config.role.name.lower(), config.cluster_id)
        self._run_processes(config)

    def _run_processes(self, config: NodeConfig) -> None:
        own = [name for name in config.processes if name != "manager" or self.locked is None]
        self.processes.set_wanted([*own, *self._host_processes])

    def _run_host_processes(self) -> None:
        """Run only what a host without a cluster needs."""
        membership.write_config(membership.host_config(self.settings))
        self.processes.set_wanted(self._host_processes)

    @property
    def _host_processes(self) -> list[str]:
        """The processes that do not depend on a cluster: the gateway, if there is a socket or port for it to serve.

        It outlives init, join, leave and role changes, because Docker's clients ask it for them.
        """
        settings = self.settings
        served = settings.docker_socket or settings.docker_address or settings.metrics_address
        return ["gateway"] if served else []

    async def stop_processes(self, *leave: str) -> None:
        """Stop the processes of this node, except those in `leave`, and wait for them."""
        await self.processes.stop_all(leave=[*leave, *self._host_processes])

    def reload(self, settings: DaemonSettings) -> None:
        """Apply new settings, and restart the processes if the settings have changed; for those of the logs, do not."""
        if (settings.state_dir, settings.run_dir) != (self.settings.state_dir, self.settings.run_dir):
            raise FailedPrecondition("changing --state-dir or --run-dir requires a restart of coveyd")
        before, self.settings = self.settings, settings
        if settings == before:
            return
        membership.write_config(membership.host_config(settings))
        config = membership.node_config(settings, *self.known) if self.known is not None else None
        if config is not None:
            membership.write_config(config)
        if settings == replace(before, log_level=settings.log_level, log_format=settings.log_format):
            self.processes.reload_logs()
            return
        self.processes.restart_all()
        if config is None:
            self.processes.set_wanted(self._host_processes)
        else:
            self._run_processes(config)

    # --- operations --------------------------------------------------------------------------------

    async def exclusively(self, what: str, operation: Callable[[], Awaitable[T]]) -> T:
        """Run an operation unless another one is running, and complete it even if the caller disconnects."""
        if self.awaits_disk:
            raise FailedPrecondition(self.problem)
        if self._under_way:
            raise FailedPrecondition(f"{self._under_way} is in progress on this host; wait until it is done")
        self.read_certificate()
        self._under_way = what

        async def run() -> T:
            try:
                return await operation()
            finally:
                self._under_way = ""

        return await call_errors.shielded(what, asyncio.create_task(run()))

    async def init(
        self,
        spec: ClusterSpec,
        advertise_address: str,
        data_address: str,
        availability: Availability,
        access: StoreAccess | None = None,
        *,
        listen_address: str = "",
        unlock_key: str = "",
    ) -> str:
        """Create a cluster with this host as its manager; returns the worker token. With `access`, its state is
        stored in etcd. With `unlock_key`, autolock is on.
        """
        self.require_no_cluster()
        record = self.manager_addresses(Wanted(advertise_address, data_address, listen_address))
        spec = new_cluster.with_default_encryption(spec, on_vpn=data_path.is_on_vpn(record.source_address))
        if os.environ.get(CHECKS_VARIABLE) == "off":
            spec = replace(spec, image_checks=False)
        if access is not None:
            from manager.store.log.etcd import ping

            await ping(access)
        autolock.prepare(self.state, unlock_key)
        self.save_store_access(access)
        key = node_identity.load_or_create_key(membership.identity_dir(self.state))
        name = self.settings.node_name
        made = new_cluster.create_cluster(
            spec, key, name, availability, self._rng, time.time_ns(), unlock_key
        )
        bootstrap.save(self.state, made.bootstrap)
        cluster_id = made.identity.identity.cluster_id
        self.become_node(replace(record, cluster_id=cluster_id, vxlan_port=spec.vxlan_port), made.identity)
        await local_manager.wait_answering(self.run, self.processes)
        if access is not None:
            await local_manager.wait_log_open(self.run, self.processes)
        cluster = made.bootstrap.cluster
        return str(make_token(cluster.root_ca.digest, cluster.join_secrets.worker))

    async def join(
        self,
        token: str,
        address: str,
        advertise_address: str,
        data_address: str,
        availability: Availability,
        *,
        listen_address: str = "",
    ) -> NodeIdentity:
        """Make this host a node of an existing cluster."""
        self.require_no_cluster()
        wanted = Wanted(advertise_address, data_address, listen_address)
        parse_token(token)  # before any host is asked
        source = await manager_client.source_address(address)
        record = host_addresses.of_joining_host(wanted, source, addresses.addresses_by_interface())
        autolock.prepare(self.state, "")
        key = node_identity.load_or_create_key(membership.identity_dir(self.state))
        joined = await manager_client.join(token, address, key, self.settings.node_name, availability)
        identity = joined.identity
        try:
            node_id = identity.identity.node_id
            await data_path.require_protection(joined.protection, record.source_address, node_id, self.run)
            self.save_store_access(None)
            if identity.identity.role is NodeRole.MANAGER:
                addresses.require_manager_ports(record.listen_address)
                await self.fetch_store_access(identity, joined.managers)
            record = replace(record, managers=joined.managers, vxlan_port=joined.vxlan_port)
            self.become_node(replace(record, cluster_id=identity.identity.cluster_id), identity)
        except (CoveyError, OSError):
            if self.member is None:
                await manager_client.cancel_join(token, address, key, identity.root_pem)
            raise
        if identity.identity.role is NodeRole.MANAGER:
            await local_manager.wait_voting(self.run, self.processes, node_id)
        return identity

    async def leave(self, force: bool) -> None:
        """Stop this node's tasks and remove it from its cluster. See `manager_operations.leave` for managers."""
        leaving = membership.is_leaving(self.state)
        if self.locked is not None and not leaving and not force:
            raise FailedPrecondition(
                "this manager is locked, so it cannot tell the others that it leaves; run `covey unlock` first, or "
                "use --force, which deletes its state"
            )
        if self.member is None and not leaving and not force:
            raise FailedPrecondition(self.problem or "this host is not in a cluster")
        membership.begin_leave(self.state)
        await self._finish_leave(force)

    async def _finish_leave(self, force: bool) -> None:
        await self.stop_processes()
        await self._sign_off()
        try:
            await self.stop_tasks()
        except CoveyError as error:
            if not force:
                raise
            log.error("leaving the cluster anyway: %s", error)
        membership.forget(self.state, self.run)
        self.member, self.locked, self.problem = None, None, ""
        log.info("this host has left its cluster")

    async def _sign_off(self) -> None:
        """Tell the managers to replace this node's tasks at once. If none responds, they do it after missed heartbeats.

        The agent must not run, because it would connect again. The only manager of a cluster has no other one to tell.
        """
        if self.member is None or self.member[1].identity.role is NodeRole.MANAGER:
            return
        if membership.clone_problem(self.run):
            return  # the node is another host, and stays
        known, identity = self.member
        try:
            await manager_client.sign_off(identity, known.managers)
        except CoveyError as error:
            log.warning("could not tell any manager that this node is leaving: %s", error)

    async def stop_tasks(self) -> None:
        """Stop and remove all containers and networks of this node. Raises `Unavailable` if that fails.

        The agent must not run. A host without a certificate has no tasks, because the certificate is deleted after them.
        """
        try:
            member = membership.load(self.state, with_key=False)
        except Corrupt as error:
            log.error("%s", error)  # the last configuration file still has the paths of the containers
        else:
            if member is not None:
                membership.write_config(membership.node_config(self.settings, *member))
        if not (self.run / "node.json").exists():
            return
        timeout_s = limits.stop_tasks_timeout_s
        done = await process.run(self._stop_tasks_command, timeout_s=timeout_s, env=self._environment)
        if done.code != 0:
            raise Unavailable(
                f"cannot stop the tasks on this node: {done.stderr_tail or f'code {done.code}'}; "
                "try again, or use --force"
            )

    # --- certificates ------------------------------------------------------------------------------

    def read_certificate(self) -> None:
        """Read the certificate again, because a manager replaces its own when that is not valid."""
        if self.member is None:
            return
        try:
            identity = node_identity.load(membership.identity_dir(self.state))
        except (CoveyError, OSError) as error:
            log.warning("cannot read the certificate again: %s", error)
            return
        if identity is not None and identity.identity == self.member[1].identity:
            self.member = self.member[0], identity

    def certificate_problem(self) -> str:
        """Say why this node's certificate cannot be used now, with the remedy; empty if it can."""
        self.read_certificate()
        return self.member[1].problem(time.time_ns()) if self.member is not None else ""

    async def keep_renewing(self) -> None:
        """Renew the certificate before it expires, until cancelled. See `renewal_due`."""
        from_part, to_part = limits.certificate_renewal_from_part, limits.certificate_renewal_to_part
        part = self._rng.uniform(from_part, to_part)
        backoff_ms = Backoff(CERTIFICATE_RENEWAL_RETRY_MS_MIN, CERTIFICATE_RENEWAL_RETRY_MS_MAX)
        while True:
            await asyncio.sleep(CERTIFICATE_RENEWAL_CHECK_S)
            self.read_certificate()
            if (
                self.member is None
                or self._under_way
                or not renewal_due(self.member[1], part, time.time_ns())
            ):
                continue
            try:
                await self.exclusively("the certificate renewal", self.renew)
                part = self._rng.uniform(from_part, to_part)
                backoff_ms.reset()
            except (CoveyError, OSError) as error:  # no manager responds, or the disk is full
                log.warning("cannot renew the certificate: %s", error)
                await asyncio.sleep(backoff_ms.take() / 1000)

    async def renew(self) -> None:
        """Renew the certificate now. The processes read it for every new connection."""
        if self.member is None:
            raise FailedPrecondition("this host is not in a cluster")
        known, identity = self.member
        config = membership.node_config(self.settings, known, identity)
        managers = tuple(address_to_dial(config, each) for each in known.managers)
        await self.update_membership(known, await manager_client.renew(identity, managers))
        log.info("certificate renewed")

    async def update_membership(self, record: HostMembership, identity: NodeIdentity) -> None:
        """Save a new record and certificate of the same node, and run the processes for its role."""
        membership.save(self.state, record)
        if self.member is None or identity != self.member[1]:
            node_identity.save(membership.identity_dir(self.state), identity)
        self.start_processes()
        if identity.identity.role is NodeRole.WORKER:
            await self.processes.wait_stopped("manager")
            self._forget_manager()

    # --- addresses ---------------------------------------------------------------------------------

    async def followed(
        self, known: HostMembership, identity: NodeIdentity, *, starting: bool = False
    ) -> HostMembership:
        """Return the record with the addresses that the host has now, as far as the node follows them.

        A copy of a manager's disk keeps the original's addresses, or it would take the original's place. This host's
        own manager cannot answer at such an address: it is not started yet, or the address has just gone.
        """
        record = host_addresses.followed(known, addresses.addresses_by_interface())
        before, after = ((each.advertise_address, each.source_address) for each in (known, record))
        is_manager = identity.identity.role is NodeRole.MANAGER
        might_be_copy = (
            is_manager and not addresses.is_local(before[0]) and (starting or before[0] != after[0])
        )
        if might_be_copy and await manager_client.is_own_manager(identity, known.control_address):
            problem = clone_text(self.settings.node_name, before[0], source_towards(before[0]))
            files.write_atomic(self.run / CLONE_FILE, problem.encode())
            log.error("%s", problem)
            return known
        if is_manager and before[0] != after[0]:
            log.warning(
                "on nodes that reach no other manager, run: %s", tell_manager_command(record.control_address)
            )
        for old, new in dict(zip(before, after, strict=True)).items():
            if old != new:
                log.warning("this host no longer has the address %s: the node moves to %s", old, new)
        return record

    def disk_problem(self) -> str:
        """Say which mount the agent waits for; empty if none."""
        missing = missing_disk(self.state, OF_AGENT) if self.known else ""
        return missing and f"the agent is waiting for a disk: {missing}"

    def address_problem(self) -> str:
        """Say which addresses of this node the host does not have, with the remedy; empty if it has all."""
        if self.member is None:
            return ""
        found = address_conditions(membership.node_config(self.settings, *self.member), addresses.is_local)
        return "".join(f"{each.cause}; {each.remedy}" for each in found)

    # --- small steps -------------------------------------------------------------------------------

    def require_member(self) -> tuple[HostMembership, NodeIdentity]:
        """Return which node this host is. Raises `FailedPrecondition` if it is none, or cannot run as one."""
        if self.member is None:
            raise FailedPrecondition(
                self.problem or "this host is not in a cluster; run `covey init` or `covey join`"
            )
        return self.member

    def require_no_cluster(self) -> None:
        """Raise `FailedPrecondition` unless this host is in no cluster."""
        if membership.is_leaving(self.state):
            raise FailedPrecondition(
                "this host has not finished leaving a cluster; run `covey leave --force`"
            )
        try:
            member = membership.load(self.state)
        except Corrupt as error:
            raise FailedPrecondition(str(error)) from error
        if member is not None:
            raise FailedPrecondition(
                f"this host is already node {member[1].identity.node_id} of cluster {member[0].cluster_id}; "
                "run `covey leave` first"
            )

    def manager_addresses(self, wanted: Wanted) -> HostMembership:
        """Choose the addresses of the first manager, after checking that a manager can run on this host."""
        record = host_addresses.of_first_manager(wanted, addresses.addresses_by_interface())
        addresses.require_manager_ports(record.listen_address, record.control_port)
        if (self.state / "manager" / "log.db").exists():
            raise FailedPrecondition(
                f"{self.state / 'manager'} contains the state of a cluster, but this host has no certificate for it; "
                "restore STATE/identity from a backup, or remove everything with `covey leave --force`"
            )
        return record

    def save_store_access(self, access: StoreAccess | None) -> None:
        """Save how managers access the cluster's state in etcd. None: the managers store it themselves."""
        if access is None:
            files.remove(store_access.path_in(self.state))
        else:
            store_access.save(self.state, access)

    async def fetch_store_access(self, identity: NodeIdentity, managers: tuple[str, ...]) -> None:
        """Ask the managers how to access the cluster's state, before this node starts to use a manager's certificate."""
        answer = await manager_client.store_access(identity, managers)
        autolock.prepare(self.state, answer.unlock_key, identity.identity.cluster_id)
        if answer.access:
            self.save_store_access(store_access.decode(answer.access, "the answer of the managers"))

    def become_node(self, record: HostMembership, identity: NodeIdentity) -> None:
        """Save the identity and the record of a new node."""
        membership.save(self.state, record)
        node_identity.save(membership.identity_dir(self.state), identity)  # from here on, this host is a node
        self.start_processes()


def renewal_due(identity: NodeIdentity, part: float, now_ns: int) -> bool:
    """Return whether this part of a certificate's lifetime is over."""
    return now_ns >= identity.not_before_ns + (identity.not_after_ns - identity.not_before_ns) * part
