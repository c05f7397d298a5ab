"""What the gateway's HTTP servers add to aiohttp's: they answer clients that half-close, also with TLS.

aiohttp closes a connection when the client ends its input, as `socat` and `nc` do after the request. It has no setting
for that, so its protocol is subclassed. Only names without an underscore are used, but not all of them are documented:
`tests/unit/gateway/test_http_server.py` checks what this relies on.
"""

# shell: serves connections

import asyncio
import ssl
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from aiohttp import StreamReader, web

from .tls_transport import TlsConnection


def has_left(request: web.BaseRequest, error: BaseException | None) -> bool:
    """Whether an error only means that the client has gone. aiohttp cancels a handler a moment too late for that."""
    return isinstance(error, ConnectionError) and (
        request.transport is None or request.transport.is_closing()
    )


class HttpConnection(web.RequestHandler):  # type: ignore[misc]
    """The connection of one client.

    `answering` is set from a request's headers until its response is sent. `streaming` is set while a response has no
    known end. Such a response ends when the client ends its input, because most clients have gone then. So does a request
    whose `body` is not complete by then: its handler would wait for ever.
    """

    answering = False
    streaming = False
    body: StreamReader | None = None

    def eof_received(self) -> bool:  # pyright: ignore[reportIncompatibleMethodOverride]
        """Close the connection once the request that came before is answered."""
        asyncio.get_running_loop().call_soon(self._close_when_answered)  # after aiohttp has seen the request
        return True

    def _close_when_answered(self) -> None:
        if self.answering and not self.streaming and (self.body is None or self.body.is_eof()):
            self.close()
        else:
            self.force_close()

    async def finish_response(self, *args: Any, **kwargs: Any) -> Any:
        """Send the rest of a response."""
        try:
            return await super().finish_response(*args, **kwargs)
        finally:
            self.answering = False

    def handle_error(
        self,
        request: web.BaseRequest,
        status: int = 500,
        exc: BaseException | None = None,
        message: str | None = None,
    ) -> web.StreamResponse:
        """Answer a request that is not HTTP, or one that a bug has stopped. Only the latter is logged."""
        if status >= 500:
            if not has_left(request, exc):
                super().handle_error(request, status, exc, message)  # which logs it
            text = "internal error; see the log of coveyd"
        else:
            what = (message or "").strip().partition("\n")[0].partition(": bytearray(")[0].rstrip(":")
            text = f"the request is not valid HTTP: {what}"
        response = self.error_response(status, text)
        response.force_close()
        return response

    def error_response(self, status: int, text: str) -> web.Response:
        """Return an error in the format that the clients expect."""
        return web.Response(status=status, text=f"{text}\n")


class HttpServer(web.Server):  # type: ignore[misc]
    """A protocol factory: makes a `connection` for each client, with `options` of aiohttp's `RequestHandler`.

    A request's handler is cancelled when its client has gone. `tls` applies to new connections.
    """

    def __init__(
        self,
        handler: Callable[[web.BaseRequest], Awaitable[web.StreamResponse]],
        connection: Callable[..., HttpConnection] = HttpConnection,
        *,
        tls: ssl.SSLContext | None = None,
        **options: Any,
    ) -> None:
        super().__init__(handler, handler_cancellation=True)
        self._tls = tls
        self._connect = partial(connection, self, loop=asyncio.get_running_loop(), access_log=None, **options)
        make_request = self.request_factory  # type: ignore[has-type]

        def begin_request(
            message: Any, payload: Any, protocol: Any, writer: Any, task: Any
        ) -> web.BaseRequest:
            protocol.answering, protocol.body = True, payload
            return make_request(message, payload, protocol, writer, task)

        self.request_factory = begin_request

    def __call__(self) -> asyncio.Protocol:  # pyright: ignore[reportIncompatibleMethodOverride]
        """Accept a client."""
        return self._connect() if self._tls is None else TlsConnection(self._tls, self._connect)
