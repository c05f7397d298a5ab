"""Runs one manager: opens its log and store, serves its three listeners, and runs the leader's parts while it leads."""

# shell: opens the store, serves the listeners and runs the leader's parts

import asyncio
import logging
from collections.abc import Callable, Iterable
from functools import partial
from random import SystemRandom
from typing import Any

from msgspec.structs import replace

from covey import limits
from covey.errors import Bug
from covey.identity import NodeIdentity
from covey.identity import node_identity as identity_store
from covey.images import registry
from covey.io.clock import now_ms
from covey.metrics.family import MetricFamily
from covey.metrics.page_server import serving_metrics
from covey.model.address import join_host_port
from covey.model.images import reference
from covey.model.nodes.node_config import NodeConfig
from covey.model.objects import Cluster, Node
from covey.model.problem import ClusterProblem
from covey.model.specs import RegistryAuth
from covey.model.states import NodeRole
from covey.problems.manager_facts import ManagerInfo
from covey.v1.dispatcher_pb2 import Redirect
from covey.wire import server as wire
from covey.wire.gate import Gate
from covey.wire.method import BoundMethod, Method
from covey.wire.services import RaftService
from covey.wire.tls import LoadIdentity
from manager.address_records.record_server import RecordServer
from manager.allocator.allocator import Allocator
from manager.api.feed.feed_server import FeedServer
from manager.api.forwarding import Forwarding, LeaderConnection
from manager.api.forwarding.relay import relaying
from manager.api.logs.logs_server import LogsServer
from manager.api.pipelines.confinement import StackConfinement
from manager.api.registries.image_lookups import ImageLookups
from manager.api.registries.login_server import LoginServer
from manager.api.registries.logins import find_login
from manager.api.registries.tag_digests import TagDigests
from manager.api.remote_access.remote_access_server import RemoteAccessServer
from manager.api.status.cluster_facts import describe_managers
from manager.api.status.log_room import keeping_log_room
from manager.api.status.status_server import StatusServer, status_client
from manager.audit.cluster_audit_server import ClusterAuditServer
from manager.backups.runner.backup_server import BackupServer
from manager.backups.runner.node_files import NodeFiles
from manager.backups.runner.series_server import SeriesServer
from manager.backups.runner.service_restore_server import ServiceRestoreServer
from manager.ca import AuthorityServer, join_token, rotate_token
from manager.ca.own_certificate import OwnCertificate
from manager.control.control_server import ControlServer
from manager.control.files.file_server import FileServer
from manager.control.one_offs.one_off_server import OneOffServer
from manager.control.services.spec_checker import SpecChecker
from manager.control.stacks.follow_ups import FollowUps
from manager.dispatcher.dispatcher import Dispatcher
from manager.dispatcher.dispatcher_server import DispatcherServer
from manager.feature_levels import FeatureLevels
from manager.group.bootstrap.archive_state import archive_state
from manager.group.bootstrap.initial_content import write_initial_content
from manager.group.leadership import while_leading
from manager.group.log_backend import LogBackend, open_backend
from manager.group.roles.raft_group import group_state
from manager.group.roles.role_manager import run_roles
from manager.images.runner.declared_volumes import DeclaredVolumes
from manager.images.runner.image_server import ImageServer
from manager.images.runner.tag_checker import TagChecker
from manager.images.tag_checks import PlatformImages, image_news
from manager.leader.leader import Leader as Planner
from manager.leader.planning_loop import lead
from manager.leader.planning_stats import PlanningStats
from manager.leader.tunnels import rotate_keys
from manager.metrics.manager_metrics import manager_families, read_manager, read_sessions
from manager.metrics.tracing.exporter import export_traces, open_traces
from manager.raft.interfaces import Removed
from manager.standbys.standby_server import StandbyServer
from manager.standbys.switch_server import SwitchServer
from manager.store.draft import Draft
from manager.store.log.log import LeaderStatus
from manager.store.lookup import name_of_any
from manager.store.store import Store

