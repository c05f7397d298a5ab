"""Asks a dev cluster at which ports of this machine its published ports answer (`devcluster/localhost` tells)."""

import socket
from pathlib import Path

import msgspec

from covey.errors import Unavailable
from covey.model.states import Protocol

from .host import Host

LOCALHOST_SOCKET = "localhost.sock"
_TIMEOUT_S = 15.0
_SCHEMES = {
    **dict.fromkeys((443, 8443), "https"),
    # SSH, SMTP, DNS, LDAP, SQL Server, MQTT, MySQL, PostgreSQL, AMQP, Redis, Kafka, memcached, MongoDB
    **dict.fromkeys((22, 25, 53, 389, 1433, 1883, 3306, 5432, 5672, 6379, 9092, 11211, 27017), "tcp"),
}
"""By the port in the container. All others are taken for HTTP."""


class LocalhostPort(msgspec.Struct, frozen=True):
    """A published port of a service, and the port of localhost that leads to it. `problem` says why there is none.

    Without a `service`, it is a port of the nodes' proxies for routes.
    """

    service: str
    protocol: Protocol
    published: int
    target: int
    local: int = 0
    problem: str = ""

    def __str__(self) -> str:
        name = self.service or "the proxy for routes"
        if self.problem:
            return f"{name} does not answer at port {self.published} of localhost: {self.problem}"
        scheme = "udp" if self.protocol is Protocol.UDP else _SCHEMES.get(self.target, "http")
        taken = f" (port {self.published} of this machine was taken)" if self.local != self.published else ""
        return f"{name} answers at {scheme}://localhost:{self.local}{taken}"


class LocalhostForwards(msgspec.Struct, frozen=True):
    """All that a dev cluster forwards. Its `registry` can be read at `registry_port` of 127.0.0.1."""

    ports: tuple[LocalhostPort, ...]
    registry: str
    registry_port: int


def _socket(host: Host) -> Path:
    return host.daemon_socket.parent / LOCALHOST_SOCKET


def is_dev_cluster(host: Host) -> bool:
    """Return whether this is a node of a dev cluster, whose nodes all are this machine."""
    return host.remote is None and _socket(host).is_symlink()


def localhost_forwards(host: Host) -> LocalhostForwards | None:
    """Return what is forwarded, including all changes until now. None: no dev cluster, or one that forwards nothing."""
    if host.remote is not None or not _socket(host).exists():
        return None
    try:
        with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as answer:
            connection.settimeout(_TIMEOUT_S)
            connection.connect(str(_socket(host)))
            return msgspec.json.decode(answer.read(), type=LocalhostForwards)
    except (OSError, msgspec.DecodeError) as error:
        raise Unavailable(
            f"the dev cluster does not forward to localhost ({error}); to start that again, repeat its `covey dev up`"
        ) from error
