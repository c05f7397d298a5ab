"""The dispatcher over a real store: what it does when the store is slow, full or far ahead."""

import asyncio
from base64 import b64encode

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition, NotLeader, PeerFault
from covey.model.assignments import TaskReport
from covey.model.objects import (
    ClusterVersion,
    Node,
    NodeDescription,
    NodeNetworking,
    Task,
    TaskStatus,
    TunnelKey,
)
from covey.model.states import NodeRole, NodeState, TaskState
from covey.v1 import assignments_pb2, types_pb2
from covey.v1.dispatcher_pb2 import (
    AgentMessage,
    Heartbeat,
    Redirect,
    SignOffRequest,
    StatusReport,
)
from covey.wire.codec import to_message
from covey.wire.method import Caller, Role
from manager.dispatcher.dispatcher import REGISTRATIONS_PER_TURN, Dispatcher, PendingWrites
from manager.dispatcher.events import HeartbeatReceived, Registered, WriteNode, WriteStatuses
from manager.dispatcher.node_writes import REPORTS_PER_COMMIT_MAX, split_writes, write_statuses
from manager.store.draft import Draft
from manager.store.store import Store
from manager.store.watch_queue import WATCH_QUEUE_COMMITS_MAX
from manager.timeline import AssignmentTimes
from tests.fakes.fake_log import FakeLog
from tests.support.planners.cluster_objects import two_nodes_one_service
from tests.support.planners.dispatchers import (
    DESCRIPTION,
    DispatcherHarness,
    register,
    until_kind,
    with_dispatcher,
)
from tests.support.waiting import until


def report(state: TaskState, sequence: int = 1) -> AgentMessage:
    said = to_message(TaskReport("t1", TaskStatus(state=state)), assignments_pb2.TaskReport)
    return AgentMessage(status_report=StatusReport(sequence=sequence, reports=[said]))


def test_status_updates_wait_while_the_disk_is_full() -> None:
    async def scenario(harness: DispatcherHarness) -> None:
        said: asyncio.Queue[AgentMessage] = asyncio.Queue()
        session = harness.session(said)
        said.put_nowait(register())
        await until_kind(session, "session_started")
        harness.log.full = True
        said.put_nowait(report(TaskState.RUNNING))
        await asyncio.sleep(0.3)
        harness.log.full = False
        assert (await until_kind(session, "status_acknowledged")).status_acknowledged.sequence == 1
        present = harness.store.get(Task, "t1")
        assert present is not None
        assert present.status.state is TaskState.RUNNING
        await session.aclose()  # type: ignore[attr-defined]

    with_dispatcher(scenario)


def test_a_dispatcher_that_fell_behind_has_every_agent_register_again() -> None:
    async def before(harness: DispatcherHarness) -> None:
        for n in range(WATCH_QUEUE_COMMITS_MAX + 1):
            node = harness.store.get(Node, "n2")
            assert node is not None
            await harness.store.update(
                lambda draft, n=n, node=node: draft.put(
                    replace(node, status=replace(node.status, message=str(n)))
                )  # type: ignore[misc]
            )

    async def scenario(harness: DispatcherHarness) -> None:
        said: asyncio.Queue[AgentMessage] = asyncio.Queue()
        said.put_nowait(register())
        session = harness.session(said)
        with pytest.raises(FailedPrecondition, match="register again"):
            await until_kind(session, "status_acknowledged")
        said.put_nowait(register())
        session = harness.session(said)
        await until_kind(session, "session_started")
        said.put_nowait(report(TaskState.RUNNING))
        await until_kind(session, "status_acknowledged")
        await session.aclose()  # type: ignore[attr-defined]

    with_dispatcher(scenario, before)


GOOD_KEY = b64encode(bytes(range(32))).decode()


def with_keys(*keys: TunnelKey) -> NodeDescription:
    """What a node says that has these keys: others would give them to their WireGuard, and one bad row stops it."""
    return replace(DESCRIPTION, networking=NodeNetworking(encryption="kernel", tunnel_keys=keys))