from .api.autolock import KeyReporter, UnlockKeyServer
from .api.autoscaling import autoscaling_bindings
from .api.node_calls import NodeCallServer
from .ca.runner import RotationServer
from .certificates.runner import CertificateServer, IssuingLoop
from .encryption.encryption_server import EncryptionServer
from .notifications.runner import Notifications
from .store.lookup import get_cluster

SERVER_STOP_GRACE_S = 2.0

log = logging.getLogger(__name__)


async def run(config: NodeConfig, stop: asyncio.Event) -> None:
    """Run a manager until `stop` is set, or until it fails in a way that only a restart can mend."""
    try:
        await _run(config, stop)
    except* Removed:
        # Its Raft id can never be used again. If it is started again, it starts empty and asks to join.
        log.warning("this manager was removed; its files are kept in %s", archive_state(config.state))
        raise


async def _run(config: NodeConfig, stop: asyncio.Event) -> None:
    def identity() -> NodeIdentity:
        """Read this node's certificate, which may have been renewed since."""
        found = identity_store.load(config.identity_dir)
        if found is None:
            raise Bug(f"{config.identity_dir} has no certificate, but a manager was started")
        return found

    backend = await open_backend(config, identity, stop)
    if backend is None:
        return
    store = await Store.start(backend.log)
    try:
        certificate = OwnCertificate(store, config.identity_dir, identity)
        certificate.check()  # first, because the backend asks other managers
        await backend.start(store)
        await _Manager(config, backend, store, identity).serve(stop, certificate)
    finally:
        await store.close()


