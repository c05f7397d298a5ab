"""The agent's connection to the DNS server: implements `Names`.

A server that cannot read a request closes the connection. That happens if the agent has restarted with the code of
another release, and coveyd has not. The agent then ends the server, and coveyd, of any release, starts one with the code
that is on the disk now. This is done once. If that server refuses too, the agent asks less and less often, and the node
has a condition.
"""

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
from covey.io.waiting import Broadcast, cancel_and_wait, within
from covey.model.networks.tables import NetworkTable
from covey.model.nodes.conditions import DNS_STALE, EFFECT_EXCLUDE
from covey.model.objects import NodeCondition
from covey.statemachine.backoff import Backoff, doubled

from .dns_audit import compare_served, expected_digest
from .dropped_queries import DroppedQueries
from .feed import FeedReply, FrameDecoder, Resolver, encode_frame
from .feed_outbox import FeedOutbox
from .io import predecessor
from .names import Names

DNS_AUDIT_S = 10.0  # for the DNS server to report what it serves
DNS_READY_MS = 5_000
DNS_RECONNECT_MS_MAX = 400  # between attempts of the agent to connect to its DNS server; tasks wait for it
# Before everything is sent again to a server that has refused it twice; it doubles.
DNS_REFUSED_PAUSE_S = 0.5
DNS_REFUSED_PAUSE_S_MAX = 60.0
# How long confirming a network table waits for the names; below `limits.withdrawal_wait_ms`.
DNS_TABLE_MS = 1_000

R = TypeVar("R")
log = logging.getLogger(__name__)

_READ_BYTES = 64 * 1024
_REFUSALS_TO_REPLACE = 2  # a server that ends closes one connection, too
_REFUSALS_TO_REPORT = 6  # after 8 s, in which a new coveyd's server has taken over
_STALE = NodeCondition(
    DNS_STALE,
    "the DNS server refuses the agent's data, so names are out of date; they may run different releases",
    "finish the upgrade of this host, and restart coveyd",
    effect=EFFECT_EXCLUDE,
)


class DnsFeed:
    """Implements `Names`: `async with DnsFeed(config.dns_socket, Random()) as names: ...`.

    While there is no server, it retries the connection with backoff. Then it sends everything again. A server
    is only replaced if it is a child of the process `coveyd`, which starts another.
    """

    def __init__(self, socket: Path, rng: Random, coveyd: int | None = None) -> None:
        self._coveyd = coveyd
        self._server = 0  # the pid at the other end of the last connection
        self._refusals = 0  # connections that it has closed since it last answered everything
        self._has_replaced = False
        self._is_stale = False
        self._socket = socket
        self._rng = rng
        self._outbox = FeedOutbox()
        self._has_work = asyncio.Event()  # there is something to send
        self._audit_lock = asyncio.Lock()
        self._replied = Broadcast()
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
        await cancel_and_wait(*self._tasks, reraise=True)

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
            failure = f"did not report within {DNS_AUDIT_S:g} s what it serves"
            published, serving = await self._wait_for(lambda: self._outbox.serving, DNS_AUDIT_S, failure)
        digests = await asyncio.to_thread(
            lambda: {id: expected_digest(table) for id, table in published.tables.items()}
        )
        return compare_served(published, digests, serving)

    def remarks(self) -> tuple[str, ...]:
        """See `Names.remarks`."""
        return tuple(self._dropped.remarks(now_ms()))

    def conditions(self) -> tuple[NodeCondition, ...]:
        """Say whether the server keeps refusing."""
        return (_STALE,) if self._is_stale else ()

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
            await within(limits.network_check_s, self.fetch_dropped())  # else it is asked again later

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
        pauses_ms = Backoff(limits.reconnect_backoff_ms_min, DNS_RECONNECT_MS_MAX)
        while True:
            try:
                reader, writer = await asyncio.open_unix_connection(self._socket)
            except OSError as error:
                log.debug("the DNS server does not answer at %s: %r", self._socket, error)
            else:
                pauses_ms.reset()
                await self._serve_connection(reader, writer)
                self._refusals += 1
                self._is_stale |= self._refusals >= _REFUSALS_TO_REPORT
                if self._refusals >= _REFUSALS_TO_REPLACE:
                    await self._replace_server()
            await asyncio.sleep(pauses_ms.take() * self._rng.uniform(0.5, 1.0) / 1000)

    async def _replace_server(self) -> None:
        """End the server that refuses, unless it is of an earlier coveyd: its successor ends it without a gap."""
        if self._has_replaced or self._coveyd is None:
            return
        try:
            if server := predecessor.find_child(self._socket, self._server, self._coveyd):
                self._has_replaced = True
                log.warning(
                    "the DNS server (%d) refuses the agent's data; stopping it, so that coveyd starts a new one",
                    server.pid,
                )
                await server.end()
        except OSError as error:
            log.warning("cannot stop the DNS server (%d): %s", self._server, error)

    async def _serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            if (server := predecessor.peer_pid(writer.get_extra_info("socket"))) != self._server:
                self._server, self._refusals = server, 0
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
        if (again := self._refusals - _REFUSALS_TO_REPLACE) >= 0:
            # With the connection open, so that the end of this server is noticed at once.
            await asyncio.sleep(doubled(DNS_REFUSED_PAUSE_S, DNS_REFUSED_PAUSE_S_MAX, again))
        self._outbox.connected()
        self._has_work.set()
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
        if self._outbox.is_settled:
            self._refusals, self._is_stale = 0, False
        self._replied.notify()


_: type[Names] = DnsFeed
