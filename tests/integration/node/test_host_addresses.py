"""Which addresses of a host other nodes can use: interfaces and bridges of a real kernel."""

import socket
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from agent.network.io import dump
from agent.network.io.netlink import NetlinkChannel
from covey.errors import InvalidArgument
from covey.io import netns
from covey.io.interfaces import address_to_dial
from covey.model.nodes.node_config import NodeConfig
from node import addresses, host_addresses
from node.host_addresses import Wanted
from node.membership import HostMembership

pytestmark = pytest.mark.root


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Path]:
    path = tmp_path / "host"
    netns.create(path)
    yield path
    netns.delete(path)


def ip(host: Path, *arguments: str) -> None:
    subprocess.run(["nsenter", f"--net={host}", "ip", *arguments], check=True, timeout=30)


def test_an_address_on_a_bridge_is_the_hosts_unless_the_bridge_is_for_containers(host: Path) -> None:
    for name, address in (
        ("br0", "192.0.2.1/24"),
        ("docker0", "172.17.0.1/16"),
        ("br-0123456789ab", "172.18.0.1/16"),
    ):
        ip(host, "link", "add", name, "type", "bridge")
        ip(host, "address", "add", address, "dev", name)
    ip(host, "link", "add", "uplink", "type", "veth", "peer", "name", "far")
    ip(host, "link", "set", "uplink", "master", "br0")
    found = netns.call_inside(host, addresses.addresses_by_interface)
    assert addresses.choose_advertise_address("", found) == "192.0.2.1"
    assert addresses.choose_advertise_address("docker0", found) == "172.17.0.1", "who names it knows why"


def test_an_interface_with_ipv6_alone_is_known_by_its_lasting_address(host: Path) -> None:
    ip(host, "link", "add", "eth6", "type", "veth", "peer", "name", "far")
    ip(host, "link", "set", "eth6", "up")
    ip(host, "address", "add", "fd00::6/64", "dev", "eth6", "nodad")
    found = netns.call_inside(host, addresses.addresses_by_interface)
    assert found == {"eth6": "fd00::6"}


def sh(host: Path, script: str) -> None:
    subprocess.run(["nsenter", f"--net={host}", "sh", "-ec", script], check=True, timeout=30)


@pytest.fixture
def wired(host: Path) -> Path:
    """A host with 192.0.2.1 on eth0, and a router. As with keepalived, it can bind to addresses that it does not have."""
    sh(
        host,
        """ip link set lo up; ip link add eth0 mtu 1400 up type veth peer name eth1; ip link set eth1 up
        ip address add 192.0.2.1/24 dev eth0; ip route add default via 192.0.2.254
        echo 1 > /proc/sys/net/ipv4/ip_nonlocal_bind""",
    )
    return host


def first(host: Path, wanted: Wanted) -> HostMembership:
    return netns.call_inside(
        host, lambda: host_addresses.of_first_manager(wanted, addresses.addresses_by_interface())
    )


def joining(host: Path, wanted: Wanted) -> HostMembership:
    return netns.call_inside(
        host, lambda: host_addresses.of_joining_host(wanted, "192.0.2.1", addresses.addresses_by_interface())
    )


def followed(host: Path, known: HostMembership) -> HostMembership:
    return netns.call_inside(host, lambda: host_addresses.followed(known, addresses.addresses_by_interface()))


def test_only_addresses_that_were_chosen_or_named_by_their_interface_are_followed(wired: Path) -> None:
    following = [first(wired, Wanted()), first(wired, Wanted(listen="eth0")), joining(wired, Wanted())]
    given = [first(wired, Wanted("192.0.2.1")), joining(wired, Wanted("192.0.2.1"))]
    assert [followed(wired, each) for each in following] == following
    for no_successor in ("198.51.100.1/24 dev eth1", "169.254.3.3/16 dev eth0"):
        sh(wired, f"ip -4 address flush dev eth0; ip address add {no_successor}")
        assert [followed(wired, each) for each in following] == following

    sh(wired, "ip -4 address flush dev eth0; ip address add 192.0.2.9/24 dev eth0")
    moved = [followed(wired, each) for each in following]
    assert {(each.advertise_address, each.data_address) for each in moved} == {("192.0.2.9", "192.0.2.9")}
    assert (moved[1].listen_address, moved[1].managers) == ("192.0.2.9", ("192.0.2.9:2377",))
    assert [followed(wired, each) for each in given] == given


