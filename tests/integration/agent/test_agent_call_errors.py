"""A bug in one call to the agent fails only that call; one in its task loop ends the agent."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

import covey.wire  # noqa: F401  before grpc
from agent.agent import Agent
from agent.logs import log_publisher
from agent.session import manager_streams
from agent.session.messages import IncomingCall, LogSubscription
from agent.tasks.node_tasks import NodeTasks
from covey.errors import FailedPrecondition
from covey.io import call_errors
from covey.v1 import dispatcher_pb2
from covey.wire.channel import Channel, connect_unix
from covey.wire.services import NodeAgentService
from tests.support.agents.agent_node import Node, play, registered
from tests.support.agents.fake_manager import FakeManager
from tests.support.faults.injected_bug import TRACEBACK_END, bug
from tests.support.waiting import wait_until_async


@asynccontextmanager
async def surviving(node: Node, manager: FakeManager, owner: object, name: str) -> AsyncIterator[Agent]:
    """Run an agent in which a function fails. It must count that, and go on sending heartbeats."""
    async with node.agent() as agent:
        await registered(manager)
        await manager.until(lambda: manager.heartbeats > 0)
        before = call_errors.count()
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(owner, name, bug)
            yield agent
            await wait_until_async("the error", lambda: call_errors.count() > before)
        heartbeats = manager.heartbeats
        await manager.until(lambda: manager.heartbeats > heartbeats + 1)


def test_a_bug_in_the_channel_of_a_node_call(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with surviving(node, manager, Channel, "exchange"):
            manager.say(IncomingCall("c1", node.managers[0]))

    play(tmp_path, story)
    assert "call c1 failed with an unexpected error" in caplog.text
    assert TRACEBACK_END in caplog.text


def test_a_bug_in_the_channel_of_a_log_stream(tmp_path: Path) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with surviving(node, manager, Channel, "send"):
            manager.say(LogSubscription("l1", ("t1",)))

    play(tmp_path, story)


def test_a_bug_in_reading_logs_ends_their_stream(tmp_path: Path) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with surviving(node, manager, log_publisher, "read_files"):
            manager.say(LogSubscription("l1", ("t1",)))
            await manager.until(lambda: "l1" in manager.finished_logs)

    play(tmp_path, story)


def test_after_a_bug_in_the_stream_to_the_manager_the_agent_registers_again(tmp_path: Path) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with surviving(node, manager, manager_streams, "decode"):
            await registered(manager, times=2)

    play(tmp_path, story)


def test_a_bug_in_describing_the_host_is_the_answer_of_the_audit(tmp_path: Path) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        node.describe_host, path, before = bug, tmp_path / "agent.sock", call_errors.count()
        async with node.agent(), node.local.serving(path), connect_unix(path) as channel:
            await registered(manager)
            failed = await channel.call(NodeAgentService.audit, dispatcher_pb2.AuditQuestion(file_bytes=100))
            assert (failed.refusal, call_errors.count()) == ("internal error", before + 1)
            assert not (await channel.call(NodeAgentService.audit, dispatcher_pb2.AuditQuestion())).refusal

    play(tmp_path, story)


def test_an_agent_whose_host_lacks_the_data_address_registers(tmp_path: Path) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        node.networks.fail[""] = FailedPrecondition("no interface of this host has the data address")
        async with node.agent():
            await registered(manager)

    play(tmp_path, story)


def test_a_bug_in_the_task_loop_ends_the_agent(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with node.agent():
            await registered(manager)
            await manager.until(lambda: manager.heartbeats > 0)
            monkeypatch.setattr(NodeTasks, "step", bug)
            await wait_until_async(
                "the end of the agent", lambda: node.running is not None and node.running.done()
            )

    with pytest.raises(ExceptionGroup) as ended:
        play(tmp_path, story)
    assert ended.group_contains(ZeroDivisionError)
