"""A hostile container on real sockets gets no answers; the others get theirs, and nothing is left behind."""

import os
import signal
import socket
import struct
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from random import Random

import dnslib
import pytest

from agent.dns.feed import Upstream
from agent.dns.feed_client import DnsFeed
from covey import limits
from covey.io import netns
from tests.support.networks.dns_process import TABLE, DnsNode, node, resolver, short, with_feed
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root
IDLE_MS = 3_000

__all__ = ["node"]

WEB = bytes(dnslib.DNSRecord.question("web").pack())
HEAD = b"\x12\x34\x01\x00"


@pytest.fixture
def two(node: DnsNode, request: pytest.FixtureRequest) -> Iterator[tuple[Path, Path, int]]:
    """A hostile container, a normal one, and the server's pid. A parameter shortens the idle timeout."""
    node.start(tcp_idle_ms=getattr(request, "param", 0))
    bad, good = node.container("bad"), node.container("good")

    async def play(feed: DnsFeed) -> None:
        feed.reset([TABLE], [resolver("bad", bad), resolver("good", good)])
        await feed.wait_resolver("bad")
        await feed.wait_resolver("good")

    with_feed(node, play)
    assert node.process is not None
    before = descriptors(node.process.pid)
    yield bad, good, node.process.pid
    assert short(good, "web") == short(bad, "web") == ["10.7.9.2"]
    assert node.process.poll() is None
    (remark,) = dropped(node)
    assert "dropped queries of task bad (" in remark
    assert "good" not in remark, "who asks well is not named"
    wait_until(
        "descriptors to be closed",
        lambda: node.process is not None and descriptors(node.process.pid) <= before,
    )
    assert node.end(signal.SIGTERM) == 0


def dropped(node: DnsNode) -> tuple[str, ...]:
    """The warning about it."""
    said: list[tuple[str, ...]] = []

    async def play(feed: DnsFeed) -> None:
        await feed.fetch_dropped()
        said.append(feed.remarks())

    with_feed(node, play)
    return said[0]


def descriptors(pid: int) -> int:
    return len(os.listdir(f"/proc/{pid}/fd"))


def datagrams(path: Path) -> socket.socket:
    sock = netns.socket_inside(path, socket.AF_INET, socket.SOCK_DGRAM)
    sock.connect((limits.dns_address, 53))
    return sock


def connection(path: Path) -> socket.socket:
    sock = netns.socket_inside(path, socket.AF_INET, socket.SOCK_STREAM)
    sock.settimeout(10)
    sock.connect((limits.dns_address, 53))
    return sock


def resident_kib(pid: int) -> int:
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmRSS"))


def hostile(rng: Random) -> Iterator[bytes]:
    """Pointer loops, wrong counts, names without an end, and random bytes."""
    mx = b"\x03web\0\0\x0f\0\1"
    loop = b"\xc0\x0c" + b"\0\1\0\1\0\0\0\0\0\0"
    for counts in (b"\0\1\0\0\0\0\xff\xff", b"\xff\xff\xff\xff\xff\xff\xff\xff", b"\0\1\0\1\0\0\0\0"):
        yield HEAD + counts + mx + loop * 300
    yield HEAD + b"\0\1\0\0\0\0\0\0" + loop
    yield HEAD + b"\0\1\0\0\0\0\0\0" + b"\x3f" + b"a" * 63 * 60
    yield HEAD + b"\0\1\0\0\0\0\0\0" + b"\1a" * 2000 + b"\0\0\1\0\1"
    yield HEAD + b"\0\1\0\0\0\0\0\1" + mx + b"\0\0\x29\x10\0\0\0\0\0\xff\xff"
    yield HEAD + b"\0\1\0\0\0\0\0\2" + mx + b"\0\0\x29\0\0\0\0\0\0\0\0" * 2
    for _ in range(400):
        at = rng.randrange(len(WEB))
        yield WEB[:at] + bytes((rng.randrange(256),)) + WEB[at + 1 :]
        yield rng.randbytes(rng.randrange(1, 5000))


