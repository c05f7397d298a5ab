"""The real dispatcher, with agents that the test plays."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing
from random import Random
from typing import Any, cast

from msgspec.structs import replace

from agent.session.manager_streams import unpack
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster, ClusterVersion, Node, NodeDescription, NodeHost, NodeStatus
from covey.statemachine import Tick
from covey.v1 import objects_pb2
from covey.v1.dispatcher_pb2 import AgentMessage, ManagerMessage, Redirect, Register
from covey.wire.codec import to_message
from covey.wire.method import Caller, Role
from manager.dispatcher import events
from manager.dispatcher.dispatcher import Dispatcher
from manager.dispatcher.dispatcher_server import DispatcherServer
from manager.dispatcher.node_writes import write_clones, write_node
from manager.dispatcher.sessions import Sessions
from manager.store.draft import Draft
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog
from tests.fakes.faulty_log import FaultyLog
from tests.support.planners.cluster_objects import change, two_nodes_one_service

DESCRIPTION = NodeDescription(hostname="host1", data_address="192.0.2.1")


class DispatcherHarness:
    """A dispatcher over a store whose disk can be full, and agents that are queues."""

    def __init__(self, store: Store, log: FaultyLog) -> None:
        self.store, self.log = store, log
        self.managers: tuple[str, ...] = ("192.0.2.9:2377",)
        self.dispatcher = Dispatcher(store, lambda: self.managers, 4789)
        self.leading: Dispatcher | None = self.dispatcher
        self.server = DispatcherServer(lambda: self.leading, self.elsewhere, Random(1))

    def elsewhere(self) -> Redirect:
        return Redirect(leader="192.0.2.8:2377", managers=["192.0.2.8:2377", *self.managers])

    def session(
        self, said: "asyncio.Queue[AgentMessage]", node_id: str = "n1"
    ) -> AsyncIterator[ManagerMessage]:
        async def messages() -> AsyncIterator[AgentMessage]:
            while True:
                yield await said.get()

        async def unpacked() -> AsyncIterator[ManagerMessage]:
            caller = Caller(Role.WORKER, node_id, "c", "192.0.2.1")
            async with aclosing(cast("Any", self.server._session(messages(), caller))) as sent:
                async for batch in sent:
                    for each in unpack(batch):
                        yield each

        return unpacked()


def with_dispatcher(
    scenario: Callable[[DispatcherHarness], Awaitable[None]],
    before: Callable[[DispatcherHarness], Awaitable[None]] | None = None,
) -> None:
    async def run() -> None:
        log = FaultyLog(FakeLog())
        store = await Store.start(log)
        tables = two_nodes_one_service()

        def fill(draft: Draft) -> None:
            for rows in tables.objects().values():
                for item in rows.values():
                    draft.put(replace(item, meta=type(item)().meta))

        await store.update(fill)
        harness = DispatcherHarness(store, log)
        if before is not None:
            await before(harness)
        running = asyncio.create_task(harness.dispatcher.run())
        try:
            async with asyncio.timeout(60):
                await scenario(harness)
        finally:
            running.cancel()
            await asyncio.gather(running, return_exceptions=True)
            await store.close()

    asyncio.run(run())


def register(description: NodeDescription = DESCRIPTION) -> AgentMessage:
    return AgentMessage(register=Register(description=to_message(description, objects_pb2.NodeDescription)))


async def until_kind(messages: AsyncIterator[ManagerMessage], kind: str) -> ManagerMessage:
    async for message in messages:
        if message.WhichOneof("kind") == kind:
            return message
    raise AssertionError(f"the session ended without {kind}")


ORIGINAL, CLONE = NodeHost("192.0.2.1", "boot 1"), NodeHost("192.0.2.7", "boot 7")
NEVER = ClusterVersion()


class DispatchingLeader:
    """A dispatcher whose writes are committed at once. The sessions in `beating` send heartbeats."""

    def __init__(self) -> None:
        self.tables = two_nodes_one_service()
        change(
            self.tables,
            replace(next(iter(self.tables.all(Cluster))), feature_level=FEATURE_LEVEL, volumes_migrated=True),
        )
        self.now_ms = 1_000_000
        self.effects: list[events.Effect] = []
        self.elect()

    def elect(self) -> None:
        self.sessions = Sessions(self.tables)
        self.beating = set[str]()

    def step(self, event: events.Event | Tick) -> None:
        for effect in self.sessions.step(event):
            self.effects.append(effect)
            draft = Draft(self.tables)
            if isinstance(effect, events.WriteNode):
                write_node(draft, effect)
            elif isinstance(effect, events.WriteClones):
                write_clones(draft, effect)
            self.commit(draft)

    def commit(self, draft: Draft) -> None:
        if objects := draft.transaction().put:
            self.step(events.CommitApplied(change(self.tables, *objects)))

    def register(
        self, id: str, host: NodeHost = ORIGINAL, seen: ClusterVersion = NEVER, node: str = "n1"
    ) -> bool:
        """Tell whether the session has started at once."""
        description = NodeDescription(hostname=node, data_address="192.0.2.1", boot_id=host.boot_id)
        self.step(events.Registered(id, node, host.address, description, seen))
        self.beating.add(id)
        return self.sessions.session_id_of(node) == id

    def wait(self, seconds: int) -> None:
        for _ in range(seconds):
            for id in sorted(self.beating):
                self.step(events.HeartbeatReceived(id))
            self.now_ms += 1000
            self.step(Tick(self.now_ms))

    def grow(self, entries: int) -> None:
        for _ in range(entries):
            self.step(events.CommitApplied(change(self.tables, Node(id=f"more{self.tables.index}"))))

    @property
    def status(self) -> NodeStatus:
        node = self.tables.get(Node, "n1")
        assert node is not None
        return node.status

    def refusals(self) -> dict[str, str]:
        return {each.session_id: each.reason for each in self.effects if isinstance(each, events.RefuseClone)}
