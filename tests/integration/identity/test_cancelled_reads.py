"""A reader that is cancelled while a message is on its way leaves nothing in memory, in a client or a server."""

import asyncio
import ctypes
import gc
from collections.abc import AsyncIterable, AsyncIterator
from contextlib import aclosing
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from covey.io.waiting import within
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.channel import Channel, connect_unix
from covey.wire.method import Caller, bind
from covey.wire.receiving import received
from covey.wire.server import serve_unix
from covey.wire.services import DispatcherService, NodeAgentService
from tests.support.runs.leftovers import prefix

import grpc  # isort: skip  # after covey.wire

CALLS, DATA, READ_S = 60, bytes(500_000), 0.01


class Mallinfo(ctypes.Structure):
    _fields_ = [(f"field{number}", ctypes.c_size_t) for number in range(10)]


def allocated_bytes() -> int:
    """What malloc has handed out, by mmap and from its heaps. Python's own counts do not have grpc's buffers."""
    gc.collect()
    mallinfo2 = ctypes.CDLL(None).mallinfo2
    mallinfo2.restype = Mallinfo
    found = mallinfo2()
    return found.field4 + found.field7


async def drain(messages: AsyncIterable[object]) -> None:
    async for _ in messages:
        pass


async def answer(
    requests: AsyncIterable[NodeCallRequest], _caller: Caller
) -> AsyncIterator[NodeCallResponse]:
    if (await anext(aiter(requests))).task_id == "server":
        await within(READ_S, drain(requests))
        return
    while True:
        yield NodeCallResponse(data=DATA)


async def call(channel: Channel, reader: str) -> None:
    async def requests() -> AsyncIterator[NodeCallRequest]:
        yield NodeCallRequest(task_id=reader)
        while reader == "server":
            yield NodeCallRequest(data=DATA)

    async with aclosing(channel.exchange(NodeAgentService.call, requests())) as responses:
        if await anext(responses, None) is not None:
            await within(READ_S, drain(responses))


@pytest.mark.campaign
@pytest.mark.parametrize("reader", ["client", "server"])
def test_no_message_stays_in_memory(reader: str) -> None:
    async def calls(path: Path, count: int) -> None:
        server = await serve_unix(
            path, [bind(NodeAgentService.audit, drain), bind(NodeAgentService.call, answer)]
        )
        try:
            async with asyncio.timeout(120), connect_unix(path) as channel:
                for _ in range(count):
                    await call(channel, reader)
        finally:
            await server.stop()

    with TemporaryDirectory(prefix=f"{prefix()}-reads-") as folder:
        asyncio.run(calls(Path(folder) / "agent.sock", 3))
        before = allocated_bytes()
        asyncio.run(calls(Path(folder) / "agent.sock", CALLS))
    assert allocated_bytes() - before < 5 * len(DATA)


@pytest.mark.parametrize("method", [DispatcherService.session, NodeAgentService.call], ids=lambda m: m.name)
def test_requests_that_nobody_reads_cause_no_warning(method, recwarn: pytest.WarningsRecorder) -> None:
    """As when a follower sends an agent on to the leader: the warning would be in its log."""

    async def unread(requests, _context) -> AsyncIterator[bytes]:
        received(method, requests)
        yield b"elsewhere"

    async def ask() -> list[bytes]:
        server, handlers = grpc.aio.server(), {"m": grpc.stream_stream_rpc_method_handler(unread)}
        server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("s", handlers)])
        port = server.add_insecure_port("127.0.0.1:0")
        await server.start()
        try:
            async with grpc.aio.insecure_channel(f"127.0.0.1:{port}") as channel:
                return [each async for each in channel.stream_stream("/s/m")(timeout=60)]
        finally:
            await server.stop(None)

    assert asyncio.run(ask()) == [b"elsewhere"]
    gc.collect()
    assert [str(each.message) for each in recwarn] == []
