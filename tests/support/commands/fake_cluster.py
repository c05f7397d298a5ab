"""Serves a manager's API on a local socket, with simulated nodes, for tests of the `covey` command.

The store, the planners and the control API are the real ones. The simulated agent moves every task to its
desired state as soon as it is assigned. Tasks of the image `broken` fail.
"""

import asyncio
import threading
from collections.abc import Callable, Coroutine, Iterable
from concurrent.futures import Future
from pathlib import Path
from random import Random
from typing import Any, TypeVar, cast

from msgspec.structs import replace

from covey.errors import FailedPrecondition, Unauthenticated, Unavailable
from covey.feature_level import FEATURE_LEVEL
from covey.images.registry import ResolvedImage
from covey.model.images.reference import Reference
from covey.model.objects import (
    Cluster,
    ClusterVersion,
    Network,
    Node,
    NodeDescription,
    NodeStatus,
    Revision,
    RootCa,
    Task,
    TaskStatus,
)
from covey.model.specs import ClusterSpec, IpamConfig, NetworkSpec, NodeSpec, RegistryAuth, Resources
from covey.model.states import NodeRole, NodeState, TaskState
from covey.v1 import control_pb2, node_pb2
from covey.wire import server as wire
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService, NodeDaemonService
from manager.api.autolock import KeyReporter, UnlockKeyServer
from manager.api.autoscaling import autoscaling_bindings
from manager.api.feed.feed_server import FeedServer
from manager.api.node_calls import NodeCallServer
from manager.api.registries.login_server import LoginServer
from manager.api.remote_access.remote_access_server import RemoteAccessServer
from manager.audit.cluster_audit_server import ClusterAuditServer
from manager.backups.runner import open_archive
from manager.backups.runner.backup_server import BackupServer
from manager.ca.runner import RotationServer
from manager.control.control_server import ControlServer
from manager.control.files.file_server import FileServer
from manager.control.one_offs.one_off_server import OneOffServer
from manager.control.services.spec_checker import SpecChecker
from manager.control.stacks.follow_ups import FollowUps
from manager.dispatcher.applied_versions import AppliedVersions
from manager.leader.planning_loop import lead
from manager.notifications.runner import Notifications
from manager.standbys.standby_server import StandbyServer
from manager.store.draft import Draft
from manager.store.store import Store
from tests.support.store.store_alone import open_alone

T = TypeVar("T")

TOKEN = "COVEY-1-" + "d" * 50 + "-" + "s" * 25
NODES = ("m1", "w1")


def managers_line(
    name: str, leader: bool = False, voter: bool = True, answers: bool = True
) -> control_pb2.ManagerStatus:
    """Return the status of one manager."""
    return control_pb2.ManagerStatus(
        node_id=name.ljust(25, "0"),
        hostname=name,
        address=f"{name}.example:2377",
        leader=leader,
        voter=voter,
        reachability="REACHABILITY_REACHABLE" if answers else "REACHABILITY_UNREACHABLE",
        behind_entries=0 if leader else 2,
        raft_id=1,
    )


