"""The port for Docker's clients on other machines. Both sides show a certificate of the cluster.

The manager on this host signs the port's certificate, which has the names and addresses of the host, because Docker's
clients check them. Its key is only ever in memory. So this works on managers, and stops where a manager is demoted.
"""

# shell: renews the certificate, and listens

import logging
import os
import socket
import ssl
import time
from collections.abc import Iterable
from pathlib import Path

from aiohttp import web

from covey import limits
from covey.client.cluster import connect
from covey.client.host import Host
from covey.errors import CoveyError, FailedPrecondition
from covey.identity import create_request, new_key
from covey.identity.certificates import validity_of
from covey.io.interfaces import addresses_by_interface
from covey.io.syscalls import memfd_create
from covey.io.waiting import Poll
from covey.model.address import is_server_name, parse_listen_address
from covey.model.nodes.node_config import NodeConfig

from .docker_api.server import DockerServer
from .follower import Follower

SERVER_CERTIFICATE_CHECK_S = 60.0
SERVER_CERTIFICATE_RETRY_S = 2.0  # while there is no manager on this host, or it does not answer

log = logging.getLogger(__name__)

_LOCAL = ("localhost", "127.0.0.1", "::1")


class TlsPort:
    """Serves Docker's clients on `docker_address` while `run` runs."""

    def __init__(self, config: NodeConfig, host: Host, server: DockerServer, follower: Follower) -> None:
        self._config = config
        self._host = host
        self._server = server
        self._follower = follower
        self._address = parse_listen_address(config.docker_address, limits.docker_port)
        self._context = new_context()
        self._runner: web.ServerRunner | None = None
        self._root = b""
        self._names: tuple[str, ...] = ()
        self._certificate = b""

    async def run(self) -> None:
        """Listen once there is a certificate, and renew it in time, and when the host's names or its cluster change."""
        problem = ""
        while True:
            pause_s = SERVER_CERTIFICATE_CHECK_S
            try:
                await self._update()
                problem = ""
            except CoveyError as error:
                pause_s = SERVER_CERTIFICATE_RETRY_S
                if str(error) != problem:
                    problem = str(error)
                    log.warning("cannot serve Docker's clients on %s: %s", self._config.docker_address, error)
            await self._pause(pause_s)

    async def _pause(self, pause_s: float) -> None:
        """Wait this long, or until the cluster has another root, whose clients could not connect meanwhile."""
        poll = Poll(SERVER_CERTIFICATE_RETRY_S, pause_s)
        while await poll.again():
            clusters = self._follower.tables.cluster.values()
            if any(each.root_ca.certificate_pem.encode() != self._root for each in clusters):
                return

    async def _update(self) -> None:
        names = server_names(self._config, addresses_by_interface().values())
        async with connect(self._host) as manager:
            root = (await manager.cluster()).root_ca.certificate_pem.encode()
            fresh = self._certificate and is_fresh(self._certificate, time.time_ns())
            if (root, names) == (self._root, self._names) and fresh:
                return
            key = new_key()
            certificate, root = await manager.issue_server_certificate(create_request(key), names)
        if root != self._root:
            await self._listen(root, key + certificate)
        else:
            load_pair(self._context, key + certificate)  # for new connections
        self._root, self._names = root, names
        self._certificate = certificate

    async def _listen(self, root: bytes, pair: bytes) -> None:
        """Listen for clients of the cluster with this root certificate."""
        if self._runner is not None:
            await self._runner.cleanup()
        self._root, self._context = b"", new_context()
        self._context.load_verify_locations(cadata=root.decode())
        load_pair(self._context, pair)
        family = socket.AF_INET6 if ":" in self._address[0] else socket.AF_INET
        try:
            listening = socket.create_server(self._address, family=family)
        except OSError as error:
            raise FailedPrecondition(
                f"{error.strerror}; stop the program that uses the port, or change docker-address in coveyd.toml"
            ) from error
        self._runner = await self._server.start(listening, tls=self._context)
        log.info("serving Docker's clients on %s", self._config.docker_address)


def new_context() -> ssl.SSLContext:
    """Return a context that refuses clients without a certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.verify_mode = ssl.CERT_REQUIRED
    return context


def load_pair(context: ssl.SSLContext, pair: bytes) -> None:
    """Load a key and its certificate. Python reads them only from files, so they are in one that is only in memory."""
    file = memfd_create("certificate")
    try:
        os.write(file, pair)
        context.load_cert_chain(Path(f"/proc/self/fd/{file}"))
    finally:
        os.close(file)


def server_names(config: NodeConfig, addresses: Iterable[str]) -> tuple[str, ...]:
    """Return the names and addresses by which clients may reach this host."""
    own = (config.node_name, socket.gethostname(), *_LOCAL, *sorted(addresses))
    names = dict.fromkeys((*config.docker_names, *(name for name in own if is_server_name(name))))
    return tuple(names)[: limits.server_names_max]


def is_fresh(certificate_pem: bytes, now_ns: int) -> bool:
    """Tell whether a certificate is in the first half of its time. One from a clock that was ahead is not valid yet."""
    begin_ns, end_ns = validity_of(certificate_pem)
    return begin_ns <= now_ns < (begin_ns + end_ns) // 2
