"""A registry on loopback with scripted answers, for errors that a real one cannot be made to give."""

from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from urllib.parse import parse_qs

from msgspec import Struct

INDEX = b'{"schemaVersion":2,"mediaType":"application/vnd.oci.image.index.v1+json","manifests":[]}'


class Answer(Struct, frozen=True):
    """An HTTP response."""

    status: int
    body: bytes = b""
    headers: dict[str, str] = {}


class ScriptedRegistry:
    """Answers every manifest request with `manifest`. With `identity_token`, it first requires that token.

    `ping` and `access` are its answers at `/v2/` and to requests for tokens. As a proxy, it answers `ping` to everything.

    With `keeps_connections`, it closes them without a word once `hangs_up` is set.
    """

    def __init__(self, manifest: Answer, identity_token: str = "") -> None:
        self.manifest = manifest
        self.identity_token = identity_token
        self.ping = Answer(200, b"{}")
        self.access = Answer(200, b'{"token":"access","expires_in":300}')
        self.address = ""
        self.asked: list[str] = []
        self.headers: dict[str, str] = {}  # of the last GET or HEAD request
        self.connections = 0
        self.hangs_up = False

    def answer(self, path: str, authorization: str) -> Answer:
        """Answer a GET or HEAD request."""
        self.asked.append(path)
        if path.startswith("/token?"):
            return self.access
        if self.identity_token and authorization != "Bearer access":
            challenge = f'Bearer realm="http://{self.address}/token",service="test"'
            return Answer(401, headers={"WWW-Authenticate": challenge})
        return self.ping if path.endswith("/v2/") else self.manifest

    def token(self, form: str) -> Answer:
        """Answer a request for an access token (OAuth 2)."""
        if parse_qs(form).get("refresh_token") != [self.identity_token]:
            return Answer(401)
        return Answer(200, b'{"access_token":"access","expires_in":300}')


@contextmanager
def scripted_registry(
    manifest: Answer, identity_token: str = "", *, keeps_connections: bool = False
) -> Iterator[ScriptedRegistry]:
    """Run such a registry until the end of a test."""
    registry = ScriptedRegistry(manifest, identity_token)

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1" if keeps_connections else "HTTP/1.0"

        def setup(self) -> None:
            super().setup()
            registry.connections += 1

        def do_GET(self) -> None:
            registry.headers = dict(self.headers)
            self._send(registry.answer(self.path, self.headers.get("Authorization", "")))

        def do_CONNECT(self) -> None:
            self._send(registry.ping)

        def do_HEAD(self) -> None:
            self.do_GET()

        def do_POST(self) -> None:
            length = self.headers.get("Content-Length")  # some versions of skopeo send a chunk without it
            size = int(length) if length else int(self.rfile.readline(), 16)
            self._send(registry.token(self.rfile.read(size).decode()))

        def _send(self, answer: Answer) -> None:
            self.send_response(answer.status)
            for name, value in {**answer.headers, "Content-Length": str(len(answer.body))}.items():
                self.send_header(name, value)
            self.end_headers()
            if self.command != "HEAD":
                self.wfile.write(answer.body)
            self.close_connection |= registry.hangs_up

        def log_message(self, format: str, *arguments: object) -> None:
            """Write nothing."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        registry.address = f"127.0.0.1:{server.server_port}"
        thread = Thread(target=server.serve_forever, args=(0.01,), daemon=True)
        thread.start()
        try:
            yield registry
        finally:
            server.shutdown()
            thread.join()
