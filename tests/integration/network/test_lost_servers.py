"""A client does not wait for a task that is gone, or was replaced while its node is down."""

import socket
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from covey.model.states import EndpointState
from tests.support.networks.network_bed import VIP, VIP_IPV6, Bed, run_in
from tests.support.networks.network_traffic import connect, greet

pytestmark = pytest.mark.root
ACTIVE, DRAINING = EndpointState.ACTIVE, EndpointState.DRAINING
TIMEOUT_S = 30.0


@pytest.fixture
def bed(scratch: Path) -> Iterator[Bed]:
    """The task t2 calls the server t3, which is on another host."""
    built = Bed(scratch, hosts=2, ipv6=True)
    try:
        built.build()
        built.attach(built.hosts[0], "t2", None, published=False)
        built.attach(built.hosts[1], "t3", ACTIVE, published=False)
        built.push()
        yield built
    finally:
        built.close()


def opened_by(stack: ExitStack, path: Path, address: str) -> socket.socket:
    opened = stack.enter_context(connect(path, address))
    opened.settimeout(TIMEOUT_S)
    greet(opened)
    return opened


@pytest.mark.parametrize("end", ["abandoned", "removed"])
def test_clients_that_only_wait_get_an_error_and_other_connections_go_on(bed: Bed, end: str) -> None:
    first, second = bed.hosts
    client, own = first.task_path("t2"), second.sandboxes["t3"].attachments[0].endpoint.addresses
    with ExitStack() as stack:
        waiting = [opened_by(stack, client, address) for address in (VIP, VIP_IPV6, *own)]
        closed = opened_by(stack, client, VIP)
        closed.sendall(b"last words")
        closed.shutdown(socket.SHUT_WR)
        assert closed.recv(100, socket.MSG_PEEK | socket.MSG_WAITALL) == b"last words", (
            "the server has closed"
        )
        bed.states["t3"] = DRAINING
        bed.attach(first, "t4", ACTIVE, published=False)
        bed.push()
        other = opened_by(stack, client, VIP)
        run_in(
            second.task_path("t3"),
            "nft",
            "table inet lost { chain out { type filter hook output priority 0; drop; }; }",
        )

        if end == "abandoned":
            bed.abandoned.add("t3")
        else:
            bed.remove(second, "t3")
        bed.push()

        for each in waiting:
            with pytest.raises(ConnectionAbortedError):
                each.recv(100)
        other.sendall(b"still there")
        assert other.recv(100) == b"still there"
        assert (closed.recv(100), closed.recv(100)) == (b"last words", b"")


def test_an_abandoned_task_that_still_runs_keeps_its_own_connections(bed: Bed) -> None:
    """Its node may have lost only its agent."""
    first, second = bed.hosts
    bed.attach(first, "t4", DRAINING, published=False)
    bed.push()
    with ExitStack() as stack:
        inbound = opened_by(stack, first.task_path("t4"), VIP)
        outbound = opened_by(stack, second.task_path("t3"), "10.7.0.4")
        bed.states["t3"] = DRAINING
        bed.abandoned.add("t3")
        bed.push()
        with pytest.raises(ConnectionAbortedError):
            inbound.recv(100)
        outbound.sendall(b"still there")
        assert outbound.recv(100) == b"still there"
