"""Calls methods: one `Channel` per address, which returns responses or raises the errors of `covey.errors`."""

import asyncio
import time
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import aclosing
from functools import cache
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from google.protobuf.message import Message

from covey import limits
from covey.errors import CoveyError, Interrupted, InvalidArgument
from covey.feature_level import FEATURE_LEVEL

from . import tls
from .metadata import LEVEL, Metadata, MetadataPairs
from .method import Bidirectional, ClientStream, Method, RequestT, ResponseT, ServerStream, Unary
from .receiving import received

_SENDING_FAILED = "Internal error from Core"

CheckCall = Callable[[Method[Any, Any]], Awaitable[None]]
"""Raises an error if a method must not be called."""


@cache
def load_grpc() -> Any:
    """Import grpc, and return it. Help and the Tab key import the modules of commands, but make no call."""
    import grpc.aio

    from . import status  # noqa: F401  # pyright: ignore[reportUnusedImport]

    return grpc


class Channel:
    """A connection to one server. It connects when first used, and reconnects automatically.

    A call raises the same error of `covey.errors` as the handler on the server. It raises `Unavailable`, with
    the address, if there is no server, no response in time, or if TLS fails. `own_problem` says what is
    wrong with the caller's certificate: a server that refuses one only closes the connection.

    Large requests, and streams of requests, take the connection `uploads` if there is one. So other calls and their
    pings never wait behind them.
    """

    def __init__(
        self,
        address: str,
        channel: Any,
        metadata: Metadata | None = None,
        own_problem: Callable[[], str] = str,
        uploads: Any = None,
        check: CheckCall | None = None,
    ) -> None:
        self.address = address
        self._channel = channel
        self._uploads = uploads or channel
        self._metadata = metadata
        self._own_problem = own_problem
        self._check = check

    def with_metadata(self, metadata: Metadata) -> "Channel":
        """Return this channel with `metadata` added to each call. Closing either closes both."""
        return Channel(self.address, self._channel, metadata, self._own_problem, self._uploads, self._check)

    def adding_metadata(self, pairs: MetadataPairs) -> "Channel":
        """Return this channel with `pairs` added to the metadata that it has. Closing either closes both."""
        return self.with_metadata(Metadata((*(self._metadata.sent if self._metadata else ()), *pairs)))

    def with_check(self, check: CheckCall) -> "Channel":
        """Return this channel with `check` before each call that has one request. Closing either closes both."""
        return Channel(self.address, self._channel, self._metadata, self._own_problem, self._uploads, check)

    @property
    def is_connected(self) -> bool:
        """Whether there is a connection now, on which the server takes new calls."""
        return load_grpc().ChannelConnectivity.READY in (self._channel.get_state(), self._uploads.get_state())

    def connect(self) -> None:
        """Begin to connect, so that the first call need not wait for it."""
        self._channel.get_state(try_to_connect=True)

    async def call(
        self, method: Unary[RequestT, ResponseT], request: RequestT, timeout_s: float | None = None
    ) -> ResponseT:
        """Send one request and return its response. By default a large one has more time, for slow links."""
        if self._check is not None:
            await self._check(method)
        if timeout_s is None:
            extra_s = min(request.ByteSize(), limits.entry_bytes_max) // limits.rpc_bytes_per_extra_s
            timeout_s = limits.rpc_timeout_s + extra_s
        stub = self._channel_for(request).unary_unary(*_shape(method))
        response: ResponseT = await self._one(stub(request, timeout=timeout_s, metadata=self._sent), None)
        return response

    def stream(
        self,
        method: ServerStream[RequestT, ResponseT] | Bidirectional[RequestT, ResponseT],
        request: RequestT,
        timeout_s: float | None = None,
    ) -> AsyncGenerator[ResponseT, None]:
        """Send one request and yield its responses. Leaving the loop ends the call (use `aclosing`).

        A method that takes a stream of requests gets one that ends after the first.
        """
        stub = self._channel_for(request).unary_stream(*_shape(method))

        def begin() -> AsyncGenerator[ResponseT, None]:
            return self._many(method, stub(request, timeout=timeout_s, metadata=self._sent), None)

        async def checked(check: CheckCall) -> AsyncGenerator[ResponseT, None]:
            await check(method)
            async with aclosing(begin()) as responses:
                async for response in responses:
                    yield response

        return begin() if self._check is None else checked(self._check)

    async def send(
        self,
        method: ClientStream[RequestT, ResponseT],
        requests: AsyncIterable[RequestT],
        timeout_s: float | None = None,
    ) -> ResponseT:
        """Send a stream of requests and return their one response."""
        call = self._uploads.stream_unary(*_shape(method))(timeout=timeout_s, metadata=self._sent)
        response: ResponseT = await self._one(call, _Source(call, requests))
        return response

    def exchange(
        self,
        method: Bidirectional[RequestT, ResponseT],
        requests: AsyncIterable[RequestT],
        timeout_s: float | None = None,
    ) -> AsyncGenerator[ResponseT, None]:
        """Send a stream of requests and yield responses. An error in `requests` ends the call and is raised here."""
        call = self._uploads.stream_stream(*_shape(method))(timeout=timeout_s, metadata=self._sent)
        return self._many(method, call, _Source(call, requests))

    async def close(self) -> None:
        """End the connection and every call on it."""
        await self._channel.close()
        await self._uploads.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    def _channel_for(self, request: Message) -> Any:
        if (size := request.ByteSize()) > limits.request_bytes_max:
            raise InvalidArgument(
                f"the request has {size} bytes, and the maximum is {limits.request_bytes_max}; "
                "send less at once, for example by splitting a stack"
            )
        return self._uploads if size >= limits.upload_bytes_min else self._channel

    @property
    def _sent(self) -> tuple[tuple[str, str], ...]:
        return ((LEVEL, str(FEATURE_LEVEL)), *(self._metadata.sent if self._metadata is not None else ()))

    async def _received(self, call: Any) -> None:
        if self._metadata is not None:
            trailing = await call.trailing_metadata()
            self._metadata.received = {key: value for key, value in trailing or () if isinstance(value, str)}

    async def _one(self, call: Any, source: "_Source | None") -> Any:
        first = _FirstStatus(call) if source is not None else None
        try:
            response = await call
            await self._received(call)
            return response
        except load_grpc().aio.AioRpcError as error:
            raise self._error(first.of(error) if first else error) from error
        except asyncio.CancelledError as error:
            raise self._why_cancelled(source) from error
        finally:
            _end(call, source)

    async def _many(
        self, method: Method[Any, Any], call: Any, source: "_Source | None"
    ) -> AsyncGenerator[Any, None]:
        first = _FirstStatus(call)
        try:
            # Left open, the iterator and its call keep each other alive, and with them the socket of a closed channel.
            async with aclosing(received(method, call)) as responses:
                async for response in responses:
                    yield response
            await self._received(call)
        except load_grpc().aio.AioRpcError as error:
            status = first.of(error)
            # With OK, all responses have come, and only a send failed.
            if status.code() is not load_grpc().StatusCode.OK:
                raise self._error(status) from error
        except asyncio.CancelledError as error:
            raise self._why_cancelled(source) from error
        finally:
            _end(call, source)

    def _error(self, error: Any) -> CoveyError:
        from .status import FIELD_KEY, RAISED_KEY, from_status  # see `load_grpc`

        if error.details() == _SENDING_FAILED:
            return Interrupted(f"{self.address} closed the connection")
        sent = dict(tuple(error.trailing_metadata() or ()))
        return from_status(
            error.code(),
            error.details() or "",
            self.address,
            raised=sent.get(RAISED_KEY, ""),
            field=sent.get(FIELD_KEY, ""),
            own_problem=self._own_problem,
        )

    def _why_cancelled(self, source: "_Source | None") -> BaseException:
        """Tell a cancellation by our own caller from one by grpc, which raises the same exception."""
        if source is not None and source.failure is not None:
            return source.failure
        task = asyncio.current_task()
        if task is not None and task.cancelling():
            return asyncio.CancelledError()
        return Interrupted(f"{self.address}: the call was cancelled")


