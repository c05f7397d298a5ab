"""Reading logs through a manager: which agents are asked, what is passed on, and what is reported as missing."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine, Sequence
from itertools import zip_longest
from random import Random
from typing import Any

import pytest
from msgspec.structs import replace

from covey.errors import InvalidArgument, NotFound, PeerFault
from covey.model.objects import Node, Revision, Service
from covey.model.specs import ContainerSpec, LogConfig, ServiceSpec, TaskSpec
from covey.model.states import TaskState
from covey.v1.dispatcher_pb2 import LogOptions, LogSubscription, ManagerMessage
from covey.v1.logs_pb2 import LogRecord, PublishLogsRequest, ReadLogsRequest, ReadLogsResponse
from covey.wire.method import Caller, Role
from manager.api.logs.logs_server import LogsServer
from manager.store.draft import Draft
from manager.store.store import Store, Watch
from tests.fakes.fake_log import FakeLog, FakeLogDisk
from tests.support.faults.injected_bug import bug
from tests.support.planners.cluster_objects import task
from tests.support.waiting import wait_until_async

ROOT = Caller(Role.LOCAL)


class LogsHarness:
    """A manager's logs over a real store; agents are the messages they were told."""

    def __init__(self, store: Store) -> None:
        self.store = store
        self.told: list[tuple[str, LogSubscription]] = []
        self.away: set[str] = set()
        self.sessions: dict[str, str] = {}
        self.server = LogsServer(store, self._tell, lambda node: self.sessions.get(node, "first"), Random(1))

    def _tell(self, node_id: str, message: ManagerMessage) -> bool:
        if node_id in self.away:
            return False
        self.told.append((node_id, message.log_subscription))
        return True

    async def put(self, *objects: Any) -> None:
        def write(draft: Draft) -> None:
            for item in objects:
                known = draft.get(type(item), item.id)
                draft.put(item if known is None else replace(item, meta=known.meta))

        await self.store.update(write)

    def read(self, **options: Any) -> AsyncIterator[ReadLogsResponse]:
        return self.server._read_logs(ReadLogsRequest(service_id="web", options=LogOptions(**options)), ROOT)

    async def publish(
        self, index: int, *lines: str, finished: bool = True, times: Sequence[int] = ()
    ) -> None:
        node_id, subscription = self.told[index]

        async def requests() -> AsyncIterator[PublishLogsRequest]:
            records = [
                LogRecord(task_id=subscription.task_ids[0], data=line.encode(), at_ns=at_ns)
                for line, at_ns in zip_longest(lines, times, fillvalue=0)
            ]
            yield PublishLogsRequest(
                subscription_id=subscription.subscription_id, records=records, finished=finished
            )

        await self.server._publish_logs(requests(), Caller(Role.WORKER, node_id))


def with_logs(scenario: Callable[[LogsHarness], Coroutine[Any, Any, None]]) -> None:
    async def run() -> None:
        store = await Store.start(FakeLog(FakeLogDisk()))
        try:
            harness = LogsHarness(store)
            await harness.put(
                Node(id="n1"),
                Node(id="n2"),
                Service(id="web", name="web"),
                task("t1", "n1", TaskState.RUNNING),
                task("t2", "n2", TaskState.FAILED),
                task("t3", "n2", TaskState.PREPARING),
            )
            async with asyncio.timeout(60):
                await scenario(harness)
        finally:
            await store.close()

    asyncio.run(run())


async def drain(responses: AsyncIterator[ReadLogsResponse]) -> tuple[list[str], list[str]]:
    lines, warnings = list[str](), list[str]()
    async for response in responses:
        lines += [record.data.decode() for record in response.records]
        warnings += response.warnings
    return lines, warnings


async def told(harness: LogsHarness, count: int) -> None:
    await wait_until_async("the agents to be told", lambda: len(harness.told) >= count)


def test_each_agent_is_asked_once_for_the_tasks_that_have_run() -> None:
    async def scenario(harness: LogsHarness) -> None:
        reading = asyncio.create_task(drain(harness.read(tail=5)))
        await told(harness, 2)
        asked = {node: (list(s.task_ids), s.options.tail) for node, s in harness.told}
        assert asked == {"n1": (["t1"], 5), "n2": (["t2"], 5)}
        await harness.publish(0, "one")
        await harness.publish(1, "two")
        assert await reading == (["one", "two"], [])

    with_logs(scenario)


def test_the_lines_of_several_nodes_come_in_the_order_of_time() -> None:
    async def scenario(harness: LogsHarness) -> None:
        reading = asyncio.create_task(drain(harness.read(tail=3)))
        await told(harness, 2)
        await harness.publish(0, "first", "third", "fourth", times=(1, 3, 4))
        await harness.publish(1, "second", "fifth", times=(2, 5))
        assert await reading == (["first", "second", "third", "fourth", "fifth"], [])

    with_logs(scenario)


def test_tasks_whose_output_is_not_kept_are_not_asked_for_it() -> None:
    async def scenario(harness: LogsHarness) -> None:
        container = ContainerSpec(log=LogConfig("none"))
        await harness.put(Revision(id="r1", service_id="web", spec=ServiceSpec(task=TaskSpec(container))))
        lines, (warning,) = await drain(harness.read())
        assert (lines, harness.told) == ([], [])
        assert "the log driver of tasks is none" in warning

    with_logs(scenario)


def test_a_removed_node_gives_no_warning() -> None:
    async def scenario(harness: LogsHarness) -> None:
        harness.away.add("n2")
        await harness.store.update(lambda draft: draft.delete(Node, "n2"))
        reading = asyncio.create_task(drain(harness.read()))
        await told(harness, 1)
        await harness.publish(0, "one")
        assert await reading == (["one"], [])

    with_logs(scenario)