def test_the_data_path_is_followed_by_itself(wired: Path) -> None:
    sh(wired, "ip address add 198.51.100.1/24 dev eth1")
    known = joining(wired, Wanted("192.0.2.1", data="eth1"))
    sh(wired, "ip -4 address flush dev eth1; ip address add 198.51.100.2/24 dev eth1")
    moved = followed(wired, known)
    assert (moved.advertise_address, moved.data_address) == ("192.0.2.1", "198.51.100.2")


def test_behind_nat_a_node_tells_its_public_address_and_sends_from_its_own(wired: Path) -> None:
    known = joining(wired, Wanted("203.0.113.7"))
    assert (known.data_address, known.source_address) == ("203.0.113.7", "192.0.2.1")
    assert first(wired, Wanted("203.0.113.7", data="eth0")).data_address == "192.0.2.1"
    config = NodeConfig("", "", advertise_address="203.0.113.7", local_data_address="192.0.2.1")
    dialled = [
        netns.call_inside(wired, partial(address_to_dial, config, f"203.0.113.{n}:2377")) for n in (7, 8)
    ]
    assert dialled == ["192.0.2.1:2377", "203.0.113.8:2377"]
    sh(wired, "ip -4 address flush dev eth0; ip address add 192.0.2.9/24 dev eth0")
    moved = followed(wired, known)
    assert (moved.data_address, moved.source_address) == ("203.0.113.7", "192.0.2.9")


def test_addresses_and_ports_that_cannot_work_are_refused(wired: Path) -> None:
    for choose, wanted, why in (
        (joining, Wanted("192.0.2.77"), "192.0.2.77 is not an address of this host"),
        (joining, Wanted(data="fd00::1"), "exchange overlay traffic over IPv4"),
        (joining, Wanted("127.0.0.1"), "not an address that other hosts can reach"),
        (joining, Wanted(listen="0.0.0.0:5000"), "only a new cluster of one host"),
        (first, Wanted("lo:5000", listen="0.0.0.0:6000"), "another port than --listen-addr"),
        (first, Wanted(listen="0.0.0.0:30500"), "services are assigned ports from 30000"),
    ):
        with pytest.raises(InvalidArgument, match=why):
            choose(wired, wanted)


def test_a_cluster_of_one_takes_loopback_and_any_port(wired: Path) -> None:
    for wanted in (Wanted("127.0.0.1", listen="0.0.0.0:5000"), Wanted("lo:5000", listen="0.0.0.0:2377")):
        known = first(wired, wanted)
        assert (known.managers, known.data_address) == (("127.0.0.1:5000",), "127.0.0.1")

    def mtu() -> int:
        with NetlinkChannel(socket.NETLINK_ROUTE) as channel:
            return dump.mtu_for_tasks(channel, "127.0.0.1")

    assert netns.call_inside(wired, mtu) == 1400


def test_the_routes_of_all_tables_count(wired: Path) -> None:
    sh(wired, "ip route add 172.29.0.0/16 dev eth1 table 52")

    def read() -> list[tuple[str, str]]:
        with NetlinkChannel(socket.NETLINK_ROUTE) as channel:
            return [each for each in dump.link_routes(channel) if ":" not in each[0]]

    expected = [("0.0.0.0/0", "eth0"), ("172.29.0.0/16", "eth1"), ("192.0.2.0/24", "eth0")]
    assert netns.call_inside(wired, read) == expected
