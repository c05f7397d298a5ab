"""Measures a path between two network namespaces: the throughput of a TCP stream, and round trips of one byte."""

import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from covey.io import netns
from tests.bench.figures import QUICK, Benchmark

ROUNDS = 1 if QUICK else 3
SENT_BYTES = (16 if QUICK else 512) << 20
ROUND_TRIPS = 200 if QUICK else 3_000
_LENGTH_BYTES = 8
_BLOCK = bytes(128 << 10)  # the block size of iperf3


@dataclass(frozen=True)
class NetworkPath:
    """A path from a client to a server. `prepare` is called before each measurement, which sends `sent_bytes`."""

    client: Path
    address: str
    port: int
    prepare: Callable[[], object] = lambda: None
    sent_bytes: int = SENT_BYTES


@contextmanager
def sink(path: Path, port: int) -> Iterator[None]:
    """A server in a namespace, in its own process, so that both ends do not share an interpreter."""
    process = subprocess.Popen(
        [sys.executable, "-m", "tests.bench.network_paths", str(path), str(port)],
        stdout=subprocess.PIPE,
        text=True,
    )
    try:
        assert process.stdout is not None
        assert process.stdout.readline() == "listens\n"
        yield
    finally:
        process.kill()
        process.communicate()


def throughput(path: NetworkPath) -> float:
    """Gbit/s of one TCP stream."""
    with _connected(path) as opened:
        opened.sendall(b"s" + path.sent_bytes.to_bytes(_LENGTH_BYTES, "big"))
        before = time.perf_counter()
        for _ in range(path.sent_bytes // len(_BLOCK)):
            opened.sendall(_BLOCK)
        assert opened.recv(1) == b"!"
        return path.sent_bytes * 8 / (time.perf_counter() - before) / 1e9


def round_trips(path: NetworkPath) -> float:
    """Round trips of one byte per second, with both ends on one core: to wake another core costs more than the
    network.
    """
    free = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {max(free)})
    try:
        with _connected(path) as opened:
            opened.sendall(b"e" + max(free).to_bytes(_LENGTH_BYTES, "big"))
            assert opened.recv(1) == b"!"
            before = time.perf_counter()
            for _ in range(ROUND_TRIPS):
                opened.sendall(b"x")
                opened.recv(1)
            return ROUND_TRIPS / (time.perf_counter() - before)
    finally:
        os.sched_setaffinity(0, free)


@contextmanager
def _connected(path: NetworkPath) -> Iterator[socket.socket]:
    with netns.socket_inside(path.client, socket.AF_INET, socket.SOCK_STREAM) as opened:
        opened.settimeout(60)
        opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        opened.connect((path.address, path.port))
        yield opened


def compare(
    table: Benchmark, base: NetworkPath, paths: Mapping[str, NetworkPath], of: str = "a bare veth's"
) -> None:
    """Measure all paths in turn, so that a busy moment of the host affects all, and add their shares `of` the `base`."""
    for _ in range(ROUNDS):
        base_rate, base_trips = throughput(base), round_trips(base)
        for row, path in paths.items():
            path.prepare()
            rate = throughput(path)
            table.add(row, "One TCP stream", "Gbit/s", rate)
            table.add(row, f"... of {of}", "%", 100 * rate / base_rate)
            table.add(row, f"Round trips, of {of}", "%", 100 * round_trips(path) / base_trips)


def _serve(path: Path, port: int) -> None:
    listener = netns.socket_inside(path, socket.AF_INET, socket.SOCK_STREAM)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    listener.bind(("0.0.0.0", port))
    listener.listen()
    print("listens", flush=True)
    while True:
        connection, _ = listener.accept()
        with connection:
            _answer(connection)


def _answer(connection: socket.socket) -> None:
    """The first byte says what to do: echo each byte (`e`, on a core), or receive a number of bytes (`s`)."""
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    wanted = connection.recv(1 + _LENGTH_BYTES, socket.MSG_WAITALL)
    number = int.from_bytes(wanted[1:], "big")
    if wanted[:1] != b"e":
        buffer = bytearray(len(_BLOCK))
        while number > 0 and (got := connection.recv_into(buffer)):
            number -= got
        connection.sendall(b"!")
        return
    free = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {number})
    connection.sendall(b"!")
    while each := connection.recv(1):
        connection.sendall(each)
    os.sched_setaffinity(0, free)


if __name__ == "__main__":
    _serve(Path(sys.argv[1]), int(sys.argv[2]))
