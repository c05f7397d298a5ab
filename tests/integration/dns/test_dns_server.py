"""The DNS process with real network namespaces and the real dig."""

import asyncio
import signal
import socket
import threading
from random import Random

import dnslib
import pytest

from agent.dns.feed import Upstream
from agent.dns.feed_client import DnsFeed
from covey.errors import CoveyError
from covey.io import netns
from tests.support.networks.dns_process import ROWS, TABLE, DnsNode, dig, node, resolver, short, with_feed
from tests.support.waiting import wait_until

__all__ = ["node"]  # the fixture

pytestmark = pytest.mark.root


class Elsewhere:
    """An upstream server on the node's loopback that gives everybody the same answer."""

    def __init__(self, rcode: int = 0) -> None:
        self.rcode = rcode
        self.asked = 0
        self.sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.sock.bind(("127.0.0.1", 0))
        self.upstream = Upstream("127.0.0.1", self.sock.getsockname()[1])
        self.thread = threading.Thread(target=self._serve, daemon=True)
        self.thread.start()

    def _serve(self) -> None:
        while True:
            query, asker = self.sock.recvfrom(4096)
            if not query:
                return
            self.asked += 1
            reply = dnslib.DNSRecord.parse(query).reply()
            reply.header.rcode = self.rcode
            if not self.rcode:
                reply.add_answer(dnslib.RR(reply.q.qname, rdata=dnslib.A("198.51.100.7"), ttl=5))
            self.sock.sendto(reply.pack(), asker)

    def close(self) -> None:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
            sock.sendto(b"", self.sock.getsockname())
        self.thread.join(5)
        self.sock.close()


def test_a_container_finds_names(node: DnsNode) -> None:
    node.start()
    one, two = node.container("one"), node.container("two")

    async def play(feed: DnsFeed) -> None:
        feed.reset([TABLE], [resolver("one", one), resolver("two", two)])
        await feed.wait_resolver("one")
        await feed.wait_resolver("two")
        assert (node.run / "dns.sock").stat().st_mode & 0o777 == 0o600
        await asyncio.to_thread(look)
        feed.drop_resolver("two")
        await feed.fetch_dropped()  # the server answers requests in order

    def look() -> None:
        for path in (one, two):
            assert short(path, "WEB") == ["10.7.9.2"]
        assert short(one, "+tcp", "www") == short(one, "+noedns", "web.net1") == ["10.7.9.2"]
        assert short(one, "tasks.web") == ["10.7.0.1", "10.7.0.2", "10.7.0.3"]
        assert short(one, "host5") == short(one, ROWS[5].task_name) == ["10.7.0.6"]
        assert short(one, "AAAA", "web") == []
        assert any("status: NOERROR" in line for line in dig(one, "AAAA", "web"))
        assert short(one, "-x", "10.7.9.2") == ["web.net1."]
        assert len(short(one, "many")) == 397  # truncated over UDP; dig asks again over TCP
        assert len(short(one, "+ignore", "+bufsize=512", "many")) < 30
        assert any("status: NXDOMAIN" in line for line in dig(one, "nosuch"))
        own = netns.socket_inside(one, socket.AF_INET, socket.SOCK_DGRAM)
        with own:
            own.bind(("0.0.0.0", 53))  # a container may run a name server of its own
            assert short(one, "web") == ["10.7.9.2"]

    with_feed(node, play)
    assert node.end(signal.SIGTERM) == 0


