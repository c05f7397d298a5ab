"""Packets between two nodes of an encrypted network: none can be read, and forged ones are dropped."""

import os
import select
import shutil
import socket
import struct
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from covey import limits
from covey.io import netns
from covey.model.objects import Network
from tests.support.networks.kernel_view import link_local, links
from tests.support.networks.network_bed import Host, run_in
from tests.support.networks.network_traffic import ask_tcp
from tests.support.networks.tunnel_bed import PLAIN, SECRET, TunnelBed, meets
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root

SAID = b"what nobody on the way may read"
_EVERYTHING = 3  # ETH_P_ALL


@contextmanager
def built(network: Network) -> Iterator[TunnelBed]:
    directory = Path(tempfile.mkdtemp(prefix=f"cvt{os.getpid()}-"))
    bed = TunnelBed(directory, network=network)
    try:
        bed.build()
        for number, host in enumerate(bed.members, 1):
            bed.join(host, f"t{number}")
        bed.push()
        wait_until(
            "the tasks to reach each other", lambda: bool(ask_tcp(bed.members[0].task_path("t1"), "10.7.0.2"))
        )
        yield bed
    finally:
        bed.close()
        shutil.rmtree(directory)


def on_the_wire(host: Host, act: Callable[[], None]) -> list[bytes]:
    """The frames that pass the host's link while something is done."""
    with netns.socket_inside(host.path, socket.AF_PACKET, socket.SOCK_RAW, socket.htons(_EVERYTHING)) as tap:
        tap.bind(("eth0", _EVERYTHING))
        act()
        frames = []
        while select.select([tap], [], [], 0.3)[0]:
            frames.append(tap.recv(65536))
    return frames


def is_heard(hearing: socket.socket) -> bool:
    """Wait for what should arrive. The socket's own short timeout is for what should not."""
    return bool(select.select([hearing], [], [], 30)[0]) and hearing.recv(1000) == SAID


def talk(bed: TunnelBed) -> None:
    """Send something from the first task to the second, which receives it."""
    first, second = bed.members
    with (
        netns.socket_inside(second.task_path("t2"), socket.AF_INET, socket.SOCK_DGRAM) as hearing,
        netns.socket_inside(first.task_path("t1"), socket.AF_INET, socket.SOCK_DGRAM) as saying,
    ):
        hearing.bind(("0.0.0.0", 4000))
        saying.sendto(SAID, ("10.7.0.2", 4000))
        assert is_heard(hearing)


def test_packets_of_an_encrypted_network_cannot_be_read() -> None:
    with built(SECRET) as bed:
        frames = on_the_wire(bed.members[0], lambda: talk(bed))
        assert frames, "something passed"
        assert not [frame for frame in frames if SAID in frame]
        vxlan = struct.pack(">H", limits.vxlan_port)
        assert not [frame for frame in frames if frame[36:38] == vxlan], "not even VXLAN is seen"


def test_packets_of_another_network_can_be_read() -> None:
    with built(PLAIN) as bed:
        frames = on_the_wire(bed.members[0], lambda: talk(bed))
        assert [frame for frame in frames if SAID in frame]


def _sum(data: bytes) -> int:
    total: int = sum(struct.unpack(f">{len(data) // 2}H", data))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return 0xFFFF - total


def forged(vni: int) -> bytes:
    """A VXLAN packet as if from a task on the network to the first one."""
    mac = b"\x02\x42" + socket.inet_aton("10.7.0.1")
    udp = struct.pack(">HHHH", 5000, 4000, 8 + len(SAID), 0) + SAID
    header = struct.pack(">BBHHHBBH", 0x45, 0, 20 + len(udp), 1, 0, 64, 17, 0)
    header += socket.inet_aton("10.7.0.2") + socket.inet_aton("10.7.0.1")
    header = header[:10] + struct.pack(">H", _sum(header)) + header[12:]
    frame = mac + b"\x02\x42" + socket.inet_aton("10.7.0.2") + b"\x08\x00" + header + udp
    return struct.pack(">BxxxI", 0x08, vni << 8) + frame


def send(bed: TunnelBed, family: socket.AddressFamily, packet: bytes) -> None:
    """Send in plaintext what should go through a tunnel, from the other node's own address."""
    first, second = bed.members
    with netns.socket_inside(second.path, family, socket.SOCK_DGRAM) as sender:
        if family is socket.AF_INET6:
            index = links(second.path)["eth0"]["index"]
            sender.sendto(packet, (link_local(first.path, "eth0"), limits.vxlan_port, 0, index))
        else:
            sender.sendto(packet, (first.address, limits.vxlan_port))


