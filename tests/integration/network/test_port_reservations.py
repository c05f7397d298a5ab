"""Ports of the host that both a program and the cluster need."""

import errno
import os
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.network.io.port_reservations import PortReservations
from covey.io import netns
from covey.model.states import EndpointState
from tests.support.networks.network_bed import OUTSIDE, PUBLISHED, Bed
from tests.support.networks.network_traffic import ask_tcp, connect, names_of
from tests.support.processes.ports import free_port
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root

HOST_PORT = 9000  # what t2 of the bed publishes in host mode


def listener(path: Path, port: int) -> socket.socket:
    def listen() -> socket.socket:
        return socket.create_server(("0.0.0.0", port), backlog=1)

    return netns.call_inside(path, listen)


@pytest.fixture
def reservations() -> Iterator[PortReservations]:
    reservations = PortReservations()
    yield reservations
    reservations.close()


def test_a_port_on_one_address_is_reserved_only_there(reservations: PortReservations) -> None:
    port = free_port(socket.SOCK_STREAM)
    assert reservations.reserve_exactly([f"tcp {port} 127.0.0.1", f"tcp {port} 192.0.2.77"]) == {}, (
        "not everybody has each"
    )
    with socket.create_server(("127.0.0.2", port)), pytest.raises(OSError, match="in use"):
        socket.create_server(("127.0.0.1", port))
    reservations.reserve_exactly([])
    with socket.create_server(("127.0.0.1", port)):
        assert reservations.reserve_exactly([f"tcp {port} 127.0.0.2"]) == {}
        assert (
            f"(pid {os.getpid()})" in reservations.reserve([f"tcp {port} 127.0.0.1"])[f"tcp {port} 127.0.0.1"]
        )


def test_a_port_is_reserved_in_both_families(
    reservations: PortReservations,
) -> None:
    port = free_port(socket.SOCK_STREAM)
    both = f"tcp {port}", f"tcp {port} ::"
    assert reservations.reserve_exactly(both) == {}, "one does not stand in the other's way"
    with pytest.raises(OSError, match="in use"):
        socket.create_server(("::1", port), family=socket.AF_INET6)
    reservations.reserve_exactly([])
    with socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True):
        assert reservations.reserve_exactly(both).keys() == set(both)
        assert reservations.reserve([f"tcp {port} ::1"]), "so is each address of it"
    assert reservations.reserve_exactly([f"tcp {port} ::1", f"tcp {port} 2001:db8::77"]) == {}, (
        "not everybody has each"
    )
    with pytest.raises(OSError, match="in use"):
        socket.create_server(("::1", port), family=socket.AF_INET6)


@pytest.mark.parametrize(
    ("protocol", "kind"), [("tcp", socket.SOCK_STREAM), ("udp", socket.SOCK_DGRAM)], ids=["tcp", "udp"]
)
@pytest.mark.parametrize("family", [socket.AF_INET, socket.AF_INET6])
def test_the_first_program_has_the_port(
    reservations: PortReservations, protocol: str, kind: socket.SocketKind, family: socket.AddressFamily
) -> None:
    key = f"{protocol} {(port := free_port(kind))}"
    assert reservations.reserve_exactly([key]) == {}
    with socket.socket(family, kind) as other:
        other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        with pytest.raises(OSError, match="in use"):
            other.bind(("", port))
        reservations.reserve_exactly([])
        other.bind(("", port))
        if protocol == "tcp":
            other.listen()
        assert f"(pid {os.getpid()})" in reservations.reserve_exactly([key])[key]
        assert f"(pid {os.getpid()})" in reservations.reserve([key])[key]
    assert reservations.reserve_exactly([key]) == {}


def test_all_ports_are_reserved_or_none(reservations: PortReservations) -> None:
    first, second = free_port(socket.SOCK_STREAM), free_port(socket.SOCK_DGRAM)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
        other.bind(("", second))
        assert reservations.reserve([f"tcp {first}", f"udp {second}"]).keys() == {f"udp {second}"}
        socket.create_server(("", first)).close()


def test_a_reservation_answers_no_client(reservations: PortReservations) -> None:
    port = free_port(socket.SOCK_STREAM)
    reservations.reserve_exactly([f"tcp {port}"])
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", port), 2)


def test_a_port_that_a_program_has_is_not_taken_from_it(bed: Bed) -> None:
    first = bed.hosts[0]
    with listener(first.path, HOST_PORT) as server:
        with pytest.raises(
            AssertionError, match=rf"port {HOST_PORT}/tcp of this node is taken by .* \(pid \d+\)"
        ):
            bed.attach(first, "t2", EndpointState.ACTIVE)
        server.settimeout(3)
        with connect(bed.outside, first.address, HOST_PORT):
            server.accept()[0].close()
    first.sandboxes.clear()
    bed.attach(first, "t2", EndpointState.ACTIVE)
    assert ask_tcp(bed.outside, first.address, HOST_PORT) == {("t2", OUTSIDE): 1}
    with pytest.raises(OSError, match="in use") as refused:
        listener(first.path, HOST_PORT)
    assert refused.value.errno == errno.EADDRINUSE
    bed.remove(first, "t2")
    listener(first.path, HOST_PORT).close()


def test_the_mesh_has_its_port_on_every_node_and_reports_programs_on_it(bed: Bed) -> None:
    first, second, _ = bed.hosts
    with listener(second.path, PUBLISHED):
        bed.attach(first, "t2", EndpointState.ACTIVE)
        bed.push()
        assert names_of(ask_tcp(bed.outside, second.address, PUBLISHED, 2)) == {"t2": 2}
        with pytest.raises(OSError, match="in use"):
            listener(first.path, PUBLISHED)
        words = f"port {PUBLISHED}/tcp, which a service has published"
        wait_until("the warning", lambda: words in second.logged())
        assert second.logged().count(words) == 1
        assert words in second.ask("remarks"), "people see it on the node"
