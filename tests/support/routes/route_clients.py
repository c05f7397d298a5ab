"""Clients of routes, in a network namespace: single requests, WebSockets, and POSTs that are never sent again."""

import http.client
import itertools
import random
import socket
import ssl
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from cryptography import x509

from covey.io import netns
from devcluster import namespaces

TIMEOUT_S = 30.0


class Reply(NamedTuple):
    status: int
    text: str
    location: str

    @property
    def task(self) -> str:
        """Which task of `keepalive_server.py` has answered."""
        return self.text.partition("task=")[2].split(" ")[0]

    @property
    def sent_headers(self) -> dict[str, list[str]]:
        """The headers that the task got, in the reply to `/headers`."""
        found = dict[str, list[str]]()
        for name, _, value in (line.partition(": ") for line in self.text.split("\r\n")[1:]):
            found.setdefault(name.lower(), []).append(value)
        return found


@dataclass(frozen=True)
class RouteClient:
    """Reaches the proxy at `address` from a namespace, whatever the host in a URL is. It trusts the file `root`."""

    namespace: Path
    address: str
    root: Path
    http_port: int = 80
    https_port: int = 443

    @cached_property
    def _context(self) -> ssl.SSLContext:
        return ssl.create_default_context(cafile=self.root)

    def connect(self, url: str) -> http.client.HTTPConnection:
        """Open a connection, which is not opened again if it ends."""
        scheme, _, host, *_ = url.split("/")
        family = socket.AF_INET6 if ":" in self.address else socket.AF_INET
        with ExitStack() as on_failure:
            opened = on_failure.enter_context(netns.socket_inside(self.namespace, family, socket.SOCK_STREAM))
            opened.settimeout(TIMEOUT_S)
            opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            opened.connect((self.address, self.https_port if scheme == "https:" else self.http_port))
            if scheme == "https:":
                opened = self._context.wrap_socket(opened, server_hostname=host)
            on_failure.pop_all()
        connection = http.client.HTTPConnection(host)
        connection.sock, connection.auto_open = opened, 0
        return connection

    def get(self, url: str, headers: Mapping[str, str] | None = None) -> Reply:
        with closing(self.connect(url)) as connection:
            return ask(connection, "/" + "".join(url.split("/", 3)[3:]), headers)

    def serial_number(self, host: str) -> int:
        """That of the certificate which the host has now."""
        with closing(self.connect(f"https://{host}")) as connection:
            return x509.load_der_x509_certificate(connection.sock.getpeercert(binary_form=True)).serial_number

    def curl(self, url: str, *options: str) -> list[str]:
        """The command of a curl that uses HTTP/2."""
        host = url.split("/")[2]
        target = ("--connect-to", f"{host}:443:{self.address}:{self.https_port}", "--noproxy", "*")
        command = ["curl", "-q", "-sS", "--http2", "--cacert", str(self.root), *target, *options, url]
        return namespaces.command(self.namespace, command)

    @contextmanager
    def websocket(self, url: str) -> Iterator[socket.socket]:
        """A WebSocket to `keepalive_server.py`."""
        with closing(self.connect(url)) as connection:
            key = {"Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==", "Sec-WebSocket-Version": "13"}
            connection.request("GET", "/", headers={"Connection": "Upgrade", "Upgrade": "websocket", **key})
            assert connection.sock.recv(4096).startswith(b"HTTP/1.1 101 ")
            yield connection.sock


def echoes(websocket: socket.socket) -> bool:
    """Whether a frame comes back."""
    frame = b"\x81\x84\0\0\0\0ping"
    websocket.sendall(frame)
    return websocket.recv(100) == frame


def ask(
    connection: http.client.HTTPConnection,
    path: str = "/",
    headers: Mapping[str, str] | None = None,
    body: bytes | None = None,
) -> Reply:
    connection.request("POST" if body else "GET", path, body, dict(headers or {}))
    response = connection.getresponse()
    return Reply(response.status, response.read().decode(), response.getheader("location", ""))


@dataclass
class Posts:
    """The POSTs so far. `answered` has the task of each one by HTTP/1.1; `by_http2` counts the others."""

    answered: list[str] = field(default_factory=list[str])
    lost: list[str] = field(default_factory=list[str])
    by_http2: int = 0

    @property
    def tasks(self) -> Counter[str]:
        return Counter(self.answered[:])


@contextmanager
def posting(clients: Sequence[RouteClient], url: str, pause_s: float = 0.01) -> Iterator[Posts]:
    """Send POSTs during the block. Each client keeps three connections to the end, one of them with HTTP/2 if the URL
    has TLS, and opens a new one for every tenth request of a fourth.
    """
    posts, ending = Posts(), threading.Event()
    threads = [
        threading.Thread(target=_post, args=(client, url, requests, pause_s, posts, ending))
        for client in clients
        for requests in (None, None, 10)
    ]
    with ExitStack() as stack:
        for client in clients if url.startswith("https:") else ():
            stack.enter_context(_posting_by_http2(client, url, pause_s, posts))
        for thread in threads:
            thread.start()
            stack.callback(thread.join)
        stack.callback(ending.set)
        yield posts


def _post(
    client: RouteClient, url: str, requests: int | None, pause_s: float, posts: Posts, ending: threading.Event
) -> None:
    rng = random.Random(1)
    while not ending.wait(pause_s):
        try:
            with closing(client.connect(url)) as connection:
                for _ in itertools.islice(itertools.count(), requests):
                    reply = ask(connection, f"/?ms={rng.choice((0, 0, 0, 5, 50))}", body=b"x" * 500)
                    if reply.status == 200:
                        posts.answered.append(reply.task)
                    else:
                        posts.lost.append(f"{time.strftime('%X')} {client.address}: {reply.status}")
                    if ending.wait(pause_s):
                        return
        except (OSError, http.client.HTTPException) as error:
            posts.lost.append(f"{time.strftime('%X')} {client.address}: {error!r}")


@contextmanager
def _posting_by_http2(client: RouteClient, url: str, pause_s: float, posts: Posts) -> Iterator[None]:
    """curl would send a request again on a new connection, so each but the first connection counts as a loss."""
    report = "%{stderr}%{http_code} %{http_version} %{num_connects}\n"
    options = ("--rate", f"{round(1 / pause_s)}/s", "--data", "x", "--write-out", report)
    command = client.curl(f"{url}/[1-9999999]?ms=5", *options)
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as curl:
        counting = threading.Thread(target=_count, args=(client, curl.stderr, posts))
        counting.start()
        try:
            yield
        finally:
            curl.kill()
            counting.join()


def _count(client: RouteClient, lines: Iterable[str], posts: Posts) -> None:
    for number, line in enumerate(lines):
        if line == f"200 2 {0 if number else 1}\n":
            posts.by_http2 += 1
        elif line.endswith("\n"):  # else curl was killed while it wrote
            posts.lost.append(f"{time.strftime('%X')} {client.address}, HTTP/2: {line.strip()}")
