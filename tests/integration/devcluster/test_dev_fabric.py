"""Tests the network of dev clusters: open and closed ports, links that are cut, and its removal."""

import os
import re
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator

import pytest

from covey.errors import InvalidArgument
from covey.io import netns
from devcluster import cgroups, cluster_lock, members, mounts, namespaces, nodes, sweep
from devcluster.fabric import Fabric, default_publish, filter_rules, port_range
from devcluster.paths import OUTSIDE, ClusterPaths, address_of, ipv6_of
from devcluster.slow_links import SlowLink
from tests.support.faults.links import slowed, use_cubic

pytestmark = pytest.mark.root

MEMBERS = ("m1", "w1", OUTSIDE)
Addressing = Callable[[str], str]
both_families = pytest.mark.parametrize("of", [address_of, ipv6_of], ids=["ipv4", "ipv6"])


@pytest.fixture(scope="module")
def place() -> Iterator[ClusterPaths]:
    place = ClusterPaths(f"tf{os.getpid()}")
    with cluster_lock.locked(place):
        sweep.clear(place)
        fabric = Fabric(place)
        fabric.build(default_publish)
        for member in MEMBERS:
            fabric.plug(member)
    yield place
    with cluster_lock.locked(place):
        sweep.remove(place)
    assert not place.root.exists()
    assert not mounts.mounted_under(place.root)


def pings(place: ClusterPaths, source: str, target: str, of: Addressing = address_of) -> bool:
    argv = namespaces.command(place.netns(source), ["ping", "-c3", "-i0.3", "-W1", of(target)])
    return subprocess.run(argv, capture_output=True, timeout=10, check=False).returncode == 0


def connects(
    place: ClusterPaths,
    source: str,
    target: str,
    port: int,
    source_port: int = 0,
    timeout_s: float = 1.0,
    of: Addressing = address_of,
) -> bool:
    """Return whether one member can connect to a TCP port of another within `timeout_s`."""
    family = socket.AF_INET6 if ":" in of(target) else socket.AF_INET

    def listen() -> socket.socket:
        return socket.create_server((of(target), port), family=family)

    def connect() -> bool:
        with socket.socket(family) as client:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            client.settimeout(timeout_s)
            client.bind((of(source), source_port))
            try:
                client.connect((of(target), port))
            except TimeoutError:
                return False
            return True

    with netns.call_inside(place.netns(target), listen):
        return netns.call_inside(place.netns(source), connect)


def datagram_arrives(place: ClusterPaths, source: str, target: str, port: int) -> bool:
    """Return whether at least one of a few datagrams arrives."""
    receiver = netns.socket_inside(place.netns(target), socket.AF_INET, socket.SOCK_DGRAM)
    sender = netns.socket_inside(place.netns(source), socket.AF_INET, socket.SOCK_DGRAM)
    with receiver, sender:
        receiver.bind((address_of(target), port))
        receiver.settimeout(0.5)
        for _ in range(3):
            sender.sendto(b"x", (address_of(target), port))
            try:
                return receiver.recv(16) == b"x"
            except TimeoutError:
                continue
        return False


@pytest.mark.parametrize("port", [2376, 2377, 2378, 80, 8080, 30000])
@both_families
def test_open_ports(place: ClusterPaths, port: int, of: Addressing) -> None:
    # A new link may lose the first packets.
    assert connects(place, OUTSIDE, "m1", port, timeout_s=15.0, of=of)


@pytest.mark.campaign
@pytest.mark.parametrize("port", [22, 2375, 4789, 5000, 7999, 10000, 33000])
@both_families
def test_closed_ports(place: ClusterPaths, port: int, of: Addressing) -> None:
    assert not connects(place, "w1", "m1", port, of=of)


def test_an_open_source_port_does_not_permit_connections(place: ClusterPaths) -> None:
    assert not connects(place, "w1", "m1", 22, source_port=2377)


@pytest.mark.parametrize(
    ("link", "size"), [(SlowLink(delay_ms=60, jitter_ms=5), 56), (SlowLink(rate_bit_s=2_000_000), 30_000)]
)
def test_a_slow_link_holds_packets_back(place: ClusterPaths, link: SlowLink, size: int) -> None:
    with slowed(place, ["w1"], link):
        shown = namespaces.run(place.netns("m1"), ["ping", "-Ac2", "-w20", f"-s{size}", address_of("w1")])
    assert min(map(float, re.findall(r"time=(\S+)", shown))) > 100  # a busy machine only adds to it


