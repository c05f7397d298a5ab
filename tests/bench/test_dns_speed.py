"""How many queries a node's DNS process answers in a second, and at what cost."""

import asyncio
import subprocess
import sys
from pathlib import Path
from random import Random

import pytest

from agent.dns.feed import Resolver, ResolverNetwork
from agent.dns.feed_client import DnsFeed
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.objects import ClusterVersion
from covey.model.specs import PortConfig
from covey.model.states import EndpointMode, EndpointState
from tests.bench.costs import process_cpu_s
from tests.bench.dns_queries import IN_FLIGHT
from tests.bench.figures import QUICK, REPEATS, Benchmark
from tests.support.networks.dns_process import DnsNode, node

pytestmark = pytest.mark.root
__all__ = ["node"]

QUERIES = 2_000 if QUICK else 30_000
ENDPOINTS = 100
HTTP = PortConfig(name="http", target_port=80)


def network_table(rows: int) -> NetworkTable:
    """A service for every five tasks. The first one has no virtual address."""
    return NetworkTable(
        network_id="net1",
        version=ClusterVersion(1),
        endpoints=tuple(
            EndpointRow(
                endpoint_id=f"e{n:024d}",
                addresses=(f"10.{64 + n // 62_500}.{n // 250 % 250}.{n % 250 + 1}",),
                state=EndpointState.ACTIVE,
                service_id=f"s{n // 5:024d}",
                task_id=f"{n:012d}{'t' * 13}",
                task_name=f"web{n // 5}.{n % 5 + 1}.{n:012d}{'t' * 13}",
                hostname=f"{n:012d}",
            )
            for n in range(rows)
        ),
        services=tuple(
            ServiceRow(
                service_id=f"s{n:024d}",
                name=f"web{n}",
                mode=EndpointMode.VIP if n else EndpointMode.DNSRR,
                virtual_ips=(f"10.200.{n // 250}.{n % 250 + 1}",) if n else (),
                ports=(HTTP,),
            )
            for n in range(rows // 5)
        ),
    )


def start_client(path: Path, name: str, qtype: str, count: int) -> subprocess.Popen[str]:
    """Start a process that sends `count` queries, and prints how many seconds they took."""
    command = [sys.executable, "-m", "tests.bench.dns_queries", str(path), name, qtype, str(count)]
    return subprocess.Popen(command, stdout=subprocess.PIPE, text=True)


@pytest.fixture
def serving(node: DnsNode) -> tuple[int, list[Path]]:
    node.start()
    assert node.process is not None
    paths = [node.container(f"c{n}") for n in range(2)]

    async def feed() -> None:
        async with DnsFeed(node.run / "dns.sock", Random(1)) as names, asyncio.timeout(60):
            resolvers = [Resolver(p.name, str(p), (ResolverNetwork("net1", "net1"),)) for p in paths]
            names.reset([network_table(ENDPOINTS)], resolvers)
            for path in paths:
                await names.wait_resolver(path.name)

    asyncio.run(feed())
    return node.process.pid, paths


LOOKUPS = (
    ("a service's virtual address", "web1", "A"),
    ("a service's 5 addresses (`dnsrr`)", "web0", "A"),
    ("a reverse lookup", "2.0.200.10.in-addr.arpa", "PTR"),
    ("SRV for a named port", "_http._tcp.web1", "SRV"),
)


def test_queries(serving: tuple[int, list[Path]], table: Benchmark) -> None:
    table.workload = (
        f"One node's DNS process with one network of {ENDPOINTS} endpoints. Two containers send {QUERIES:,} queries in "
        f"all, each with {IN_FLIGHT} in flight."
    )
    pid, paths = serving
    for _ in range(REPEATS):
        for row, name, qtype in LOOKUPS:
            before_s = process_cpu_s(pid)
            clients = [start_client(path, name, qtype, QUERIES // len(paths)) for path in paths]
            seconds = [float(each.communicate(timeout=60)[0]) for each in clients]
            table.add(row, "Answers per second", "", QUERIES / max(seconds))
            table.add(row, "CPU time of each", "µs", (process_cpu_s(pid) - before_s) / QUERIES * 1e6)
