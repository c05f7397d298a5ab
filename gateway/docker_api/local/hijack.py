"""Turns the connection of a request into a plain stream each way, as Docker's clients want it for terminals and stdin.

The answer is `101 UPGRADED`, or `200 OK` for clients that do not ask for an upgrade. What follows is not HTTP.
Clients must wait for that answer before they send input, as Docker's own do: aiohttp discards what comes earlier.
"""

# shell: sends and receives

import asyncio
import fcntl
import select
import termios
from collections import deque
from collections.abc import AsyncIterator

from aiohttp import web

from covey import limits
from covey.client.node_calls import NodeCall
from covey.errors import InvalidArgument
from covey.io.waiting import Poll
from covey.v1.node_calls_pb2 import NodeCallResponse

from ..connection import DockerConnection
from ..http_answers import HEADERS

EXEC_HANG_UP_CHECK_S = 1.0  # how soon a silent command ends after its client of Docker's API has gone
HEADERS_PAUSE_S = 0.02  # at least this long between headers and output, for clients behind a proxy or TCP
HEADERS_READ_TIMEOUT_S = 5.0  # then the output follows, even if the client has not read the headers
DETACH_KEYS_MAX = 32

RAW, FRAMES = "application/vnd.docker.raw-stream", "application/vnd.docker.multiplexed-stream"

_KEYS = {f"ctrl-{chr(ord('@') + code).lower()}": code for code in range(32)} | {"DEL": 127}


def detach_keys(text: str) -> bytes:
    """Parse keys such as `ctrl-a,d`; nothing means Docker's default. Raises `InvalidArgument`."""
    keys = (text or "ctrl-p,ctrl-q").split(",")
    if len(keys) > DETACH_KEYS_MAX or not all(
        key in _KEYS or (len(key) == 1 and key.isascii()) for key in keys
    ):
        raise InvalidArgument(
            f"Invalid detach keys ({text[:100]!r}) provided; write up to {DETACH_KEYS_MAX}, like ctrl-a,d"
        )
    return bytes(_KEYS[key] if key in _KEYS else ord(key) for key in keys)


