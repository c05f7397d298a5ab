"""A list of containers reads the files of only those that it is asked for."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from agent.calls.containers import ContainerOperations
from agent.calls.node_parts import NodeParts
from agent.calls.received_call import ReceivedCall
from agent.runtime.runtime import ContainerState, ObservedContainer
from agent.tasks.events import AssignmentsReceived
from covey.model.names import container_name
from covey.v1.containers_pb2 import ListContainers
from covey.v1.node_calls_pb2 import NodeCallRequest
from tests.support.agents.task_host import TaskHost, full, revision, task

STATES = {"up": ContainerState.RUNNING, "old1": ContainerState.EXITED, "old2": ContainerState.EXITED}


@pytest.mark.parametrize(
    ("asked", "read", "count"),
    [
        (ListContainers(), ["old1", "old2", "up"], 3),
        (ListContainers(names=["old"]), ["old1", "old2"], 2),
        (ListContainers(names=[container_name(revision().spec, task("old2"))]), ["old2"], 1),
        (ListContainers(names=["other"]), [], 0),
        (ListContainers(active_only=True), ["up"], 1),
        (ListContainers(states_only=True), [], 3),
    ],
)
def test_only_the_wanted_containers_are_read(asked: ListContainers, read: list[str], count: int) -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(full(*map(task, STATES), revisions=(revision(),))))
    runtime = SimpleNamespace(
        list=AsyncMock(return_value=[ObservedContainer(*each) for each in STATES.items()]),
        describe=AsyncMock(return_value={}),
        kept=SimpleNamespace(containers={}),
        log_path=str,
    )
    networks = SimpleNamespace(gateway_subnets=tuple, gateway_addresses=lambda _: ())
    operations = ContainerOperations(NodeParts(runtime, None, networks, host.tasks, None))

    async def listed() -> int:
        answers = operations.list(ReceivedCall(NodeCallRequest(list_containers=asked), None))
        return sum([len(each.containers.containers) async for each in answers])

    assert asyncio.run(listed()) == count
    assert [id for call in runtime.describe.call_args_list for id in call.args[0]] == read