def test_hostile_datagrams_do_not_delay_others(two: tuple[Path, Path, int]) -> None:
    bad, good, pid = two
    rng = Random(11)
    with datagrams(bad) as thrower:
        for _ in range(2):
            for packet in hostile(rng):
                thrower.send(packet)
        grown_from = resident_kib(pid)
        for _ in range(3):
            for packet in hostile(rng):
                thrower.send(packet)
            assert short(good, "web") == ["10.7.9.2"]
    assert resident_kib(pid) - grown_from < 4096


@pytest.mark.campaign
@pytest.mark.parametrize("two", [IDLE_MS], indirect=True)
def test_idle_connections_are_limited_and_closed(two: tuple[Path, Path, int]) -> None:
    bad, good, _ = two
    with ExitStack() as held:
        slow = [
            held.enter_context(connection(bad)) for _ in range(limits.dns_tcp_connections_per_container_max)
        ]
        for number, sock in enumerate(slow):  # half a length, half a query, none at all
            sock.sendall((b"", b"\0", struct.pack("!H", len(WEB)) + WEB[:10])[number % 3])
        began = time.monotonic()
        with connection(bad) as one_more:
            assert one_more.recv(1) == b""
        assert short(good, "+tcp", "web") == ["10.7.9.2"]
        for sock in slow:
            sock.settimeout(60)
            assert ended(sock)
        assert time.monotonic() - began >= IDLE_MS / 2000


@pytest.mark.campaign
@pytest.mark.parametrize("two", [IDLE_MS], indirect=True)
def test_a_client_that_never_reads_is_disconnected(two: tuple[Path, Path, int]) -> None:
    bad, good, _ = two
    query = bytes(dnslib.DNSRecord.question("many").pack())
    with connection(bad) as deaf:
        deaf.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        deaf.settimeout(0.5)
        wait_until(
            "the server to disconnect",
            lambda: shown_out(deaf, (struct.pack("!H", len(query)) + query) * 1000),
        )
        assert short(good, "+tcp", "web") == ["10.7.9.2"]


def test_half_open_connections_do_not_block_others(two: tuple[Path, Path, int]) -> None:
    bad, good, _ = two
    with ExitStack() as held:
        for _ in range(300):
            sock = held.enter_context(netns.socket_inside(bad, socket.AF_INET, socket.SOCK_STREAM))
            sock.setblocking(False)
            sock.connect_ex((limits.dns_address, 53))
        assert short(good, "+tcp", "web") == ["10.7.9.2"]
        assert short(bad, "web") == ["10.7.9.2"]


def shown_out(sock: socket.socket, data: bytes) -> bool:
    try:
        sock.sendall(data)
    except TimeoutError:
        return False
    except OSError:  # closed before us
        return True
    return False


def ended(sock: socket.socket) -> bool:
    try:
        return sock.recv(1) == b""
    except ConnectionResetError:
        return True


def test_a_loop_of_dns_servers_stops(node: DnsNode) -> None:
    """A container's DNS server and ours forward to each other: the user's `--dns` names the container itself."""
    node.start()
    path = node.container("one")
    asked = 0
    with netns.socket_inside(path, socket.AF_INET, socket.SOCK_DGRAM) as relay, datagrams(path) as client:
        relay.bind(("127.0.0.1", 5300))
        relay.settimeout(1)

        async def play(feed: DnsFeed) -> None:
            feed.reset([TABLE], [resolver("one", path, Upstream("127.0.0.1", 5300, from_node=False))])
            await feed.wait_resolver("one")

        with_feed(node, play)
        client.send(bytes(dnslib.DNSRecord.question("example.org").pack()))
        try:
            while asked < 100:
                query, _ = relay.recvfrom(4096)
                asked += 1
                relay.sendto(query, (limits.dns_address, 53))
        except TimeoutError:
            pass
        assert asked == 1
        assert short(path, "web") == ["10.7.9.2"]
