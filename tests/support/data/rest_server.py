"""A REST server for restic, on a directory."""

import base64
import json
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from covey.backups.destination import Repository, read_destination
from tests.support.data.backups import PASSWORD

LOGIN = "the-password-of-the-server"


class RestServer(ThreadingHTTPServer):
    """Version 2 of restic's protocol. It cannot list repositories."""

    root: Path
    is_full = False
    is_append_only = False
    refuses = ""
    """It answers with 503 to paths that end like this."""

    @property
    def destination(self) -> Repository:
        address = f"rest:http://user:{LOGIN}@127.0.0.1:{self.server_port}"
        return read_destination(f"RESTIC_REPOSITORY={address}\nRESTIC_PASSWORD={PASSWORD}".encode())


class Handler(BaseHTTPRequestHandler):
    def log_message(self, format: str, *args: Any) -> None:
        """Be silent."""

    def answer(self) -> None:
        assert isinstance(self.server, RestServer)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        allowed = (
            self.headers["Authorization"] == "Basic " + base64.b64encode(f"user:{LOGIN}".encode()).decode()
        )
        code, data = self.act(self.server, body) if allowed else (401, b"")
        self.send_response(code)
        self.send_header("Content-Type", "application/vnd.x.restic.rest.v2")
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else data)

    do_GET = do_HEAD = do_POST = do_DELETE = answer  # noqa: N815

    def act(self, server: RestServer, body: bytes) -> tuple[int, bytes]:
        name = urlsplit(self.path).path
        path = server.root / name.strip("/")
        path = path.parent / path.name[:2] / path.name if path.parent.name == "data" else path
        if server.refuses and name.endswith(server.refuses):
            return 503, b""
        if self.command == "DELETE" and server.is_append_only and "/locks/" not in name:
            return 403, b""
        if self.command == "POST":
            if server.is_full:
                return 507, b""
            if not name.endswith("/"):
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(body)
            return 200, b""
        if name.endswith("/"):
            files = [
                {"name": each.name, "size": each.stat().st_size} for each in path.rglob("*") if each.is_file()
            ]
            return 200, json.dumps(files).encode()
        if not path.exists():
            return 404, b""
        if self.command == "DELETE":
            path.unlink()
            return 200, b""
        first, _, last = self.headers.get("Range", "bytes=0-").removeprefix("bytes=").partition("-")
        return 206 if "Range" in self.headers else 200, path.read_bytes()[
            int(first) : int(last) + 1 if last else None
        ]
