"""Serves the DNS queries of one container."""

import asyncio
import errno
import logging
import socket
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random

from covey import limits
from covey.io import call_errors
from covey.io.waiting import within

from .. import codec
from ..answer import DropQuery, Forward, answer, udp_room
from ..codec import Question
from ..view import DnsView
from .sockets import ListeningSockets

DNS_ACCEPT_PAUSE_MS = 1_000  # after a connection was not accepted, because no file descriptors were left
DNS_DATAGRAMS_PER_WAKEUP = 32

log = logging.getLogger(__name__)

AnswerCallback = Callable[[bytes], None]
ForwardCallback = Callable[[DnsView, bytes, Question, bool, AnswerCallback], None]

_LENGTH_BYTES = 2


@dataclass(slots=True)
class DnsTraffic:
    """What all containers of the node do together: open TCP connections, and queries so far.

    `answers` are by response code, with those of upstream servers, to which `forwarded` queries went.
    """

    connections: int = 0
    answers: list[int] = field(default_factory=lambda: [0] * 16)
    forwarded: int = 0
    dropped: int = 0


class ContainerNameServer:
    """Serves one container until `close`. `forward` takes the queries for names that are not ours."""

    def __init__(
        self,
        view: DnsView,
        listening: ListeningSockets,
        forward: ForwardCallback,
        counts: Counter[str],
        traffic: DnsTraffic,
        rng: Random,
    ) -> None:
        self.view = view
        self._traffic = traffic
        self._rng = rng
        self.listening = listening
        self._forward = forward
        self._counts = counts
        # Of this container alone, and only what nobody sends who means well.
        self.dropped: Counter[str] = Counter()
        self._streams: set[asyncio.Task[None]] = set()
        self._pause: asyncio.TimerHandle | None = None
        self._loop = asyncio.get_running_loop()
        self._loop.add_reader(listening.udp.fileno(), self._read_datagrams)
        self._loop.add_reader(listening.tcp.fileno(), self._accept)

    def close(self) -> None:
        """Answer the queries that have arrived, and close the sockets."""
        self._read_datagrams()
        self._loop.remove_reader(self.listening.udp.fileno())
        self._loop.remove_reader(self.listening.tcp.fileno())
        self.listening.close()
        if self._pause is not None:
            self._pause.cancel()
        for stream in self._streams:
            stream.cancel()

    def _read_datagrams(self) -> None:
        # Several datagrams for each wakeup: the event loop's own work takes ten times as long as a quick answer.
        sock, view = self.listening.udp, self.view
        for _ in range(DNS_DATAGRAMS_PER_WAKEUP):
            try:
                query, client = sock.recvfrom(limits.dns_query_bytes_max + 1)
            except BlockingIOError:
                return
            except OSError as error:  # an ICMP error for an earlier answer: keep reading
                self._counts[f"receive: {error.strerror}"] += 1
                continue
            try:
                # Random, not counted up: libc asks for A and AAAA at once, so A would get only every second
                # address first.
                decision = answer(query, view, self._rng.getrandbits(30))
                if type(decision) is bytes:
                    self._send(decision, client)
                elif isinstance(decision, Forward):
                    self._traffic.forwarded += 1
                    self._forward(
                        view, query, decision.question, False, self._reply_to(query, decision, client)
                    )
                elif isinstance(decision, DropQuery):
                    self._drop(decision.reason)
            except Exception as error:  # noqa: BLE001
                call_errors.report("a DNS query", error)
                if codec.is_query(query):
                    self._send(codec.refusal(query, codec.SERVFAIL, codec.read_question(query)), client)

    def _drop(self, reason: str) -> None:
        self._counts[reason] += 1
        self.dropped[reason] += 1
        self._traffic.dropped += 1

    def _reply_to(self, query: bytes, decision: Forward, client: tuple[str, int]) -> AnswerCallback:
        def reply(data: bytes) -> None:
            if len(data) > udp_room(query, decision.question):
                data = codec.truncated(data, decision.question)
            self._send(data, client)

        return reply

    def _send(self, data: bytes, client: tuple[str, int]) -> None:
        self._traffic.answers[data[3] & 0x0F] += 1
        try:
            self.listening.udp.sendto(data, client)
        except OSError as error:  # the buffer is full, or the container is ending: the client asks again
            self._counts[f"send: {error.strerror}"] += 1

    def _accept(self) -> None:
        try:
            connection, _ = self.listening.tcp.accept()
        except BlockingIOError:
            return
        except OSError as error:
            self._counts[f"accept: {error.strerror}"] += 1
            if error.errno in (errno.EMFILE, errno.ENFILE):
                # The connection stays in the queue, so the event loop would spin: stop listening for a moment.
                self._loop.remove_reader(self.listening.tcp.fileno())
                self._pause = self._loop.call_later(DNS_ACCEPT_PAUSE_MS / 1000, self._accept_again)
            return
        free = limits.dns_tcp_connections_max - self._traffic.connections
        if len(self._streams) >= min(limits.dns_tcp_connections_per_container_max, free // 2):
            self._drop("too many connections")
            connection.close()
            return
        connection.setblocking(False)
        stream = self._loop.create_task(self._serve_stream(connection))
        self._streams.add(stream)
        self._traffic.connections += 1
        stream.add_done_callback(self._ended)

    def _accept_again(self) -> None:
        self._pause = None
        self._loop.add_reader(self.listening.tcp.fileno(), self._accept)

    def _ended(self, stream: asyncio.Task[None]) -> None:
        self._streams.discard(stream)
        self._traffic.connections -= 1

    async def _serve_stream(self, connection: socket.socket) -> None:
        reader, writer = await asyncio.open_connection(sock=connection)
        writer.transport.set_write_buffer_limits(high=0)  # so that `drain` waits until everything is sent
        try:
            while True:
                async with asyncio.timeout(limits.dns_tcp_idle_ms / 1000):
                    length = int.from_bytes(await reader.readexactly(_LENGTH_BYTES), "big")
                    query = await reader.readexactly(length)
                reply = await self._answer_stream(query)
                if reply is None:
                    return
                self._traffic.answers[reply[3] & 0x0F] += 1
                writer.write(len(reply).to_bytes(_LENGTH_BYTES, "big") + reply)
                if not await within(limits.dns_tcp_idle_ms / 1000, writer.drain()):
                    self._drop("answers that nobody takes")
                    return
        except TimeoutError:
            self._counts["an idle connection"] += 1
        except (asyncio.IncompleteReadError, OSError):
            pass  # the client has closed the connection
        except Exception as error:  # noqa: BLE001
            call_errors.report("a DNS connection", error)
        finally:
            # Not `close`, which would wait until the client has taken everything.
            writer.transport.abort()

    async def _answer_stream(self, query: bytes) -> bytes | None:
        decision = answer(query, self.view, self._rng.getrandbits(30), stream=True)
        if isinstance(decision, Forward):
            self._traffic.forwarded += 1
            reply: asyncio.Future[bytes] = self._loop.create_future()
            self._forward(self.view, query, decision.question, True, lambda data: _resolve(reply, data))
            return await reply
        if isinstance(decision, DropQuery):
            self._drop(decision.reason)
            return None
        return decision


def _resolve(future: asyncio.Future[bytes], data: bytes) -> None:
    if not future.done():
        future.set_result(data)
