"""Calls to a node, answered by a whole agent or by a bed of containers."""

from collections.abc import AsyncIterator
from contextlib import aclosing
from typing import Any, cast

from agent.calls.node_parts import NodeParts
from agent.calls.received_call import ReceivedCall
from agent.calls.standby_operations import StandbyOperations
from agent.calls.trash_operations import TrashOperations
from agent.calls.volume_operations import VolumeOperations
from covey.model.networks.tables import EndpointRow, NetworkTable
from covey.model.objects import ClusterVersion
from covey.model.states import TaskState
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from tests.support.agents.agent_node import Node, registered
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.fake_manager import FakeManager
from tests.support.agents.task_host import TaskHost, full, revision, task

S = TaskState
TABLE = NetworkTable("net", ClusterVersion(1, 1), (EndpointRow("e-t1", task_id="t1"),))


async def call_agent(node: Node, request: NodeCallRequest) -> list[NodeCallResponse]:
    """Call the agent, as its socket would."""

    async def requests() -> AsyncIterator[NodeCallRequest]:
        yield request

    async with aclosing(node.local.calls.answer(requests())) as responses:
        return [each async for each in responses]


async def start_task(node: Node, manager: FakeManager, **container: object) -> None:
    await registered(manager)
    manager.say(full(task("t1"), revisions=(revision(**container),)), TABLE)
    await manager.until(lambda: bool(manager.statuses) and manager.state("t1") is S.RUNNING)


async def call_bed(bed: ContainerBed, **request: Any) -> NodeCallResponse:
    node = NodeParts(bed.runtime, cast("Any", None), cast("Any", None), TaskHost().tasks, cast("Any", None))
    parts = TrashOperations(node), VolumeOperations(node), StandbyOperations(node, bed.runtime.standbys)
    (operation,) = [
        each.operations()[kind] for each in parts for kind in request if kind in each.operations()
    ]
    (response,) = [
        each async for each in operation(ReceivedCall(NodeCallRequest(**request), cast("Any", None)))
    ]
    return response
