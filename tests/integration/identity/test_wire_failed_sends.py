"""A server may end a call while the client is still sending. grpc then fails the send, and hides the server's status."""

import asyncio
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable
from contextlib import aclosing
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from covey.errors import NotFound
from covey.v1.dispatcher_pb2 import AuditAnswer, AuditQuestion
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.channel import Channel, connect_unix
from covey.wire.method import Caller, bind
from covey.wire.server import serve_unix
from covey.wire.services import NodeAgentService
from tests.support.runs.leftovers import prefix

CALLS = 50  # the send fails in only some of them


async def audit(request: AuditQuestion, caller: Caller) -> AuditAnswer:
    raise AssertionError("not called")


async def end_early(
    requests: AsyncIterable[NodeCallRequest], caller: Caller
) -> AsyncIterator[NodeCallResponse]:
    first = await anext(aiter(requests))
    yield NodeCallResponse(data=b"last")
    if first.task_id == "refuse":
        raise NotFound("there is no such task")


async def endless(task_id: str) -> AsyncIterator[NodeCallRequest]:
    while True:
        yield NodeCallRequest(task_id=task_id, data=bytes(1000))


def with_channel(call: Callable[[Channel], Awaitable[None]]) -> None:
    async def main(path: Path) -> None:
        server = await serve_unix(
            path, [bind(NodeAgentService.audit, audit), bind(NodeAgentService.call, end_early)]
        )
        try:
            async with asyncio.timeout(120), connect_unix(path) as channel:
                for _ in range(CALLS):
                    await call(channel)
        finally:
            await server.stop()

    with TemporaryDirectory(prefix=f"{prefix()}-sends-") as folder:
        asyncio.run(main(Path(folder) / "agent.sock"))


async def read_all(channel: Channel, task_id: str, pause_s: float) -> list[bytes]:
    received = list[bytes]()
    async with aclosing(channel.exchange(NodeAgentService.call, endless(task_id))) as responses:
        async for response in responses:
            received.append(response.data)
            if pause_s:
                await asyncio.sleep(pause_s)
    return received


@pytest.mark.parametrize("pause_s", [0, 0.002])
def test_a_call_that_the_server_ends_well_ends_well(pause_s: float) -> None:
    async def call(channel: Channel) -> None:
        assert await read_all(channel, "", pause_s) == [b"last"]

    with_channel(call)


@pytest.mark.parametrize("pause_s", [0, 0.002])
def test_a_refusal_reaches_the_caller(pause_s: float) -> None:
    async def call(channel: Channel) -> None:
        with pytest.raises(NotFound, match="there is no such task"):
            await read_all(channel, "refuse", pause_s)

    with_channel(call)


def test_the_requests_are_closed_without_the_garbage_collector() -> None:
    """The end finds this stream at its `yield`, where no cancellation reaches it."""

    async def call(channel: Channel) -> None:
        closed = asyncio.Event()

        async def requests() -> AsyncIterator[NodeCallRequest]:
            try:
                while True:
                    yield NodeCallRequest(task_id="refuse")
            finally:
                await asyncio.sleep(0.001)
                closed.set()

        kept = requests()
        with pytest.raises(NotFound):
            async for _ in channel.exchange(NodeAgentService.call, kept):
                pass
        await asyncio.wait_for(closed.wait(), 30)

    with_channel(call)
