"""Tasks with their own interfaces on the hosts' LAN (macvlan), on the real kernel."""

import subprocess
from pathlib import Path

import pytest
from msgspec.structs import replace

from agent.network.networks import Attachment, Sandbox
from covey.model.objects import Network, Subnet
from covey.model.specs import NetworkSpec
from tests.support.networks.kernel_view import addresses, links, routes
from tests.support.networks.network_bed import NET, OUTSIDE, Bed, Host, run_in
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root
_IPVLAN = "ip link add name v0 type veth peer name v1 && ip link add link v0 name v2 type ipvlan"
LAN = Network(
    id="l" * 25,
    spec=NetworkSpec(name="lan", driver="macvlan", options={"parent": "eth0"}),
    subnets=(Subnet(cidr="192.0.2.0/24", gateway=OUTSIDE),),
)


def join(
    bed: Bed, host: Host, task: str, address: str, network: Network = LAN, *, beside: bool = False
) -> Path:
    attachments = [Attachment(network, bed.endpoint(network, host, task, address))]
    if beside:
        attachments.insert(0, Attachment(NET, bed.endpoint(NET, host, task, "10.7.0.9")))
    host.sandboxes[task] = Sandbox(task, tuple(attachments))
    return Path(host.ask("attach", sandbox=host.sandboxes[task]))


def ping(path: Path, address: str) -> None:
    run_in(path, "ping", "-c1", "-W5", "-q", address)


def test_tasks_are_on_the_lan_and_use_its_gateway(bed: Bed) -> None:
    one, two, _ = bed.hosts
    a, b = join(bed, one, "t1", "192.0.2.101"), join(bed, one, "t2", "192.0.2.102", beside=True)
    c = join(bed, two, "t3", "192.0.2.103")
    for path, others in ((a, (102, 103, 200)), (b, (101, 103)), (bed.outside, (101, 102, 103)), (c, (101,))):
        for number in others:
            ping(path, f"192.0.2.{number}")
    assert ("0.0.0.0/0", OUTSIDE, "eth0") in routes(a)
    assert ("0.0.0.0/0", OUTSIDE, "eth1") in routes(b)
    assert links(a)["eth0"].get("address") == "02:42:c0:00:02:65"
    assert one.ask("remarks") == ""  # that the host is on this LAN is as it should be


def test_with_ipvlan_a_task_has_the_mac_address_of_its_node_or_the_kernel_is_named(bed: Bed) -> None:
    host, lan = bed.hosts[0], replace(LAN, spec=replace(LAN.spec, driver="ipvlan"))
    if subprocess.run(["unshare", "-n", "sh", "-c", _IPVLAN], capture_output=True, check=False).returncode:
        with pytest.raises(AssertionError, match="this node's kernel has no ipvlan; load its module"):
            join(bed, host, "t1", "192.0.2.101", lan)
        host.sandboxes.pop("t1")
        ping(join(bed, host, "t2", "192.0.2.102"), OUTSIDE)
        return
    path = join(bed, host, "t1", "192.0.2.101", lan)
    join(bed, bed.hosts[1], "t2", "192.0.2.102", lan)
    ping(path, "192.0.2.102")
    ping(bed.outside, "192.0.2.101")
    assert links(path)["eth0"].get("address") == links(host.path)["eth0"].get("address")
    assert host.ask("audit") == ""


def test_a_restart_changes_nothing_and_an_audit_finds_differences(bed: Bed) -> None:
    host = bed.hosts[0]
    path = join(bed, host, "t1", "192.0.2.101")
    before = {name: each["index"] for name, each in links(path).items()}
    host.stop()
    host.start()
    host.reconcile()
    assert {name: each["index"] for name, each in links(path).items()} == before
    assert host.ask("audit") == ""
    run_in(path, "ip", "link", "del", "eth0")
    assert host.ask("audit") == "link\tt1\teth0 is missing"
    assert host.ask("audit", name="repair") == ""
    ping(bed.outside, "192.0.2.101")
    run_in(path, "ip", "link", "set", "eth0", "type", "macvlan", "mode", "private")
    assert "eth0 has the wrong type" in host.ask("audit")
    host.ask("audit", name="repair")
    assert links(path)["eth0"].get("linkinfo").get("data").get("macvlan_mode") == "bridge"
    host.sandboxes.pop("t1")
    host.call("detach", name="t1")
    assert host.ask("audit") == ""


