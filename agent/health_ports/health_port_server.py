"""Serves HTTP on the health ports."""

# shell: serves HTTP on health ports

import asyncio
import json
import logging
from collections.abc import Mapping
from contextlib import suppress
from http import HTTPStatus

from covey import limits
from covey.io import call_errors
from covey.io.waiting import within

from .active_tasks import TaskCounts

HEALTH_PORT_RETRY_S = 5.0  # while another program on the host uses the port

log = logging.getLogger(__name__)


class HealthPortServer:
    """Listens on the health ports of this node's network namespace, on every address."""

    def __init__(self, retry_s: float = HEALTH_PORT_RETRY_S) -> None:
        self._retry_s = retry_s
        self._answers: Mapping[int, TaskCounts] = {}
        self._listening: dict[int, asyncio.Server] = {}
        self._errors: dict[int, str] = {}
        self._changed = asyncio.Event()
        self._open = 0

    def update(self, answers: Mapping[int, TaskCounts]) -> None:
        """Use these answers from now on. `run` opens and closes ports a moment later."""
        self._answers = answers
        if answers.keys() != self._listening.keys():
            self._changed.set()

    def remarks(self) -> tuple[str, ...]:
        """The ports on which this node cannot listen, with the reason and the remedy."""
        return tuple(self._errors[port] for port in sorted(self._errors))

    async def run(self) -> None:
        """Keep the health ports open until cancelled."""
        try:
            while True:
                self._changed.clear()
                await self._open_and_close()
                await within(self._retry_s if self._errors else None, self._changed.wait())
        finally:
            for port in list(self._listening):
                self._close(port)

    async def _open_and_close(self) -> None:
        for port in [port for port in self._listening if port not in self._answers]:
            self._close(port)
        self._errors = {port: error for port, error in self._errors.items() if port in self._answers}
        for port in [port for port in self._answers if port not in self._listening]:
            await self._listen(port)

    def _close(self, port: int) -> None:
        self._listening.pop(port).close()

    async def _listen(self, port: int) -> None:
        async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with call_errors.contained(f"a request to health port {port}"):
                await self._answer(port, reader, writer)

        most = limits.health_request_bytes_max
        try:
            self._listening[port] = await asyncio.start_server(
                answer, None, port, limit=most, reuse_address=True
            )
        except OSError as error:
            message = (
                f"cannot listen on health port {port}: {error.strerror or error}; "
                "stop the process that uses it on this host, or choose another health-port"
            )
            if self._errors.get(port) != message:
                log.error("%s", message)
            self._errors[port] = message
        else:
            self._errors.pop(port, None)

    async def _answer(self, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._open += 1
        try:
            if self._open <= limits.health_requests_max:
                # Suppressed: a client that sends no request in time, or has hung up.
                with suppress(TimeoutError, OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError):
                    async with asyncio.timeout(limits.health_request_timeout_s):
                        request = await reader.readuntil(b"\r\n\r\n")
                        writer.write(reply(request, self._answers.get(port, {})))
                        await writer.drain()
        finally:
            self._open -= 1
            writer.close()


def reply(request: bytes, counts: TaskCounts) -> bytes:
    """The whole HTTP response: 200 if any service has a task here, else 503; 405 for methods other than GET and HEAD."""
    status = HTTPStatus.OK if any(counts.values()) else HTTPStatus.SERVICE_UNAVAILABLE
    body = json.dumps({"active_tasks": dict(counts)}).encode() + b"\n"
    return http_reply(request, status, "application/json", body)


def http_reply(request: bytes, status: HTTPStatus, content_type: str, body: bytes) -> bytes:
    """Return the whole response to a request, after which the connection ends.

    Methods other than GET and HEAD get 405.
    """
    method = request.split(b" ", 1)[0]
    if method not in {b"GET", b"HEAD"}:
        status = HTTPStatus.METHOD_NOT_ALLOWED
    head = (
        f"HTTP/1.1 {status.value} {status.phrase}\r\nContent-Type: {content_type}\r\n"
        f"Content-Length: {len(body)}\r\nCache-Control: no-store\r\nConnection: close\r\n"
        + ("Allow: GET, HEAD\r\n" if status is HTTPStatus.METHOD_NOT_ALLOWED else "")
        + "\r\n"
    )
    return head.encode() + (b"" if method == b"HEAD" else body)
