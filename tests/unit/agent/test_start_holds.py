"""Holding back the start of containers, for as long as a call lasts."""

import asyncio
from collections.abc import AsyncIterator

from agent.calls.received_call import ReceivedCall
from agent.calls.start_operations import StartOperations
from agent.tasks.io.start_holds import StartHolds
from covey.v1.containers_pb2 import HeldStart, HoldStarts
from covey.v1.node_calls_pb2 import NodeCallRequest


class Caller:
    """Holds the tasks of `web`. The id of a task is its service and a digit."""

    def __init__(self, holds: StartHolds) -> None:
        self.requests = asyncio.Queue[NodeCallRequest | None]()
        call = ReceivedCall(NodeCallRequest(hold_starts=HoldStarts(services=["web"])), self._input())
        self.responses = StartOperations(holds, lambda task_id: task_id[:-1]).hold(call)

    async def _input(self) -> AsyncIterator[NodeCallRequest]:
        while (request := await self.requests.get()) is not None:
            yield request

    async def told(self) -> HeldStart:
        return (await anext(self.responses)).held_start


def test_a_task_waits_for_its_own_release_and_others_do_not_wait() -> None:
    async def scenario() -> None:
        caller = Caller(holds := StartHolds(3600))
        assert await caller.told() == HeldStart()
        await holds.wait_released("db1")
        first, second = (asyncio.create_task(holds.wait_released(each)) for each in ("web1", "web2"))
        assert await caller.told() == HeldStart(task_id="web1", service="web")
        assert await caller.told() == HeldStart(task_id="web2", service="web")
        caller.requests.put_nowait(NodeCallRequest(release_start="web2"))
        await second
        assert not first.done()
        await caller.responses.aclose()
        await first
        await holds.wait_released("web3")

    asyncio.run(asyncio.wait_for(scenario(), 10))


def test_a_caller_that_does_not_answer_delays_only_one_start() -> None:
    async def scenario() -> None:
        caller = Caller(holds := StartHolds(0.01))
        await caller.told()
        await holds.wait_released("web1")
        await holds.wait_released("web2")
        assert [each.held_start.task_id async for each in caller.responses] == ["web1"]

    asyncio.run(asyncio.wait_for(scenario(), 10))


def test_the_end_of_the_input_ends_the_hold() -> None:
    async def scenario() -> None:
        caller = Caller(holds := StartHolds(3600))
        await caller.told()
        caller.requests.put_nowait(None)
        await holds.wait_released("web1")
        await caller.responses.aclose()

    asyncio.run(asyncio.wait_for(scenario(), 10))
