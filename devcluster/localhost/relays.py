"""Listens on this machine's loopback addresses, and passes on what comes to machines of a dev cluster."""

import asyncio
import errno
import logging
import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from covey.errors import CoveyError
from covey.io import netns

_log = logging.getLogger(__name__)
_connect_timeout_s = 2.0
_flow_idle_s = 60.0
_flows_max = 1024
_piece_bytes = 65_536
_bind_attempts = 5


class RelayTarget(NamedTuple):
    """An address and a port, as seen from a network namespace."""

    namespace: Path
    address: str
    port: int

    async def connect(self, kind: socket.SocketKind) -> socket.socket | None:
        """Return a connected socket; None if the machine is off, silent or refuses."""
        opened = None
        try:
            family = socket.AF_INET6 if ":" in self.address else socket.AF_INET
            opened = netns.socket_inside(self.namespace, family, kind)
            opened.setblocking(False)
            async with asyncio.timeout(_connect_timeout_s):
                await asyncio.get_running_loop().sock_connect(opened, (self.address, self.port))
        except (OSError, CoveyError) as error:
            _log.info("no connection to %s, port %d: %r", self.address, self.port, error)
            if opened is not None:
                opened.close()
            return None
        return opened


def bind_loopback(kind: socket.SocketKind, port: int) -> list[socket.socket]:
    """Bind a port of 127.0.0.1 and of ::1: `localhost` can be either. If it is taken on one of them, bind another."""
    for attempt in range(_bind_attempts):
        try:
            return _bound(kind, 0 if attempt else port)
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
    raise OSError(errno.EADDRINUSE, "no port is free")


def _bound(kind: socket.SocketKind, port: int) -> list[socket.socket]:
    found = [_bind(socket.AF_INET, kind, "127.0.0.1", port)]
    try:
        found.append(_bind(socket.AF_INET6, kind, "::1", found[0].getsockname()[1]))
    except OSError as error:
        if error.errno not in (errno.EAFNOSUPPORT, errno.EADDRNOTAVAIL):  # a machine without IPv6
            found[0].close()
            raise
    return found


def _bind(family: socket.AddressFamily, kind: socket.SocketKind, address: str, port: int) -> socket.socket:
    opened = socket.socket(family, kind)
    try:
        opened.setblocking(False)
        if kind == socket.SOCK_STREAM:  # for UDP, this option would share the port with its owner
            opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        opened.bind((address, port))
        if kind == socket.SOCK_STREAM:
            opened.listen(socket.SOMAXCONN)
    except OSError:
        opened.close()
        raise
    return opened


class PortRelay:
    """One port of localhost. Each connection, or each sender of datagrams, gets the first of `targets` that answers."""

    def __init__(self, kind: socket.SocketKind, wanted_port: int, targets: Sequence[RelayTarget]) -> None:
        self.targets = targets
        self._kind = kind
        self._sockets = bind_loopback(kind, wanted_port)
        self.port: int = self._sockets[0].getsockname()[1]
        self._servers = list[asyncio.Server]()
        self._tasks = set[asyncio.Task[None]]()

    async def start(self) -> None:
        """Begin to pass on."""
        for each in self._sockets:
            if self._kind == socket.SOCK_STREAM:
                self._servers.append(
                    await asyncio.start_server(self._serve, sock=each, backlog=socket.SOMAXCONN)
                )
            else:
                self._spawn(self._receive(each))

    async def close(self) -> None:
        """Free the port. Open connections go on."""
        for server in self._servers:
            server.close()
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)
        for each in self._sockets:
            each.close()

    def _spawn(self, work: Any) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _connect(self) -> socket.socket | None:
        for target in tuple(self.targets):
            if opened := await target.connect(self._kind):
                return opened
            self.targets = sorted(self.targets, key=target.__eq__)  # the next client does not wait for it
        return None

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await relay_stream(reader, writer, await self._connect())

    async def _receive(self, listening: socket.socket) -> None:
        loop, flows = asyncio.get_running_loop(), dict[Any, socket.socket]()
        while True:
            data, sender = await loop.sock_recvfrom(listening, _piece_bytes)
            if sender not in flows and len(flows) < _flows_max and (opened := await self._connect()):
                flows[sender] = opened
                self._spawn(_return_datagrams(opened, listening, sender, flows.pop))
            if sender in flows:
                with suppress(OSError):  # a datagram can be lost
                    flows[sender].send(data)


async def _return_datagrams(
    flow: socket.socket, listening: socket.socket, sender: Any, forget: Callable[[Any], object]
) -> None:
    """Pass on the answers, until none has come for a while or the port is refused. The next datagram starts anew."""
    try:
        with suppress(OSError):
            while True:
                async with asyncio.timeout(_flow_idle_s):
                    data = await asyncio.get_running_loop().sock_recv(flow, _piece_bytes)
                listening.sendto(data, sender)
    finally:
        forget(sender)
        flow.close()


async def relay_stream(
    reader: asyncio.StreamReader, writer: asyncio.StreamWriter, far: socket.socket | None
) -> None:
    """Pass on data both ways, each until its end. Without `far`, or after an error, both connections are dropped."""
    if far is None:
        writer.transport.abort()
        return
    far_reader, far_writer = await asyncio.open_connection(sock=far)

    async def copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        try:
            while data := await source.read(_piece_bytes):
                target.write(data)
                await target.drain()
            target.write_eof()
        except OSError:
            writer.transport.abort()
            far_writer.transport.abort()

    await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))
    writer.close()
    far_writer.close()


async def relay_read_request(
    target: RelayTarget, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    """Pass on one HTTP request, if it only reads. Every user of the machine can connect, and nodes run what they pull."""
    try:
        async with asyncio.timeout(_flow_idle_s):
            method = await reader.readexactly(4)
            head = method + await reader.readuntil(b"\r\n\r\n") if method in (b"GET ", b"HEAD") else b""
    except (OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError):
        head = b""
    if not head or head.count(b"\n") != head.count(b"\r\n"):
        writer.write(b"HTTP/1.1 405 Method Not Allowed\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
        writer.close()
        return
    far = await target.connect(socket.SOCK_STREAM)
    if far is None:
        writer.transport.abort()
        return
    loop = asyncio.get_running_loop()
    with far, suppress(OSError):  # the client notices that the answer is cut short
        await loop.sock_sendall(far, head.replace(b"\r\n", b"\r\nConnection: close\r\n", 1))
        while data := await loop.sock_recv(far, _piece_bytes):
            writer.write(data)
            await writer.drain()
    writer.close()