class _Manager:
    """The parts of one manager, wired together."""

    def __init__(self, config: NodeConfig, backend: LogBackend, store: Store, identity: LoadIdentity) -> None:
        self._config = config
        self._backend = backend
        self._store = store
        self._identity = identity
        self._rng = SystemRandom()
        self._dispatcher: Dispatcher | None = None  # while this manager leads
        self._authority = AuthorityServer(
            store, backend.manager_addresses, lambda: backend.store_access, join_refusal=config.join_refusal
        )
        self._logs = LogsServer(store, self._send_to_node, self._session_id_of, self._rng)
        self._leader = LeaderConnection(
            store, lambda: self._dispatcher is not None, identity, backend.staleness_ms
        )
        self._ask_status = status_client(identity, self._leader.kept_to)
        self._planning = PlanningStats()
        self._planner: Planner | None = None  # while this manager leads, once it has read the store
        self._audit = ClusterAuditServer(store, lambda: self._dispatcher, self._allocator, self._rng)
        self._features = FeatureLevels(store, config.node_id, self._describe_managers, self._ask_status)
        self._files = FileServer(store, self._rng, config.node_id)
        specs = SpecChecker(store, self._resolve_image)
        self._one_offs = OneOffServer(store, self._rng, specs, config.node_id)
        self._remote_access = RemoteAccessServer(store, config.node_id)
        self._rotation = RotationServer(store, self._rng)
        self._tag_digests = TagDigests(config.registries)
        self._images = ImageLookups(self._ask_registry, self._tag_digests.get)
        self._logins = LoginServer(store, self._check_login, config.node_id)
        self._feed = FeedServer(store)
        self._key_reporter = KeyReporter(store, config.daemon_socket)
        self._traces = open_traces(config.otlp_endpoint)
        self._forwarding = self._new_forwarding()
        self._node_calls = NodeCallServer(
            store, config.node_id, self._own_address, self._send_to_node, self._forwarding, self._rng
        )
        self._cluster_images = ImageServer(store, self._node_calls, config.node_id, self._rng)
        self._standbys = StandbyServer(store, self._node_calls)
        self._backups, self._switches, self._restores = self._data_servers()
        self._address_records = RecordServer(store, self._node_calls.call_for_manager)
        self._encryption = EncryptionServer(store, self._node_calls.call_for_manager, self._rng)
        self._status = self._status_server()
        self._notifications = Notifications(
            store, config.node_id, self._news, self._describe_managers, self._ask_status
        )

    def _news(self, now_ns: int) -> list[ClusterProblem]:
        return [*self._status.problems(now_ns), *image_news(self._store, now_ns)]

    def _new_forwarding(self) -> Forwarding:
        backend, check = self._backend, self._features.check_forwarded
        return Forwarding(
            self._store, self._leader, backend.staleness_ms, check, self._feed.hurry, backend.extra_wait_s
        )

    def _data_servers(self) -> tuple[SeriesServer, SwitchServer, ServiceRestoreServer]:
        store, standbys, call_node = self._store, self._standbys, self._node_calls.call_for_manager
        backups = SeriesServer(store, call_node, self._cluster_images, self._rng, standbys.read_times)
        files = NodeFiles(call_node, self._node_calls.call_with_input)
        restores = ServiceRestoreServer(store, backups.access, files, standbys, self._rng)
        return backups, SwitchServer(store, standbys.leading_loop, backups.restore), restores

    def _status_server(self) -> StatusServer:
        return StatusServer(
            self._store,
            self._config.node_id,
            self._backend.group,
            self._ask_status,
            self._backend.staleness_ms,
            lambda: self._backend.join_error,
            self._backend.live_managers,
            lambda: self._audit.last_summary,
        )

    def _describe_managers(self) -> tuple[ManagerInfo, ...]:
        group = group_state(self._backend.group) if self._backend.group is not None else None
        status, live = self._store.leader_status, self._backend.live_managers()
        return describe_managers(self._store, group, status, self._config.node_id, live)

    def _own_address(self) -> str:
        """Return where agents reach this manager."""
        own = (each.address for each in self._describe_managers() if each.node_id == self._config.node_id)
        return next(own, "") or self._config.control_address

    # --- what the listeners serve ---

    def _user_bindings(self) -> list[BoundMethod]:
        control = ControlServer(
            self._store,
            self._rng,
            self._resolve_image,
            self._join_token,
            self._backend.group,
            self._config.node_id,
            lambda network_id: self._dispatcher.applied_versions(network_id) if self._dispatcher else None,
            DeclaredVolumes(self._store, self._config.registries, self._cluster_images.relay.read_config).of,
        )
        bindings = [*control.bindings(), *self._one_offs.bindings(), *self._cluster_images.bindings()]
        bindings = keeping_log_room(bindings, self._store, self._backend.group)
        bindings += [*self._status.bindings(), *BackupServer(self._store).bindings()]
        bindings += [*self._audit.bindings(), *self._files.bindings(), *self._feed.bindings()]
        bindings += [*self._logins.bindings(), *self._rotation.bindings(), *self._backups.bindings()]
        bindings += [
            *CertificateServer(self._store, self._config.node_id).bindings(),
            *self._address_records.bindings(),
            *self._encryption.bindings(),
            *self._standbys.bindings(),
            *self._switches.bindings(),
            *self._restores.bindings(),
        ]
        bindings += autoscaling_bindings(
            lambda id: self._planner.autoscaler.explain(id) if self._planner else ()
        )
        bindings += UnlockKeyServer(self._store, self._key_reporter).bindings()
        bindings = [*self._notifications.checking_urls(bindings), *self._notifications.bindings()]
        bindings += [*self._remote_access.bindings(), *self._node_calls.people_bindings()]
        confinement = StackConfinement(self._store, self._node_calls.call_for_manager)
        return self._forwarding.wrap(confinement.wrap([*bindings, *self._logs.reader_bindings()]))

    def _node_bindings(self) -> list[BoundMethod]:
        dispatcher = DispatcherServer(
            lambda: self._dispatcher, self._redirect, self._rng, self._audit.on_answer
        )
        bindings = [
            *dispatcher.bindings(),
            *self._logs.broker_bindings(),
            *self._node_calls.node_bindings(),
            *self._authority.control_bindings(),
        ]
        # Hosts join through the bootstrap port of any manager, which passes the request on to the leader's control port.
        bindings += [*self._authority.bootstrap_bindings(), *self._files.node_bindings()]
        bindings += self._logins.node_bindings()
        bindings = relaying(bindings, lambda: self._redirect().leader, self._identity)
        return self._forwarding.wrap([*bindings, *self._backend.bindings()])

    async def _listen(self, servers: list[wire.Server]) -> None:
        host = self._config.listen_address
        user_bindings = self._features.guard(self._user_bindings())
        control = join_host_port(host, self._config.control_port)
        bindings = user_bindings + self._node_bindings()
        find_operator = self._remote_access.find_operator
        gate = Gate(partial(name_of_any, self._store))
        servers.append(
            await wire.serve_control(control, bindings, self._identity, self._role_of, find_operator, gate)
        )
        joining = self._forwarding.wrap(self._authority.bootstrap_bindings(), self._authority.limit_rate)
        address = join_host_port(host, self._config.control_port + 1)
        servers.append(await wire.serve_bootstrap(address, joining, self._identity))
        servers.append(await wire.serve_unix(self._config.manager_socket, user_bindings, find_operator, gate))
        log.info("serving on %s", ", ".join(server.address for server in servers))

    def _role_of(self, node_id: str, method: Method[Any, Any]) -> NodeRole | None:
        """Return a caller's role as the store has it. Where the store cannot know yet, the caller's certificate decides.

        That is so for a manager that has just joined and whose store is empty, and for Raft's own calls: Raft knows its
        members itself, and the store may learn of a new manager only through these calls.
        """
        if method in (RaftService.replicate, RaftService.send_snapshot):
            return NodeRole.MANAGER
        if self._store.get(Cluster, self._config.cluster_id) is None:
            return NodeRole.MANAGER
        node = self._store.get(Node, node_id)
        return node.role if node is not None else None

    async def _resolve_image(
        self, image: reference.Reference, auth: RegistryAuth | None
    ) -> registry.ResolvedImage:
        """Look up a digest, with the cluster's login if the service has no credentials."""
        return await self._images.resolve(image, auth or find_login(self._store, image.registry))

    async def _digest_of_tag(self, image: reference.Reference, auth: RegistryAuth | None) -> str:
        """Ask with a HEAD request if that works: it does not count against Docker Hub's rate limit."""
        login = auth or find_login(self._store, image.registry)
        return await self._tag_digests.get(image, login) or (await self._images.resolve(image, login)).digest

    async def _images_of_digest(
        self, image: reference.Reference, auth: RegistryAuth | None
    ) -> PlatformImages:
        found = await self._ask_registry(image, auth or find_login(self._store, image.registry), {})
        return dict(found.listed) or {found.digest: found.platforms}

    async def _ask_registry(
        self, image: reference.Reference, auth: RegistryAuth | None, known: registry.PlatformsByDigest
    ) -> registry.ResolvedImage:
        registries, most_s = self._config.registries, limits.image_resolve_timeout_s
        return await registry.resolve(image, registries=registries, auth=auth, timeout_s=most_s, known=known)

    async def _check_login(self, name: str, auth: RegistryAuth) -> None:
        registries, most_s = self._config.registries, limits.image_resolve_timeout_s
        await registry.check_login(name, auth, registries=registries, timeout_s=most_s)

    async def _join_token(self, role: NodeRole, rotate: bool) -> str:
        await self._store.barrier()  # another manager may just have rotated the token

        def change(draft: Draft) -> Cluster:
            cluster = get_cluster(draft)
            if rotate:
                cluster = rotate_token(cluster, role, self._rng)
                draft.put(cluster)
            return cluster

        return str(join_token(await self._store.update(change), role))

    # --- what only the leader does ---

    async def _run_leader_parts(self, status: LeaderStatus) -> None:
        await write_initial_content(self._store, self._config.state, self._backend.mode)
        await self._features.reach_oldest()
        cluster = get_cluster(self._store)
        dispatcher = Dispatcher(self._store, self._backend.manager_addresses, cluster.spec.vxlan_port)
        try:
            async with asyncio.TaskGroup() as parts:
                parts.create_task(dispatcher.run(), name="dispatcher")
                parts.create_task(dispatcher.look_for(self._backend.find_lost_leader), name="lost leader")
                planning = lead(
                    self._store,
                    self._rng,
                    self._set_planner,
                    dispatcher.boot_id_of,
                    self._planning,
                    dispatcher.core.samples,
                    dispatcher.core.route_counts,
                    FollowUps(self._rng),
                )
                parts.create_task(planning, name="planners")
                parts.create_task(run_roles(self._store, self._backend.group), name="roles")
                parts.create_task(rotate_keys(self._store), name="key rotation")
                parts.create_task(self._encryption.notice_vpn(), name="VPN")
                parts.create_task(self._rotation.run(), name="root rotation")
                parts.create_task(self._cluster_images.run_copies(), name="copies of images")
                tags = TagChecker(self._store, self._digest_of_tag, self._images_of_digest)
                parts.create_task(tags.run(), name="newer images")
                parts.create_task(self._backups.make_backups(), name="backups")
                parts.create_task(self._standbys.keep_standbys(), name="standbys")
                parts.create_task(self._switches.run(), name="switches")
                parts.create_task(self._restores.run(), name="restores")
                issuing = IssuingLoop(self._store, dispatcher.has_all_applied_ingress)
                parts.create_task(issuing.run(), name="certificates of routes")
                parts.create_task(self._address_records.run(), name="address records")
                parts.create_task(self._audit.run_periodically(), name="audits")
                parts.create_task(self._one_offs.expire_leases(), name="leases of single containers")
                parts.create_task(self._notifications.run(), name="notifications")
                parts.create_task(self._features.run(), name="feature levels")
                parts.create_task(self._backend.watch_epoch(), name="epoch")
                if self._traces is not None:
                    parts.create_task(export_traces(self._store, self._traces), name="traces")
                self._dispatcher = dispatcher  # from here on this manager serves what only the leader may
        finally:
            self._dispatcher = self._planner = None
            dispatcher.redirect_agents(self._redirect())
            self._logs.step_down()

    def _set_planner(self, planner: Planner) -> None:
        self._planner = planner

    def _allocator(self) -> Allocator | None:
        return self._planner.allocator if self._planner is not None else None

    def _redirect(self) -> Redirect:
        status = self._store.leader_status
        leader = "" if status.leads else status.address
        return Redirect(leader=leader, managers=self._backend.manager_addresses())

    def _send_to_node(self, node_id: str, message: Any) -> bool:
        return self._dispatcher is not None and self._dispatcher.send_to_node(node_id, message)

    def _session_id_of(self, node_id: str) -> str | None:
        return self._dispatcher.session_id_of(node_id) if self._dispatcher is not None else None

    def _read_metrics(self) -> Callable[[], Iterable[MetricFamily]]:
        facts = read_manager(self._config.node_id, self._store, self._planning, self._backend.group)
        if self._dispatcher is not None:
            facts = replace(
                facts,
                sessions=read_sessions(self._dispatcher.core, now_ms()),
                standbys=self._standbys.statuses(),
            )
        return partial(manager_families, facts)

    async def serve(self, stop: asyncio.Event, certificate: OwnCertificate) -> None:
        """Run the manager until `stop` is set."""
        servers: list[wire.Server] = []
        metrics = serving_metrics(self._config.metrics_socket("manager"), self._read_metrics)
        try:
            async with metrics, asyncio.TaskGroup() as parts:
                running = [
                    parts.create_task(self._store.stopped(), name="store"),
                    parts.create_task(self._backend.track_staleness(), name="staleness"),
                    parts.create_task(self._leader.stay_connected(), name="connection to the leader"),
                    parts.create_task(self._feed.run(), name="change feed"),
                    parts.create_task(certificate.run(), name="own certificate"),
                    parts.create_task(self._key_reporter.run(), name="autolock"),
                    parts.create_task(while_leading(self._store, self._run_leader_parts), name="leadership"),
                ]
                await self._listen(servers)
                running.append(parts.create_task(self._backend.run(), name="membership"))
                await stop.wait()
                await self._backend.transfer_leadership()
                for part in running:
                    part.cancel()
        finally:
            await _stop(servers)
            await self._leader.close()
            await self._tag_digests.close()


async def _stop(servers: Iterable[wire.Server]) -> None:
    await asyncio.gather(*(server.stop(SERVER_STOP_GRACE_S) for server in servers))
