"""One TCP connection to an echo server that must last, whatever happens to the network below it."""

import os
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Self

from covey.io import netns
from tests.support.waiting import wait_until

ECHO_SERVER = ("nc", "-ll", "-p", "80", "-e", "cat")
_TIMEOUT_S = 120


class OpenConnection:
    """It sends a marker in messages of several full-size packets. `longest_pause_s` is that of all exchanges."""

    def __init__(self, namespace: Path, address: str, port: int) -> None:
        self.marker = os.urandom(8).hex().encode()
        self.longest_pause_s = 0.0

        def connect() -> socket.socket | None:
            opened = netns.socket_inside(namespace, socket.AF_INET, socket.SOCK_STREAM)
            opened.settimeout(_TIMEOUT_S)
            if opened.connect_ex((address, port)):
                opened.close()
                return None
            return opened

        self._socket = wait_until("the echo server", connect, _TIMEOUT_S)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._socket.close()

    def exchange(self) -> None:
        message, answer, began_s = self.marker * 512, b"", time.monotonic()
        self._socket.sendall(message)
        while len(answer) < len(message):
            piece = self._socket.recv(len(message))
            assert piece, "the connection was closed"
            answer += piece
        assert answer == message
        self.longest_pause_s = max(self.longest_pause_s, time.monotonic() - began_s)

    @contextmanager
    def busy(self) -> Iterator[None]:
        """Exchange messages all through the block."""
        done = threading.Event()

        def work() -> None:
            while not done.wait(0.02):
                self.exchange()

        with ThreadPoolExecutor(1) as thread:
            working = thread.submit(work)
            try:
                yield
            finally:
                done.set()
            working.result()