class _Source:
    """Sends a stream of requests, closes it when the call ends, and remembers why it failed.

    Given the stream itself, grpc would drop its error, and leave it waiting or open until garbage is collected.
    """

    def __init__(self, call: Any, requests: AsyncIterable[Any]) -> None:
        self.failure: Exception | None = None
        self._sending: asyncio.Task[None] | None = asyncio.create_task(self._send(call, aiter(requests)))
        # Closing the channel cancels the call, also if nobody reads it.
        call.add_done_callback(lambda _: self.end() if call.cancelled() else None)

    def end(self) -> None:
        """Send no more. The stream's own cleanup is not interrupted."""
        sending, self._sending = self._sending, None
        if sending is not None:
            sending.cancel()

    async def _send(self, call: Any, requests: AsyncIterator[Any]) -> None:
        try:
            async for request in requests:
                if not await _is_sent(call.write(request)):
                    return
            await _is_sent(call.done_writing())
        except BaseException as error:
            self._sending = None
            self.failure = error if isinstance(error, Exception) else None
            call.cancel()  # or the server would wait for the rest
            # A cancelled task keeps its error, and from Python 3.14 on the frames of `asyncio.wait` in that error keep
            # the task. That cycle would hold the call's socket open until garbage is collected.
            if not isinstance(error, Exception | asyncio.CancelledError):
                raise
        finally:
            self._sending = None
            if isinstance(requests, AsyncGenerator):
                await requests.aclose()


