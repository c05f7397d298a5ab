"""Clients that keep a node busy with a log."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPResponse
from pathlib import Path
from threading import Event

from .unix_http import UnixConnection

READERS = 8
_READ_S = 300


@contextmanager
def scanning_log(api: Path, container: str) -> Iterator[None]:
    """During the block, each reader asks again and again for stderr, in a log that has only stdout."""
    done = Event()

    def ask(connection: UnixConnection) -> HTTPResponse:
        connection.request("GET", f"/containers/{container}/logs?stderr=1")
        connection.sock.settimeout(_READ_S)
        return connection.getresponse()

    def read(connection: UnixConnection, response: HTTPResponse) -> None:
        while True:
            assert (response.status, response.read()) == (200, b"")
            if done.is_set():
                return
            response = ask(connection)

    with ExitStack() as stack, ThreadPoolExecutor(READERS) as pool:
        connections = [stack.enter_context(closing(UnixConnection(api))) for _ in range(READERS)]
        try:
            readers = [pool.submit(read, each, ask(each)) for each in connections]
            yield
        finally:
            done.set()
        for each in readers:
            each.result()