class FakeCluster:
    """Runs in its own thread, like another process: `with FakeCluster(path) as cluster: ...`."""

    def __init__(self, root: Path, more_bindings: Iterable[BoundMethod] = ()) -> None:
        self.root = root
        self._more_bindings = more_bindings
        self.host = f"unix://{root}/covey.sock"
        self.status = control_pb2.GetClusterStatusResponse(
            managers=[
                managers_line("m1", leader=True),
                managers_line("m2"),
                managers_line("w1", voter=False),
            ],
            answered_by="m1".ljust(25, "0"),
            has_quorum=True,
            term=3,
            epoch=1,
            store="raft",
            feature_level=FEATURE_LEVEL,
        )
        self.silent_registries = {"silent.example"}
        self.digests = dict[str, str]()  # by tag; all others have the same one
        self._ready = threading.Event()
        self._thread = threading.Thread(target=lambda: asyncio.run(self._main()))
        self._loop: asyncio.AbstractEventLoop
        self._stop: asyncio.Event
        self._store: Store

    def __enter__(self) -> "FakeCluster":
        self._thread.start()
        assert self._ready.wait(30), "the fake cluster did not start"
        return self

    def __exit__(self, *_: object) -> None:
        self._loop.call_soon_threadsafe(self._stop.set)
        self._thread.join(30)

    def change(self, act: Callable[[Draft], None]) -> None:
        """Change the store, and return when it is done."""
        self.start(self._store.update(act)).result(30)

    def start(self, work: Coroutine[Any, Any, T]) -> "Future[T]":
        """Run something in the managers' loop."""
        return asyncio.run_coroutine_threadsafe(work, self._loop)

    async def _main(self) -> None:
        self._loop, self._stop = asyncio.get_running_loop(), asyncio.Event()
        store = self._store = await open_alone(self.root / "state", "c" * 25)
        await store.update(_first_content)
        control = ControlServer(
            store,
            Random(2),
            self._resolve,
            _token,
            node_id="m1".ljust(25, "0"),
            applied_versions=lambda _: AppliedVersions(
                ClusterVersion(1, 9), {"m1".ljust(25, "0"): ClusterVersion(1, 7)}
            ),
        )
        feed = self._feed = FeedServer(store)
        specs = SpecChecker(store, self._resolve)
        standbys = StandbyServer(store, cast(NodeCallServer, None))  # no node has Btrfs, so none is called
        people = [
            *control.bindings(),
            *OneOffServer(store, Random(6), specs, "m1".ljust(25, "0")).bindings(),
            *autoscaling_bindings(lambda _service: ()),
            *feed.bindings(),
            *standbys.bindings(),
            *FileServer(store, Random(5), "m1".ljust(25, "0")).bindings(),
            *BackupServer(store).bindings(),
            *UnlockKeyServer(store, KeyReporter(store, self.root / "covey.sock")).bindings(),
            *RemoteAccessServer(store, "m1".ljust(25, "0")).bindings(),
            *RotationServer(store, Random(1)).bindings(),
            *LoginServer(store, _check_login, "m1".ljust(25, "0")).bindings(),
            *ClusterAuditServer(store, lambda: None, lambda: None, Random(4)).bindings(),
            *Notifications(store, "m1".ljust(25, "0"), lambda _now: (), lambda: (), self._ask).bindings(),
            bind(ControlService.get_cluster_status, self._status),
            *self._more_bindings,
        ]
        servers = [
            await wire.serve_unix(self.root / "manager.sock", people),
            await wire.serve_unix(self.root / "covey.sock", daemon_bindings()),
        ]
        running = [
            asyncio.create_task(feed.run()),
            asyncio.create_task(standbys.keep_standbys()),
            asyncio.create_task(lead(store, Random(3), follow_ups=FollowUps(Random(4)))),
            asyncio.create_task(_simulate_agents(store)),
        ]
        self._ready.set()
        await self._stop.wait()
        for task in running:
            task.cancel()
        await asyncio.gather(*running, return_exceptions=True)
        for server in servers:
            await server.stop(1)
        await store.close()

    async def _resolve(self, image: Reference, auth: RegistryAuth | None) -> ResolvedImage:
        if image.registry in self.silent_registries:
            raise Unavailable(f"{image.registry} does not answer")
        return ResolvedImage(self.digests.get(image.tag, "sha256:" + "a" * 64))

    async def _ask(self, _address: str, _local: bool) -> control_pb2.GetClusterStatusResponse:
        return self.status

    async def _status(
        self, request: control_pb2.GetClusterStatusRequest, caller: Caller
    ) -> control_pb2.GetClusterStatusResponse:
        self._feed.hurry()
        self.status.applied_index = self._store.index
        return self.status


def _first_content(draft: Draft) -> None:
    plain, root = ClusterSpec(encrypt_networks=False), RootCa(digest="d" * 50)
    draft.put(
        Cluster(
            id="c" * 25, spec=plain, epoch=1, feature_level=FEATURE_LEVEL, root_ca=root, volumes_migrated=True
        )
    )
    ingress = NetworkSpec(name="ingress", ingress=True, ipam=(IpamConfig(subnet="10.255.0.0/16"),))
    draft.put(Network(id="0" * 25, spec=ingress))
    for name in NODES:
        described = NodeDescription(
            hostname=name,
            resources=Resources(nano_cpus=8 * 10**9, memory_bytes=2**34),
            feature_level=FEATURE_LEVEL,
        )
        role = NodeRole.MANAGER if name == "m1" else NodeRole.WORKER
        status = NodeStatus(state=NodeState.READY, address="192.0.2.1")
        spec = NodeSpec(role=role)
        draft.put(Node(id=name.ljust(25, "0"), spec=spec, description=described, status=status, role=role))


async def _token(role: NodeRole, rotate: bool) -> str:
    return TOKEN


