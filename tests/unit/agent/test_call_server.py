"""Calls that reach an agent before it has taken over its containers."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator

import pytest

from agent.calls.call_server import CallServer
from agent.calls.received_call import ReceivedCall
from covey import limits
from covey.errors import Unavailable
from covey.v1.containers_pb2 import ListContainers
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse


async def ask(server: CallServer, received: asyncio.Event) -> list[bytes]:
    async def requests() -> AsyncIterator[NodeCallRequest]:
        received.set()
        yield NodeCallRequest(list_containers=ListContainers())

    return [each.data async for each in server.answer(requests())]


def test_a_call_waits_until_the_agent_is_ready() -> None:
    async def answer(_call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        yield NodeCallResponse(data=b"ready")

    async def main() -> None:
        server, received = CallServer(), asyncio.Event()
        call = asyncio.create_task(ask(server, received))
        await received.wait()
        server.operations = {"list_containers": answer}
        assert await call == [b"ready"]

    asyncio.run(main())


def test_it_does_not_wait_for_ever(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "agent_starting_wait_s", 0.01)
    with pytest.raises(Unavailable, match="still recovering its containers"):
        asyncio.run(ask(CallServer(), asyncio.Event()))
