"""Connections of which one end is gone, or has closed its sending side."""

import re
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from covey import limits
from covey.io import netns
from covey.model.states import EndpointState
from tests.support.networks.network_bed import PUBLISHED, VIP, Bed, run_in
from tests.support.networks.network_traffic import ask_tcp, connect, greet, names_of
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root

TIMEOUT = "net.netfilter.nf_conntrack_tcp_timeout_close_wait"


@pytest.fixture
def pair(scratch: Path) -> Iterator[Bed]:
    """Two hosts with both families: t1 and t2 on the first, t3 on the second."""
    bed = Bed(scratch, hosts=2, ipv6=True)
    try:
        bed.build()
        bed.populate("t1")
        yield bed
    finally:
        bed.close()


def next_request(connection: socket.socket) -> bytes:
    connection.sendall(b"next request")
    return connection.recv(100)


def test_connections_to_a_task_that_is_gone_fail_at_once(pair: Bed) -> None:
    proxy = pair.hosts[0].task_path("t1")
    for host, name in zip(pair.hosts, ("t2", "t3"), strict=True):
        ipv4, ipv6 = host.sandboxes[name].attachments[0].endpoint.addresses
        with connect(proxy, ipv4) as first, connect(proxy, ipv6) as second:
            assert greet(first)[0] == greet(second)[0] == name
            run_in(host.task_path(name), "ip", "link", "set", "eth0", "down")  # the proxy is told nothing
            pair.remove(host, name)
            pair.push()
            for kept_alive, address in ((first, ipv4), (second, ipv6)):
                # The agent aborts it in the background. A request that comes before that is reset.
                with pytest.raises((ConnectionAbortedError, ConnectionResetError)):
                    next_request(kept_alive)
                with pytest.raises(ConnectionRefusedError):
                    connect(proxy, address)
    assert "covey_vip" not in pair.hosts[0].ask("audit")  # links may stay a moment longer

    pair.attach(pair.hosts[1], "t3", EndpointState.ACTIVE)  # the address is given out again
    pair.push()
    for address in pair.hosts[1].sandboxes["t3"].attachments[0].endpoint.addresses:
        assert names_of(ask_tcp(proxy, address)) == {"t3": 1}


def half_closed_for_s(path: Path) -> list[int]:
    """How much longer conntrack remembers each half-closed connection."""
    listed = run_in(path, "cat", "/proc/net/nf_conntrack")
    return [int(each) for each in re.findall(r"(\d+) CLOSE_WAIT", listed)]


def test_half_closed_connections_are_remembered_all_along_their_way(pair: Bed) -> None:
    first, second = pair.hosts
    pair.remove(first, "t2")
    pair.push()
    pair.servers.pop("t3").close()
    first.reconcile()  # which checks the host
    client, server = first.task_path("t1"), second.task_path("t3")
    with netns.socket_inside(server, socket.AF_INET, socket.SOCK_STREAM) as listener:
        listener.settimeout(10)
        listener.bind(("0.0.0.0", 80))
        listener.listen()
        for way, translator in (
            ((client, VIP, 80), client),
            ((pair.outside, first.address, PUBLISHED), first.path),
        ):
            with connect(*way) as asking, listener.accept()[0] as answering:
                asking.shutdown(socket.SHUT_WR)
                for path in (translator, server):
                    (left_s,) = wait_until("the half-close", lambda path=path: half_closed_for_s(path))
                    assert left_s > limits.half_closed_s / 2
                answering.sendall(b"late")
                assert asking.recv(100) == b"late"

    run_in(first.path, "sysctl", "-qw", f"{TIMEOUT}={2 * limits.half_closed_s}")
    first.reconcile()
    assert int(run_in(first.path, "sysctl", "-n", TIMEOUT)) == 2 * limits.half_closed_s, (
        "a higher value stays"
    )
