"""The agent's connection to the DNS server: implements `Names`."""

# shell: reads and writes the connection, and waits for replies

import asyncio
import contextlib
import logging
from collections.abc import Callable, Iterable
from pathlib import Path
from random import Random
from types import TracebackType
from typing import TypeVar

from agent.audit_result import AuditResult
from covey import limits
from covey.errors import FailedPrecondition, PeerFault, Unavailable
from covey.io import call_errors
from covey.io.clock import now_ms
from covey.model.tables import NetworkTable

from .dns_audit import compare_served, expected_digest
from .dropped_queries import DroppedQueries
from .feed import FeedReply, FrameDecoder, Resolver, encode_frame
from .feed_outbox import FeedOutbox
from .names import Names

DNS_AUDIT_S = 10.0  # for the DNS server to report what it serves
DNS_READY_MS = 5_000
DNS_RECONNECT_MS_MAX = 400  # between attempts of the agent to connect to its DNS server; tasks wait for it
# How long confirming a network table waits for the names; below `limits.withdrawal_wait_ms`.
DNS_TABLE_MS = 1_000

R = TypeVar("R")
log = logging.getLogger(__name__)

_READ_BYTES = 64 * 1024


class DnsFeed:
    """Implements `Names`: `async with DnsFeed(config.dns_socket, Random()) as names: ...`.

    While there is no server, it retries the connection with backoff. Then it sends everything again.
    """

    def __init__(self, socket: Path, rng: Random) -> None:
        self._socket = socket
        self._rng = rng
        self._outbox = FeedOutbox()
        self._has_work = asyncio.Event()  # there is something to send
        self._audit_lock = asyncio.Lock()
        self._replied = asyncio.Event()  # replaced after each reply, so that it wakes all waiters
        self._tasks: list[asyncio.Task[None]] = []
        self._dropped = DroppedQueries()

    async def __aenter__(self) -> "DnsFeed":
        """Start to connect."""
        self._tasks = [
            asyncio.create_task(self._run(), name="dns feed"),
            asyncio.create_task(self._fetch_dropped_periodically(), name="dropped dns queries"),
        ]
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Disconnect. The server keeps serving."""
        for task in self._tasks:
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task

    def reset(self, tables: Iterable[NetworkTable], resolvers: Iterable[Resolver]) -> None:
        """See `Names.reset`."""
        self._outbox.reset(tables, resolvers)
        self._has_work.set()

    def set_table(self, table: NetworkTable) -> None:
        """See `Names.set_table`."""
        self._outbox.set_table(table)
        self._has_work.set()

    def drop_table(self, network_id: str) -> None:
        """See `Names.drop_table`."""
        self._outbox.drop_table(network_id)
        self._has_work.set()

    def set_resolver(self, resolver: Resolver) -> None:
        """See `Names.set_resolver`."""
        self._outbox.set_resolver(resolver)
        self._has_work.set()

    def drop_resolver(self, task_id: str) -> None:
        """See `Names.drop_resolver`."""
        self._outbox.drop_resolver(task_id)
        self._has_work.set()

    async def wait_resolver(self, task_id: str, timeout_ms: int | None = None) -> None:
        """See `Names.wait_resolver`."""
        wait_ms = DNS_READY_MS if timeout_ms is None else timeout_ms
        failure = f"did not open a resolver for task {task_id} within {wait_ms} ms"
        error = await self._wait_for(lambda: self._resolver_result(task_id), wait_ms / 1000, failure)
        if error:
            raise Unavailable(f"no DNS for task {task_id}: {error}")

    async def wait_table(self, network_id: str, timeout_ms: int | None = None) -> None:
        """See `Names.wait_table`."""
        wait_ms = DNS_TABLE_MS if timeout_ms is None else timeout_ms
        failure = f"did not load the newest table of network {network_id} within {wait_ms} ms"
        error = await self._wait_for(lambda: self._outbox.table_result(network_id), wait_ms / 1000, failure)
        if error:
            raise Unavailable(f"DNS answers for network {network_id} may be old: {error}")

    async def audit(self, *, repair: bool = False) -> AuditResult:
        """See `Names.audit`."""
        async with self._audit_lock:
            self._outbox.request_serving(anew=repair)
            self._has_work.set()
            failure = f"did not say within {DNS_AUDIT_S:g} s what it serves"
            published, serving = await self._wait_for(lambda: self._outbox.serving, DNS_AUDIT_S, failure)
        digests = await asyncio.to_thread(
            lambda: {id: expected_digest(table) for id, table in published.tables.items()}
        )
        return compare_served(published, digests, serving)

    def remarks(self) -> tuple[str, ...]:
        """See `Names.remarks`."""
        return tuple(self._dropped.remarks(now_ms()))

    async def fetch_dropped(self) -> None:
        """Ask the server which queries it dropped, and remember the answer."""
        self._outbox.request_dropped()
        self._has_work.set()
        while (dropped := self._outbox.dropped) is None:
            await self._replied.wait()
        self._dropped.note(dropped, now_ms())

    async def _fetch_dropped_periodically(self) -> None:
        while True:
            await asyncio.sleep(limits.network_check_s)
            with contextlib.suppress(TimeoutError):  # not connected: it is asked again later
                async with asyncio.timeout(limits.network_check_s):
                    await self.fetch_dropped()

    def _resolver_result(self, task_id: str) -> str | None:
        if task_id not in self._outbox.resolvers:
            raise FailedPrecondition(
                f"task {task_id} has no resolver: call set_resolver before wait_resolver"
            )
        return self._outbox.resolver_result(task_id)

    async def _wait_for(self, read: Callable[[], R | None], timeout_s: float, failure: str) -> R:
        """Wait until `read` returns something.

        Raises Unavailable after `timeout_s`; `failure` says what the server did not do.
        """
        try:
            async with asyncio.timeout(timeout_s):
                while (found := read()) is None:
                    await self._replied.wait()
        except TimeoutError:
            raise Unavailable(
                f"the DNS server at {self._socket} {failure}; coveyd restarts it if it has crashed; see its log"
            ) from None
        return found

    async def _run(self) -> None:
        pause_ms = limits.reconnect_backoff_ms_min
        while True:
            try:
                reader, writer = await asyncio.open_unix_connection(self._socket)
            except OSError as error:
                log.debug("the DNS server does not answer at %s: %r", self._socket, error)
            else:
                pause_ms = limits.reconnect_backoff_ms_min
                await self._serve_connection(reader, writer)
            await asyncio.sleep(pause_ms * self._rng.uniform(0.5, 1.0) / 1000)
            pause_ms = min(2 * pause_ms, DNS_RECONNECT_MS_MAX)

    async def _serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._outbox.connected()
        self._has_work.set()
        try:
            async with asyncio.TaskGroup() as group:
                sending = group.create_task(self._send(writer))
                await self._receive(reader)
                sending.cancel()
        except* (OSError, PeerFault) as errors:
            log.warning("lost the connection to the DNS server, connecting again: %s", errors.exceptions[0])
        except* Exception as errors:  # noqa: BLE001  the next connection sends everything again
            call_errors.report("the connection to the DNS server", errors)
        finally:
            self._outbox.disconnected()
            writer.close()
            with contextlib.suppress(OSError):
                await writer.wait_closed()

    async def _send(self, writer: asyncio.StreamWriter) -> None:
        while True:
            await self._has_work.wait()
            self._has_work.clear()
            while (request := self._outbox.next_request()) is not None:
                try:
                    data = encode_frame(request)
                except ValueError as error:
                    self._handle_reply(FeedReply(request.seq, str(error)))
                    continue
                writer.write(data)
                await writer.drain()

    async def _receive(self, reader: asyncio.StreamReader) -> None:
        decoder = FrameDecoder(FeedReply)
        while data := await reader.read(_READ_BYTES):
            for reply in decoder.feed(data):
                self._handle_reply(reply)
            self._has_work.set()  # the window has room again

    def _handle_reply(self, reply: FeedReply) -> None:
        body = self._outbox.handle_reply(reply)
        if reply.error:
            log.warning("the DNS server refused %s: %s", type(body).__name__, reply.error)
        self._replied.set()
        self._replied = asyncio.Event()


_: type[Names] = DnsFeed
