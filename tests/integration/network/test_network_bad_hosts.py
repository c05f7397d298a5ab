"""Hosts on which networks cannot work: the error or warning names the problem and the remedy."""

import socket
import struct
from pathlib import Path

import pytest
from msgspec.structs import replace

from agent.network.networks import Attachment, Sandbox
from covey import limits
from covey.io import netns
from covey.model.states import EndpointState
from tests.support.networks.kernel_view import links
from tests.support.networks.network_bed import INGRESS, NET, PUBLISHED, Bed, Host, run_in
from tests.support.networks.network_traffic import ask_tcp
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root


def empty(host: Host) -> None:
    host.call("reconcile", networks=[], tables=[], sandboxes=[])


def claim(path: Path) -> socket.socket:
    taken = netns.socket_inside(path, socket.AF_INET, socket.SOCK_DGRAM)
    taken.bind(("0.0.0.0", 4789))
    return taken


def refused(host: Host, task: str, words: str) -> None:
    with pytest.raises(AssertionError, match=words):
        host.ask("attach", sandbox=host.bed.sandbox(host, task))


def test_a_program_that_has_the_vxlan_port_is_named(bed: Bed) -> None:
    host, second, _ = bed.hosts
    empty(host)
    with claim(host.path):
        refused(host, "t1", r"UDP port 4789 of this host is taken by .*pid .*--data-path-port")
        said = host.ask("remarks")
        assert "UDP port 4789" in said
        assert "t1" not in {each.name for each in host.netns_dir.iterdir()}
        alone = Sandbox("t9")
        host.ask("attach", sandbox=alone)  # what needs no overlay goes on
        host.call("detach", name="t9")
    bed.attach(second, "t2", None, published=False)
    wait_until("the port to be free again", lambda: _attaches(bed, host))


def _attaches(bed: Bed, host: Host) -> bool:
    try:
        bed.attach(host, "t1", None, published=False)
    except AssertionError:
        return False
    return True


def test_tables_that_a_firewall_reload_removed_are_restored(bed: Bed) -> None:
    first, second, _ = bed.hosts
    bed.attach(first, "t1", None, published=False)
    bed.attach(second, "t2", EndpointState.ACTIVE)
    bed.push()
    first.stop()
    first.restores = True
    first.start()
    first.reconcile()
    before = set(run_in(first.path, "nft", "list", "tables").splitlines())
    assert {"table ip covey_mesh", "table ip covey_gateway", "table ip covey_underlay"} <= before
    run_in(first.path, "nft", "flush", "ruleset")
    wait_until("the tables to be restored", lambda: "repaired" in first.logged())
    wait_until(
        "they are back", lambda: set(run_in(first.path, "nft", "list", "tables").splitlines()) == before
    )
    assert ask_tcp(bed.outside, first.address, PUBLISHED)
    assert first.ask("audit") == ""


@pytest.mark.campaign
def test_forwarding_that_another_program_switched_off_is_restored(scratch: Path) -> None:
    bed = Bed(scratch, hosts=1, ipv6=True)
    (host,) = bed.hosts
    host.restores = True
    forwarding = "net.ipv4.ip_forward", "net.ipv6.conf.all.forwarding"
    try:
        bed.build()
        bed.attach(host, "t1", EndpointState.ACTIVE)
        bed.push()
        run_in(host.path, "sysctl", "-qw", *(f"{each}=0" for each in forwarding))
        is_on = ["1"] * len(forwarding)
        wait_until(
            "forwarding to be on again",
            lambda: run_in(host.path, "sysctl", "-n", *forwarding).split() == is_on,
        )
        assert ask_tcp(bed.outside, host.address, PUBLISHED)
        for each in forwarding:
            wait_until(each, lambda each=each: f"another program changed {each}" in host.ask("remarks"))
    finally:
        bed.close()


def test_a_path_with_a_smaller_mtu_than_the_link_is_reported(bed: Bed) -> None:
    first, second, _ = bed.hosts
    bed.push()
    first.reconcile()
    assert "the path to" not in first.ask("remarks")
    run_in(first.path, "ip", "route", "add", f"{second.address}/32", "dev", "eth0", "mtu", "1460")
    first.reconcile()
    assert f"the path to node {second.address} carries packets of 1460 bytes" in first.ask("remarks")


def test_packets_with_wrong_checksums_are_reported(bed: Bed) -> None:
    """Some network cards spoil the checksums of tunnelled packets."""
    first, second, _ = bed.hosts
    bed.attach(first, "t1", None, published=False)
    bed.attach(second, "t2", None, published=False)
    bed.push()
    second.reconcile()
    assert "checksums" not in second.ask("remarks")
    spoilt = struct.pack(">HHIIBBHHH", 4000, 80, 1, 0, 5 << 4, 2, 1000, 0xBAD, 0)
    with netns.socket_inside(
        first.task_path("t1"), socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP
    ) as card:
        for _ in range(20):
            card.sendto(spoilt, ("10.7.0.2", 0))
    second.reconcile()
    (found,) = [each for each in second.ask("remarks").splitlines() if "checksums" in each]
    assert "20 packets or more" in found
    assert "ethtool -K INTERFACE tx-checksum-ip-generic off" in found
    assert len(found) <= limits.node_remark_chars_max