@pytest.mark.parametrize(
    ("description", "rule"),
    [
        (replace(DESCRIPTION, data_address="nowhere"), "'nowhere' is not the IP address"),
        (replace(DESCRIPTION, data_address="0.0.0.0"), "is not the IP address"),
        (replace(DESCRIPTION, hostname="a\nb"), "printable"),
        (replace(DESCRIPTION, engine_labels={"a": "b" * 9000}), "the maximum is 8192"),
        (with_keys(TunnelKey(1, "a2V5", 4794)), "'a2V5' is not a tunnel key"),
        (with_keys(TunnelKey(1, "not base64!", 4794)), "is not a tunnel key"),
        (with_keys(TunnelKey(1, GOOD_KEY, 1 << 16)), "65536 is not a valid tunnel port"),
        (with_keys(TunnelKey(1, GOOD_KEY, 4794), TunnelKey(1, GOOD_KEY, 4793)), "one of each"),
    ],
)
def test_invalid_node_descriptions_are_refused(description: NodeDescription, rule: str) -> None:
    async def scenario(harness: DispatcherHarness) -> None:
        said: asyncio.Queue[AgentMessage] = asyncio.Queue()
        said.put_nowait(register(description))
        with pytest.raises(PeerFault, match=rule):
            await until_kind(harness.session(said), "session_started")

    with_dispatcher(scenario)


def test_writes_are_split_to_fit_into_log_entries() -> None:
    most = REPORTS_PER_COMMIT_MAX
    reports = tuple(("n1", TaskReport(f"t{n}")) for n in range(2 * most + 1))
    down = WriteNode("n2", NodeState.DOWN, "")
    cut = list(
        split_writes([WriteStatuses(reports[:10], ()), down, WriteStatuses(reports[10:], (("s", 1),))])
    )
    assert [len(part) for part in cut] == [2, 1, 1]
    said = [pair for part in cut for item in part if isinstance(item, WriteStatuses) for pair in item.reports]
    assert tuple(said) == reports
    assert list(split_writes([WriteStatuses((), (("s", 1),))])) == []


def test_long_status_texts_are_cut() -> None:
    tables = two_nodes_one_service()
    draft = Draft(tables)
    status = TaskStatus(state=TaskState.FAILED, err="e" * 5_000_000, message="m" * 5_000_000)
    write_statuses(draft, [("n1", TaskReport("t1", status))], AssignmentTimes(), 0)
    present = draft.get(Task, "t1")
    assert present is not None
    assert len(present.status.err) == len(present.status.message) == limits.task_error_chars_max


def test_other_managers_redirect_agents_to_the_leader() -> None:
    async def scenario(harness: DispatcherHarness) -> None:
        harness.leading = None
        said: asyncio.Queue[AgentMessage] = asyncio.Queue()
        said.put_nowait(register())
        told = [message async for message in harness.session(said)]
        assert [message.WhichOneof("kind") for message in told] == ["redirect"]
        assert told[0].redirect == harness.elsewhere()
        with pytest.raises(NotLeader):
            await harness.server._sign_off(SignOffRequest(), Caller(Role.WORKER, "n1", "c", ""))

    with_dispatcher(scenario)


def test_sessions_end_with_leadership_and_redirect_agents() -> None:
    async def scenario(harness: DispatcherHarness) -> None:
        said: asyncio.Queue[AgentMessage] = asyncio.Queue()
        said.put_nowait(register())
        session = harness.session(said)
        await until_kind(session, "session_started")
        harness.dispatcher.redirect_agents(Redirect(leader="192.0.2.7:2377"))
        rest = [message async for message in session]
        assert rest[-1].redirect.leader == "192.0.2.7:2377"

    with_dispatcher(scenario)


def test_heartbeats_are_answered_and_agents_learn_the_managers() -> None:
    async def scenario(harness: DispatcherHarness) -> None:
        said: asyncio.Queue[AgentMessage] = asyncio.Queue()
        said.put_nowait(register())
        session = harness.session(said)
        assert (await until_kind(session, "membership")).membership.managers == list(harness.managers)
        said.put_nowait(AgentMessage(heartbeat=Heartbeat()))
        await until_kind(session, "alive")
        harness.managers = ("192.0.2.8:2377", "192.0.2.9:2377")
        assert (await until_kind(session, "membership")).membership.managers == list(harness.managers)
        node = harness.store.get(Node, "n1")
        assert node is not None
        await harness.store.update(lambda draft: draft.put(replace(node, role=NodeRole.MANAGER)))
        assert (await until_kind(session, "membership")).membership.role == types_pb2.NODE_ROLE_MANAGER
        await session.aclose()  # type: ignore[attr-defined]

    with_dispatcher(scenario)


