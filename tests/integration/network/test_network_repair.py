"""A node restores what another program removes from the host's namespace, without being asked."""

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from agent.network import names
from covey.model.states import EndpointState
from tests.support.networks.network_bed import HOST_PORTS, PUBLISHED, ROOT, Bed, Host, run_in
from tests.support.networks.network_traffic import ask_tcp, names_of
from tests.support.releases.released import V0_5, Release
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root

AS_UDEV = "ip link set covey_vx0 address 06:00:00:00:00:01"
LOCAL, REMOTE, PORT = "02:42:0a:ff:01:02", "02:42:0a:ff:01:03", names.ingress_port("t2")
# What the report says. A link goes in several steps, so that depends on when the node looks.
DAMAGE = {
    AS_UDEV: "neighbour",
    f"bridge fdb del {REMOTE} dev covey_vx0 self": f"FDB {REMOTE} to 192.0.2.2 is missing",
    "ip neigh del 10.255.1.3 dev covey_vx0": "neighbour 10.255.1.3",
    f"bridge fdb replace {REMOTE} dev covey_vx0 dst 192.0.2.77 self permanent": "leads to 192.0.2.77",
    "ip neigh replace 10.255.1.3 lladdr 06:00:00:00:00:02 nud permanent dev covey_vx0": "neighbour",
    f"bridge fdb del {LOCAL} dev {PORT} master static": f"FDB {LOCAL}",
    "ip -4 address flush dev covey_gw0": "172.29.0.1/16",
    "ip -6 address flush dev covey_in0 scope global": "fd0f:",
    "ip route flush dev covey_in0": "route to the subnet of 10.255.0.2/16",
    "ip -6 route del fd0f::/64": "route to the subnet of fd0f:",
    "ip -6 route del local ::1 dev covey_gw0 table local": "route ::1/128",
    "ip link set covey_vx0 down": "",
    "ip link set covey_in0 down": "",
    f"ip link set {PORT} nomaster": "",
    "ip link del covey_gw0": "",
    "ip link del covey_in0": "",
    "ip link del covey_vx0": "",
    f"ip link del {names.gateway_port('t2')}": "",
    "nft delete table ip covey_mesh": "covey_mesh",
}


@pytest.fixture
def bed(scratch: Path) -> Iterator[Bed]:
    """Two hosts that are not started yet."""
    made = Bed(scratch, hosts=2, ipv6=True)
    made.hosts[0].restores = True
    try:
        yield made
    finally:
        made.close()


def assert_serves(bed: Bed, host: Host) -> None:
    assert host.ask("audit") == ""
    assert names_of(ask_tcp(bed.outside, host.address, PUBLISHED, 4)).keys() == {"t2", "t3"}
    assert names_of(ask_tcp(bed.outside, host.address, HOST_PORTS[0].published_port, 1)) == {"t2": 1}


def until_repaired(host: Host, command: str) -> None:
    run_in(host.path, *command.split())
    wait_until(
        command, lambda: not host.ask("audit"), details=lambda: f"{host.ask('audit')}\n{host.logged()}"
    )
    assert DAMAGE[command] in host.ask("last_repair")


def test_each_kind_of_damage_is_repaired_and_reported(bed: Bed) -> None:
    host = bed.hosts[0]
    bed.build()
    bed.populate("t1")
    bed.remove(host, "t1")  # addresses that were assigned again would now differ
    addresses = host.ask("gateway_addresses", name="t2")
    for command in DAMAGE:
        until_repaired(host, command)
        assert_serves(bed, host)
        assert host.ask("gateway_addresses", name="t2") == addresses, command


def test_only_damage_is_reported_and_the_same_only_once(bed: Bed) -> None:
    host = bed.hosts[0]
    bed.build()
    bed.populate()
    bed.attach(host, "t4", EndpointState.ACTIVE)
    bed.push()
    bed.remove(host, "t4")
    bed.push()
    for _ in range(3):
        for address in ("10.255.1.3", "10.255.0.3"):
            run_in(host.path, "ip", "neigh", "del", address, "dev", "covey_vx0")
            wait_until("the repair", lambda: not host.ask("audit"))
    assert host.logged().count("repaired this host's network") == 2

    host.call("attach", sandbox=replace(bed.sandbox(host, "t5", published=False), self_managed=True))
    run_in(host.task_path("t5"), "ip", "link", "del", "eth1")  # which takes the host's end along
    run_in(host.path, *AS_UDEV.split())
    wait_until("the repair", lambda: not host.ask("audit"))
    assert f"link {names.gateway_port('t5')} is missing" not in host.logged()
    assert names.gateway_port("t5") not in host.own_links()


def test_a_repair_that_fails_is_tried_again(bed: Bed) -> None:
    host = bed.hosts[0]
    bed.build()
    bed.populate()
    run_in(host.path, "sh", "-c", f"ip address del {host.address}/24 dev eth0 && {AS_UDEV}")
    wait_until("the failure", lambda: "cannot adapt the networks" in host.logged())
    run_in(host.path, "ip", "address", "add", f"{host.address}/24", "dev", "eth0")
    wait_until("the repair", lambda: host.ask("last_repair"))
    assert_serves(bed, host)


def test_no_link_has_an_address_that_udev_would_replace(bed: Bed) -> None:
    host, set_by_its_creator = bed.hosts[0], "3"
    script = "mount -t sysfs sysfs /sys && cat /sys/class/net/covey_*/addr_assign_type"
    for step in (bed.build, bed.populate):
        step()
        assert set(run_in(host.path, "unshare", "-m", "sh", "-c", script).split()) == {set_by_its_creator}


def test_an_upgrade_repairs_a_host_and_keeps_its_links(bed: Bed, tmp_path: Path) -> None:
    host = bed.hosts[0]

    def links() -> list[tuple[int, str]]:
        return [(it["ifindex"], it["address"]) for it in json.loads(run_in(host.path, "ip", "-j", "link"))]

    host.code = Release(tmp_path / "released", V0_5).folder
    bed.build()
    bed.populate()
    run_in(host.path, *AS_UDEV.split())
    assert "neighbour" in host.ask("audit")
    before = links()
    host.stop()
    host.code = ROOT
    host.start()
    host.reconcile()
    assert_serves(bed, host)
    assert links() == before
