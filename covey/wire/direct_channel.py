"""Asks a process on this host without gRPC's library and without an event loop.

Their imports take longer than all the rest of a short command. The socket, the server and its checks of the caller are
the same as for a `Channel`.
"""

import socket
from collections.abc import AsyncGenerator
from contextlib import aclosing
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Self

from covey import limits
from covey.errors import Interrupted, Unreachable

from . import event_loop, http2
from .metadata import Metadata
from .method import Method, RequestT, ResponseT, ServerStream, Unary
from .status import RAISED_KEY, StatusCode, from_status

if TYPE_CHECKING:
    from .channel import Channel

TUNNEL_READ_BYTES = 64 * 1024


class DirectChannel:
    """A connection to a process on this host, which questions can do without gRPC.

    If a question does not end with its answer, or with an error that the handler raised, it is asked again by gRPC, in an
    event loop. Everything else is always called by gRPC.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._metadata = Metadata()
        self._grpc: Channel | None = None

    def with_metadata(self, metadata: Metadata) -> Self:
        """Return this channel, which then sends `metadata` with each call."""
        self._metadata = metadata
        return self

    async def ask(
        self, method: Unary[RequestT, ResponseT], request: RequestT, timeout_s: float = limits.rpc_timeout_s
    ) -> ResponseT:
        """Do as `Channel.ask`."""
        responses = self._ask(method, request, timeout_s)
        return responses[0] if responses else await (await self._by_grpc()).ask(method, request, timeout_s)

    async def ask_all(self, method: ServerStream[RequestT, ResponseT], request: RequestT) -> list[ResponseT]:
        """Do as `Channel.ask_all`."""
        responses = self._ask(method, request)
        return responses if responses is not None else await (await self._by_grpc()).ask_all(method, request)

    async def call(
        self, method: Unary[RequestT, ResponseT], request: RequestT, timeout_s: float = limits.rpc_timeout_s
    ) -> ResponseT:
        """Do as `Channel.call`."""
        return await (await self._by_grpc()).call(method, request, timeout_s)

    async def stream(
        self, method: ServerStream[RequestT, ResponseT], request: RequestT, timeout_s: float | None = None
    ) -> AsyncGenerator[ResponseT, None]:
        """Do as `Channel.stream`."""
        async with aclosing((await self._by_grpc()).stream(method, request, timeout_s)) as responses:
            async for response in responses:
                yield response

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._grpc is not None:
            await self._grpc.close()

    def _ask(
        self, method: Method[RequestT, ResponseT], request: RequestT, timeout_s: float = limits.rpc_timeout_s
    ) -> list[ResponseT] | None:
        """Return the responses, or None if gRPC has to ask."""
        message = request.SerializeToString()
        if event_loop.runs() or len(message) > http2.REQUEST_BYTES_MAX:
            return None
        try:
            answer = _exchange(
                self._path, http2.request(method.path, message, self._metadata.sent), timeout_s
            )
        except TimeoutError:
            raise Interrupted(f"{self._path} did not answer in time") from None
        except (OSError, http2.Unreadable):
            return None
        trailers = answer.trailers or {}
        status = trailers.get("grpc-status")
        if status == "0":
            self._metadata.received = trailers
            return [method.response.FromString(each) for each in answer.messages]
        if raised := trailers.get(RAISED_KEY):
            from urllib.parse import unquote

            details = unquote(trailers.get("grpc-message", ""))
            raise from_status(StatusCode(int(status or 0)), details, str(self._path), raised=raised)
        return None

    async def _by_grpc(self) -> "Channel":
        await event_loop.needed()
        if self._grpc is None:
            from .channel import connect_unix

            self._grpc = connect_unix(self._path)
        return self._grpc.with_metadata(self._metadata)


def _exchange(path: Path, request: bytes, timeout_s: float) -> http2.Answer:
    """Send a request, and wait for its answer. Raises `Unreachable` if the process does not even begin to respond."""
    answer = http2.Answer()
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.settimeout(limits.connect_timeout_ms / 1000)
        try:
            connection.connect(str(path))
            connection.sendall(request)
            received = connection.recv(TUNNEL_READ_BYTES)
        except TimeoutError:
            raise Unreachable(
                f"cannot connect to {path}: it accepts connections, but does not respond"
            ) from None
        connection.settimeout(timeout_s)
        while True:
            reply = answer.receive(received)
            if answer.trailers is not None:
                return answer
            connection.sendall(reply)
            received = connection.recv(TUNNEL_READ_BYTES)