def test_missing_logs_give_a_warning() -> None:
    async def scenario(harness: LogsHarness) -> None:
        harness.away.add("n2")
        reading = asyncio.create_task(drain(harness.read()))
        await told(harness, 1)
        await harness.publish(0, "one", finished=False)
        lines, warnings = await reading
        assert lines == ["one"]
        assert [w.partition(":")[0] for w in warnings] == [
            "node n2 is not connected",
            "node n1 stopped sending logs early",
        ]

    with_logs(scenario)


def test_following_reads_new_tasks_from_the_beginning() -> None:
    async def scenario(harness: LogsHarness) -> None:
        reading = asyncio.create_task(drain(harness.read(follow=True, tail=0)))
        await told(harness, 2)
        await harness.put(task("t3", "n2", TaskState.RUNNING))
        await told(harness, 3)
        node_id, late = harness.told[2]
        assert (node_id, list(late.task_ids), late.options.tail) == ("n2", ["t3"], -1)
        await harness.publish(2, "late")
        for index in (0, 1):
            await harness.publish(index)

        def remove(draft: Draft) -> None:
            draft.delete(Service, "web")

        await harness.store.update(remove)
        assert await reading == (["late"], [])

    with_logs(scenario)


def test_agents_stop_when_the_reader_leaves() -> None:
    async def scenario(harness: LogsHarness) -> None:
        reading = asyncio.create_task(drain(harness.read(follow=True)))
        await told(harness, 2)
        reading.cancel()
        with pytest.raises(asyncio.CancelledError):
            await reading
        await told(harness, 4)
        assert [s.cancel for _, s in harness.told] == [False, False, True, True]

    with_logs(scenario)


def test_logs_that_were_not_asked_for_are_refused() -> None:
    async def scenario(harness: LogsHarness) -> None:
        reading = asyncio.create_task(drain(harness.read()))
        await told(harness, 2)
        harness.told.append(("n9", harness.told[0][1]))
        with pytest.raises(InvalidArgument, match="was not asked for the logs"):
            await harness.publish(2, "forged")
        for index in (0, 1):
            await harness.publish(index)
        assert await reading == ([], [])

    with_logs(scenario)


def test_logs_of_unknown_tasks_and_services_are_refused() -> None:
    async def scenario(harness: LogsHarness) -> None:
        for request in (ReadLogsRequest(service_id="none"), ReadLogsRequest(task_id="none")):
            with pytest.raises(NotFound):
                await drain(harness.server._read_logs(request, ROOT))

    with_logs(scenario)


def test_logs_of_another_nodes_tasks_are_refused() -> None:
    async def scenario(harness: LogsHarness) -> None:
        reading = asyncio.create_task(drain(harness.read()))
        await told(harness, 2)
        harness.told[0][1].task_ids[:] = ["t2"]
        with pytest.raises(PeerFault, match="'t2', which it was not asked for"):
            await harness.publish(0, "forged")
        await harness.publish(1, "two")
        lines, warnings = await reading
        assert (lines, len(warnings)) == (["two"], 1)

    with_logs(scenario)


def test_an_agent_that_disconnects_is_not_waited_for(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("manager.api.logs.logs_server.LOG_SOURCE_CHECK_S", 0.05)

    async def scenario(harness: LogsHarness) -> None:
        reading = asyncio.create_task(drain(harness.read()))
        await told(harness, 2)
        harness.sessions["n2"] = "second"
        await asyncio.sleep(0.2)
        await harness.publish(0, "one")
        lines, warnings = await reading
        assert (lines, warnings) == (["one"], ["node n2 disconnected: the logs of 1 task are missing"])

    with_logs(scenario)


def test_following_misses_no_task_after_falling_behind(monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario(harness: LogsHarness) -> None:
        watch = harness.store.watch

        def short() -> Watch:
            harness.store.watch = watch  # type: ignore[method-assign]
            return watch(1)

        harness.store.watch = short  # type: ignore[assignment,method-assign]
        reading = asyncio.create_task(drain(harness.read(follow=True)))
        await told(harness, 2)
        puts = [harness.put(Node(id=f"n{n}")) for n in range(3, 9)]
        await asyncio.gather(*puts, harness.put(task("t3", "n2", TaskState.RUNNING)))
        await told(harness, 3)
        assert list(harness.told[2][1].task_ids) == ["t3"]
        reading.cancel()
        with pytest.raises(asyncio.CancelledError):
            await reading

    with_logs(scenario)


def test_a_reader_that_leaves_does_not_block_agents(monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario(harness: LogsHarness) -> None:
        responses = harness.read(follow=True)
        first = asyncio.ensure_future(anext(responses))
        await told(harness, 2)
        node_id, subscription = harness.told[0]

        async def requests() -> AsyncIterator[PublishLogsRequest]:
            while True:
                record = LogRecord(task_id="t1", data=b"much")
                yield PublishLogsRequest(subscription_id=subscription.subscription_id, records=[record])

        publishing = asyncio.create_task(
            harness.server._publish_logs(requests(), Caller(Role.WORKER, node_id))
        )
        await first
        await asyncio.sleep(0.05)
        assert not publishing.done(), "it waits for the reader"
        await responses.aclose()  # type: ignore[attr-defined]
        await publishing

    with_logs(scenario)


def test_a_bug_in_following_new_tasks_fails_the_reader_and_stops_the_agents(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def scenario(harness: LogsHarness) -> None:
        monkeypatch.setattr(Watch, "batch", bug)
        with pytest.raises(ZeroDivisionError):
            await drain(harness.read(follow=True))
        assert [subscription.cancel for _, subscription in harness.told] == [False, False, True, True]

    with_logs(scenario)
