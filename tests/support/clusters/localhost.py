"""Lets a test's dev cluster forward to localhost, and asks there."""

import http.client
import socket
from collections.abc import Iterator
from contextlib import closing, contextmanager
from itertools import count
from os import getpid

from devcluster.localhost.process import start_forwarding, stop_forwarding
from tests.support.clusters.dev_cluster import DevCluster

# Below the ports that the kernel hands out, and outside of those that the fabric passes anyway.
_ports = (10_000 + (getpid() * 20 + number) % 19_000 for number in count())


@contextmanager
def forwarding(dev: DevCluster) -> Iterator[None]:
    start_forwarding(dev.paths)
    try:
        yield
    finally:
        stop_forwarding(dev.paths)


def is_free(port: int) -> bool:
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True


def free_port() -> int:
    return next(filter(is_free, _ports))


def get(port: int, path: str = "/") -> str:
    """What localhost answers; empty if nothing."""
    with closing(http.client.HTTPConnection("localhost", port, timeout=10)) as connection:
        try:
            connection.request("GET", path)
            return connection.getresponse().read().decode()
        except (OSError, http.client.HTTPException):
            return ""
