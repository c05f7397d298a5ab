"""Bad requests to Docker's API: its status codes, and a sentence that says what is wrong."""

import json
import socket
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.commands.fake_cluster import FakeCluster
from tests.support.docker_api.gateway_process import gateway
from tests.support.docker_api.unix_http import TIMEOUT_S
from tests.support.runs.leftovers import prefix

WEB = {"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "nginx:1"}}}


@pytest.fixture(scope="module")
def api() -> Iterator[Path]:
    # Not pytest's folder: a unix socket's path has at most 107 bytes.
    with (
        TemporaryDirectory(prefix=f"{prefix()}-api-") as folder,
        FakeCluster(Path(folder)) as cluster,
        gateway(cluster) as (path, _),
    ):
        yield path


def send(api: Path, data: bytes, *, end_input: bool = False) -> tuple[int, str]:
    """The status and the body, from a client that sends exactly this."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(TIMEOUT_S)
        connection.connect(str(api))
        connection.sendall(data)
        if end_input:
            connection.shutdown(socket.SHUT_WR)
        received = b""
        while piece := connection.recv(65_536):
            received += piece
    head, _, body = received.partition(b"\r\n\r\n")
    return int(head.split()[1]), body.decode()


def request(method: str, path: str, body: bytes = b"", *headers: str) -> bytes:
    lines = [f"{method} {path} HTTP/1.1", "Host: docker", "Connection: close", f"Content-Length: {len(body)}"]
    return "\r\n".join([*lines, *headers, "", ""]).encode() + body


def post(path: str, body: object) -> bytes:
    return request("POST", path, body if isinstance(body, bytes) else json.dumps(body).encode())


WRONG = (
    (post("/services/create", b"{"), 400, "invalid JSON in the request"),
    (post("/services/create", b"[" * 100_000), 400, "nested too deeply"),
    (post("/services/create", WEB | {"Mode": {"Replicated": {"Replicas": "2"}}}), 400, "Replicas"),
    (post("/services/create", WEB | {"Mode": {"Replicated": {"Replicas": -2}}}), 400, "-2 is out of range"),
    (post("/services/create", {"Name": "web"}), 400, "image"),
    (post("/services/create", WEB | {"Networks": [{"Target": "00"}]}), 404, "at least 12 characters of an id"),
    (post("/services/web/update", WEB), 400, "invalid service version ''"),
    (post("/nodes/m1/update?version=x", {}), 400, "invalid node version 'x'"),
    (post("/swarm/update?version=99", {"Name": "default"}), 500, "update out of sequence"),
    (post("/configs/create", b'{"Name":"x","Data":"%s"}' % (b"A" * 5_000_000)), 400, "make it smaller"),
    (post("/configs/create", {"Name": "x", "Data": "$"}), 400, "base64"),
    (request("GET", "/services?filters=%7B"), 400, "invalid filters '{'"),
    (request("GET", '/services?filters={"x":["a"]}'), 400, "invalid filter 'x'; use id, label"),
    (request("GET", "/services?filters=" + "a" * 300_000), 400, "more than 262144 bytes"),
    (request("GET", "/events?since=yesterday"), 400, "invalid time 'yesterday'"),
    (request("GET", "/v1.99/services"), 400, "client version 1.99 is too new"),
    (request("GET", "/v1.9/services"), 400, "client version 1.9 is too old"),
    (request("GET", "/nosuch"), 404, "page not found"),
    (request("PUT", "/services"), 404, "page not found"),
    (request("DELETE", "/services/nosuch"), 404, "service nosuch not found"),
    (b"\x16\x03\x01\x02\x00\x01\r\n\r\n", 400, "not valid HTTP: Received HTTPS traffic"),
    (b"POST /services/create HTTP/1.1\r\nHost: d\r\nContent-Length: x\r\n\r\n", 400, "not valid HTTP"),
)  # fmt: skip


@pytest.mark.parametrize(("data", "status", "says"), WRONG, ids=[says for _, _, says in WRONG])
def test_what_is_wrong(api: Path, data: bytes, status: int, says: str) -> None:
    answered, body = send(api, data)
    assert answered == status, body
    assert says in json.loads(body)["message"]


def test_odd_requests_that_work(api: Path) -> None:
    for odd in (
        request("GET", "/services", b"", "Upgrade: tcp", "X-Registry-Auth: " + "a" * 100_000),
        request("GET", '/events?until=1&filters={"container":["x"]}'),
        b"GET /services HTTP/1.0\r\n\r\n",
    ):
        assert send(api, odd)[0] == 200, odd[:80]


def test_a_client_that_ends_its_input_is_answered(api: Path) -> None:
    assert send(api, b"GET /nodes HTTP/1.1\r\nHost: d\r\n\r\n", end_input=True)[0] == 200