def test_vxlan_devices_that_do_not_share_the_port_are_named(bed: Bed) -> None:
    host = bed.hosts[0]
    empty(host)
    run_in(host.path, "ip", "link", "add", "other", "up", "type", "vxlan", "external", "dstport", "4789")
    refused(host, "t1", r"taken by .*VXLAN device of another kind")
    run_in(host.path, "ip", "link", "del", "other")
    wait_until("the port to be free again", lambda: _attaches(bed, host))


def test_a_host_that_forbids_the_port_keeps_the_agent_alive(bed: Bed) -> None:
    """When the agent starts, networks that need the port are blocked with the reason, and built once the port is free."""
    host = bed.hosts[0]
    bed.attach(host, "t1", None)
    host.stop()
    host.unbind_everything()
    with claim(host.path):
        host.start()
        tables = [bed.table(NET), bed.table(INGRESS)]
        boxes = list(host.sandboxes.values())
        denied = host.ask("reconcile", networks=[NET, INGRESS], tables=tables, sandboxes=boxes)
        assert denied == INGRESS.id, "and the other overlay with its only task, which is on both"
        assert host.ask("remarks").count("UDP port 4789") == 2, "as found when looking, and as the reason"
    host.reconcile()
    assert host.ask("audit") == ""


def test_a_route_of_the_host_into_a_subnet_is_reported(bed: Bed) -> None:
    host = bed.hosts[0]
    run_in(host.path, "ip", "route", "add", "10.7.0.128/25", "via", "192.0.2.200")
    run_in(host.path, "ip", "route", "add", "10.255.7.0/24", "via", "192.0.2.200")
    host.reconcile()
    said = host.ask("remarks").splitlines()
    overlay, mesh = (
        next(each for each in said if route in each) for route in ("10.7.0.128/25", "10.255.7.0/24")
    )
    assert overlay.startswith("warning")
    assert "overlaps the network subnet 10.7.0.0/24: tasks cannot reach the hosts there" in overlay
    assert "create the network with another subnet" in overlay
    assert mesh.startswith("error")
    assert "create the ingress network again with another subnet" in mesh
    run_in(host.path, "ip", "route", "del", "10.7.0.128/25")
    run_in(host.path, "ip", "route", "del", "10.255.7.0/24")
    host.reconcile()
    assert "overlaps" not in host.ask("remarks")


def test_a_too_small_mtu_is_refused_and_a_lowered_one_followed(bed: Bed) -> None:
    host, second, _ = bed.hosts
    run_in(host.path, "ip", "link", "set", "eth0", "mtu", "600")
    host.call("reconcile", networks=[], tables=[], sandboxes=[])
    refused(
        host,
        "t1",
        r"MTU of 550, and the minimum is 576; raise the MTU of this host's interface with 192.0.2.1, which is 600",
    )
    run_in(host.path, "ip", "link", "set", "eth0", "mtu", "1400")
    host.call("reconcile", networks=[INGRESS], tables=[], sandboxes=[])
    bed.attach(host, "t1", None, published=False)
    assert links(host.task_path("t1"))["eth0"].get("mtu") == 1350
    run_in(host.path, "ip", "link", "set", "eth0", "mtu", "1300")
    other = Attachment(INGRESS, bed.endpoint(INGRESS, host, "t8", "10.255.1.8"))
    host.call("attach", sandbox=Sandbox("t8", (other,)))
    new = replace(NET, id="m" * 25, vni=5007)
    host.call("learn", networks=[new])  # who looks, does so at once when there is something new
    wait_until("the task's MTU to follow", lambda: links(host.task_path("t1"))["eth0"].get("mtu") == 1250)
    bed.attach(second, "t2", None, published=False)


@pytest.mark.parametrize("ipv6", [False, True])
def test_an_mtu_too_small_for_ipv6_affects_nothing_else(scratch: Path, ipv6: bool) -> None:
    """The networks' MTU is below 1,280 bytes, the minimum for IPv6 on a link."""
    bed = Bed(scratch, hosts=1, ipv6=ipv6)
    (host,) = bed.hosts

    def small(size: int) -> None:
        run_in(host.path, "ip", "link", "set", "eth0", "mtu", str(size))
        for _ in range(2):  # what stands is read back the second time
            host.reconcile()
            assert host.ask("audit", name="audit") == ""
            said = (
                "network ingress): published ports answer only by IPv4 here; IPv6 needs an MTU of 1280"
                in host.ask("remarks")
            )
            assert said is (ipv6 and size - 50 < 1280)

    try:
        bed.build()
        small(1300)
        if ipv6:
            refused(host, "t1", "net1 has IPv6, which needs an MTU of 1280")
        else:
            bed.attach(host, "t1", None)
        small(1500)
        if ipv6:
            bed.attach(host, "t1", None)
        small(1300)
        small(1200)
        small(1500)
    finally:
        bed.close()