def test_names_outlive_the_agent_and_the_servers_own_death(node: DnsNode) -> None:
    node.start()
    one = node.container("one")

    async def play(feed: DnsFeed) -> None:
        feed.reset([TABLE], [resolver("one", one)])
        await feed.wait_resolver("one")

    with_feed(node, play)
    assert short(one, "web") == ["10.7.9.2"]
    wait_until("both saved files", lambda: len(list((node.run / "dns").glob("*/*.msgpack"))) == 2)
    # A client that stays connected is tracked to the old port: the new process must take it again.
    client = netns.socket_inside(one, socket.AF_INET, socket.SOCK_DGRAM)
    with client:
        client.settimeout(5)
        client.connect(("127.0.0.11", 53))
        query = bytes(dnslib.DNSRecord.question("web").pack())
        client.send(query)
        assert client.recv(512)[:2] == query[:2]
        node.end(signal.SIGKILL)
        node.start()
        wait_until("an answer", lambda: (node.run / "dns.sock").exists() and served(client, query))
    assert short(one, "web") == ["10.7.9.2"]
    node.end(signal.SIGTERM)
    netns.delete(one)
    node.start()
    wait_until("the resolvers to be removed", lambda: not list((node.run / "dns" / "resolvers").glob("*")))


def served(client: socket.socket, query: bytes) -> bool:
    client.settimeout(0.2)
    try:
        client.send(query)
        return client.recv(512)[:2] == query[:2]
    except OSError:
        return False


def test_the_rest_is_asked_elsewhere(node: DnsNode) -> None:
    node.start()
    one = node.container("one")
    broken, working = Elsewhere(rcode=2), Elsewhere()

    async def play(feed: DnsFeed) -> None:
        # Nobody listens on port 9; the second says SERVFAIL; the third knows everything.
        upstreams = (Upstream("127.0.0.1", 9), broken.upstream, working.upstream)
        feed.reset([TABLE], [resolver("one", one, *upstreams)])
        await feed.wait_resolver("one")
        await asyncio.to_thread(look)

    def look() -> None:
        assert short(one, "example.org") == ["198.51.100.7"]
        assert (broken.asked, working.asked) == (1, 1)
        assert short(one, "web") == ["10.7.9.2"]
        assert working.asked == 1

    try:
        with_feed(node, play)
    finally:
        broken.close()
        working.close()


def test_a_rebuilt_namespace_is_served_and_a_missing_one_reported(node: DnsNode) -> None:
    node.start()
    one = node.container("one")

    async def play(feed: DnsFeed) -> None:
        feed.reset([TABLE], [resolver("one", one)])
        await feed.wait_resolver("one")
        await asyncio.to_thread(netns.delete, one)
        await asyncio.to_thread(node.container, "one")
        feed.set_resolver(resolver("one", one))
        await feed.wait_resolver("one")
        assert await asyncio.to_thread(short, one, "web") == ["10.7.9.2"]
        feed.set_resolver(resolver("gone", node.run / "netns" / "gone"))
        with pytest.raises(CoveyError, match="no network namespace"):
            await feed.wait_resolver("gone")

    with_feed(node, play)


def test_invalid_data_does_no_harm(node: DnsNode) -> None:
    node.start()
    one = node.container("one")
    rng = Random(7)

    async def play(feed: DnsFeed) -> None:
        feed.reset([TABLE], [resolver("one", one)])
        await feed.wait_resolver("one")
        await asyncio.to_thread(throw)
        assert await asyncio.to_thread(short, one, "web") == ["10.7.9.2"]
        assert await asyncio.to_thread(short, one, "+tcp", "web") == ["10.7.9.2"]

    def throw() -> None:
        query = bytes(dnslib.DNSRecord.question("web").pack())
        with netns.socket_inside(one, socket.AF_INET, socket.SOCK_DGRAM) as thrower:
            for _ in range(500):
                at = rng.randrange(len(query))
                damaged = query[:at] + bytes((rng.randrange(256),)) + query[at + 1 :]
                thrower.sendto(rng.choice([damaged, rng.randbytes(rng.randrange(600))]), ("127.0.0.11", 53))
        for junk in (b"", b"\0", b"\xff\xff" + rng.randbytes(100), b"\0\x05hello" * 20):
            with netns.socket_inside(one, socket.AF_INET, socket.SOCK_STREAM) as stream:
                stream.settimeout(5)
                stream.connect(("127.0.0.11", 53))
                stream.sendall(junk)

    with_feed(node, play)
    assert node.end(signal.SIGTERM) == 0
