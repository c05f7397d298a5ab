"""What the gateway relies on in aiohttp's protocol class, which is only partly documented.

This is why `pyproject.toml` caps aiohttp. Before raising the cap, run these tests with the new version.
"""

import ast
import asyncio
import inspect
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, closing

import pytest
from aiohttp import web

from gateway import http_server
from gateway.docker_api import connection
from gateway.docker_api.local.hijack import Hijacked, hijack
from gateway.http_server import HttpServer
from gateway.metrics import metrics_server
from tests.support.waiting import TIMEOUT_S, wait_until_async

GET = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"


@asynccontextmanager
async def connected(
    handler: Callable[[web.BaseRequest], Awaitable[web.StreamResponse]],
) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    """A client of a server with this handler. The server must have closed the connection by the end."""
    server, (near, far) = HttpServer(handler, connection.DockerConnection), socket.socketpair()
    await asyncio.get_running_loop().connect_accepted_socket(server, far)
    reader, writer = await asyncio.open_connection(sock=near)
    with closing(writer):
        async with asyncio.timeout(TIMEOUT_S):
            yield reader, writer
        await wait_until_async("the end of the connection", lambda: not server.connections)


async def slowly(_: web.BaseRequest) -> web.Response:
    await asyncio.sleep(0.02)  # so that the end of the input comes first
    return web.Response(text="done")


@pytest.mark.parametrize(
    ("sent", "status"), [(GET, b"200"), (b"\0\r\n\r\n", b"400"), (GET[:-4], b""), (b"", b"")]
)
@pytest.mark.parametrize("earlier_requests", [0, 1])
def test_after_a_half_close_a_whole_request_is_answered_and_the_connection_ends(
    sent: bytes, status: bytes, earlier_requests: int
) -> None:
    async def test() -> None:
        async with connected(slowly) as (reader, writer):
            for _ in range(earlier_requests):
                writer.write(GET)
                await reader.readuntil(b"done")
            writer.write(sent)
            writer.write_eof()
            assert (await reader.read())[9:12] == status

    asyncio.run(test())


@pytest.mark.parametrize(
    "rest", [b"Content-Length: 9\r\n\r\nhalf", b"Transfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n"]
)
def test_an_upload_that_breaks_off_ends_its_handler(rest: bytes) -> None:
    async def test() -> None:
        begun, ended = asyncio.Event(), asyncio.Event()

        async def receive(request: web.BaseRequest) -> web.Response:
            begun.set()
            try:
                return web.Response(body=await request.read())
            finally:
                ended.set()

        async with connected(receive) as (reader, writer):
            writer.write(b"PUT / HTTP/1.1\r\nHost: x\r\n" + rest)
            await begun.wait()
            writer.write_eof()
            assert await reader.read() == b""
            await ended.wait()

    asyncio.run(test())


def test_a_half_close_ends_a_stream() -> None:
    async def endless(request: web.BaseRequest) -> web.StreamResponse:
        request.protocol.streaming = True
        await web.StreamResponse().prepare(request)
        return await asyncio.Future()

    async def test() -> None:
        async with connected(endless) as (reader, writer):
            writer.write(GET)
            await reader.readuntil(b"\r\n\r\n")
            writer.write_eof()
            assert await reader.read() == b""

    asyncio.run(test())


def test_a_hijacked_connection_is_a_plain_stream_each_way() -> None:
    size = 2_000_000

    async def count(request: web.BaseRequest) -> web.StreamResponse:
        stream, total = await hijack(request, frames=False), 0
        while data := await stream.read():
            total += len(data)
        await stream.write(b"%d" % total)
        return Hijacked()

    async def test() -> None:
        async with connected(count) as (reader, writer):
            writer.write(GET[:-2] + b"Connection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
            await reader.readuntil(b"\r\n\r\n")
            writer.write(b"x" * size)
            writer.write_eof()
            assert await reader.read() == b"%d" % size

    asyncio.run(test())


def test_no_private_attribute_of_aiohttp_is_used_or_overwritten() -> None:
    async def names() -> set[str]:
        server = web.Server(slowly)
        return {name for name in (*dir(server), *dir(server())) if name[0] == "_" and name[1] != "_"}

    private = asyncio.run(names())
    assert "_loop" in private
    for module in (http_server, connection, metrics_server):
        nodes = ast.walk(ast.parse(inspect.getsource(module)))
        assert not private & {node.attr for node in nodes if isinstance(node, ast.Attribute)}


@pytest.mark.parametrize("is_gone", [False, True])
def test_a_broken_connection_is_logged_unless_it_is_that_of_the_client(
    is_gone: bool, caplog: pytest.LogCaptureFixture
) -> None:
    async def handler(request: web.BaseRequest) -> web.StreamResponse:
        if is_gone:
            assert request.transport is not None
            request.transport.close()
            await web.StreamResponse().prepare(request)
        raise ConnectionResetError("of another server")

    async def test() -> None:
        async with connected(handler) as (reader, writer):
            writer.write(GET)
            assert (await reader.read())[9:12] == (b"" if is_gone else b"500")

    asyncio.run(test())
    assert [each.levelname for each in caplog.records] == ([] if is_gone else ["ERROR"])
