"""A frozen server is noticed, and a connection that delivers data slowly is kept."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress

import pytest

from covey import limits
from covey.errors import Interrupted
from covey.io.waiting import cancel_and_wait
from covey.v1.dispatcher_pb2 import FetchFileRequest
from covey.wire.channel import Channel, connect_control
from covey.wire.services import DispatcherService
from tests.support.agents.agent_node import AUTHORITY
from tests.support.agents.fake_manager import FakeManager

LARGE = "x" * 400_000  # takes 5 s, more than the times of keepalive


@pytest.fixture(autouse=True)
def short_keepalive(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "keepalive_period_ms", 1_000)
    monkeypatch.setattr(limits, "keepalive_timeout_ms", 2_000)


@asynccontextmanager
async def thin_link(frozen: asyncio.Event) -> AsyncIterator[Channel]:
    """A channel through a proxy that takes all data at once, like a long queue, and passes on 80 kB a second."""
    manager, pumps = FakeManager(AUTHORITY), list[asyncio.Task[None]]()
    manager.files = {"small": b"x", "large": LARGE.encode()}
    host, _, port = (await manager.serve()).rpartition(":")

    async def pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(ConnectionError):
            while data := await reader.read(4_000):
                writer.write(b"" if frozen.is_set() else data)
                await asyncio.sleep(0.05)

    async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        answers, requests = await asyncio.open_connection(host, port, limit=len(LARGE))
        pumps.extend(map(asyncio.create_task, (pump(reader, requests), pump(answers, writer))))

    proxy = await asyncio.start_server(accept, "127.0.0.1", limit=len(LARGE))
    try:
        async with connect_control(
            f"127.0.0.1:{proxy.sockets[0].getsockname()[1]}", AUTHORITY.node()
        ) as channel:
            yield channel
    finally:
        proxy.close()
        await cancel_and_wait(*pumps)
        await manager.stop()


async def fetch(channel: Channel, file_id: str, task_id: str = "") -> int:
    request = FetchFileRequest(file_id=file_id, task_id=task_id)
    return len((await channel.call(DispatcherService.fetch_file, request)).data)


def test_a_frozen_server_is_noticed_before_the_deadline_of_a_call() -> None:
    async def story() -> None:
        async with thin_link(frozen := asyncio.Event()) as channel:
            await fetch(channel, "small")
            frozen.set()
            with pytest.raises(Interrupted, match="lost the connection"):
                await fetch(channel, "small")

    asyncio.run(story())


def test_data_may_take_longer_than_a_ping_in_either_direction() -> None:
    async def story() -> None:
        async with thin_link(asyncio.Event()) as up, thin_link(asyncio.Event()) as down:
            assert await asyncio.gather(fetch(up, "small", LARGE), fetch(down, "large")) == [1, len(LARGE)]

    asyncio.run(story())