def dropped(host: Host) -> int:
    said = host.ask("remarks") + run_in(host.path, "nft", "list", "table", "inet", "covey_tunnels")
    return sum(int(part.split()[0]) for part in said.split("counter packets ")[1:])


@pytest.mark.parametrize("family", [socket.AF_INET, socket.AF_INET6])
def test_plaintext_for_an_encrypted_network_is_dropped_and_counted(
    tunnels: TunnelBed, family: socket.AddressFamily
) -> None:
    first, _ = tunnels.members
    wait_until("IPv6 to be ready", lambda: link_local(first.path, "eth0") != "")
    with netns.socket_inside(first.task_path("t1"), socket.AF_INET, socket.SOCK_DGRAM) as hearing:
        hearing.bind(("0.0.0.0", 4000))
        hearing.settimeout(0.5)
        before = dropped(first)
        for _ in range(3):
            send(tunnels, family, forged(SECRET.vni))
        with pytest.raises(TimeoutError):
            hearing.recv(1000)
        assert dropped(first) == before + 3
        assert first.ask("notes") == f"dropped {before + 3} plaintext packets of encrypted networks"
        wait_until("the line in the log", lambda: "plaintext" in first.logged())

        first.stop()  # or the guard would be put back at once
        run_in(first.path, "nft", "delete", "table", "inet", "covey_tunnels")
        run_in(first.path, "nft", "flush", "table", "ip", "covey_underlay")
        send(tunnels, family, forged(SECRET.vni))
        if family is socket.AF_INET6:
            assert is_heard(hearing), "without the guard it is heard: it is well made"
        else:
            with pytest.raises(TimeoutError):
                hearing.recv(1000)  # the device's socket is of IPv6 alone
        first.start()
        tunnels.reconcile(first)
        send(tunnels, family, forged(SECRET.vni))
        with pytest.raises(TimeoutError):
            hearing.recv(1000)


def say(host: Host) -> None:
    """Send something three times from this host's task to the other's."""
    with netns.socket_inside(host.task_path("t1"), socket.AF_INET, socket.SOCK_DGRAM) as saying:
        for _ in range(3):
            saying.sendto(SAID, ("10.7.0.2", 4000))
            time.sleep(0.05)


def test_without_a_route_nothing_leaves_in_plaintext(tunnels: TunnelBed) -> None:
    """The worst case: the route over the tunnel is gone, and another one leads to the wire."""
    first, second = tunnels.members
    first.stop()
    run_in(first.path, "ip", "-6", "route", "del", f"{second.tunnel_address}/128")
    run_in(
        first.path,
        "ip",
        "-6",
        "route",
        "add",
        "default",
        "via",
        link_local(second.path, "eth0"),
        "dev",
        "eth0",
    )

    assert not [frame for frame in on_the_wire(first, lambda: say(first)) if SAID in frame]
    run_in(first.path, "nft", "delete", "table", "inet", "covey_tunnels")
    assert [frame for frame in on_the_wire(first, lambda: say(first)) if SAID in frame], (
        "without the guard it would"
    )


def test_routing_rules_of_the_host_cannot_bypass_the_tunnel(tunnels: TunnelBed) -> None:
    """Hosts with several uplinks mark packets that are leaving, and route them again."""
    first, second = tunnels.members
    by_mark = (
        "add table inet ways; add chain inet ways out { type route hook output priority mangle; }; "
        f"add rule inet ways out udp dport {limits.vxlan_port} meta mark set 7"
    )
    run_in(first.path, "nft", by_mark)
    run_in(first.path, "ip", "-6", "rule", "add", "fwmark", "7", "table", "77")
    out = ("default", "via", link_local(second.path, "eth0"), "dev", "eth0", "table", "77")
    run_in(first.path, "ip", "-6", "route", "add", *out)

    assert not [frame for frame in on_the_wire(first, lambda: say(first)) if SAID in frame]
    first.stop()
    run_in(first.path, "nft", "delete", "table", "inet", "covey_tunnels")
    assert [frame for frame in on_the_wire(first, lambda: say(first)) if SAID in frame], (
        "without the guard it would"
    )


