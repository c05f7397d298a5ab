"""Commands, output and processes of containers, as calls get them."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from agent.calls.exec_operations import ExecOperations, select
from agent.calls.node_events import NodeEvents
from agent.calls.received_call import ReceivedCall
from agent.runtime.runtime import Container
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.objects import Task
from covey.v1.exec_pb2 import Attach, Exec
from covey.v1.node_calls_pb2 import EndOfInput, NodeCallRequest, NodeCallResponse
from tests.fakes.fake_runtime import Behaviour, FakeHost, FakeRuntime
from tests.support.faults.injected_bug import bug
from tests.support.waiting import wait_until_async


class Node:
    """A node with one container."""

    def __init__(self, logs: Path = Path("/nonexistent")) -> None:
        commands = {"say": Behaviour(exit_code=3, log="words"), "wait": Behaviour(on_signal={15: 9})}
        self.runtime = FakeRuntime(FakeHost(commands), logs)
        records = {"a": SimpleNamespace(task=Task("a", revision_id="r"))}
        tasks = SimpleNamespace(records=records, revision_of=lambda _: None)
        self.events = NodeEvents()
        parts: Any = SimpleNamespace(runtime=self.runtime, tasks=tasks, events=self.events)
        self.operations = ExecOperations(parts).operations()

    async def call(self, *requests: NodeCallRequest, task_id: str = "a") -> list[NodeCallResponse]:
        await self.runtime.create(Container(id="a", layers=(), args=("sleep",)))
        await self.runtime.start("a")

        async def further() -> AsyncIterator[NodeCallRequest]:
            for each in requests[1:]:
                yield each

        requests[0].task_id = task_id
        operation = self.operations[requests[0].WhichOneof("kind") or ""]
        async with asyncio.timeout(60):
            return [each async for each in operation(ReceivedCall(requests[0], further()))]


def played(*requests: NodeCallRequest, task_id: str = "a") -> list[str | None]:
    found = asyncio.run(Node().call(*requests, task_id=task_id))
    assert found[0].exec_started.pid or found[0].exited.reason
    return [str(each.exited.code) if each.HasField("exited") else each.data.decode() for each in found[0:]]


def test_a_command_gets_its_input_and_says_how_it_ended() -> None:
    assert played(NodeCallRequest(exec=Exec(argv=["say"]))) == ["", "words", "3"]
    given = (NodeCallRequest(data=b"one"), NodeCallRequest(data=b"two"))
    end = NodeCallRequest(end_of_input=EndOfInput())
    cat = NodeCallRequest(exec=Exec(argv=["cat"], interactive=True))
    assert played(cat, *given, end) == ["", "one", "two", "0"]
    assert played(NodeCallRequest(exec=Exec(argv=["wait"])), NodeCallRequest(signal=15)) == ["", "9"]
    assert played(NodeCallRequest(exec=Exec(argv=["nothing"]))) == ["127"]
    assert played(NodeCallRequest(exec=Exec(argv=["say"], detached=True))) == ["", "3"]
    with pytest.raises(NotFound, match="no task 'gone'"):
        played(NodeCallRequest(exec=Exec(argv=["say"])), task_id="gone")


def test_only_new_output_is_followed_until_the_container_ends(tmp_path: Path) -> None:
    node = Node(tmp_path)
    log = node.runtime.log_path("a")
    log.parent.mkdir()
    log.write_bytes(b"2026-01-01T00:00:00.0Z stdout F before\n")

    async def main() -> list[NodeCallResponse]:
        following = asyncio.create_task(node.call(NodeCallRequest(attach=Attach())))
        await wait_until_async("the log to be open", lambda: node.runtime._waiting)
        with log.open("ab") as file:
            file.write(b"2026-01-01T00:00:01.0Z stderr F now\n2026-01-01T00:00:01.0Z stdout P $ \n")
        node.runtime.host.end("a", 4)
        return await following

    now, prompt, end = asyncio.run(main())
    assert (now.error_data, prompt.data, end.exited.code) == (b"now\n", b"$ ", 4)
    with pytest.raises(FailedPrecondition, match="is not kept"):
        asyncio.run(Node().call(NodeCallRequest(attach=Attach())))


def test_processes_are_found_by_their_column() -> None:
    table = "UID   PID CMD\nroot    1 init\nroot   12 sh -c  'a b'\nroot  120 other\n"
    found = select(table, {12, 7})
    assert list(found.titles) == ["UID", "PID", "CMD"]
    assert [list(each.columns) for each in found.processes] == [["root", "12", "sh -c  'a b'"]]
    with pytest.raises(InvalidArgument, match="add -o pid"):
        select("CMD\nsh\n", {1})


def test_a_bug_in_passing_on_input_fails_the_call(monkeypatch: pytest.MonkeyPatch) -> None:
    async def write(*_: object) -> None:
        bug()

    monkeypatch.setattr("agent.calls.exec_operations._write", write)
    with pytest.raises(ZeroDivisionError):
        played(NodeCallRequest(exec=Exec(argv=["cat"], interactive=True)), NodeCallRequest(data=b"one"))


def test_a_command_has_events_without_its_arguments() -> None:
    async def main() -> None:
        node = Node()
        node.events.learn("a", {})
        await node.call(NodeCallRequest(exec=Exec(argv=["say", "hunter2"])))
        events = node.events.watch(since_ns=1)
        found = [await anext(events) for _ in range(4)]
        assert [each.action for each in found] == ["exec_create: say", "exec_start: say", "exec_die", ""]
        assert found[2].attributes["exitCode"] == "3"

    asyncio.run(main())
