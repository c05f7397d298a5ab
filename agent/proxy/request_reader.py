"""Reads HAProxy's log: its errors for the node's log, and requests for those who ask."""

# shell: follows HAProxy's rings, and reads the clock

import asyncio
import logging
import time
from collections.abc import AsyncGenerator, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import aclosing
from itertools import islice
from pathlib import Path

from covey import limits
from covey.v1.route_traffic_pb2 import ReadRouteLog, RouteLog, RouteRequest

from .io.rings import follow_ring
from .io.runtime_api import RuntimeApi
from .request_log import ERRORS, REQUESTS, ErrorLimiter, parse_request

log = logging.getLogger(__name__)


class RequestReader:
    """`tasks` returns what `parse_request` needs."""

    def __init__(self, socket: Path, tasks: Callable[[], Mapping[str, str]]) -> None:
        self._socket, self._tasks = socket, tasks
        self._api = RuntimeApi(socket)

    async def log_errors(self, runs: asyncio.Event) -> None:
        """Log the proxy's own errors, until cancelled. While no HAProxy `runs`, this rests."""
        limiter = ErrorLimiter()
        while await runs.wait():
            async with aclosing(follow_ring(self._socket, ERRORS)) as batches:
                while runs.is_set():  # the connection would keep an HAProxy from ending
                    batch = await anext(batches)
                    for message in limiter.messages(
                        self._parse(batch.lines), batch.skipped, time.monotonic()
                    ):
                        log.warning("%s", message)

    async def read(self, asked: ReadRouteLog) -> AsyncGenerator[RouteLog, None]:
        """See `Proxy.read_log`."""
        ring = ERRORS if asked.errors else REQUESTS

        def chosen(lines: Iterable[str]) -> Iterator[RouteRequest]:
            return (each for each in self._parse(lines) if _is_asked(each, asked))

        async with aclosing(follow_ring(self._socket, ring)) as batches:
            await anext(batches)  # first, so that nothing is missed between the two
            kept = await asyncio.to_thread(self._api.read_ring, ring) if self._api.is_listening() else []
            last = await asyncio.to_thread(list, islice(chosen(reversed(kept)), max(asked.tail, 0)))
            yield RouteLog(requests=last[::-1], kept_since_ns=self._kept_since_ns(kept, asked))
            seen = set(kept)
            while asked.follow:
                batch = await anext(batches)
                requests = list(chosen(line for line in batch.lines if line not in seen))
                if requests or batch.skipped:
                    yield RouteLog(requests=requests, skipped=batch.skipped)

    def _kept_since_ns(self, kept: Sequence[str], asked: ReadRouteLog) -> int:
        """A ring that is nearly full may have dropped lines. Each takes a few bytes more there."""
        if not asked.since_ns or sum(map(len, kept)) < 0.9 * limits.proxy_log_bytes:
            return 0
        first_ns = next((each.at_ns for each in self._parse(kept)), 0)
        return first_ns if first_ns > asked.since_ns else 0

    def _parse(self, lines: Iterable[str]) -> Iterator[RouteRequest]:
        tasks = self._tasks()
        return (found for line in lines if (found := parse_request(line, tasks)) is not None)


def _is_asked(request: RouteRequest, asked: ReadRouteLog) -> bool:
    if request.at_ns // 1_000_000 < asked.since_ns // 1_000_000:  # HAProxy records whole milliseconds
        return False
    if asked.errors and not request.cause and request.status < 500:
        return False  # it was only sent to a second task, because the first did not accept the connection
    return asked.host in ("", request.host, f"*.{request.host.partition('.')[2]}")