def test_a_lossy_link_is_restored(place: ClusterPaths) -> None:
    with slowed(place, ["w1"], SlowLink(loss_percent=100)):
        assert not pings(place, "m1", "w1")
    assert connects(place, "m1", "w1", 2377, timeout_s=15.0)
    assert not cgroups.processes(place.cluster_cgroup)


def test_connections_can_use_cubic(place: ClusterPaths) -> None:
    use_cubic(place, "w1")
    target = (address_of("m1"), 2377)
    with (
        netns.call_inside(place.netns("m1"), lambda: socket.create_server(target)),
        netns.call_inside(place.netns("w1"), lambda: socket.create_connection(target, 15)) as client,
    ):
        assert client.getsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, 5) == b"cubic"


def test_datagrams(place: ClusterPaths) -> None:
    assert datagram_arrives(place, "w1", "m1", 4789)
    assert datagram_arrives(place, "w1", "m1", 8053)
    assert not datagram_arrives(place, "w1", "m1", 53)


@pytest.mark.campaign
@both_families
def test_one_direction_is_blocked_and_unblocked(place: ClusterPaths, of: Addressing) -> None:
    fabric = Fabric(place)
    assert pings(place, "m1", "w1", of)
    fabric.block("w1", "m1")
    assert not pings(place, "m1", "w1", of)
    assert pings(place, "m1", OUTSIDE, of)
    fabric.unblock()
    assert pings(place, "m1", "w1", of)


def test_cut_and_heal(place: ClusterPaths) -> None:
    fabric = Fabric(place)
    assert pings(place, "m1", "w1")
    fabric.cut("w1")
    assert fabric.is_cut("w1")
    assert not pings(place, "m1", "w1")
    assert pings(place, "m1", OUTSIDE)
    fabric.heal("w1")
    assert not fabric.is_cut("w1")
    assert pings(place, "m1", "w1")


def test_a_member_is_connected_again(place: ClusterPaths) -> None:
    fabric = Fabric(place)
    fabric.unplug("w1")
    assert not netns.exists(place.netns("w1"))
    fabric.unplug("w1")  # nothing there: fine
    fabric.plug("w1")
    assert pings(place, "m1", "w1")


def test_power_loss_ends_all_processes_of_a_member(place: ClusterPaths) -> None:
    # A program that leaves its session and starts another one, as conmon does, and a mount under its home.
    script = "import subprocess, sys; subprocess.Popen(['sleep', '600'], start_new_session=True).wait()"
    pid = members.start(place, "w1", [sys.executable, "-c", script])
    group = place.cgroup("w1")
    members.wait_until(lambda: len(cgroups.processes(group)) == 2, "both processes", 10)
    hostname = ["nsenter", f"--uts=/proc/{pid}/ns/uts", f"--net=/proc/{pid}/ns/net", "hostname"]
    assert subprocess.check_output(hostname, text=True).strip() == "w1"
    mounted = place.run("w1") / "mounted"
    mounted.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "none", str(mounted)], check=True)

    members.power_off(place, "w1")

    assert not cgroups.processes(group)
    assert not cgroups.exists(group)
    assert not mounts.mounted_under(place.home("w1"))


def test_power_loss_closes_no_connection(place: ClusterPaths) -> None:
    def listen() -> socket.socket:
        return socket.create_server((address_of("m1"), 8080))

    script = f"import socket; socket.create_connection(({address_of('m1')!r}, 8080)).recv(1)"
    with netns.call_inside(place.netns("m1"), listen) as listener:
        listener.settimeout(10)
        members.start(place, "w1", [sys.executable, "-c", script])
        connection, _ = listener.accept()
        with connection:
            nodes.power_loss(place, "w1")
            connection.settimeout(0.5)
            with pytest.raises(TimeoutError):  # nobody says that the other end is gone
                connection.recv(1)
    Fabric(place).plug("w1")


def test_the_log_tail_shows_why_a_program_exited(place: ClusterPaths) -> None:
    members.start(place, "w1", [sys.executable, "-c", "raise SystemExit('no such luck')"])
    members.wait_until(lambda: not members.is_running(place, "w1"), "the end", 10)
    assert members.log_tail(place, "w1").endswith("no such luck")


@pytest.mark.parametrize("text", ["", "0", "70000", "9-8", "a", "80,81", "1-2-3", "-5", "\uff18\uff10"])
def test_invalid_port_ranges_are_refused(text: str) -> None:
    with pytest.raises(InvalidArgument, match="port range") as refused:
        port_range(text)
    assert f"'{text}'" in str(refused.value)


def test_nft_accepts_the_port_ranges() -> None:
    assert "elements = { 81, 9000-9001 }" in filter_rules(("81", "9000-9001"))
