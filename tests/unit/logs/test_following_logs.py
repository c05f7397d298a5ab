"""A reader who follows gets each line once, whatever restarts: the client, the leader and an agent, without sockets."""

import asyncio
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable
from contextlib import aclosing, nullcontext
from pathlib import Path
from random import Random
from typing import Any

import pytest
from msgspec.structs import replace

from agent.logs.log_publisher import LogPublisher
from agent.session.messages import LogSubscription
from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.views import LogOptions
from covey.errors import Unavailable, Unreachable
from covey.model.objects import Node, Service
from covey.model.states import TaskState
from covey.v1.dispatcher_pb2 import ManagerMessage
from covey.v1.logs_pb2 import PublishLogsRequest, ReadLogsRequest, ReadLogsResponse
from covey.wire.codec import from_message
from covey.wire.method import Caller, Role
from manager.api.logs.logs_server import LogsServer
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog, FakeLogDisk
from tests.support.agents.container_log import ContainerLog
from tests.support.planners.cluster_objects import task
from tests.support.waiting import wait_until_async


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("manager.api.logs.logs_server.LOG_SOURCE_CHECK_S", 0.005)
    monkeypatch.setattr("manager.api.logs.logs_server.LOG_ABSENCE_MS", 0)
    monkeypatch.setattr("agent.logs.log_reader.CONTAINER_LOG_FOLLOW_MS", 5)
    monkeypatch.setattr("covey.client.log_stream.LOGS_RETRY_S", 0.005)


class Followed:
    """A service with the task t1 on the node n1. This is also the channel of the client and of the agent."""

    def __init__(self, store: Store, directory: Path) -> None:
        self.store, self.log = store, ContainerLog(directory)
        self.session: str | None = "first"
        self.is_cut = self.old_agent = self.no_manager = False
        self.lines, self.warnings, self.live = list[str](), list[str](), 0
        self.running = list[asyncio.Task[None]]()
        self.leader = self._new_leader()
        connect: Any = lambda _: nullcontext(self)  # noqa: E731
        self.agent = LogPublisher(connect, self._spawn, lambda _: self.log.path, lambda _: False, "n1")

    def _new_leader(self) -> LogsServer:
        return LogsServer(self.store, self._tell, lambda _: self.session, Random())

    def _spawn(self, work: Any, _name: str = "") -> asyncio.Task[None]:
        self.running.append(asyncio.create_task(work))
        return self.running[-1]

    def _tell(self, _node_id: str, message: ManagerMessage) -> bool:
        if self.session is not None:
            subscription = from_message(message.log_subscription, LogSubscription)
            self.agent.subscribe(replace(subscription, cursors={}) if self.old_agent else subscription, "")
        return self.session is not None

    async def send(self, _method: object, requests: Any) -> None:
        async def arriving() -> AsyncIterable[PublishLogsRequest]:
            async for request in requests:
                if self.is_cut:
                    await asyncio.Future()  # it is lost, and neither side learns of that
                is_live = bool(request.cursors)
                if self.old_agent:
                    request.ClearField("cursors")
                    for record in request.records:
                        record.ClearField("cursor")
                yield request
                self.live += is_live

        async with aclosing(requests):
            await self.leader._publish_logs(arriving(), Caller(Role.WORKER, "n1"))

    async def stream(self, _method: object, request: ReadLogsRequest) -> AsyncIterator[ReadLogsResponse]:
        if self.no_manager:
            raise Unreachable("no manager")
        responses: Any = self.leader._read_logs(request, Caller(Role.LOCAL))
        async with aclosing(responses):
            async for response in responses:
                yield response

    async def follow(self, **options: Any) -> asyncio.Task[None]:
        async def read() -> None:
            channel: Any = self
            async for line in ClusterClient(channel).logs(LogOptions(follow=True, **options), "web"):
                if isinstance(line, str):
                    self.warnings.append(line)
                else:
                    self.lines.append(line.data.decode())

        reading = self._spawn(read())
        await wait_until_async("the agent to follow", lambda: self.live or self.warnings)
        return reading

    def interrupt(self, how: str) -> None:
        self.session, self.is_cut = None, how == "link"
        if how != "link":
            self.agent.session_ended()
        if how == "leader":
            self.leader.step_down()
            self.leader = self._new_leader()

    async def come_back(self) -> None:
        await wait_until_async("the warning", lambda: self.warnings)
        assert (
            self.warnings.pop() == "node n1 is not connected: the logs of 1 task are missing until it is back"
        )
        self.session, self.is_cut = f"session {len(self.running)}", False

    async def expect(self, *lines: str) -> None:
        await wait_until_async(f"the lines {lines}", lambda: len(self.lines) >= len(lines))
        assert (self.lines, self.warnings) == (list(lines), [])


def play(directory: Path, story: Callable[[Followed], Awaitable[None]]) -> None:
    async def run() -> None:
        store = await Store.start(FakeLog(FakeLogDisk()))
        world = Followed(store, directory)
        try:
            objects = (Node(id="n1"), Service(id="web", name="web"), task("t1", "n1", TaskState.RUNNING))
            await store.update(lambda draft: [draft.put(each) for each in objects])
            async with asyncio.timeout(60):
                await story(world)
        finally:
            for each in world.running:
                each.cancel()
            await asyncio.gather(*world.running, return_exceptions=True)
            await store.close()

    asyncio.run(run())


@pytest.mark.parametrize("how", ["agent", "link", "leader"])
@pytest.mark.parametrize(
    ("options", "shown"),
    [({}, "abc"), ({"tail": 1}, "c"), ({"tail": 0}, ""), ({"since_ns": 2 * 10**9}, "bc")],
)
def test_lines_go_on_each_once(tmp_path: Path, how: str, options: dict[str, int], shown: str) -> None:
    async def story(world: Followed) -> None:
        world.log.write("a")
        world.log.write("b", "c", second=2)
        await world.follow(**options)
        await world.expect(*shown)
        for meanwhile, expected in (("ccd", "ccd"), ("efg", "ccdefg")):
            world.interrupt(how)
            world.log.write(*meanwhile[:2], second=2)
            world.log.rotate()
            world.log.write(meanwhile[2], second=2)
            await world.come_back()
            await world.expect(*shown, *expected)

    play(tmp_path, story)


@pytest.mark.parametrize("upgraded", [False, True])
def test_an_older_agent_goes_on_after_the_time_of_its_last_line(tmp_path: Path, upgraded: bool) -> None:
    async def story(world: Followed) -> None:
        world.old_agent = True
        world.log.write("a", "b")
        await world.follow(tail=1)
        world.interrupt("agent")
        world.old_agent = not upgraded
        world.log.write("c", "d", second=2)
        await world.come_back()
        await world.expect("b", "c", "d")

    play(tmp_path, story)


def test_a_node_that_is_away_at_the_start_is_read_when_it_is_back(tmp_path: Path) -> None:
    async def story(world: Followed) -> None:
        world.session = None
        world.log.write("a", "b")
        await world.follow()
        await world.come_back()
        await world.expect("a", "b")

    play(tmp_path, story)


def test_the_reader_ends_if_no_leader_can_go_on(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "logs_reconnect_s", 0)  # one more attempt

    async def story(world: Followed) -> None:
        world.log.write("a")
        reading = await world.follow()
        await world.expect("a")
        world.no_manager = True
        world.interrupt("leader")
        with pytest.raises(Unavailable, match="no manager"):
            await reading

    play(tmp_path, story)
