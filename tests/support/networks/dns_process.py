"""The DNS server as a process, with a table to serve and `dig` to ask it."""

import asyncio
import os
import shutil
import subprocess
import sys
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from random import Random

import msgspec
import pytest

from agent.dns.feed import Resolver, ResolverNetwork, Upstream
from agent.dns.feed_client import DnsFeed
from covey.io import netns
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.nodes.node_config import NodeConfig
from covey.model.states import EndpointMode, EndpointState
from tests.support.repository import ROOT

ROWS = tuple(
    EndpointRow(
        endpoint_id=f"e{n}",
        addresses=(f"10.7.{n // 200}.{n % 200 + 1}",),
        state=EndpointState.ACTIVE,
        service_id="many" if n > 2 else "web",
        task_id=f"{n:025d}",
        task_name=f"web.{n}.{n:025d}",
        hostname=f"host{n}",
    )
    for n in range(400)
)
SERVICES = (
    ServiceRow("web", "web", aliases=("www",), virtual_ips=("10.7.9.2",)),
    ServiceRow("many", "many", mode=EndpointMode.DNSRR),
)
TABLE = NetworkTable(network_id="net1", endpoints=ROWS, services=SERVICES)
WITH_IDLE_TIMEOUT = """
import runpy
from covey import limits
limits.dns_tcp_idle_ms = {}
runpy.run_module("agent.dns", run_name="__main__")
"""


class DnsNode:
    """A run directory, its DNS process, and network namespaces in place of containers."""

    def __init__(self, root: Path) -> None:
        self.run = root
        self.config = root / "node.json"
        self.config.write_bytes(
            msgspec.json.encode(NodeConfig(str(root / "state"), str(root), log_level="debug"))
        )
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, tcp_idle_ms: int = 0) -> None:
        program = ("-c", WITH_IDLE_TIMEOUT.format(tcp_idle_ms)) if tcp_idle_ms else ("-m", "agent.dns")
        command = [sys.executable, *program, "--config", str(self.config)]
        self.process = subprocess.Popen(command, cwd=ROOT)

    def end(self, number: int) -> int:
        assert self.process is not None
        self.process.send_signal(number)
        return self.process.wait(10)

    def container(self, name: str) -> Path:
        path = self.run / "netns" / name
        netns.create(path)
        subprocess.run(["nsenter", f"--net={path}", "ip", "link", "set", "lo", "up"], check=True)
        return path

    def clean(self) -> None:
        if self.process is not None and self.process.poll() is None:
            self.process.kill()
            self.process.wait(10)
        for path in (self.run / "netns").glob("*"):
            netns.delete(path)


@pytest.fixture
def node(tmp_path: Path) -> Iterator[DnsNode]:
    # A unix socket's path has at most 107 bytes, which pytest's own folders may exceed.
    root = Path(f"/run/cvt{os.getpid()}-dns")
    root.mkdir(mode=0o700)
    made = DnsNode(root)
    try:
        yield made
    finally:
        made.clean()
        shutil.rmtree(root)


def dig(path: Path, *words: str) -> list[str]:
    command = ["nsenter", f"--net={path}", "dig", "@127.0.0.11", "+tries=1", "+time=5", *words]
    done = subprocess.run(command, capture_output=True, text=True, timeout=20, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.splitlines()


def short(path: Path, *words: str) -> list[str]:
    return sorted(dig(path, "+short", *words))


def with_feed(node: DnsNode, play: Callable[[DnsFeed], Awaitable[None]]) -> None:
    async def main() -> None:
        async with DnsFeed(node.run / "dns.sock", Random(1)) as feed, asyncio.timeout(60):
            await play(feed)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("agent.dns.feed_client.DNS_READY_MS", 60_000)  # the server may still be starting
        asyncio.run(main())


def resolver(task: str, path: Path, *upstreams: Upstream) -> Resolver:
    return Resolver(task, str(path), (ResolverNetwork("net1", "net1"),), upstreams)