class HijackedStream(asyncio.Protocol):
    """The stream to a client. If the client is gone, the request's handler is cancelled."""

    def __init__(self, connection: DockerConnection, transport: asyncio.Transport, *, frames: bool) -> None:
        self._connection = connection
        self._transport = transport
        self._frames = frames
        self._received: deque[bytes] = deque()
        self._size = 0
        self._ended = False
        self._readable, self._writable = asyncio.Event(), asyncio.Event()
        self._writable.set()

    async def read(self) -> bytes:
        """Return what the client has sent; nothing once it sends no more."""
        while not self._received:
            if self._ended:
                return b""
            self._readable.clear()
            await self._readable.wait()
        data = self._received.popleft()
        self._size -= len(data)
        if self._size <= limits.archive_message_bytes and not self._ended:
            self._transport.resume_reading()
        return data

    async def write(self, data: bytes, *, stderr: bool = False) -> None:
        """Send output. Waits while the client does not read; drops it if the client is gone."""
        if self._transport.is_closing():
            return
        if self._frames:
            self._transport.write(bytes([2 if stderr else 1, 0, 0, 0]) + len(data).to_bytes(4))
        self._transport.write(data)
        await self._writable.wait()

    async def input(self, keys: bytes) -> AsyncIterator[bytes]:
        """Yield what the client sends, up to the detach keys. What may be their beginning is held back."""
        held = b""
        while data := await self.read():
            data = held + data
            if keys and keys in data:
                held = data.partition(keys)[0]
                break
            held = next((keys[:size] for size in range(len(keys), 0, -1) if data.endswith(keys[:size])), b"")
            if data != held:
                yield data.removesuffix(held)
        if held:
            yield held

    async def feed(self, call: NodeCall, keys: bytes = b"") -> bool:
        """Send what the client sends as the input of a call. Returns True if it has detached; the input stays open then.

        Pass `keys` only for a terminal. There the end of the input detaches too, as with Docker: the `docker` command
        does not send the keys, but closes the connection when it reads them.
        """
        async for data in self.input(keys):
            await call.send(data, limits.archive_message_bytes)
        if not keys:
            await call.end_input()
        return bool(keys)

    async def write_output(self, response: NodeCallResponse, *, stdout: bool, stderr: bool) -> None:
        """Send the output in a response of the agent, if the client wants that stream."""
        if response.data and stdout:
            await self.write(response.data)
        elif response.error_data and stderr:
            await self.write(response.error_data, stderr=True)

    def close(self) -> None:
        """End the connection, which cancels the request's handler."""
        self._transport.close()

    async def watch(self) -> None:
        """End the connection if the client is gone. After a half-close, only polling detects that."""
        if self._transport.is_closing():
            return
        poll = select.poll()
        poll.register(self._transport.get_extra_info("socket").fileno(), 0)  # POLLHUP always counts
        while not self._transport.is_closing():
            if poll.poll(0):
                self._transport.abort()
                return
            await asyncio.sleep(EXEC_HANG_UP_CHECK_S)

    def data_received(self, data: bytes) -> None:
        """Buffer the data, and pause reading if the buffer is full."""
        self._received.append(data)
        self._size += len(data)
        self._readable.set()
        if self._size > limits.archive_message_bytes:
            self._transport.pause_reading()

    def eof_received(self) -> bool:
        """Keep the connection open for output."""
        self._ended = True
        self._readable.set()
        return True

    def pause_writing(self) -> None:
        """Let `write` wait."""
        self._writable.clear()

    def resume_writing(self) -> None:
        """Let `write` go on."""
        self._writable.set()

    def connection_lost(self, exc: Exception | None) -> None:
        """Cancel the handler, as for other requests."""
        self._ended = True
        self._readable.set()
        self._writable.set()
        self._connection.connection_lost(exc)


async def hijack(request: web.BaseRequest, *, frames: bool, protocol: str = "tcp") -> HijackedStream:
    """Answer a request whose body was read, and return the stream that follows. With `frames`, output has headers."""
    connection, transport = request.protocol, request.transport
    assert isinstance(connection, DockerConnection)
    assert isinstance(transport, asyncio.Transport)
    upgrade = "upgrade" in request.headers.get("Connection", "").lower()
    first = "101 UPGRADED" if upgrade else "200 OK"
    headers = {**HEADERS, "Content-Type": FRAMES if frames else RAW}
    if upgrade:
        headers |= {"Connection": "Upgrade", "Upgrade": protocol}
    lines = [f"HTTP/1.1 {first}", *(f"{name}: {value}" for name, value in headers.items()), "", ""]
    stream = HijackedStream(connection, transport, frames=frames)
    transport.set_protocol(stream)
    transport.write("\r\n".join(lines).encode())
    await _wait_read(transport)
    return stream


async def _wait_read(transport: asyncio.Transport) -> None:
    """Wait until the client has read the headers.

    docker-py reads them through a buffer, and then goes on with the bare socket: output that came with them is lost. A
    unix socket tells whether its peer has read everything (SIOCOUTQ, which has the number of TIOCOUTQ).
    """
    poll = Poll(HEADERS_PAUSE_S, HEADERS_READ_TIMEOUT_S)
    while await poll.again() and not transport.is_closing():
        if not any(fcntl.ioctl(transport.get_extra_info("socket"), termios.TIOCOUTQ, bytes(4))):
            return


class Hijacked(web.Response):  # type: ignore[misc]
    """What the handler of a hijacked request returns: nothing more is sent, and the connection ends."""

    def __init__(self) -> None:
        super().__init__()
        self.force_close()

    async def prepare(self, request: web.BaseRequest) -> None:
        """Send no headers."""

    async def write_eof(self, data: bytes = b"") -> None:
        """Send no body."""
