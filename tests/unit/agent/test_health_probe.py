"""Only Covey's own answer passes the probe of an address."""

import asyncio

import pytest

from agent.proxy.io.health_probe import probe_health
from covey.errors import FailedPrecondition


async def probe(answer: bytes) -> None:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        assert (await reader.readuntil(b"\r\n\r\n")).startswith(b"GET /covey-health ")
        writer.write(answer)
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        await probe_health(*server.sockets[0].getsockname())


@pytest.mark.parametrize(
    "other", [b"HTTP/1.1 200 OK\r\n\r\nwelcome\n", b"HTTP/1.1 503 No\r\n\r\nready\n", b""]
)
def test_only_a_ready_proxy_passes(other: bytes) -> None:
    asyncio.run(probe(b"HTTP/1.1 200 OK\r\ncontent-length: 6\r\n\r\nready\n"))
    with pytest.raises(FailedPrecondition, match="not as a proxy of Covey"):
        asyncio.run(probe(other))
