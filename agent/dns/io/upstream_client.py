"""Sends the queries that `forwarder.Forwarder` wants to send: one socket for each exchange, one timer for all."""

import asyncio
import logging
import socket
from collections import Counter, deque
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from random import Random

from covey import limits
from covey.io import call_errors
from covey.io.waiting import cancel_and_wait
from covey.statemachine import Tick

from ..codec import Question
from ..forwarder import (
    CloseExchange,
    ContainerGone,
    Effect,
    Event,
    Forwarder,
    QueryReceived,
    ReplyReceived,
    SendAnswer,
    SendQuery,
    SocketFailed,
)
from ..view import DnsView
from . import sockets
from .name_server import AnswerCallback as Callback

log = logging.getLogger(__name__)


UPSTREAM = "upstream "
"""With this begins what is counted of servers that do not answer."""


class UpstreamClient:
    """Forwards queries to upstream servers. Each gets one answer, unless its container is removed."""

    def __init__(self, rng: Random, counts: Counter[str]) -> None:
        self._machine = Forwarder(rng)
        self._counts = counts
        self._loop = asyncio.get_running_loop()
        self._clients: dict[int, tuple[str, Callback]] = {}
        self._namespaces: dict[str, Path] = {}
        self._last_client = 0
        self._datagrams: dict[int, socket.socket] = {}
        self._streams: dict[int, asyncio.Task[None]] = {}
        self._timer: asyncio.TimerHandle | None = None

    def forward(
        self, view: DnsView, query: bytes, question: Question, stream: bool, respond: Callback
    ) -> None:
        """Forward `query`, and call `respond` with the answer."""
        resolver = view.resolver
        self._last_client += 1
        self._clients[self._last_client] = (resolver.task_id, respond)
        self._namespaces[resolver.task_id] = Path(resolver.netns)
        self._tick()
        self._step(
            QueryReceived(self._last_client, resolver.task_id, query, question, resolver.upstreams, stream)
        )

    def over_limit(self, task_id: str) -> dict[str, int]:
        """How many queries of a container were refused because too many were waiting, with that reason."""
        refused = self._machine.over_limit[task_id]
        return {"too many questions under way": refused} if refused else {}

    def forget(self, task_id: str) -> None:
        """Drop the queries of a container that is gone."""
        self._step(ContainerGone(task_id))
        for client in [client for client, (owner, _) in self._clients.items() if owner == task_id]:
            del self._clients[client]
        self._namespaces.pop(task_id, None)

    async def close(self) -> None:
        """Close every socket. Queries that are still waiting get no answer."""
        if self._timer is not None:
            self._timer.cancel()
        streams = list(self._streams.values())
        for exchange in [*self._datagrams, *self._streams]:
            self._close(exchange)
        await cancel_and_wait(*streams)

    def _tick(self) -> None:
        # An exchange's timeout starts when it is sent, so the forwarder must know the time before.
        self._perform(self._machine.step(Tick(self._now_ms())))

    def _step(self, event: Event) -> None:
        self._perform(self._machine.step(event))
        self._set_timer()

    def _perform(self, effects: Sequence[Effect]) -> None:
        waiting = deque(effects)
        while waiting:
            match waiting.popleft():
                case SendQuery() as send if send.stream:
                    task = self._loop.create_task(self._ask_by_stream(send))
                    self._streams[send.exchange] = task
                case SendQuery() as send:
                    waiting.extend(self._send(send))
                case CloseExchange(exchange):
                    self._close(exchange)
                case SendAnswer(client, data):
                    _, respond = self._clients.pop(client)
                    with call_errors.contained("a DNS answer"):  # the other effects are for other queries
                        respond(data)

    def _send(self, send: SendQuery) -> Sequence[Effect]:
        try:
            sock = sockets.send_query(self._namespace(send), send.upstream, send.data)
        except Exception as error:  # noqa: BLE001
            self._count_error(send, error)
            return self._machine.step(SocketFailed(send.exchange))
        self._datagrams[send.exchange] = sock
        self._loop.add_reader(sock.fileno(), self._readable, send, sock)
        return ()

    def _readable(self, send: SendQuery, sock: socket.socket) -> None:
        try:
            data = sock.recv(65_535)
        except BlockingIOError:
            return
        except OSError as error:
            self._count_error(send, error)
            self._step(SocketFailed(send.exchange))
        else:
            self._step(ReplyReceived(send.exchange, data))

    async def _ask_by_stream(self, send: SendQuery) -> None:
        try:
            async with asyncio.timeout(limits.dns_upstream_timeout_ms / 1000):
                data = await self._ask_stream(send)
        except Exception as error:  # noqa: BLE001
            self._count_error(send, error)
            event: Event = SocketFailed(send.exchange)
        else:
            event = ReplyReceived(send.exchange, data)
        self._streams.pop(send.exchange, None)  # before `_step`, whose CloseExchange would cancel this task
        self._step(event)
        if isinstance(event, ReplyReceived):
            self._step(SocketFailed(send.exchange))  # if the reply was not accepted: no other will come

    async def _ask_stream(self, send: SendQuery) -> bytes:
        sock = sockets.stream_socket(self._namespace(send), send.upstream)
        try:
            await self._loop.sock_connect(sock, sockets.socket_address(sock, send.upstream))
            reader, writer = await asyncio.open_connection(sock=sock)
        except BaseException:
            sock.close()
            raise
        try:
            writer.write(len(send.data).to_bytes(2, "big") + send.data)
            await writer.drain()
            length = int.from_bytes(await reader.readexactly(2), "big")
            return await reader.readexactly(length)
        finally:
            writer.close()
            with suppress(OSError):
                await writer.wait_closed()

    def _close(self, exchange: int) -> None:
        sock = self._datagrams.pop(exchange, None)
        if sock is not None:
            self._loop.remove_reader(sock.fileno())
            sock.close()
        stream = self._streams.pop(exchange, None)
        if stream is not None:
            stream.cancel()

    def _namespace(self, send: SendQuery) -> Path | None:
        return None if send.upstream.from_node else self._namespaces[send.task_id]

    def _set_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        wake_at_ms = self._machine.wake_at_ms()
        self._timer = None
        if wake_at_ms is not None:
            delay_s = max(0, wake_at_ms - self._now_ms()) / 1000 + 0.001
            self._timer = self._loop.call_later(delay_s, self._on_timer)

    def _on_timer(self) -> None:
        self._tick()
        self._set_timer()

    def _now_ms(self) -> int:
        return int(self._loop.time() * 1000)

    def _count_error(self, send: SendQuery, error: Exception) -> None:
        if not isinstance(error, OSError | asyncio.IncompleteReadError):
            call_errors.report("a forwarded DNS query", error)
            return
        self._counts[f"{UPSTREAM}{send.upstream.address}: {type(error).__name__}"] += 1
        log.debug("upstream %s does not answer: %s", send.upstream.address, error)
