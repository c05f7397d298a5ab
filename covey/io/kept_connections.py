"""Connections that `urllib` uses again."""

import ssl
import time
from collections.abc import Callable
from contextlib import suppress
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from urllib.parse import urlsplit
from urllib.request import BaseHandler, Request

REGISTRY_CONNECTION_IDLE_S = 15.0  # connections for such questions are kept; firewalls forget older ones


class KeptConnections(BaseHandler):
    """Sends HEAD requests on connections that stay open: with TLS, a new one takes two round trips more.

    `urllib` itself sends other requests, and those that go through a proxy. Threads may share an object. Must be closed.
    """

    handler_order = 400  # before urllib's own handlers

    def __init__(self, context: ssl.SSLContext) -> None:
        self._context = context
        self._idle: list[tuple[float, HTTPConnection]] = []  # since when

    def http_open(self, request: Request) -> HTTPResponse | None:
        """Return the answer, or None if another handler should get it."""
        return self._ask(request, lambda: HTTPConnection(request.host, timeout=request.timeout))

    def https_open(self, request: Request) -> HTTPResponse | None:
        """Return the answer, or None if another handler should get it."""
        return self._ask(
            request, lambda: HTTPSConnection(request.host, timeout=request.timeout, context=self._context)
        )

    def _ask(self, request: Request, connect: Callable[[], HTTPConnection]) -> HTTPResponse | None:
        has_proxy = request.host != urlsplit(request.full_url).netloc
        if has_proxy or request.get_method() != "HEAD":
            return None
        while (connection := self._take()) is not None:
            with suppress(OSError, HTTPException):  # the registry may have closed it meanwhile
                return self._send(connection, request)
        return self._send(connect(), request)

    def _take(self) -> HTTPConnection | None:
        """Take an open connection that firewalls on the way have not forgotten yet."""
        with suppress(IndexError):  # there is none, or another thread was faster
            while True:
                since_s, connection = self._idle.pop()
                if time.monotonic() - since_s < REGISTRY_CONNECTION_IDLE_S:
                    return connection
                connection.close()
        return None

    def _send(self, connection: HTTPConnection, request: Request) -> HTTPResponse:
        try:
            connection.request("HEAD", request.selector, headers=dict(request.header_items()))
            answer = connection.getresponse()
            answer.read()  # nothing, but only then may the next request follow
        except BaseException:
            connection.close()
            raise
        self._idle.append((time.monotonic(), connection))
        answer.msg = answer.reason  # type: ignore[assignment]  # where urllib looks for it
        return answer

    def close(self) -> None:
        """Close the connections that are not in use."""
        while self._idle:
            self._idle.pop()[1].close()
