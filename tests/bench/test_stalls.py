"""The longest stalls of a leader's event loop with very many tasks. A long one would cause an election."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager
from random import Random
from typing import TypeVar

from msgspec.structs import replace

from covey import limits
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import (
    Cluster,
    Node,
    NodeDescription,
    NodeStatus,
    Revision,
    Service,
    Task,
    TaskStatus,
)
from covey.model.specs import ContainerSpec, NodeSpec, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import Availability, NodeState, TaskState
from covey.v1 import control_pb2, objects_pb2
from covey.v1.dispatcher_pb2 import AgentMessage, Heartbeat, Register
from covey.wire.codec import to_message
from covey.wire.method import Caller, Role
from manager.control.control_server import ControlServer
from manager.control.services.service_server import ServiceServer
from manager.dispatcher.dispatcher import Dispatcher
from manager.dispatcher.dispatcher_server import DispatcherServer
from manager.dispatcher.node_writes import REPORTS_PER_COMMIT_MAX
from manager.gc_tuning import freeze_survivors
from manager.leader.planning_loop import lead
from manager.store.store import Store
from tests.bench.figures import QUICK, Benchmark
from tests.fakes.fake_log import FakeLog
from tests.support.waiting import wait_until_async

T = TypeVar("T")
TASKS = 2_000 if QUICK else 100_000
NODES = 20 if QUICK else 200
ELECTION_MS = limits.raft_election_ticks * limits.raft_tick_ms
TIMEOUT_S = 120.0
OBSERVED_S = 1 if QUICK else 4  # after an event whose end this test does not wait for


class StallMeter:
    """Measures how late a timer of 2 ms fires, for each phase of the test."""

    def __init__(self, table: Benchmark) -> None:
        self._table = table
        self._worst_ms = 0.0

    async def run(self) -> None:
        while True:
            before_s = time.perf_counter()
            await asyncio.sleep(0.002)
            self._worst_ms = max(self._worst_ms, (time.perf_counter() - before_s - 0.002) * 1000)

    async def uncounted(self, work: Callable[[], T]) -> T:
        """Do work that only this test does, without counting the stall."""
        await asyncio.sleep(0.01)  # the timer notes a stall that came before
        worst_ms, result = self._worst_ms, work()
        await asyncio.sleep(0.01)
        self._worst_ms = worst_ms
        return result

    @asynccontextmanager
    async def phase(self, row: str) -> AsyncIterator[None]:
        self._worst_ms = 0.0
        yield
        await asyncio.sleep(0.01)
        self._table.add(row, "Longest stall", "ms", self._worst_ms)


def node(n: int) -> Node:
    return Node(
        id=f"n{n:024}",
        spec=NodeSpec(availability=Availability.ACTIVE),
        description=NodeDescription(hostname=f"n{n}", data_address=f"10.99.{n >> 8}.{n & 255}"),
        status=NodeStatus(state=NodeState.READY, address=f"10.99.{n >> 8}.{n & 255}"),
    )


def spec(replicas: int) -> ServiceSpec:
    return ServiceSpec(
        name="web",
        task=TaskSpec(container=ContainerSpec(image="img")),
        mode=ServiceMode(replicas=replicas),
    )


class LogInThread(FakeLog):
    """Makes snapshots in another thread, as a real log does."""

    async def save_snapshot(self, index: int, chunks: Iterable[bytes]) -> None:
        await super().save_snapshot(index, await asyncio.to_thread(list, chunks))


class Agents:
    """The sessions of all nodes. They receive their assignments and send heartbeats."""

    def __init__(self, store: Store, dispatcher: Dispatcher) -> None:
        self._server = DispatcherServer(lambda: dispatcher, lambda: None, Random(2))  # type: ignore[arg-type,return-value]
        self._store = store
        self.running: list[asyncio.Task[None]] = []

    def start(self) -> None:
        for n in range(NODES):
            self.running.append(asyncio.create_task(self._session(node(n))))

    async def _session(self, own: Node) -> None:
        outgoing: asyncio.Queue[AgentMessage] = asyncio.Queue()

        async def messages():  # type: ignore[no-untyped-def]
            yield await outgoing.get()
            while True:
                await asyncio.sleep(limits.heartbeat_period_ms / 1000)
                yield AgentMessage(heartbeat=Heartbeat())

        described = to_message(own.description, objects_pb2.NodeDescription)
        outgoing.put_nowait(AgentMessage(register=Register(description=described)))
        async for _ in self._server._session(messages(), Caller(Role.WORKER, own.id, "c", "10.99.0.1")):
            pass


async def run_all(store: Store, meter: StallMeter) -> None:
    rng = Random(1)
    parts = [asyncio.create_task(meter.run())]

    def all_placed() -> bool:
        return sum(bool(task.node_id) for task in store.all(Task)) >= TASKS

    def first(draft) -> None:  # type: ignore[no-untyped-def]
        draft.put(Cluster(id="c", feature_level=FEATURE_LEVEL))
        draft.put(Service(id="web", name="web", revision_id="r1"))
        draft.put(Revision(id="r1", service_id="web", number=1, spec=spec(TASKS)))
        for n in range(NODES):
            draft.put(node(n))

    await store.update(first)
    dispatcher = Dispatcher(store, lambda: (), 4789)
    agents = Agents(store, dispatcher)
    parts.append(asyncio.create_task(dispatcher.run()))
    agents.start()
    await asyncio.sleep(1)
    async with meter.phase("creating and placing the tasks"):
        leading = asyncio.create_task(lead(store, rng))
        await wait_until_async("all tasks to be placed", lambda: meter.uncounted(all_placed), TIMEOUT_S)
    async with meter.phase("storing a new status of each"):
        await report(store, await meter.uncounted(lambda: [task.id for task in store.all(Task)]))
    async with meter.phase(f"a new leader takes over, the first {OBSERVED_S} s"):
        leading.cancel()
        await asyncio.sleep(0.1)
        leading = asyncio.create_task(lead(store, rng))
        await asyncio.sleep(OBSERVED_S)
    async with meter.phase("a snapshot"):
        await store.save_snapshot()
    control = ControlServer(store, rng, None, None)  # type: ignore[arg-type]
    async with meter.phase("listing the tasks"):
        count = 0
        async for page in control._list_tasks(control_pb2.ListTasksRequest(), Caller(Role.LOCAL)):
            count += len(page.tasks)
            await asyncio.sleep(0)
        assert count >= TASKS
    async with meter.phase("starting to watch the service"):
        services = ServiceServer(store, rng, None, "")  # type: ignore[arg-type]
        request = control_pb2.WatchServiceRequest(service_id="web")
        watching = services._watch_service(request, Caller(Role.LOCAL))
        await anext(watching)
    async with meter.phase(f"a node is lost, the first {OBSERVED_S} s"):
        lost = node(0)
        held = store.get(Node, lost.id)
        assert held is not None
        await store.update(
            lambda draft: draft.put(replace(held, status=replace(held.status, state=NodeState.DOWN)))
        )
        await asyncio.sleep(OBSERVED_S)
    async with meter.phase(f"removing the service, the first {OBSERVED_S} s"):
        service = store.get(Service, "web")
        assert service is not None
        await store.update(lambda draft: draft.put(replace(service, pending_delete=True)))
        await asyncio.sleep(OBSERVED_S)
    for part in (*parts, *agents.running, leading):
        part.cancel()
    await asyncio.gather(*parts, *agents.running, leading, return_exceptions=True)


async def report(store: Store, ids: list[str]) -> None:
    for at in range(0, len(ids), REPORTS_PER_COMMIT_MAX):

        def write(draft, at=at) -> None:  # type: ignore[no-untyped-def]
            for id in ids[at : at + REPORTS_PER_COMMIT_MAX]:
                task = draft.get(Task, id)
                draft.put(replace(task, status=TaskStatus(state=TaskState.RUNNING, message="started")))

        await store.update(write)


def test_stalls(table: Benchmark) -> None:
    table.workload = (
        f"The leader's event loop, with one service of {TASKS:,} tasks without a network, port or reservation, "
        f"{NODES} simulated agents, and a log in memory. The other managers start an election after {ELECTION_MS} ms "
        "without a message, at the earliest."
    )

    async def main() -> None:
        store = await Store.start(LogInThread())
        try:
            await run_all(store, StallMeter(table))
        finally:
            await store.close()

    undo = freeze_survivors()
    try:
        asyncio.run(main())
    finally:
        undo()