def daemon_bindings() -> list[BoundMethod]:
    return [
        bind(NodeDaemonService.info, _info),
        bind(NodeDaemonService.init, _init),
        bind(NodeDaemonService.join, _join),
        bind(NodeDaemonService.leave, _leave),
        bind(NodeDaemonService.force_new_cluster, _force_new_cluster),
        bind(NodeDaemonService.restore, _restore),
        bind(NodeDaemonService.set_address, _set_address),
        bind(NodeDaemonService.set_store, _set_store),
        bind(NodeDaemonService.follow_membership, _follow_membership),
        bind(NodeDaemonService.unlock, _unlock),
        bind(NodeDaemonService.follow_unlock_key, _follow_unlock_key),
    ]


async def _init(request: node_pb2.InitRequest, caller: Caller) -> node_pb2.InitResponse:
    return node_pb2.InitResponse(cluster_id="c" * 25, node_id="m1".ljust(25, "0"), worker_token=TOKEN)


async def _join(request: node_pb2.JoinRequest, caller: Caller) -> node_pb2.JoinResponse:
    return node_pb2.JoinResponse(cluster_id="c" * 25, node_id="w9".ljust(25, "0"))


async def _leave(request: node_pb2.LeaveRequest, caller: Caller) -> node_pb2.LeaveResponse:
    if not request.force:
        raise FailedPrecondition("this node is the last manager; use --force")
    return node_pb2.LeaveResponse()


async def _force_new_cluster(
    request: node_pb2.ForceNewClusterRequest, caller: Caller
) -> node_pb2.ForceNewClusterResponse:
    return node_pb2.ForceNewClusterResponse(cluster_id="c" * 25, node_id="m1".ljust(25, "0"))


async def _restore(request: node_pb2.RestoreRequest, caller: Caller) -> node_pb2.RestoreResponse:
    open_archive(Path(request.path), request.passphrase)
    return node_pb2.RestoreResponse(cluster_id="c" * 25, node_id="m1".ljust(25, "0"))


async def _unlock(request: node_pb2.UnlockRequest, caller: Caller) -> node_pb2.UnlockResponse:
    return node_pb2.UnlockResponse()


async def _follow_unlock_key(
    request: node_pb2.FollowUnlockKeyRequest, caller: Caller
) -> node_pb2.FollowUnlockKeyResponse:
    return node_pb2.FollowUnlockKeyResponse()


async def _set_store(request: node_pb2.SetStoreRequest, caller: Caller) -> node_pb2.SetStoreResponse:
    return node_pb2.SetStoreResponse()


async def _set_address(request: node_pb2.SetAddressRequest, caller: Caller) -> node_pb2.SetAddressResponse:
    return node_pb2.SetAddressResponse()


async def _follow_membership(
    request: node_pb2.FollowMembershipRequest, caller: Caller
) -> node_pb2.FollowMembershipResponse:
    raise AssertionError("only the agent sends this, not the command")


async def _info(request: node_pb2.InfoRequest, caller: Caller) -> node_pb2.InfoResponse:
    return node_pb2.InfoResponse(
        version="9.9",
        feature_level=FEATURE_LEVEL,
        node_id="m1".ljust(25, "0"),
        cluster_id="c" * 25,
        node_name="m1",
        role=1,
        managers=["192.0.2.1:2377"],
        advertise_address="192.0.2.1",
        data_address="192.0.2.1",
    )


async def _check_login(registry: str, auth: RegistryAuth) -> None:
    """Simulate a registry with one valid password."""
    if auth.password != "secret":
        raise Unauthenticated(f"registry {registry}: unauthorized: incorrect username or password")


async def _simulate_agents(store: Store) -> None:
    """Simulate the agents: assigned tasks run at once, and tasks that should end have ended."""
    watch = store.watch()
    try:
        while True:
            await store.update(_step)
            await watch.batch()
    finally:
        watch.close()


def _step(draft: Draft) -> None:
    for node in list(draft.all(Node)):
        if node.role is not node.spec.role:
            draft.put(replace(node, role=node.spec.role))
    for task in list(draft.all(Task)):
        wanted = _wanted(draft, task)
        if wanted is not None:
            draft.put(replace(task, status=TaskStatus(state=wanted, err=_error(wanted), at_ns=1)))


def _wanted(draft: Draft, task: Task) -> TaskState | None:
    state, desired = task.status.state, task.desired_state
    if state >= TaskState.COMPLETE or state < TaskState.ASSIGNED:
        return None
    if not desired.wants_up:
        return TaskState.SHUTDOWN
    revision = draft.get(Revision, task.revision_id)
    if revision is not None and "broken" in revision.spec.task.container.image:
        return TaskState.FAILED
    return desired if state < desired else None


def _error(state: TaskState) -> str:
    return "it is broken" if state is TaskState.FAILED else ""
