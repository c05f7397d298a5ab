"""A leader without listeners or agents, to measure what each thing that happens in a cluster costs it.

It has the real store, planners, control API and certificate authority, and a log in memory. What agents would report is
written into the store, as the dispatcher does. Each step returns when the planners have nothing left to do.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from functools import partial
from itertools import count
from random import Random
from typing import Any

from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.identity import create_request, new_key
from covey.images.registry import ResolvedImage
from covey.io.clock import now_ms
from covey.model.objects import Node, NodeDescription, NodeStatus, Object, Task, TaskStatus
from covey.model.specs import (
    ClusterSpec,
    ContainerSpec,
    EndpointSpec,
    NetworkAttachmentSpec,
    NetworkSpec,
    Placement,
    Platform,
    PortConfig,
    ResourceRequirements,
    Resources,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import Availability, NodeRole, NodeState, ServiceModeKind, TaskState
from covey.v1 import bootstrap_pb2, specs_pb2
from covey.v1 import control_pb2 as pb
from covey.wire.codec import to_message
from covey.wire.method import Caller, Method, Role
from covey.wire.services import ControlService
from manager.ca import AuthorityServer, join_token
from manager.control.control_server import ControlServer
from manager.group.roles.role_manager import run_roles
from manager.leader.leader import PLANNER_DEBOUNCE_MS, Leader
from manager.leader.planning_loop import lead
from manager.leader.planning_stats import PlanningStats
from manager.store.lookup import get_cluster
from manager.store.store import Store
from manager.store.transaction import Commit
from node.new_cluster import create_cluster
from tests.fakes.fake_log import FakeLog, FakeLogDisk

REPLICAS = 10
SERVICES_PER_NETWORK = 10
PUBLISHED_EVERY = 10
ZONES = 3
OBJECTS_PER_COMMIT = 250
SETTLE_TIMEOUT_S = 300.0
PLATFORM = Platform(os="linux", architecture="amd64")
ROOT = Caller(Role.LOCAL)


def service_spec(n: int, placement: Placement | None = None) -> ServiceSpec:
    """Ten replicas with a memory reservation on an overlay network. Every tenth service publishes a port."""
    task = TaskSpec(
        container=ContainerSpec(image=f"registry.example/i{n}"),
        networks=(NetworkAttachmentSpec(target=f"w{n // SERVICES_PER_NETWORK}"),),
        resources=ResourceRequirements(reservations=Resources(memory_bytes=(64 + n % 200) << 20)),
        placement=placement or Placement(),
    )
    ports = () if n % PUBLISHED_EVERY else (PortConfig(target_port=80, published_port=10_000 + n),)
    return ServiceSpec(
        name=f"s{n}", task=task, mode=ServiceMode(replicas=REPLICAS), endpoint=EndpointSpec(ports=ports)
    )


def global_spec(name: str) -> ServiceSpec:
    task = TaskSpec(container=ContainerSpec(image=f"registry.example/{name}"))
    return ServiceSpec(name=name, task=task, mode=ServiceMode(kind=ServiceModeKind.GLOBAL))


def ready(node: Node, n: int) -> Node:
    """Return a node as it is once its agent has registered."""
    address = f"172.{16 + (n >> 16)}.{n >> 8 & 255}.{n & 255}"
    description = NodeDescription(
        hostname=f"n{n}",
        platform=PLATFORM,
        data_address=address,
        resources=Resources(nano_cpus=8 * 10**9, memory_bytes=1 << 36),
        engine_labels={"zone": f"z{n % ZONES}"},
    )
    return replace(node, description=description, status=NodeStatus(NodeState.READY, address=address))


class _Observed(PlanningStats):
    """Also knows the last commit that the leader was told."""

    index = 0

    def observe(self, commit: Commit) -> None:
        super().observe(commit)
        self.index = commit.index


class GrowingCluster:
    """Make it with `growing_cluster`."""

    def __init__(self, store: Store, disk: FakeLogDisk) -> None:
        self.store, self.disk = store, disk
        self._rng = Random(1)
        self._numbers = count(1)
        self._leader: Leader | None = None
        self._observed = _Observed()
        self._parts: list[asyncio.Task[None]] = []
        # By its clock a second passes with each request, so its rate limit refuses nobody.
        self.authority = AuthorityServer(store, tuple, clock_s=count().__next__)
        control = ControlServer(store, self._rng, _resolve, _no_token)
        self._handlers = {each.method: each.handler for each in control.bindings()}

    async def elect(self) -> None:
        """Begin a term: the leader's parts start without knowing anything."""
        await self.step_down()
        self._observed.index = self.store.index
        planning = lead(self.store, self._rng, partial(setattr, self, "_leader"), stats=self._observed)
        self._parts = [asyncio.create_task(planning), asyncio.create_task(run_roles(self.store, None))]
        await self.settle()

    async def step_down(self) -> None:
        parts, self._parts, self._leader = self._parts, [], None
        for part in parts:
            part.cancel()
        for outcome in await asyncio.gather(*parts, return_exceptions=True):
            if isinstance(outcome, Exception):
                raise outcome

    async def settle(self) -> None:
        async with asyncio.timeout(SETTLE_TIMEOUT_S):
            quiet_at = -1
            while not any(part.done() for part in self._parts):
                await asyncio.sleep(2 * PLANNER_DEBOUNCE_MS / 1000)
                async with self.store.pause_applies():  # waits for a pass in another thread
                    is_quiet = self._is_quiet()
                if is_quiet and quiet_at == self.store.index:
                    return
                quiet_at = self.store.index if is_quiet else -1
        await self.step_down()  # raises what ended a part

    def _is_quiet(self) -> bool:
        leader = self._leader
        if leader is None or leader._in_flight is not None or self._observed.index < self.store.index:
            return False
        return leader.wake_at_ms is None or leader.wake_at_ms > now_ms() + 2 * PLANNER_DEBOUNCE_MS

    async def write(self, objects: Iterable[Object]) -> None:
        listed = list(objects)
        for first in range(0, len(listed), OBJECTS_PER_COMMIT):
            draft = self.store.draft()
            for each in listed[first : first + OBJECTS_PER_COMMIT]:
                draft.put(each)
            await self.store.commit(draft.transaction())

    async def call(self, method: Method[Any, Any], request: Any) -> None:
        await self._handlers[method](request, ROOT)

    async def read(self, method: Method[Any, Any], request: Any) -> list[Any]:
        return [page async for page in self._handlers[method](request, ROOT)]

    def join_request(self) -> bootstrap_pb2.IssueNodeCertificateRequest:
        """Do the host's part of a join."""
        return bootstrap_pb2.IssueNodeCertificateRequest(
            token=str(join_token(get_cluster(self.store), NodeRole.WORKER)),
            signing_request_pem=create_request(new_key()).decode(),
            hostname="new",
            feature_level=FEATURE_LEVEL,
        )

    async def join(self, request: bootstrap_pb2.IssueNodeCertificateRequest) -> None:
        joined = await self.authority.issue_node_certificate(request, Caller(Role.ANYONE))
        await self.settle()  # or it would depend on the clock whether one pass plans for both commits
        node = self.store.get(Node, joined.node_id)
        assert node is not None
        await self.write([ready(node, next(self._numbers))])
        await self.settle()

    async def add_nodes(self, number: int) -> None:
        """Add nodes at once, without certificates."""
        numbers = [next(self._numbers) for _ in range(number)]
        await self.write(ready(Node(id=f"n{n:024}"), n) for n in numbers)
        await self.settle()

    async def create_network(self, name: str, *, settle: bool = True) -> None:
        spec = to_message(NetworkSpec(name=name), specs_pb2.NetworkSpec)
        await self.call(ControlService.create_network, pb.CreateNetworkRequest(spec=spec))
        if settle:
            await self.settle()

    async def create_service(self, spec: ServiceSpec, *, settle: bool = True) -> None:
        request = pb.CreateServiceRequest(spec=to_message(spec, specs_pb2.ServiceSpec), resolve_image=True)
        await self.call(ControlService.create_service, request)
        if settle:
            await self.settle()

    async def report(self, tasks: Iterable[Task], state: TaskState) -> None:
        status = TaskStatus(state, state.name.lower(), at_ns=time.time_ns())
        await self.write(replace(task, status=status) for task in tasks)
        await self.settle()

    async def run_all(self) -> None:
        """Have all tasks run that have got a node."""
        assigned = (task for task in self.store.all(Task) if task.status.state is TaskState.ASSIGNED)
        await self.report(assigned, TaskState.RUNNING)

    async def lose(self, nodes: Iterable[Node]) -> None:
        await self.write(replace(each, status=replace(each.status, state=NodeState.DOWN)) for each in nodes)
        await self.settle()


async def _resolve(*_: object) -> ResolvedImage:
    return ResolvedImage(f"sha256:{'0' * 64}", (PLATFORM,))


async def _no_token(*_: object) -> str:
    raise AssertionError("nobody asks for a token")


@asynccontextmanager
async def growing_cluster() -> AsyncIterator[GrowingCluster]:
    """Start a cluster of one manager, which is drained."""
    disk = FakeLogDisk()
    cluster = GrowingCluster(await Store.start(FakeLog(disk)), disk)
    try:
        new = create_cluster(ClusterSpec(), new_key(), "m1", Availability.DRAIN, Random(2), time.time_ns())
        await cluster.write((new.bootstrap.cluster, new.bootstrap.node, new.bootstrap.ingress))
        await cluster.elect()
        yield cluster
    finally:
        await cluster.step_down()
        await cluster.store.close()
