"""The DNS server and its feed in the test's own event loop."""

import asyncio
import subprocess
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import pytest

from agent.dns.dns_server import DnsServer
from agent.dns.feed import Resolver, ResolverNetwork
from agent.dns.feed_client import DnsFeed
from covey.io import netns
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.objects import ClusterVersion
from covey.model.states import EndpointState
from tests.support.runs.leftovers import prefix

ROW = EndpointRow(
    endpoint_id="e1",
    addresses=("10.7.0.1",),
    state=EndpointState.ACTIVE,
    service_id="web",
    task_id="t" * 25,
    task_name=f"web.1.{'t' * 25}",
    hostname="host1",
)
TABLE = NetworkTable(
    network_id="net1",
    version=ClusterVersion(1, 1),
    endpoints=(ROW,),
    services=(ServiceRow("web", "web", virtual_ips=("10.7.9.2",)),),
)


def inside(namespace: Path, *command: str) -> None:
    subprocess.run(["nsenter", f"--net={namespace}", *command], check=True)


@pytest.fixture
def run() -> Iterator[Path]:
    with TemporaryDirectory(prefix=f"{prefix()}-dns-audit-") as folder:
        path = Path(folder)
        netns.create(path / "box")
        inside(path / "box", "ip", "link", "set", "lo", "up")
        try:
            yield path
        finally:
            netns.delete(path / "box")


def served(run: Path, work: Callable[[DnsServer, DnsFeed], Awaitable[None]]) -> None:
    async def whole() -> None:
        server = DnsServer(run / "dns.sock", run / "dns", Random(1))
        await server.start()
        try:
            async with DnsFeed(run / "dns.sock", Random(1)) as names:
                resolver = Resolver("t1", str(run / "box"), (ResolverNetwork("net1"),))
                names.reset([TABLE], [resolver])
                await names.wait_resolver("t1")
                await work(server, names)
        finally:
            await server.stop()

    asyncio.run(whole())
