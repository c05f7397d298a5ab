"""Calls to nodes over real ports: a caller, two managers of which one leads, and an agent that dials in."""

import asyncio
import gc
import logging
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Iterator
from random import Random

import pytest
from google.protobuf.empty_pb2 import Empty
from msgspec.structs import replace

from agent.calls import call_answerer
from agent.calls.call_answerer import CallAnswerer
from agent.calls.call_server import CallServer
from agent.calls.received_call import ReceivedCall
from agent.local_server import LocalServer
from agent.session.messages import IncomingCall
from covey import limits
from covey.client.node_calls import NodeCall, call_node
from covey.errors import Bug, FailedPrecondition, InvalidArgument, NotFound, PermissionDenied, Unavailable
from covey.feature_level import FEATURE_LEVEL
from covey.io import call_errors
from covey.io.waiting import cancel_and_wait, within
from covey.model.objects import Cluster, ClusterImage, Node, NodeDescription, NodeStatus, Task
from covey.model.states import NodeRole, NodeState
from covey.v1.dispatcher_pb2 import ManagerMessage
from covey.v1.exec_pb2 import Exec
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse, WatchCallRequest, WatchCallResponse
from covey.wire.channel import Channel, connect_control
from covey.wire.codec import from_message
from covey.wire.method import NODES, Bidirectional, ServedBy, ServerStream
from covey.wire.server import Server, serve_control
from covey.wire.services import NodeCallBrokerService
from manager.api.forwarding import Forwarding, LeaderConnection
from manager.api.node_calls import NodeCallServer
from manager.images.runner.image_copier import ImageCopier
from manager.store.lookup import get_cluster
from manager.store.store import Store
from manager.volumes import migration
from tests.fakes.fake_log import FakeLog, FakeLogDisk
from tests.support.faults.injected_bug import bug
from tests.support.hosts.pki import Authority
from tests.support.processes.descriptors import open_files
from tests.support.waiting import wait_until_async

AUTHORITY = Authority()
WORKER = AUTHORITY.node(NodeRole.WORKER)
NODE = WORKER.identity.node_id
PIECE = bytes(limits.archive_message_bytes)


class OlderBroker:
    """A method that no manager has, as those of older releases have none to watch calls."""

    name = "covey.v1.OlderBroker"
    watch_call = ServerStream(WatchCallRequest, WatchCallResponse, NODES, ServedBy.ANY)


class UncheckedBroker:
    """Takes any bytes for responses: `Empty` keeps the fields that it does not know."""

    name = NodeCallBrokerService.name
    answer_call = Bidirectional(Empty, NodeCallRequest, NODES, ServedBy.ANY)


class CalledManager:
    """One manager, which serves calls. Agents have sessions with the leader only."""

    def __init__(self, log: FakeLog, store: Store, tell: Callable[[ManagerMessage], bool]) -> None:
        self.log, self.store = log, store
        self.identity = AUTHORITY.node(NodeRole.MANAGER)
        self.leader = LeaderConnection(store, lambda: True, lambda: self.identity, lambda: 0)
        self.server: Server | None = None
        self.calls = NodeCallServer(
            store,
            self.identity.identity.node_id,
            lambda: self.address,
            lambda node_id, message: node_id == NODE and store.leader_status.leads and tell(message),
            Forwarding(store, self.leader, lambda: 0),
            Random(1),
        )

    @property
    def address(self) -> str:
        assert self.server is not None
        return self.server.address

    async def listen(self) -> None:
        def role_of(node_id: str, _: object) -> NodeRole:
            return NodeRole.WORKER if node_id == NODE else NodeRole.MANAGER

        bindings = [*self.calls.people_bindings(), *self.calls.node_bindings()]
        self.server = await serve_control("127.0.0.1:0", bindings, lambda: self.identity, role_of)


