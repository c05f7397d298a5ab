"""The agent's proxy with a real HAProxy, in a network namespace of its own. Tasks are servers on loopback addresses."""

import asyncio
import os
import subprocess
import sys
import tempfile
import threading
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, TypeVar

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)

from agent.proxy.io.haproxy_process import HaproxyProcess
from agent.proxy.io.runtime_api import RuntimeApi
from agent.proxy.node_proxy import NodeProxy
from covey.errors import Unavailable
from covey.io import netns
from covey.model.assignments import ProxyCertificates
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.specs import HttpRoute, RouteSettings
from covey.model.states import EndpointState
from devcluster import namespaces
from tests.support.hosts.pki import own_root
from tests.support.routes import failing_server
from tests.support.routes.route_clients import RouteClient
from tests.support.runs import leftovers
from tests.support.traffic import keepalive_server
from tests.support.waiting import TIMEOUT_S, wait_until

T = TypeVar("T")
PORT = 8000
NETWORK = "ingress"
USUAL = RouteSettings()


def route(key: str, *, plain_http: bool = False) -> HttpRoute:
    host, slash, path = key.partition("/")
    return HttpRoute(host, slash + path, PORT, plain_http)


def table_of(
    services: Mapping[str, tuple[Sequence[HttpRoute], Sequence[int]]],
    settings: RouteSettings = USUAL,
    draining: Sequence[int] = (),
) -> NetworkTable:
    """A table with the routes of each service, and the numbers of its active tasks."""
    return NetworkTable(
        NETWORK,
        endpoints=tuple(
            EndpointRow(
                f"e{task}",
                task,
                (f"127.0.1.{task}",),
                state=EndpointState.ACTIVE,
                service_id=name,
                task_name=f"{name}.{task}",
            )
            for name, (_, tasks) in services.items()
            for task in tasks
        )
        + tuple(
            EndpointRow(f"e{task}", task, (f"127.0.1.{task}",), state=EndpointState.DRAINING)
            for task in draining
        ),
        services=tuple(
            ServiceRow(name, name, routes=tuple(routes), route_settings=settings)
            for name, (routes, _) in services.items()
        ),
    )


