"""A connection to a collector. `send` returns once the messages have arrived, as far as the protocol can tell.

What was in transit when a connection broke, or the agent restarted, arrives twice: about 256 KiB over TCP, and otherwise
16 KiB. For UDP, the collector's name is looked up once a minute, so a collector that moves can cost a minute of lines.
"""

# shell: sends to sockets

import asyncio
import errno
import fcntl
import os
import socket
import ssl
import sys
import termios
import time
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Executor
from functools import partial
from typing import Any, Protocol, cast

from covey import limits
from covey.errors import InvalidArgument
from covey.io.waiting import Poll
from covey.model.logs.log_drivers import CollectorAddress, is_set
from covey.model.specs import LogConfig
from covey.statemachine.backoff import Backoff

from .formats import Messages

LOG_FIRST_SEND_WAIT_S = 0.5
"""The first messages count only if the connection lasts this long: proxies and servers of TLS 1.3 refuse late."""

LOG_LOOKUP_PERIOD_S = 60.0
"""How often the name of a collector is looked up again for UDP, where a former address may stay silent."""

_DATAGRAMS_AT_ONCE = 32  # more would overflow the buffer of a receiver that keeps up
_POLL_S, _POLL_S_MAX = 0.001, 0.1


class CollectorConnection(Protocol):
    """An open connection."""

    async def send(self, batch: Sequence[Messages]) -> int:
        """Send messages. Returns how many were too large. After an OSError, any of them may be missing."""
        ...

    def is_open(self) -> bool:
        """Whether the collector has not closed it."""
        ...

    def close(self) -> None:
        """Close it at once."""
        ...


def tls_context(log: LogConfig) -> ssl.SSLContext:
    """Read the files that the options name. It blocks. Raises `InvalidArgument`."""
    ca, cert, key = (log.options.get(f"syslog-tls-{name}") for name in ("ca-cert", "cert", "key"))
    for name, path in (("ca-cert", ca), ("cert", cert), ("key", key)):
        if path and not os.path.isfile(path):
            raise InvalidArgument(f"log-opt syslog-tls-{name}: this node has no file {path}; copy it there")
    what = f"syslog-tls-ca-cert: {ca} is not a certificate"
    try:
        context = ssl.create_default_context(cafile=ca)
        if cert:
            what = f"syslog-tls-cert: {cert} and {key} are not a certificate and its key without a password"
            context.load_cert_chain(cert, key, password=b"")
    except OSError as error:
        raise InvalidArgument(f"log-opt {what} ({error}); use files in PEM form") from error
    if is_set(log, "syslog-tls-skip-verify"):
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


async def connect(address: CollectorAddress, log: LogConfig, threads: Executor) -> CollectorConnection:
    """Connect. What blocks runs in `threads`. Raises OSError, or `InvalidArgument` for the files of TLS."""
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(limits.log_collector_timeout_s):
        if address.port:
            sock = await _connected_by_name(address, threads)
        else:  # as syslog(3), which finds out the type of /dev/log by trying
            kinds = (
                (socket.SOCK_STREAM,) if log.driver == "fluentd" else (socket.SOCK_DGRAM, socket.SOCK_STREAM)
            )
            sock = await _first_connected([(socket.AF_UNIX, kind, address.host) for kind in kinds])
        if sock.type == socket.SOCK_DGRAM:
            return _Datagrams(sock, partial(_connected_by_name, address, threads) if address.port else None)
        try:
            context = await loop.run_in_executor(threads, tls_context, log) if address.has_tls else None
        except BaseException:
            sock.close()
            raise
        name = address.host if context else None
        return (await loop.create_connection(_Stream, sock=sock, ssl=context, server_hostname=name))[1]


async def _connected_by_name(address: CollectorAddress, threads: Executor) -> socket.socket:
    kind = socket.SOCK_DGRAM if address.scheme == "udp" else socket.SOCK_STREAM
    found = await asyncio.get_running_loop().run_in_executor(
        threads, socket.getaddrinfo, address.host, address.port, 0, kind
    )
    found.sort(key=lambda each: each[0] != socket.AF_INET)  # UDP cannot tell which one works
    return await _first_connected([(each[0], kind, each[4]) for each in found])


