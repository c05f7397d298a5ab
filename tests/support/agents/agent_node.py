"""Runs the real agent with fakes of its host, against a fake manager over real TLS."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

import pytest

import covey.wire  # noqa: F401  before grpc
from agent.agent import Agent
from agent.local_server import LocalServer
from agent.parts import Parts
from agent.session.manager_session import ManagerSession
from agent.session.messages import NodeMembership
from agent.tasks.io.database import Database
from agent.tasks.node_tasks import NodeTasks
from covey.errors import FailedPrecondition
from covey.model.diagnosis.host_files import HostFile
from covey.model.objects import NodeDescription
from covey.model.states import NodeRole
from covey.wire.channel import connect_control
from tests.fakes.fake_images import FakeImages
from tests.fakes.fake_names import FakeNames
from tests.fakes.fake_networks import FakeNetworks
from tests.fakes.fake_runtime import Behaviour, FakeHost, FakeRuntime
from tests.fakes.fake_tunnels import FakeTunnels
from tests.fakes.faulty_runtime import FaultyRuntime
from tests.support.agents.fake_manager import TIMEOUT_S, FakeManager
from tests.support.agents.task_host import NODE
from tests.support.hosts.pki import Authority

AUTHORITY = Authority()


@dataclass
class Node:
    """One host, whose state survives restarts of its agent."""

    state: Path
    host: FakeHost = field(default_factory=lambda: FakeHost({"sleep": Behaviour(on_signal={15: 143})}))
    images: FakeImages = field(default_factory=lambda: FakeImages(anything=True))
    networks: FakeNetworks = field(default_factory=FakeNetworks)
    tunnels: FakeTunnels = field(default_factory=FakeTunnels)
    names: FakeNames = field(default_factory=FakeNames)
    managers: tuple[str, ...] = ()
    runtime: FaultyRuntime = field(init=False)
    local: LocalServer = field(default_factory=LocalServer)
    followed: list[NodeMembership] = field(default_factory=list)
    refusals: int = 0
    running: asyncio.Task[None] | None = None
    describe_host: Callable[[int], tuple[HostFile, ...]] = lambda _bytes_max: ()

    async def follow(self, membership: NodeMembership) -> None:
        """Stand in for coveyd: refuse the first `refusals` role changes, and record the others."""
        if self.refusals:
            self.refusals -= 1
            raise FailedPrecondition("a join is under way on this host; wait for it to end")
        self.followed.append(membership)

    @asynccontextmanager
    async def agent(self) -> AsyncIterator[Agent]:
        """Run an agent until the block ends, then stop it as SIGTERM would."""
        identity = AUTHORITY.node(NodeRole.WORKER)
        database = Database(self.state / "tasks.db", "c1")
        stored = database.load()
        self.runtime = FaultyRuntime(FakeRuntime(self.host, self.state / "containers"))
        parts = Parts(
            self.runtime,
            self.images,
            self.networks,
            self.tunnels,
            self.names,
            database,
            lambda address: connect_control(address, identity),
            self.follow,
            self.local,
            self.state / "resolv.conf",
            self.describe_host,
        )
        session = ManagerSession(
            NodeDescription(hostname="host1"),
            self.managers,
            Random(1),
            stored.session.last_seen,
            dict(stored.tables),
        )
        agent = Agent(parts, session, NodeTasks(NODE), stored)
        running = self.running = asyncio.create_task(agent.run())
        try:
            yield agent
        finally:
            running.cancel()
            ended = await asyncio.gather(running, return_exceptions=True)
            await self.runtime.close()
            await database.close()
            if not isinstance(ended[0], asyncio.CancelledError):
                raise ended[0] or AssertionError("the agent has ended by itself")


def play(tmp_path: Path, scenario: Callable[[Node, FakeManager], Awaitable[None]]) -> None:
    async def main() -> None:
        manager = FakeManager(AUTHORITY)
        node = Node(tmp_path, managers=(await manager.serve(),))
        try:
            async with asyncio.timeout(2 * TIMEOUT_S):
                await scenario(node, manager)
        finally:
            await manager.stop()

    with pytest.MonkeyPatch.context() as patch:
        # The fake manager repeats nothing in a new session, so a stall of the machine must not end one.
        patch.setattr("agent.session.manager_session.MANAGER_GRACE_PERIODS", 1000)
        asyncio.run(main())


async def registered(manager: FakeManager, times: int = 1) -> None:
    await manager.until(lambda: len(manager.registers) >= times)
