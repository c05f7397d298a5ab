"""A bug in one query or connection to the DNS server fails only that one."""

import asyncio
import socket
from pathlib import Path

import dnslib
import pytest
from msgspec.structs import replace

from agent.dns.dns_server import DnsServer
from agent.dns.feed import Resolver, ResolverNetwork, Upstream
from agent.dns.feed_client import DnsFeed
from agent.dns.io import name_server, sockets
from covey.io import call_errors, netns
from covey.model.objects import ClusterVersion
from tests.support.faults.injected_bug import TRACEBACK_END, bug
from tests.support.networks.dns_in_process import TABLE, run, served
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root

__all__ = ["run"]


def response_code(run: Path, name: str, kind: socket.SocketKind) -> str:
    """Query from the container. Empty if the server closes the connection."""
    query, stream = bytes(dnslib.DNSRecord.question(name).pack()), kind is socket.SOCK_STREAM
    with netns.socket_inside(run / "box", socket.AF_INET, kind) as client:
        client.settimeout(30)
        client.connect(("127.0.0.11", 53))
        client.sendall(len(query).to_bytes(2) + query if stream else query)
        reply = client.recv(4096)[2 if stream else 0 :]
    return str(dnslib.RCODE[dnslib.DNSRecord.parse(reply).header.rcode]) if reply else ""


@pytest.mark.parametrize(
    ("function", "name", "kind", "expected"),
    [
        ((name_server, "answer"), "web", socket.SOCK_DGRAM, "SERVFAIL"),
        ((name_server, "answer"), "web", socket.SOCK_STREAM, ""),
        ((sockets, "send_query"), "far.example", socket.SOCK_DGRAM, "SERVFAIL"),
        ((sockets, "stream_socket"), "far.example", socket.SOCK_STREAM, "SERVFAIL"),
    ],
)
def test_a_bug_fails_only_that_query(
    run: Path,
    caplog: pytest.LogCaptureFixture,
    function: tuple[object, str],
    name: str,
    kind: socket.SocketKind,
    expected: str,
) -> None:
    async def work(server: DnsServer, names: DnsFeed) -> None:
        upstream = Upstream("127.0.0.1", 5353, False)  # in the container's namespace
        names.set_resolver(
            Resolver("t1", str(run / "box"), (ResolverNetwork("net1"),), upstreams=(upstream,))
        )
        await names.wait_resolver("t1")
        before = call_errors.count()
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(*function, bug)
            assert await asyncio.to_thread(response_code, run, name, kind) == expected
        assert call_errors.count() > before
        assert await asyncio.to_thread(response_code, run, "web", kind) == "NOERROR"

    served(run, work)
    assert TRACEBACK_END in caplog.text


@pytest.mark.parametrize("function", [(DnsServer, "apply"), (DnsFeed, "_handle_reply")])
def test_after_a_bug_in_the_feed_the_agent_connects_again(run: Path, function: tuple[object, str]) -> None:
    async def work(server: DnsServer, names: DnsFeed) -> None:
        before = call_errors.count()
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(*function, bug)
            names.set_table(replace(TABLE, version=ClusterVersion(1, 2), endpoints=()))
            await wait_until_async("the error", lambda: call_errors.count() > before)
        await names.wait_table("net1")
        assert (await names.audit()).findings == ()

    served(run, work)
