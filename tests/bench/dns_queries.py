"""DNS queries as a container makes them: from inside its network namespace.

`python -m tests.bench.dns_queries NETNS NAME TYPE COUNT` sends so many queries, and prints how many seconds that took.
"""

import socket
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Self

from dnslib import DNSRecord

from covey import limits
from covey.io import netns

IN_FLIGHT = 32
_TIMEOUT_S = 5.0


@contextmanager
def _connected(path: Path) -> Iterator[socket.socket]:
    with netns.socket_inside(path, socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(_TIMEOUT_S)
        client.connect((limits.dns_address, 53))
        yield client


def queries_s(path: Path, name: str, qtype: str, count: int) -> float:
    """Return the seconds that `count` queries take."""
    query = bytes(DNSRecord.question(name, qtype).pack())
    with _connected(path) as client:
        send, receive = client.send, client.recv
        send(query)
        assert DNSRecord.parse(receive(4096)).rr, f"{name} {qtype} is not known"
        began_s = time.perf_counter()
        for _ in range(IN_FLIGHT):
            send(query)
        for _ in range(count - IN_FLIGHT):
            receive(4096)
            send(query)
        for _ in range(IN_FLIGHT):
            receive(4096)
        return time.perf_counter() - began_s


class Resolving(threading.Thread):
    """While it is entered, asks for a name every 2 ms. `first_ns` is the time of the first answer with an address."""

    def __init__(self, path: Path, name: str) -> None:
        super().__init__(name=f"resolve {name}")
        self.first_ns = 0
        self._path, self._query = path, DNSRecord.question(name).pack()
        self._stopped = threading.Event()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        self.join(2 * _TIMEOUT_S)

    def run(self) -> None:
        with _connected(self._path) as client:
            while not self.first_ns and not self._stopped.wait(0.002):
                client.send(self._query)
                with suppress(TimeoutError):  # an unknown name is forwarded, and may get no answer
                    if DNSRecord.parse(client.recv(4096)).rr:
                        self.first_ns = time.time_ns()


if __name__ == "__main__":
    print(queries_s(Path(sys.argv[1]), sys.argv[2], sys.argv[3], int(sys.argv[4])))
