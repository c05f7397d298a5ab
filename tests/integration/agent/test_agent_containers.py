"""Calls that list, stop and remove containers: the whole agent, with fakes of the host."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import aclosing
from pathlib import Path

import pytest

import covey.wire  # noqa: F401  before grpc
from agent.agent import Agent
from agent.tasks.lifecycle import ContainerPhase
from covey import limits
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, NotFound, ResourceExhausted
from covey.model.specs import RegistryAuth
from covey.v1.containers_pb2 import (
    ContainerDetails,
    ListContainers,
    ReadContainerLog,
    RemoveContainer,
    SignalContainer,
    StopContainer,
    WaitContainer,
    WatchContainers,
)
from covey.v1.containers_pb2 import (
    ContainerPhase as ListedPhase,
)
from covey.v1.dispatcher_pb2 import LogOptions
from covey.v1.node_calls_pb2 import NodeCallRequest
from tests.support.agents.agent_node import Node, play, registered
from tests.support.agents.fake_manager import FakeManager
from tests.support.agents.node_calls import S, call_agent, start_task
from tests.support.agents.task_host import full
from tests.support.waiting import until


async def listed(node: Node) -> list[ContainerDetails]:
    answers = await call_agent(node, NodeCallRequest(list_containers=ListContainers()))
    return [container for each in answers for container in each.containers.containers]


def test_a_stop_by_hand_ends_the_task_for_its_managers(tmp_path: Path) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with node.agent() as agent:
            await start_task(node, manager, registry_auth=RegistryAuth("me", "secret"))
            (container,) = await listed(node)
            assert container.phase == ListedPhase.CONTAINER_PHASE_RUNNING
            assert "secret" not in str(container)
            (done,) = await call_agent(node, NodeCallRequest(task_id="t1", stop_container=StopContainer()))
            assert done.exited.code == 143
            assert agent.tasks.has_ended("t1"), "who asks now is told that it has ended"
            await manager.until(lambda: manager.state("t1") is S.FAILED)
            events = [each.action async for each in past(agent)]
            assert events == ["create", "connect", "start", "kill", "disconnect", "die", "stop"]
            for request in (
                NodeCallRequest(task_id="t1", stop_container=StopContainer()),
                NodeCallRequest(task_id="t1", signal_container=SignalContainer(signal=9)),
            ):
                with pytest.raises(FailedPrecondition, match="not running"):
                    await call_agent(node, request)
            await call_agent(node, NodeCallRequest(task_id="t1", remove_container=RemoveContainer()))
            assert await listed(node) == []
            await until(lambda: agent.tasks.records["t1"].container is ContainerPhase.ABSENT)
            with pytest.raises(NotFound):
                await call_agent(node, NodeCallRequest(task_id="t1", wait_container=WaitContainer()))
        assert node.host.removed == ["t1"]
        async with node.agent() as agent:  # it was on disk how the task ended
            await until(lambda: "t1" in agent.tasks.records)
            assert agent.tasks.records["t1"].status.exit_code == 143

    play(tmp_path, story)


def test_a_container_keeps_its_service_while_it_stops_after_the_removal_of_that(tmp_path: Path) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with node.agent() as agent:
            await start_task(node, manager, stop_signal="HUP", stop_grace_ns=3600 * 10**9)
            (before,) = await listed(node)
            manager.say(full(revisions=(), index=2), full(revisions=(), index=3))
            await until(lambda: node.host.containers["t1"].signals == [1])
            assert not agent.tasks.assignments.revisions
            (after,) = await listed(node)
            assert after.revision == before.revision

    play(tmp_path, story)


async def past(agent: Agent) -> AsyncIterator["object"]:
    async with aclosing(agent._events.watch(1)) as events:
        async for each in events:
            if not each.kind:
                return
            yield each


def test_a_container_that_ignores_its_stop_signal_is_killed_even_if_the_caller_hangs_up(
    tmp_path: Path,
) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with node.agent():
            await start_task(node, manager)
            stop = StopContainer(signal=1, grace_ms=50)
            caller = asyncio.create_task(call_agent(node, NodeCallRequest(task_id="t1", stop_container=stop)))
            await until(lambda: node.host.containers["t1"].signals == [1])
            caller.cancel()
            await manager.until(lambda: manager.state("t1") is S.FAILED)
            assert node.host.containers["t1"].signals == [1, 9]

    play(tmp_path, story)


def test_removal_needs_force_while_it_runs(tmp_path: Path) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with node.agent():
            await start_task(node, manager)
            for request, error in (
                (NodeCallRequest(task_id="t1", remove_container=RemoveContainer()), FailedPrecondition),
                (NodeCallRequest(task_id="t1", signal_container=SignalContainer(signal=99)), InvalidArgument),
                (NodeCallRequest(task_id="t2", signal_container=SignalContainer(signal=9)), NotFound),
            ):
                with pytest.raises(CoveyError) as refused:
                    await call_agent(node, request)
                assert type(refused.value) is error
            waiting = WaitContainer(removed=True)
            waiter = asyncio.create_task(
                call_agent(node, NodeCallRequest(task_id="t1", wait_container=waiting))
            )
            await call_agent(
                node, NodeCallRequest(task_id="t1", remove_container=RemoveContainer(force=True))
            )
            assert (await waiter)[0].exited.code == 137

    play(tmp_path, story)


def test_a_log_is_read_up_to_a_time(tmp_path: Path) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with node.agent():
            await start_task(node, manager)
            log = tmp_path / "containers" / "t1" / "log"
            log.parent.mkdir(parents=True)
            log.write_text("".join(f"1970-01-01T00:00:0{n}.0Z stdout F line {n}\n" for n in range(1, 5)))
            read = ReadContainerLog(options=LogOptions(follow=True, since_ns=2 * 10**9), until_ns=3 * 10**9)
            answers = await call_agent(node, NodeCallRequest(task_id="t1", read_container_log=read))
            lines = [each.data for answer in answers for each in answer.log_lines.records]
            assert lines == [b"line 2", b"line 3"]

    play(tmp_path, story)


def test_a_client_that_reads_no_events_is_disconnected_and_delays_no_other(tmp_path: Path) -> None:
    async def story(node: Node, manager: FakeManager) -> None:
        async with node.agent() as agent:
            await registered(manager)

            async def requests() -> AsyncIterator[NodeCallRequest]:
                yield NodeCallRequest(watch_containers=WatchContainers())

            async with aclosing(node.local.calls.answer(requests())) as responses:
                assert not (await anext(responses)).container_event.kind
                for number in range(limits.node_events_waiting + 10):
                    agent._events.publish("volume", "create", f"v{number}", {})
                with pytest.raises(ResourceExhausted):
                    await anext(responses)

    play(tmp_path, story)