class ProxyBed:
    """The agent's part runs in a thread inside the namespace, from `start_agent` to `stop_agent`."""

    def __init__(self, run: Path, stack: ExitStack) -> None:
        self.run, self.namespace = run, run / "netns"
        self.api = RuntimeApi(HaproxyProcess(run).socket)
        self.tasks = dict[int, subprocess.Popen[bytes]]()
        self._stack, self._root = stack, own_root(strict=True)
        (run / "root.pem").write_text(self._root[0])
        self.client = RouteClient(self.namespace, "127.0.0.1", run / "root.pem")
        self._loop = stack.enter_context(closing(asyncio.new_event_loop()))
        self._running: asyncio.Task[None] | None = None
        namespaces.create(self.namespace)
        stack.callback(netns.delete, self.namespace)
        thread = threading.Thread(target=netns.call_inside, args=(self.namespace, self._loop.run_forever))
        thread.start()
        stack.callback(thread.join)
        stack.callback(self._loop.call_soon_threadsafe, self._loop.stop)
        stack.callback(self.wait, self._loop.shutdown_default_executor)
        stack.callback(self.wait, lambda: HaproxyProcess(run).stop(at_once=True))
        stack.callback(self.stop_agent)
        self.start_agent()

    def wait(self, work: Callable[[], Awaitable[T]]) -> T:
        async def run() -> T:
            return await work()

        return asyncio.run_coroutine_threadsafe(run(), self._loop).result(TIMEOUT_S)

    def start_agent(self, *, enabled: bool = True, can_encrypt: bool = True) -> None:
        async def start() -> None:
            self._running = asyncio.create_task(self.proxy.run(lambda: True))

        self.proxy = NodeProxy(self.run, enabled=enabled, can_encrypt=can_encrypt)
        self.wait(start)

    def stop_agent(self) -> None:
        async def stop() -> None:
            if self._running is not None:
                self._running.cancel()
                with suppress(asyncio.CancelledError):
                    await self._running

        self.wait(stop)

    def apply(self, table: NetworkTable) -> None:
        """Return when the agent would report the table as applied."""

        async def apply() -> None:
            self.proxy.set_table(NETWORK, table)
            # Until the timeout of `wait`: on an emulated host, HAProxy may need many seconds to start.
            while True:
                try:
                    return await self.proxy.wait_table(NETWORK)
                except Unavailable as error:
                    if "still being changed" not in str(error):
                        raise

        self.wait(apply)

    def set_table(self, table: NetworkTable) -> None:
        """Do not wait for it."""
        self._loop.call_soon_threadsafe(self.proxy.set_table, NETWORK, table)

    def set_certificates(self, by_host: Mapping[str, bytes], thumbprint: str = "", **more: Any) -> None:
        certificates = ProxyCertificates(True, dict(by_host), thumbprint=thumbprint, **more)
        self._loop.call_soon_threadsafe(self.proxy.set_certificates, certificates)
        timeout_s = TIMEOUT_S * (1 + len(by_host) / 500)  # each takes several commands
        wait_until(
            "the certificates to be loaded", lambda: not self.wait(self.proxy.audit).findings, timeout_s
        )

    @property
    def pid(self) -> int:
        return int(self.api.read_info()["Pid"])

    def start_tasks(self, *numbers: int, port: int = PORT) -> None:
        for number in numbers:
            own = {"ADDRESS": f"127.0.1.{number}", "PORT": str(port), "COVEY_TASK_NAME": str(number)}
            command = namespaces.command(self.namespace, [sys.executable, "-IS", keepalive_server.__file__])
            task = subprocess.Popen(command, env={"PATH": os.environ["PATH"], "VERSION": "1", **own})
            self.tasks[number] = self._stack.enter_context(task)
            self._stack.callback(task.kill)
        for number in numbers:
            direct = RouteClient(self.namespace, f"127.0.1.{number}", self.client.root, port)
            wait_until(f"task {number}", lambda: direct.get("http://task"))  # noqa: B023

    def start(self, command: Sequence[str]) -> subprocess.Popen[bytes]:
        """Run a program in the namespace, to the end of the test."""
        started = self._stack.enter_context(subprocess.Popen(namespaces.command(self.namespace, command)))
        self._stack.callback(started.kill)
        return started

    def start_failing_tasks(self, *numbers: int) -> None:
        """See `failing_server.py`, and `noted`."""
        for number in numbers:
            words = (f"127.0.1.{number}", str(PORT), str(self.run / "notes"))
            self.tasks[number] = self.start([sys.executable, "-IS", failing_server.__file__, *words])
        for number in numbers:
            direct = RouteClient(self.namespace, f"127.0.1.{number}", self.client.root, PORT)
            wait_until(f"task {number}", lambda: direct.get("http://task"))  # noqa: B023

    def noted(self, line: str) -> int:
        """How often those tasks have written this."""
        return (self.run / "notes").read_text().splitlines().count(line)

    @property
    def version(self) -> tuple[int, ...]:
        return tuple(map(int, self.api.read_info()["Version"].split(".")[:2]))

    def certificate(self, name: str) -> bytes:
        """A new certificate with its key, from the root that `client` trusts."""
        return certificate_of(self._root, name)


def certificate_of(authority: tuple[str, str], name: str) -> bytes:
    """A new certificate with its key, signed by one that `own_root` has made."""
    root = x509.load_pem_x509_certificate(authority[0].encode())
    root_key = load_pem_private_key(authority[1].encode(), None)
    assert isinstance(root_key, ec.EllipticCurvePrivateKey)
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    made = x509.CertificateBuilder(
        root.subject,
        x509.Name.from_rfc4514_string("O=Example"),
        key.public_key(),
        x509.random_serial_number(),
        now - timedelta(days=1),
        now + timedelta(days=1),
    ).add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), critical=False)
    issuer = x509.AuthorityKeyIdentifier.from_issuer_public_key(
        root_key.public_key()
    )  # Python 3.13 demands it
    chain = (
        made.add_extension(issuer, critical=False).sign(root_key, hashes.SHA256()).public_bytes(Encoding.PEM)
    )
    return chain + b"\n" + key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


@contextmanager
def proxy_bed() -> Iterator[ProxyBed]:
    with tempfile.TemporaryDirectory(prefix=f"{leftovers.prefix()} proxy") as run, ExitStack() as stack:
        yield ProxyBed(Path(run), stack)