def test_fragmented_plaintext_is_dropped(tunnels: TunnelBed) -> None:
    """IPv6 fragments: the first contains the port, the second the VNI."""
    first, second = tunnels.members
    wait_until("IPv6 to be ready", lambda: link_local(first.path, "eth0") != "")
    wait_until("IPv6 to be ready", lambda: link_local(second.path, "eth0") != "")
    source, target = link_local(second.path, "eth0"), link_local(first.path, "eth0")
    body = forged(SECRET.vni)
    udp = struct.pack(">HHHH", 4789, limits.vxlan_port, 8 + len(body), 0)
    pseudo = socket.inet_pton(socket.AF_INET6, source) + socket.inet_pton(socket.AF_INET6, target)
    pseudo += struct.pack(">II", len(udp) + len(body), 17)
    whole = udp + body
    checksum = _sum(pseudo + whole + b"\0" * (len(whole) % 2)) or 0xFFFF
    whole = udp[:6] + struct.pack(">H", checksum) + body
    pieces = [(0, 1, whole[:8]), (1, 0, whole[8:])]
    index = links(second.path)["eth0"]["index"]
    with (
        netns.socket_inside(first.task_path("t1"), socket.AF_INET, socket.SOCK_DGRAM) as hearing,
        netns.socket_inside(second.path, socket.AF_INET6, socket.SOCK_RAW, 44) as raw,
    ):
        hearing.bind(("0.0.0.0", 4000))
        hearing.settimeout(0.5)

        def fire(number: int) -> None:
            for place, more, data in pieces:
                raw.sendto(
                    struct.pack(">BBHI", 17, 0, place << 3 | more, number) + data, (target, 0, 0, index)
                )

        fire(1)
        with pytest.raises(TimeoutError):
            hearing.recv(1000)
        first.stop()
        run_in(first.path, "nft", "delete", "table", "inet", "covey_tunnels")
        fire(2)
        assert is_heard(hearing), "without the guard it is heard: it is well made"


@pytest.fixture
def sender(tmp_path: Path) -> Iterator[Path]:
    """A namespace that stands for a task. In that of a real one, the agent would remove the test's route."""
    netns.create(path := tmp_path / "sender")
    yield path
    netns.delete(path)


def behind_a_gateway(host: Host, inside: Path) -> None:
    """Give a namespace an IPv6 route over its host, with masquerade, as the gateway bridge does.

    It has to be a bridge: once the agent notices that forwarding is on, it routes nothing that comes from other links.
    """
    run_in(host.path, "ip", "link", "add", "way0", "type", "bridge")
    run_in(host.path, "ip", "link", "add", "port0", "up", "master", "way0", "type", "veth", "peer", "way1")
    run_in(host.path, "ip", "link", "set", "way1", "netns", str(inside))
    for path, link, address in ((host.path, "way0", "fd99::1/64"), (inside, "way1", "fd99::2/64")):
        run_in(path, "sysctl", "-q", "-w", f"net.ipv6.conf.{link}.disable_ipv6=0")
        run_in(path, "ip", "addr", "add", address, "dev", link, "nodad")
        run_in(path, "ip", "link", "set", link, "up")
    run_in(inside, "ip", "-6", "route", "add", "default", "via", "fd99::1")
    run_in(host.path, "sysctl", "-q", "-w", "net.ipv6.conf.all.forwarding=1")
    masquerade = "add table ip6 way; add chain ip6 way out { type nat hook postrouting priority 100; }; "
    run_in(host.path, "nft", masquerade + "add rule ip6 way out ip6 saddr fd99::/64 masquerade")


def test_a_task_cannot_send_through_its_nodes_tunnel(tunnels: TunnelBed, sender: Path) -> None:
    """Packets that it sends to another node over the gateway would arrive encrypted, as if from this node."""
    first, second = tunnels.members
    meets(tunnels)
    behind_a_gateway(second, sender)
    tunnels.reconcile(second)
    assert "covey_transit6" in run_in(second.path, "nft", "list", "tables"), "it has noticed the forwarding"
    with (
        netns.socket_inside(first.task_path("t1"), socket.AF_INET, socket.SOCK_DGRAM) as hearing,
        netns.socket_inside(sender, socket.AF_INET6, socket.SOCK_DGRAM) as saying,
    ):
        hearing.bind(("0.0.0.0", 4000))
        hearing.settimeout(0.5)
        before = dropped(second)
        saying.sendto(forged(SECRET.vni), (first.tunnel_address, limits.vxlan_port))
        wait_until("the packet to be dropped", lambda: dropped(second) == before + 1)
        with pytest.raises(TimeoutError):
            hearing.recv(1000)
        told = second.ask("notes").splitlines()
        assert "dropped 1 packets that tasks sent to tunnel addresses, which only nodes may use" in told
        assert not before or f"{before} plaintext packets" in told[0], "which these are not"
        assert len(told) == (2 if before else 1)
        second.stop()
        run_in(second.path, "nft", "flush", "chain", "inet", "covey_tunnels", "passing")
        saying.sendto(forged(SECRET.vni), (first.tunnel_address, limits.vxlan_port))
        assert is_heard(hearing), "without the guard it is heard: it is well made"