async def _is_sent(sending: Awaitable[None]) -> bool:
    """Return False if the call has ended. Its status says why."""
    try:
        await sending
    except (load_grpc().aio.AioRpcError, load_grpc().aio.InternalError, asyncio.InvalidStateError):
        return False
    return True


class _FirstStatus:
    """Remembers the status with which the server ended a call, which may be OK.

    If a send fails because of that end, grpc replaces the status by an error of its own, which says nothing.
    """

    def __init__(self, call: Any) -> None:
        self._error: Any = None
        call.add_done_callback(lambda _: self._note(call))

    def _note(self, call: Any) -> None:
        status = call.code(), call.initial_metadata(), call.trailing_metadata(), call.details()
        self._error = load_grpc().aio.AioRpcError(*map(_result_now, status))

    def of(self, error: Any) -> Any:
        """Return the status of the server as an error, in place of the one that grpc raises."""
        return self._error if error.details() == _SENDING_FAILED and self._error is not None else error


def _result_now(known: Coroutine[Any, Any, Any]) -> Any:
    """Return the result of a coroutine that does not wait. A task would run too late, after the status is replaced."""
    try:
        known.send(None)
    except StopIteration as end:
        return end.value
    known.close()
    return None


def _end(call: Any, source: _Source | None) -> None:
    call.cancel()
    if source is not None:
        source.end()


def _shape(method: Method[Any, Any]) -> tuple[str, Any, Any]:
    return method.path, method.request.SerializeToString, method.response.FromString


def connect_unix(path: Path, name: str = "", *, idle_ms: int = 0) -> Channel:
    """Open a channel to the unix socket of a process on this host. Errors call it `name`, or else by its path.

    With `idle_ms`, it disconnects after that long without a call.
    """
    options = tls.channel_options(verified=False)
    if idle_ms:
        options.append(("grpc.client_idle_timeout_ms", idle_ms))
    channel = load_grpc().aio.insecure_channel(f"unix:{path}", options=options)
    return Channel(name or str(path), channel)


def connect_control(address: str, identity: tls.ClientKeys) -> Channel:
    """Open a channel to the control port of a manager, with the certificate of this node or of a person."""
    credentials = tls.control_channel_credentials(identity)
    channel, uploads = (  # each connects only if it is used
        load_grpc().aio.secure_channel(address, credentials, tls.channel_options(verified=True, uploads=each))
        for each in (False, True)
    )
    return Channel(address, channel, own_problem=lambda: identity.problem(time.time_ns()), uploads=uploads)


def connect_bootstrap(address: str, trusted_pem: bytes) -> Channel:
    """Open a channel to a manager's bootstrap port, without a certificate. See `tls.bootstrap_channel_credentials`."""
    options = tls.channel_options(verified=True)
    return Channel(
        address,
        load_grpc().aio.secure_channel(
            address, tls.bootstrap_channel_credentials(trusted_pem), options=options
        ),
    )