def test_a_host_without_the_interface_says_so_and_goes_on(bed: Bed) -> None:
    host = bed.hosts[0]
    far = Network(
        id="f" * 25,
        spec=NetworkSpec(name="far", driver="macvlan", options={"parent": "eth7"}),
        subnets=LAN.subnets,
    )
    with pytest.raises(
        AssertionError, match=r"network far: this node has no free interface eth7 .*it has eth0.*constrain"
    ):
        join(bed, host, "t1", "192.0.2.101", far)
    host.sandboxes.pop("t1")
    run_in(host.path, "ip", "link", "add", "eth7", "type", "veth", "peer", "name", "eth8")
    run_in(host.path, "ip", "link", "set", "eth7", "up")
    join(bed, host, "t1", "192.0.2.101", far)
    run_in(host.path, "ip", "link", "del", "eth7")  # and what stood on it goes too
    ping_me = join(bed, host, "t2", "192.0.2.102")
    ping(ping_me, OUTSIDE)
    host.stop()
    host.start()
    host.call("reconcile", networks=[], tables=[], sandboxes=list(host.sandboxes.values()))
    ping(ping_me, OUTSIDE)
    assert "tasks here have lost network far, since its interface eth7 has disappeared" in host.ask("remarks")
    assert host.ask("audit") == ""
    run_in(host.path, "ip", "link", "add", "eth7", "type", "veth", "peer", "name", "eth8")
    host.call("learn", networks=[NET])  # the host is looked at soon
    wait_until("the task's link to the LAN", lambda: "eth0" in links(host.task_path("t1")))
    wait_until("the remark to go", lambda: "eth7" not in host.ask("remarks"))
    assert addresses(host.task_path("t1")) == {"192.0.2.101/24": "eth0"}


def test_an_interface_in_other_use_is_named(bed: Bed) -> None:
    host = bed.hosts[0]
    run_in(host.path, "ip", "link", "add", "eth7", "type", "veth", "peer", "name", "eth8")
    run_in(host.path, "ip", "link", "add", "br7", "type", "bridge")
    run_in(host.path, "ip", "link", "set", "eth7", "master", "br7")
    taken = Network(
        id="f" * 25,
        spec=NetworkSpec(name="far", driver="macvlan", options={"parent": "eth7"}),
        subnets=LAN.subnets,
    )
    with pytest.raises(AssertionError, match="this node has no free interface eth7"):
        join(bed, host, "t1", "192.0.2.101", taken)


def test_both_families_are_there(bed: Bed) -> None:
    host = bed.hosts[0]
    both = replace(LAN, subnets=(*LAN.subnets, Subnet(cidr="fd00:7::/64", gateway="fd00:7::1")))
    one = bed.endpoint(both, host, "t1", "192.0.2.101")
    own = "fd00:7::c000:265"
    sandbox = Sandbox("t1", (Attachment(both, replace(one, addresses=(*one.addresses, own))),))
    path = Path(host.ask("attach", sandbox=sandbox))
    run_in(bed.outside, "ip", "addr", "add", "fd00:7::1/64", "dev", "eth0", "nodad")
    run_in(bed.outside, "ip", "addr", "add", "fd00:8::1/128", "dev", "lo")
    ping(bed.outside, own)
    ping(path, "fd00:8::1")  # by the gateway
    assert host.ask("audit") == ""


def test_a_task_announces_its_addresses_when_its_standby_ends(bed: Bed) -> None:
    host, own = bed.hosts[0], ("192.0.2.101", "fd00:7::c000:265")
    both = replace(LAN, subnets=(*LAN.subnets, Subnet(cidr="fd00:7::/64", gateway="fd00:7::1")))
    endpoint = replace(bed.endpoint(both, host, "t1", own[0]), addresses=own)
    waiting = Sandbox("t1", (Attachment(both, replace(endpoint, standby=True)),))
    for each in own:
        run_in(
            bed.outside, *f"ip neighbour replace {each} lladdr 02:00:00:00:00:01 dev eth0 nud stale".split()
        )
    path = Path(host.ask("attach", sandbox=waiting))
    assert (addresses(path), host.ask("audit")) == ({}, "")
    host.ask("attach", sandbox=Sandbox("t1", (Attachment(both, endpoint),)))
    wait_until(
        "both to be learned", lambda: run_in(bed.outside, "ip", "neighbour").count("02:42:c0:00:02:65") == 2
    )
    host.ask("attach", sandbox=waiting)
    assert (addresses(path), host.ask("audit")) == ({}, "")
