"""HTTP over a unix socket, as clients of Docker's API speak it."""

import json
import socket
from http.client import HTTPConnection, HTTPResponse
from pathlib import Path
from typing import Any
from urllib.parse import quote

TIMEOUT_S = 30.0


class UnixConnection(HTTPConnection):
    def __init__(self, path: Path) -> None:
        super().__init__("docker", timeout=TIMEOUT_S)
        self._path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(TIMEOUT_S)
        self.sock.connect(str(self._path))


def ask(
    path: Path, url: str, method: str = "GET", *, given: object = None, data: bytes | None = None
) -> tuple[HTTPResponse, bytes]:
    """Make one request, with an object as JSON or with an archive."""
    connection = UnixConnection(path)
    body, kind = (data, "application/x-tar") if given is None else (json.dumps(given), "application/json")
    try:
        connection.request(method, url, body, {"Content-Type": kind} if body is not None else {})
        response = connection.getresponse()
        return response, response.read()
    finally:
        connection.close()


def get(path: Path, url: str, **filters: str) -> Any:
    """What a request gives, with filters as Go's clients write them."""
    text = json.dumps({key: {value: True} for key, value in filters.items()})
    response, body = ask(path, f"{url}?filters={quote(text)}" if filters else url)
    assert response.status == 200, body
    assert response.headers["Content-Type"] == "application/json"
    return json.loads(body)
