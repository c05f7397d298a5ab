"""Calls that an agent answers for a manager."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import pytest

from agent.calls.call_answerer import CallAnswerer
from agent.calls.call_server import CallServer
from agent.calls.received_call import ReceivedCall
from agent.session.messages import IncomingCall
from covey import limits
from covey.errors import FailedPrecondition
from covey.v1.archives_pb2 import WriteArchive
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse


def test_an_error_arrives_while_the_caller_still_sends() -> None:
    arrived = list[NodeCallResponse]()

    class SlowChannel:
        """A manager that sends on and on until it has the end of the call."""

        async def exchange(
            self, method: object, responses: AsyncIterator[NodeCallResponse]
        ) -> AsyncGenerator[NodeCallRequest, None]:
            async def take() -> None:
                async for response in responses:
                    for _ in range(5):
                        await asyncio.sleep(0)
                    arrived.append(response)

            taking = asyncio.create_task(take())
            try:
                yield NodeCallRequest(write_archive=WriteArchive(path="/"))
                while not taking.done():
                    yield NodeCallRequest(data=b"x")
                    await asyncio.sleep(0)
            finally:
                taking.cancel()

    async def refuse(call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        async for _ in call.requests:
            raise FailedPrecondition("the disk is full")
        yield NodeCallResponse()

    @asynccontextmanager
    async def connect(address: str) -> AsyncIterator[Any]:
        yield SlowChannel()

    async def main() -> None:
        server, tasks = CallServer(), list[asyncio.Task[None]]()
        server.operations = {"write_archive": refuse}
        spawn: Any = lambda coroutine, name: tasks.append(asyncio.create_task(coroutine))  # noqa: E731
        CallAnswerer(connect, spawn, server).answer(IncomingCall(call_id="a", manager="m1"))
        async with asyncio.timeout(30):
            await tasks[0]

    asyncio.run(main())
    assert arrived[-1].end.message == "the disk is full"


@pytest.mark.parametrize(("more", "error"), [(-16, ""), (0, "ResourceExhausted")])
def test_an_answer_that_no_manager_takes_becomes_an_error(more: int, error: str) -> None:
    arrived, tasks = list[NodeCallResponse](), list[asyncio.Task[None]]()

    class Manager:
        async def exchange(
            self, method: object, responses: AsyncIterator[NodeCallResponse]
        ) -> AsyncGenerator[NodeCallRequest, None]:
            yield NodeCallRequest(write_archive=WriteArchive(path="/"))
            arrived.extend([each async for each in responses])

    async def answer(call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        yield NodeCallResponse(data=bytes(limits.request_bytes_max + more))

    @asynccontextmanager
    async def connect(address: str) -> AsyncIterator[Any]:
        yield Manager()

    async def main() -> None:
        server = CallServer()
        server.operations = {"write_archive": answer}
        spawn: Any = lambda coroutine, name: tasks.append(asyncio.create_task(coroutine))  # noqa: E731
        CallAnswerer(connect, spawn, server).answer(IncomingCall(call_id="a", manager="m1"))
        async with asyncio.timeout(30):
            await tasks[0]

    asyncio.run(main())
    assert arrived[-1].end.error == error
    assert max(each.ByteSize() for each in arrived) <= limits.request_bytes_max