async def _first_connected(choices: Sequence[tuple[int, int, Any]]) -> socket.socket:
    failure = OSError("it has no address")
    for family, kind, place in choices:
        sock = None
        try:
            sock = socket.socket(family, kind | socket.SOCK_NONBLOCK)
            async with asyncio.timeout(limits.log_collector_timeout_s / len(choices)):
                await asyncio.get_running_loop().sock_connect(sock, place)
            connected, sock = sock, None
        except OSError as error:
            failure = error
        else:
            return connected
        finally:
            if sock is not None:
                sock.close()
    raise failure


class _Datagrams:
    """UDP says only that a port is closed. A local socket makes us wait while its receiver is behind."""

    def __init__(self, sock: socket.socket, look_up: Callable[[], Awaitable[socket.socket]] | None) -> None:
        self._socket = sock
        self._look_up, self._looked_up_s = look_up, time.monotonic()
        self._is_new = sock.family != socket.AF_UNIX

    async def _follow_name(self) -> None:
        if self._look_up is None or time.monotonic() - self._looked_up_s < LOG_LOOKUP_PERIOD_S:
            return
        try:
            async with asyncio.timeout(limits.log_collector_timeout_s):
                other = await self._look_up()
        except OSError:
            return  # a name server that fails says nothing about the collector
        finally:
            self._looked_up_s = time.monotonic()
        if other.getpeername() != self._socket.getpeername():
            self._socket, other, self._is_new = other, self._socket, True
        other.close()

    async def send(self, batch: Sequence[Messages]) -> int:
        await self._follow_name()
        too_large = 0
        for number, piece in enumerate((piece for each in batch for piece in each.pieces), 1):
            try:
                async with asyncio.timeout(limits.log_collector_timeout_s):
                    await asyncio.get_running_loop().sock_sendall(self._socket, piece)
            except OSError as error:
                if error.errno != errno.EMSGSIZE:
                    raise
                too_large += 1
            if number % _DATAGRAMS_AT_ONCE == 0:
                await asyncio.sleep(_POLL_S)
        await asyncio.sleep(LOG_FIRST_SEND_WAIT_S if self._is_new else _POLL_S)
        self._is_new = False
        if code := self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
        return too_large

    def is_open(self) -> bool:
        return True

    def close(self) -> None:
        self._socket.close()


class _Stream(asyncio.Protocol):
    """Messages have arrived when the kernel at the other end has acknowledged them, and their receipts are here."""

    _transport: asyncio.Transport

    def __init__(self) -> None:
        self._failure: OSError | None = None
        self._receipts = set[bytes]()
        self._received = b""
        self._is_new = True

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        received = self._received + data
        self._receipts = {each for each in self._receipts if each not in received}
        self._received = received[-64:]  # a receipt may come in two parts

    def eof_received(self) -> None:
        self.connection_lost(None)

    def connection_lost(self, exc: Exception | None) -> None:
        self._failure = self._failure or (
            exc if isinstance(exc, OSError) else OSError("it closed the connection")
        )

    async def send(self, batch: Sequence[Messages]) -> int:
        self._receipts = {each.receipt for each in batch if each.receipt}
        self._transport.write(b"".join(piece for each in batch for piece in each.pieces))
        least, poll = sys.maxsize, Poll(Backoff(_POLL_S, _POLL_S_MAX), limits.log_collector_timeout_s)
        while True:
            await poll.pause()
            if not (left := self._left()):
                break
            if left < least:
                least = left
                poll.restart()
            elif poll.expired:
                raise TimeoutError
        if self._is_new:
            await asyncio.sleep(LOG_FIRST_SEND_WAIT_S)
            self._is_new = False
            self._left()
        return 0

    def _left(self) -> int:
        """Count the bytes and receipts that are outstanding. Raises OSError if the connection has ended."""
        if self._failure is not None:
            raise self._failure
        sock = self._transport.get_extra_info("socket")
        if sock is None or sock.fileno() < 0:
            raise OSError("it closed the connection")
        unacknowledged = int.from_bytes(fcntl.ioctl(sock.fileno(), termios.TIOCOUTQ, bytes(4)), sys.byteorder)
        return self._transport.get_write_buffer_size() + unacknowledged + len(self._receipts)

    def is_open(self) -> bool:
        return self._failure is None and not self._transport.is_closing()

    def close(self) -> None:
        self._transport.abort()
