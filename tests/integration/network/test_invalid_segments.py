"""TCP segments outside the window: conntrack leaves their addresses as they are, and nobody may answer with a reset."""

import socket
import struct
from dataclasses import dataclass
from ipaddress import ip_address
from pathlib import Path

import pytest

from covey.io import netns
from tests.support.networks.network_bed import (
    HOST_PORTS,
    INGRESS,
    OUTSIDE,
    PUBLISHED,
    VIP,
    VIP_IPV6,
    Bed,
    run_in,
)
from tests.support.networks.network_traffic import Server, connect, greet

pytestmark = pytest.mark.root

FAR = 500_000_000  # bytes beyond every window
_REPAIR, _REPAIR_QUEUE, _QUEUE_SEQ = 19, 20, 21
_OFF_WITHOUT_PROBE, _RECEIVED, _SENT = -1, 1, 2
_ACK = 0x10


@dataclass(frozen=True)
class End:
    """One end of a connection, and the sequence number of its next byte."""

    address: str
    port: int
    next_byte: int


def ends(opened: socket.socket) -> tuple[End, End]:
    """This end of a connection, and the other."""
    numbers = []
    opened.setsockopt(socket.IPPROTO_TCP, _REPAIR, 1)
    for queue in (_SENT, _RECEIVED):
        opened.setsockopt(socket.IPPROTO_TCP, _REPAIR_QUEUE, queue)
        numbers.append(opened.getsockopt(socket.IPPROTO_TCP, _QUEUE_SEQ) & 0xFFFF_FFFF)
    opened.setsockopt(socket.IPPROTO_TCP, _REPAIR, _OFF_WITHOUT_PROBE)
    own, other = opened.getsockname(), opened.getpeername()
    return End(own[0], own[1], numbers[0]), End(other[0], other[1], numbers[1])


def send_odd(path: Path, source: End, to: End) -> None:
    """Send a segment outside the window. A host that knows no such connection answers with a reset that fits."""
    numbers = (source.next_byte + FAR) & 0xFFFF_FFFF, to.next_byte
    header = struct.pack(">HHIIBBHHH", source.port, to.port, *numbers, 5 << 4, _ACK, 1000, 0, 0)
    body = header + b"odd!"
    addresses = ip_address(source.address).packed + ip_address(to.address).packed
    pseudo = addresses + struct.pack(">II", len(body), socket.IPPROTO_TCP)
    total = sum(struct.unpack(f">{(len(pseudo) + len(body)) // 2}H", pseudo + body))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    body = body[:16] + struct.pack(">H", ~total & 0xFFFF) + body[18:]
    family = socket.AF_INET6 if ":" in source.address else socket.AF_INET
    with netns.socket_inside(path, family, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
        raw.bind((source.address, 0))
        raw.sendto(body, (to.address, 0))


def still_answers(opened: socket.socket) -> None:
    """Twice: a reset that is on its way arrives before the second answer."""
    for _ in range(2):
        opened.sendall(b"still there")
        assert opened.recv(100) == b"still there"


@pytest.mark.parametrize("ipv6", [False, True])
def test_a_virtual_address_survives_an_odd_segment(scratch: Path, ipv6: bool) -> None:
    bed = Bed(scratch, hosts=2, ipv6=ipv6)
    try:
        bed.build()
        bed.populate("t1")
        client = bed.hosts[0].task_path("t1")
        for _ in range(2):  # a task on this node, and one on another
            with connect(client, VIP_IPV6 if ipv6 else VIP) as opened:
                name, _ = greet(opened)
                host = next(each for each in bed.hosts if name in each.sandboxes)
                own, peer = ends(opened)
                behind = next(
                    each
                    for each in host.sandboxes[name].attachments[0].endpoint.addresses
                    if (":" in each) is ipv6
                )
                send_odd(host.task_path(name), End(behind, 80, peer.next_byte), own)
                still_answers(opened)
    finally:
        bed.close()


@pytest.mark.parametrize("ipv6", [False, True])
def test_a_published_port_survives_an_odd_segment_of_the_client(scratch: Path, ipv6: bool) -> None:
    bed = Bed(scratch, hosts=2, ipv6=ipv6)
    try:
        bed.build()
        bed.populate()
        first = bed.hosts[0]
        asked = [(bed.outside, first.ipv6 if ipv6 else first.address)]
        if not ipv6:
            asked += [(first.path, "127.0.0.1"), (first.path, first.address)]
        for path, to in asked:
            for port in (PUBLISHED, PUBLISHED, HOST_PORTS[0].published_port):
                with connect(path, to, port) as opened:
                    greet(opened)
                    send_odd(path, *ends(opened))
                    still_answers(opened)
    finally:
        bed.close()


def test_a_masquerading_node_survives_an_odd_segment_of_the_task(bed: Bed) -> None:
    """The answer goes to the node's own address, where no program has such a connection."""
    for host in bed.hosts:
        host.stop()
        host.keeps = False
        host.start()
        host.call("reconcile", networks=[INGRESS])
    bed.populate()
    first, second, _ = bed.hosts
    for _ in range(2):
        with connect(bed.outside, first.address, PUBLISHED) as opened:
            name, seen = greet(opened)
            assert seen == first.ingress
            own, peer = ends(opened)
            host = first if name in first.sandboxes else second
            task = End(f"10.255.1.{name[1:]}", 80, peer.next_byte)
            send_odd(host.task_path(name), task, End(seen, own.port, own.next_byte))
            still_answers(opened)
    with connect(first.path, "127.0.0.1", HOST_PORTS[0].published_port) as opened:
        _, seen = greet(opened)  # the gateway bridge's address
        own, peer = ends(opened)
        shown = run_in(first.task_path("t2"), "ip", "-o", "-4", "route", "get", seen)
        task = End(shown.split(" src ")[1].split()[0], 80, peer.next_byte)
        send_odd(first.task_path("t2"), task, End(seen, own.port, own.next_byte))
        still_answers(opened)


def test_a_connection_to_the_outside_survives_an_odd_segment_of_the_server(bed: Bed) -> None:
    """It is sent to the host's own address, like all answers to connections that the host masquerades."""
    first = bed.hosts[0]
    bed.attach(first, "t1", None, published=False)
    bed.servers["outside"] = Server("outside", bed.outside)
    with connect(first.task_path("t1"), OUTSIDE) as opened:
        assert greet(opened) == ("outside", first.address)
        own, server = ends(opened)
        send_odd(bed.outside, server, End(first.address, own.port, own.next_byte))
        still_answers(opened)
    with connect(first.path, OUTSIDE) as opened:  # the host's own connections get such segments as before
        greet(opened)
        own, server = ends(opened)
        send_odd(bed.outside, server, own)
        still_answers(opened)