class Echo:
    """An agent with one operation, which sends back what it gets. `over` counts how often it has ended.

    What it is told first can get lost: `lost` has what its manager takes each of these messages for, sent or not.
    """

    def __init__(self) -> None:
        self.over = 0
        self.lost = list[bool]()
        self.tasks = set[asyncio.Task[None]]()
        self.server = CallServer()
        self.server.operations = {"exec": self.echo}
        self.answerer = CallAnswerer(
            lambda address: connect_control(address, WORKER), self.spawn, self.server
        )

    def spawn(self, work: Coroutine[None, None, None], _name: str) -> asyncio.Task[None]:
        self.tasks.add(task := asyncio.create_task(work))
        task.add_done_callback(self.tasks.discard)
        return task

    def tell(self, message: ManagerMessage) -> bool:
        if self.lost:
            return self.lost.pop(0)
        self.answerer.answer(from_message(message.incoming_call, IncomingCall))
        return True

    async def echo(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        try:
            yield NodeCallResponse(data=f"{call.request.exec.user}{call.task_id}".encode())
            async for request in call.requests:
                if request.WhichOneof("kind") == "end_of_input":
                    return
                if request.data == b"fail":
                    raise NotFound("there is no such thing; make one")
                yield NodeCallResponse(data=request.data)
        finally:
            self.over += 1


class Parts:
    """What a scenario works with. The first manager leads, and the second one is called."""

    def __init__(self, echo: Echo, leader: CalledManager, called: CalledManager, channel: Channel) -> None:
        self.echo, self.leader, self.called, self.channel = echo, leader, called, channel

    async def set_state(self, state: NodeState) -> None:
        def change(draft: object) -> None:
            node = draft.get(Node, NODE)
            draft.put(replace(node, status=NodeStatus(state=state)))

        await self.leader.store.update(change)


def with_calls(scenario: Callable[[Parts], Awaitable[None]]) -> None:
    async def run() -> None:
        disk, echo = FakeLogDisk(), Echo()
        managers = []
        for _ in range(2):
            log = FakeLog(disk, leads=False)
            managers.append(CalledManager(log, await Store.start(log), echo.tell))
        first, second = managers
        first.log.lead()
        draft = first.store.draft()
        for item in (
            Cluster(id="c"),
            Node(id=NODE),
            Node(id="away"),
            Task(id="t1", node_id=NODE),
            Task(id="t2"),
        ):
            draft.put(item)
        await first.store.commit(draft.transaction())
        person = AUTHORITY.node(NodeRole.MANAGER)
        try:
            for manager in managers:
                await manager.store.wait_applied(first.store.index)
                await manager.listen()
            second.log.follow(first.identity.identity.node_id, first.address)
            async with asyncio.timeout(30), connect_control(second.address, person) as channel:
                await scenario(Parts(echo, first, second, channel))
        finally:
            for task in list(echo.tasks):
                task.cancel()
            await asyncio.gather(*echo.tasks, return_exceptions=True)
            for manager in managers:
                if manager.server is not None:
                    await manager.server.stop(0)
                await manager.leader.close()
                await manager.store.close()

    asyncio.run(run())


def request(**fields: str) -> NodeCallRequest:
    return NodeCallRequest(exec=Exec(user="me "), **fields)


async def say(call: NodeCall, text: bytes) -> bytes:
    await call.send(text)
    return (await anext(call.responses)).data


async def say_and_listen_on(call: NodeCall, text: bytes) -> None:
    assert await say(call, text) == b"me "
    await anext(call.responses)


def test_a_call_reaches_the_node_of_a_task_and_ends_with_it() -> None:
    async def scenario(parts: Parts) -> None:
        async with call_node(parts.channel, request(task_id="t1")) as call:
            assert (await anext(call.responses)).data == b"me t1"
            assert await say(call, b"hello") == b"hello"
            await call.end_input()
            assert [each async for each in call.responses] == []
        assert parts.echo.over == 1

    with_calls(scenario)


def test_only_a_manager_itself_makes_calls_for_standbys() -> None:
    async def demote(_call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        yield NodeCallResponse(data=b"done")

    async def requests() -> AsyncGenerator[NodeCallRequest, None]:
        yield asked

    async def scenario(parts: Parts) -> None:
        local = LocalServer()
        parts.echo.server.operations = local.calls.operations = {"demote_volume": demote}
        with pytest.raises(PermissionDenied, match="only the leader"):
            async with call_node(parts.channel, asked) as call:
                await anext(call.responses)
        with pytest.raises(PermissionDenied, match="only the leader"):
            await anext(local.call(requests(), None))
        assert [each.data async for each in parts.leader.calls.call_for_manager(asked)] == [b"done"]

    asked = NodeCallRequest(node_id=NODE, demote_volume={"name": "db"})
    with_calls(scenario)


@pytest.mark.parametrize("kind", ["restore_volume", "revert_volume", "restore_trash"])
def test_a_restore_needs_upgraded_managers_and_an_upgraded_node(kind: str) -> None:
    async def refusal(parts: Parts) -> str:
        asked = NodeCallRequest(node_id=NODE)
        getattr(asked, kind).SetInParent()
        with pytest.raises(FailedPrecondition) as refused:
            async with call_node(parts.channel, asked) as call:
                await anext(call.responses)
        return str(refused.value)

    async def scenario(parts: Parts) -> None:
        assert "a restore can be used once all managers run this release" in await refusal(parts)
        upgraded = replace(get_cluster(parts.leader.store), feature_level=FEATURE_LEVEL)
        await parts.leader.store.update(lambda draft: draft.put(upgraded))
        await parts.leader.store.migrate(migration.next_step)
        assert "a restore can be used once the node runs this release" in await refusal(parts)

    with_calls(scenario)


def test_an_election_ends_no_call() -> None:
    async def scenario(parts: Parts) -> None:
        async with call_node(parts.channel, request(node_id=NODE)) as call:
            assert await say(call, b"before") == b"me "
            parts.leader.log.follow(parts.called.identity.identity.node_id, parts.called.address)
            parts.called.log.lead()
            assert (await anext(call.responses)).data == b"before"
            assert await say(call, b"after") == b"after"

    with_calls(scenario)


@pytest.mark.parametrize("sent", [True, False], ids=["lost with its session", "between two sessions"])
def test_an_agent_that_was_not_reached_is_asked_again(sent: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "node_call_answer_s", 0.01)

    async def scenario(parts: Parts) -> None:
        await parts.set_state(NodeState.READY)
        parts.echo.lost = [sent]
        async with call_node(parts.channel, request(node_id=NODE)) as call:
            assert await say(call, b"hello") == b"me "
            assert (await anext(call.responses)).data == b"hello"

    with_calls(scenario)


def test_errors_of_an_operation_arrive_as_they_are() -> None:
    async def scenario(parts: Parts) -> None:
        async with call_node(parts.channel, request(node_id=NODE)) as call:
            with pytest.raises(NotFound, match="there is no such thing; make one"):
                await say_and_listen_on(call, b"fail")

    with_calls(scenario)


def test_an_operation_ends_when_its_caller_hangs_up() -> None:
    async def scenario(parts: Parts) -> None:
        async with call_node(parts.channel, request(node_id=NODE)) as call:
            await anext(call.responses)
        await wait_until_async("the operation to end", lambda: parts.echo.over)

    with_calls(scenario)


class Deaf:
    """An operation that takes no input until it `listens`, and then says how much came. It may flood its caller."""

    def __init__(self, parts: Parts, *, floods: bool = False) -> None:
        self.listens, self.over, self._floods = asyncio.Event(), False, floods
        parts.echo.server.operations = {"exec": self.run}

    async def run(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        try:
            yield NodeCallResponse(data=b"begun")
            while self._floods:
                yield NodeCallResponse(data=PIECE)
            await self.listens.wait()
            size = 0
            while not (each := await anext(call.requests)).HasField("end_of_input"):
                size += len(each.data)
            yield NodeCallResponse(data=str(size).encode())
        finally:
            self.over = True


async def send_until_stalled(call: NodeCall) -> int:
    """Return how many bytes the call has taken."""
    await anext(call.responses)
    sent = 0
    while await within(0.3, call.send(PIECE, len(PIECE))):
        sent += len(PIECE)
        assert sent < 64 * 1024 * 1024, "somebody keeps all input in memory"
    return sent


@pytest.fixture
def stalls(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Stalls are noticed soon, and the garbage collector ends nothing."""
    monkeypatch.setattr(call_answerer, "CALL_STALL_S", 0.05)
    gc.disable()
    yield
    gc.enable()


@pytest.mark.usefixtures("stalls")
@pytest.mark.parametrize("floods", [False, True])
@pytest.mark.parametrize("gone", ["caller", "manager"])
def test_an_operation_that_takes_no_input_ends_when_nobody_is_left(
    gone: str, floods: bool, caplog: pytest.LogCaptureFixture
) -> None:
    async def scenario(parts: Parts) -> None:
        deaf = Deaf(parts, floods=floods)
        async with call_node(parts.channel, request(node_id=NODE)) as call:
            await send_until_stalled(call)
            assert not deaf.over
            assert parts.called.server is not None
            sockets = open_files()["socket"]
            await (parts.channel.close() if gone == "caller" else parts.called.server.stop(0))
            await wait_until_async("the operation to end", lambda: deaf.over and not parts.echo.tasks)
        await wait_until_async("both ends of both connections", lambda: open_files()["socket"] <= sockets - 4)

    with_calls(scenario)
    assert [each.getMessage() for each in caplog.records if each.levelno >= logging.ERROR] == []


@pytest.mark.usefixtures("stalls")
@pytest.mark.parametrize("is_older", [False, True])
def test_an_operation_that_takes_its_input_late_gets_all_of_it(
    is_older: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def scenario(parts: Parts) -> None:
        if is_older:
            monkeypatch.setattr(NodeCallBrokerService, "watch_call", OlderBroker.watch_call)
        deaf = Deaf(parts)
        async with call_node(parts.channel, request(node_id=NODE)) as call:
            sent = await send_until_stalled(call)
            deaf.listens.set()
            await call.end_input()
            assert (await anext(call.responses)).data == str(sent).encode()

    with_calls(scenario)


def test_the_end_of_an_agent_ends_its_calls_with_a_sentence() -> None:
    async def scenario(parts: Parts) -> None:
        async with call_node(parts.channel, request(node_id=NODE)) as call:
            await anext(call.responses)
            for task in list(parts.echo.tasks):
                task.cancel()
            with pytest.raises(Unavailable, match=r"the agent of node .* exited during the request"):
                await anext(call.responses)

    with_calls(scenario)


def test_a_silent_call_ends_once_its_node_is_down() -> None:
    async def scenario(parts: Parts) -> None:
        async with call_node(parts.channel, request(node_id=NODE)) as call:
            await anext(call.responses)
            await parts.set_state(NodeState.DOWN)
            with pytest.raises(Unavailable, match="is down"):
                await anext(call.responses)

    with_calls(scenario)


@pytest.mark.parametrize(
    ("fields", "kind", "words"),
    [
        ({"node_id": "nobody"}, NotFound, "there is no node 'nobody'"),
        ({"node_id": "away"}, Unavailable, "node away is not connected"),
        ({"task_id": "nothing"}, NotFound, "there is no task 'nothing'"),
        ({"task_id": "t2"}, NotFound, "task t2 has no node yet"),
        ({"task_id": "t"}, InvalidArgument, "task 't' is ambiguous"),
        ({}, InvalidArgument, "names neither a node nor a task"),
    ],
)
def test_a_call_to_an_unreachable_target_is_refused(
    fields: dict[str, str], kind: type[Exception], words: str
) -> None:
    async def scenario(parts: Parts) -> None:
        async with call_node(parts.channel, request(**fields)) as call:
            with pytest.raises(kind, match=words):
                await anext(call.responses)

    with_calls(scenario)


def test_a_bug_in_an_operation_fails_only_that_call() -> None:
    async def scenario(parts: Parts) -> None:
        operations, parts.echo.server.operations = parts.echo.server.operations, {"exec": bug}
        async with call_node(parts.channel, request(task_id="t1")) as call:
            with pytest.raises(Bug, match="internal error"):
                await anext(call.responses)
        parts.echo.server.operations = operations
        async with call_node(parts.channel, request(task_id="t1")) as call:
            assert (await anext(call.responses)).data == b"me t1"

    with_calls(scenario)


def test_a_bug_in_the_agents_side_of_the_stream_fails_the_call(monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario(parts: Parts) -> None:
        async with call_node(parts.channel, request(task_id="t1")) as call:
            await anext(call.responses)
            monkeypatch.setattr("agent.calls.call_answerer._Requests.put", bug)
            with pytest.raises(Unavailable, match="run the command again"):
                await say(call, b"hello")

    with_calls(scenario)


def answer_with(parts: Parts, response: bytes) -> None:
    """Have the agent answer each call with these bytes."""

    async def answer(call: IncomingCall) -> None:
        async def responses() -> AsyncGenerator[Empty, None]:
            yield Empty.FromString(NodeCallResponse(call_id=call.call_id).SerializeToString())
            yield Empty.FromString(response)

        async with connect_control(call.manager, WORKER) as channel:
            async for _ in channel.exchange(UncheckedBroker.answer_call, responses()):
                pass

    parts.echo.answerer.answer = lambda call: parts.echo.spawn(answer(call), "")


NOT_UTF8 = NodeCallResponse(call_id="x").SerializeToString().replace(b"x", b"\xff")


def test_an_answer_that_cannot_be_decoded_is_the_fault_of_its_node() -> None:
    async def scenario(parts: Parts) -> None:
        answer_with(parts, NOT_UTF8)
        with pytest.raises(Unavailable, match="has sent an answer that cannot be read"):
            await anext(parts.leader.calls.call_for_manager(request(node_id=NODE)))

    with_calls(scenario)


def test_the_error_of_a_node_is_cut_so_that_the_leader_can_store_it() -> None:
    async def scenario(parts: Parts) -> None:
        end = NodeCallResponse(end={"error": "NotFound", "message": "x" * limits.entry_bytes_max})
        answer_with(parts, end.SerializeToString())
        with pytest.raises(NotFound) as raised:
            await anext(parts.leader.calls.call_for_manager(request(node_id=NODE)))
        assert len(str(raised.value)) == limits.status_message_chars_max

    with_calls(scenario)


@pytest.mark.parametrize("is_bug", [False, True])
def test_a_bad_answer_or_a_bug_fails_only_one_copy_of_an_image(
    is_bug: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def scenario(parts: Parts) -> None:
        store, digest, before = parts.leader.store, "sha256:" + "a" * 64, call_errors.count()
        answer_with(parts, NOT_UTF8)
        if is_bug:
            monkeypatch.setattr(NodeCallServer, "call_for_manager", bug)
        node = replace(store.get(Node, NODE), description=NodeDescription(feature_level=FEATURE_LEVEL))
        for item in (node, ClusterImage(id=digest)):
            await store.update(lambda draft, item=item: draft.put(item))
        copier = ImageCopier(store, parts.leader.calls)
        copying = asyncio.create_task(copier.run())
        try:
            with pytest.raises(
                FailedPrecondition, match="an unexpected error" if is_bug else "cannot be read"
            ):
                await copier.wait_for_copies(digest, NODE, 20)
        finally:
            await cancel_and_wait(copying, reraise=True)
        assert (call_errors.count() > before) == is_bug

    with_calls(scenario)
