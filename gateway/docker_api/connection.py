"""The connections of Docker's clients."""

import msgspec
from aiohttp import web

from ..http_server import HttpConnection


class DockerConnection(HttpConnection):
    """Reports invalid HTTP and internal errors in Docker's JSON."""

    def error_response(self, status: int, text: str) -> web.Response:
        """Return an error as Docker's clients expect it."""
        return web.Response(
            status=status,
            body=msgspec.json.encode({"message": text}),
            headers={"Content-Type": "application/json"},
        )