def test_repeated_descriptions_are_written_once() -> None:
    async def run() -> None:
        writes = PendingWrites()
        for n in range(1000):
            writes.put(WriteNode("n1", NodeState.READY, "", "", replace(DESCRIPTION, hostname=f"h{n}")))
        writes.put(WriteNode("n1", NodeState.DOWN, "silent"))
        (written,) = await writes.take()
        assert written == WriteNode("n1", NodeState.DOWN, "silent", "", replace(DESCRIPTION, hostname="h999"))

    asyncio.run(run())


def test_an_agent_with_too_many_reports_in_flight_is_disconnected() -> None:
    async def scenario(harness: DispatcherHarness) -> None:
        said: asyncio.Queue[AgentMessage] = asyncio.Queue()
        session = harness.session(said)
        said.put_nowait(register())
        await until_kind(session, "session_started")
        harness.log.full = True
        for n in range(limits.status_reports_in_flight_max + 1):
            said.put_nowait(report(TaskState.RUNNING, n + 1))
        with pytest.raises(FailedPrecondition, match="before they were acknowledged"):
            await until_kind(session, "status_acknowledged")
        harness.log.full = False

    with_dispatcher(scenario)


def test_a_report_with_too_many_tasks_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "status_report_tasks_max", 0)

    async def scenario(harness: DispatcherHarness) -> None:
        said: asyncio.Queue[AgentMessage] = asyncio.Queue()
        said.put_nowait(register())
        said.put_nowait(report(TaskState.RUNNING))
        with pytest.raises(PeerFault, match="the maximum is 0"):
            await until_kind(harness.session(said), "status_acknowledged")

    with_dispatcher(scenario)


def test_streams_are_not_read_while_the_event_queue_is_full(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("manager.dispatcher.dispatcher.DISPATCHER_EVENTS_MAX", 3)

    async def run() -> None:
        store = await Store.start(FakeLog())
        dispatcher = Dispatcher(store, lambda: (), 4789)  # nobody runs it, so nothing is heard
        for _ in range(3):
            dispatcher.post(HeartbeatReceived("s"))
        waiting = asyncio.create_task(dispatcher.wait_for_room())
        await asyncio.sleep(0.05)
        assert not waiting.done()
        running = asyncio.create_task(dispatcher.run())
        await waiting
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)
        await store.close()

    asyncio.run(run())


def test_a_leader_whose_loop_lags_marks_no_node_down(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each turn of the loop takes less than a stall, but a heartbeat needs several of them to get through."""
    clock_ms = [0]
    monkeypatch.setattr("manager.dispatcher.dispatcher.now_ms", lambda: clock_ms[0])

    async def scenario(harness: DispatcherHarness) -> None:
        dispatcher = harness.dispatcher
        said: asyncio.Queue[AgentMessage] = asyncio.Queue()
        session = harness.session(said)
        said.put_nowait(register())
        await until_kind(session, "session_started")
        for _ in range(10):
            dispatcher.post(HeartbeatReceived("of another node"))
            clock_ms[0] += 900
            await until(lambda: dispatcher.core.now_ms == clock_ms[0])
        assert dispatcher.session_id_of("n1") is not None
        await session.aclose()  # type: ignore[attr-defined]

    with_dispatcher(scenario)


def test_an_agent_that_gives_up_while_it_waits_for_its_turn_gets_no_session() -> None:
    async def run() -> None:
        store = await Store.start(FakeLog())
        dispatcher = Dispatcher(store, lambda: (), 4789)
        queues = [dispatcher.open(f"s{n}") for n in range(REGISTRATIONS_PER_TURN + 2)]
        events = [Registered(f"s{n}", f"n{n}", "", DESCRIPTION, ClusterVersion()) for n in range(len(queues))]
        *waiting, impatient = (asyncio.create_task(dispatcher.register(each)) for each in events)
        await asyncio.sleep(0)
        impatient.cancel()
        running = asyncio.create_task(dispatcher.run())
        await asyncio.gather(*waiting)
        assert [bool(each.reason) for each in queues] == [True] * len(waiting) + [False], "judged, or not"
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)
        await store.close()

    asyncio.run(run())
