"""grpcio as the client of a route to `grpc_server.py`. It never repeats a call."""

import queue
import socket
import threading
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

import covey.wire  # noqa: F401  # pyright: ignore[reportUnusedImport]  # it must come before grpc

# isort: split
import grpc

from covey.io import netns
from tests.support.routes.route_clients import TIMEOUT_S, Posts, RouteClient

SERVER = Path(__file__).with_name("grpc_server.py")


class GrpcClient:
    def __init__(self, channel: Any) -> None:
        self._channel = channel

    def unary(self, request: bytes = b"", **metadata: str) -> str:
        """The name of the task that has answered, or of the error's code."""
        call = self._channel.unary_unary("/test.Task/Unary")
        try:
            return str(call(request, TIMEOUT_S, tuple(metadata.items())).decode())
        except grpc.RpcError as error:
            return error.code().name

    def refused_stream(self) -> str:
        """The code of a call that the task ends with `UNIMPLEMENTED` while this side is open."""
        sent = queue.SimpleQueue[bytes | None]()
        code = self._channel.stream_stream("/test.Task/Unknown")(iter(sent.get, None), TIMEOUT_S).code()
        sent.put(None)
        return str(code.name)

    def check_streams(self) -> None:
        """Make each of the three kinds of calls with streams."""
        parts = [b"a", b"b" * 1_000_000, b"c"]
        assert list(self._channel.unary_stream("/test.Task/Split")(b" ".join(parts), TIMEOUT_S)) == parts
        assert self._channel.stream_unary("/test.Task/Join")(iter(parts), TIMEOUT_S) == b"".join(parts)
        with self.stream() as echo:
            assert list(map(echo, parts)) == parts

    @contextmanager
    def stream(self) -> Iterator[Callable[[bytes], bytes]]:
        """Keep a two-way stream open. The function sends a message, and waits for its echo."""
        sent = queue.SimpleQueue[bytes | None]()
        answers = self._channel.stream_stream("/test.Task/Echo")(iter(sent.get, None), 10 * TIMEOUT_S)

        def echo(message: bytes) -> bytes:
            sent.put(message)
            return bytes(next(answers))

        try:
            yield echo
        finally:
            sent.put(None)
        assert list(answers) == []

    @contextmanager
    def calling(self) -> Iterator[Posts]:
        """Make unary calls during the block, three at a time."""
        calls, ending = Posts(), threading.Event()

        def call(request: bytes) -> None:
            while not ending.wait(0.01):
                answer = self.unary(request)
                (calls.lost if answer in grpc.StatusCode.__members__ else calls.answered).append(answer)

        with ThreadPoolExecutor(3) as pool:
            running = pool.map(call, (b"", b"slow", b"slow"))
            try:
                yield calls
            finally:
                ending.set()
            list(running)


@contextmanager
def grpc_client(client: RouteClient, url: str) -> Iterator[GrpcClient]:
    """gRPC's threads cannot enter a namespace, so its connection is relayed there. It gets no second one."""
    scheme, _, host = url.split("/")
    name = uuid.uuid4().hex
    options = [("grpc.default_authority", host), ("grpc.enable_retries", 0), ("grpc.enable_http_proxy", 0)]
    with ExitStack() as stack:
        with socket.create_server(f"\0{name}", family=socket.AF_UNIX) as listener:
            if scheme == "https:":
                trusted = grpc.ssl_channel_credentials(client.root.read_bytes())
                options.append(("grpc.ssl_target_name_override", host))
                channel = grpc.secure_channel(f"unix-abstract:{name}", trusted, options)
            else:
                channel = grpc.insecure_channel(f"unix-abstract:{name}", options)
            stack.enter_context(channel)
            ready = grpc.channel_ready_future(channel)
            listener.settimeout(TIMEOUT_S)
            near = stack.enter_context(listener.accept()[0])
        far = stack.enter_context(netns.socket_inside(client.namespace, socket.AF_INET, socket.SOCK_STREAM))
        far.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        far.connect((client.address, client.https_port if scheme == "https:" else client.http_port))
        stack.enter_context(ThreadPoolExecutor(2)).map(_relay, (near, far), (far, near))
        stack.callback(channel.close)
        ready.result(TIMEOUT_S)
        yield GrpcClient(channel)


def _relay(source: socket.socket, sink: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(65_536):
            sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)
