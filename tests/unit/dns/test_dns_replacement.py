"""What the agent does about a DNS server that closes the connection at each request, as one of another release does."""

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from random import Random

import pytest

from agent.dns import feed_client
from agent.dns.feed_client import DnsFeed
from agent.dns.io import predecessor
from covey.model.networks.tables import NetworkTable
from covey.model.nodes.conditions import DNS_STALE, EFFECT_EXCLUDE
from tests.support.waiting import until

# It closes so many connections after reading from them, and appends a byte to a file for each. Then it answers.
SERVER = """
import pathlib, socket, sys
from agent.dns.feed import FeedReply, FeedRequest, FrameDecoder, encode_frame
path, refusals = pathlib.Path(sys.argv[1]), int(sys.argv[2])
path.unlink(missing_ok=True)
server = socket.create_server(str(path), family=socket.AF_UNIX)
print(flush=True)
while True:
    with server.accept()[0] as connection:
        decoder = FrameDecoder(FeedRequest)
        while data := connection.recv(65536):
            if refusals:
                refusals -= 1
                with path.with_name("refused").open("a") as file:
                    file.write(".")
                break
            for request in decoder.feed(data):
                connection.sendall(encode_frame(FeedReply(request.seq)))
"""
ALWAYS = -1


class Host:
    """This process in place of coveyd."""

    def __init__(self, folder: Path, started: ExitStack) -> None:
        self.socket = folder / "dns.sock"
        self._started = started

    def start(self, refusals: int) -> "subprocess.Popen[bytes]":
        argv = [sys.executable, "-c", SERVER, str(self.socket), str(refusals)]
        server = self._started.enter_context(subprocess.Popen(argv, stdout=subprocess.PIPE))
        self._started.callback(server.kill)
        assert server.stdout is not None
        assert server.stdout.readline()
        return server

    def refused(self) -> int:
        return len(self.socket.with_name("refused").read_text())

    def play(self, steps: Callable[[DnsFeed], Awaitable[None]], coveyd: int) -> None:
        async def main() -> None:
            async with DnsFeed(self.socket, Random(1), coveyd) as feed:
                feed.reset([NetworkTable(network_id="n")], [])
                await steps(feed)

        asyncio.run(main())


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Host]:
    monkeypatch.setattr(feed_client, "DNS_REFUSED_PAUSE_S", 0.01)
    with ExitStack() as started:
        yield Host(tmp_path, started)


def test_a_server_is_replaced_once_and_then_the_node_says_what_is_wrong(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = host.start(ALWAYS)

    async def steps(feed: DnsFeed) -> None:
        assert await until(first.poll) == -signal.SIGTERM
        assert (host.refused(), feed.conditions()) == (2, ())
        second = host.start(ALWAYS)
        [condition] = await until(feed.conditions)
        assert (condition.kind, condition.effect) == (DNS_STALE, EFFECT_EXCLUDE)

        monkeypatch.setattr(feed_client, "DNS_REFUSED_PAUSE_S", 600.0)
        monkeypatch.setattr(feed_client, "DNS_REFUSED_PAUSE_S_MAX", 600.0)
        before = host.refused()
        await asyncio.sleep(0.5)  # five times the pause before a connection
        assert host.refused() <= before + 1
        assert second.poll() is None

        host.start(0)
        second.kill()
        await feed.wait_table("n", 60_000)  # the pause was for the other server
        await until(lambda: not feed.conditions())

    host.play(steps, coveyd=os.getpid())


def test_one_closed_connection_is_no_refusal(host: Host) -> None:
    server = host.start(1)
    host.play(lambda feed: feed.wait_table("n", 60_000), coveyd=os.getpid())
    assert (host.refused(), server.poll()) == (1, None)


def test_the_server_of_an_earlier_coveyd_is_left_to_its_successor(host: Host) -> None:
    server = host.start(ALWAYS)

    async def steps(feed: DnsFeed) -> None:
        await until(feed.conditions)

    host.play(steps, coveyd=server.pid)  # which is not its parent
    assert server.poll() is None


def test_a_server_that_has_taken_the_socket_meanwhile_is_not_ended(host: Host) -> None:
    refusing, successor = host.start(ALWAYS), host.start(0)
    assert predecessor.find_child(host.socket, refusing.pid, os.getpid()) is None
    found = predecessor.find_child(host.socket, successor.pid, os.getpid())
    assert found is not None
    found.close()
