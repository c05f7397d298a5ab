"""`POST /grpc` and `POST /session`. grpcio takes no open connection, so each is relayed to a socket that only root has.

Whoever may build gets the upgrade, also where nothing can be built: after a refusal, buildx would try to run BuildKit
in a container, and would not show the reason.
"""

# shell: relays connections

import asyncio

import grpc
from aiohttp import web

from covey.errors import InvalidArgument
from covey.io import call_errors

from ..hijack import Hijacked, hijack
from ..local_request import LocalRequest
from .control import BuildkitControl
from .sessions import SESSION_KEY, BuildSessions, private_socket, relay

_SERVER_OPTIONS = (("grpc.http2.max_ping_strikes", 0),)  # Go's clients measure the connection with pings


class BuildkitUpgrades:
    """The connections of all clients of BuildKit's protocol."""

    PATHS = ("/grpc", "/session")

    def __init__(self) -> None:
        self._sessions = BuildSessions()

    async def serve(self, request: LocalRequest, path: str) -> web.StreamResponse:
        """Serve a connection until its client ends it."""
        if request.http.headers.get("Upgrade", "").lower() != "h2c":
            raise InvalidArgument(f"POST {path} is for buildx; send the header `Upgrade: h2c`")
        if path == "/grpc":
            await self._serve_calls(request)
        else:
            async with self._sessions.opened(request, request.http.headers.get(SESSION_KEY, "")) as ends:
                stream = await hijack(request.http, frames=False, protocol="h2c")
                await relay(stream.read, stream.write, *ends)
        return Hijacked()

    async def _serve_calls(self, request: LocalRequest) -> None:
        """Each connection has a server of its own, so every call is known to be that of the request's client."""
        stream = await hijack(request.http, frames=False, protocol="h2c")
        if not (first := await stream.read()):
            return  # buildx only wanted to know if it gets the upgrade
        server = grpc.aio.server(options=_SERVER_OPTIONS)
        server.add_generic_rpc_handlers(BuildkitControl(request, self._sessions).handlers())
        try:
            with private_socket(request) as path:
                server.add_insecure_port(f"unix:{path}")
                await call_errors.uncancelled(server.start())
                reader, writer = await asyncio.open_unix_connection(path)
            writer.write(first)
            await relay(stream.read, stream.write, reader, writer)
        finally:
            await call_errors.uncancelled(server.stop(None))
