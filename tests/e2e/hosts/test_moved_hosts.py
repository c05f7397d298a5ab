"""Hosts and managers that get other addresses, NAT, and clusters of one, by the commands of the how-to."""

import shlex
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from covey.io import netns
from covey.model.names import node_name
from covey.model.nodes.conditions import in_effect
from devcluster import members, nodes, queries
from devcluster.fabric import Fabric
from devcluster.paths import address_of
from tests.support.clusters.expiry import boot
from tests.support.clusters.managers import MANAGERS, SeveralManagers, several_managers
from tests.support.commands.pages import BLOCK, ROOT
from tests.support.docker_api.docker_command import docker

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

PAGE = ROOT / "docs/how-to/manage-hosts.md"
SET_ADDRESS, SET_MANAGER, INIT_BEHIND_NAT, INIT_ALONE, OPEN_TO_OTHERS = (
    shlex.split(block["text"])[1:]
    for block in BLOCK.finditer(PAGE.read_text())
    if "test_moved_hosts.py" in block["info"]
)


@pytest.fixture
def one() -> Iterator[SeveralManagers]:
    with several_managers("moved", managers=1, workers=1) as made:
        yield made


@pytest.fixture
def three() -> Iterator[SeveralManagers]:
    with several_managers("moved", managers=3, workers=0) as made:
        yield made


def other_address(node: str, number: int = 1) -> str:
    start, _, last = address_of(node).rpartition(".")
    return f"{start}.{int(last) + 100 + 10 * number}"


def move(dev: SeveralManagers, node: str, address: str) -> None:
    dev.exec(node, "sh", "-c", f"ip -4 address flush dev eth0 && ip address add {address}/16 dev eth0")


def boot_at(dev: SeveralManagers, node: str, address: str) -> None:
    nodes.power_loss(dev.paths, node)
    Fabric(dev.paths).plug(node)
    move(dev, node, address)
    dev.paths.run(node).mkdir(parents=True)
    members.start(dev.paths, node, nodes.coveyd(dev.paths, node))
    nodes.wait_for_answer(dev.paths, node)


def join_anew(dev: SeveralManagers, node: str, *flags: str) -> str:
    token = dev.covey("join-token", "-q", "worker", node="m1").strip()
    return dev.covey("join", "--token", token, *flags, address_of("m1"), node=node)


def labels_by_id(dev: SeveralManagers) -> dict[str, dict[str, str]]:
    return {node.id: node.spec.labels for node in dev.call(lambda client: client.nodes())}


def until_at(dev: SeveralManagers, **addresses: str) -> None:
    def are_there() -> bool:
        told = {node_name(each): each.description.data_address for each in dev.call(lambda c: c.nodes())}
        return addresses.items() <= told.items() and addresses.keys() <= queries.answering(dev.paths)

    dev.until(f"nodes to be at {addresses}", are_there)


def until_gone_on(dev: SeveralManagers, *names: str) -> None:
    def places() -> set[str]:
        found = in_effect(dev.call(lambda client: client.nodes()))
        return {each.place for each in found if each.condition.kind == "address-gone"}

    dev.until(f"exactly {names} to lack their addresses", lambda: places() == set(names))


def serve_on(dev: SeveralManagers, node: str) -> None:
    dev.create("web", "--constraint", f"node.hostname=={node}", "--publish", "8080:80", f"{dev.web}:1")


def until_served(dev: SeveralManagers, *addresses: str) -> None:
    for address in addresses:
        curl = ("curl", "-sf", "--max-time", "3", f"http://{address}:8080/")
        dev.until(f"an answer from {address}", partial(dev.exec, "outside", *curl))


def test_a_worker_follows_the_address_that_it_chose(one: SeveralManagers) -> None:
    dev = one
    dev.covey("leave", node="w1")
    dev.covey("node", "rm", "--force", "w1")
    join_anew(dev, "w1")
    dev.covey("node", "update", "--label-add", "disk=ssd", "w1")
    serve_on(dev, "w1")
    before, containers = labels_by_id(dev), dev.processes("web")

    move(dev, "w1", other_address("w1"))
    until_at(dev, w1=other_address("w1"))
    until_served(dev, address_of("m1"), other_address("w1"))
    assert dev.processes("web") == containers

    boot_at(dev, "w1", other_address("w1", 2))
    until_at(dev, w1=other_address("w1", 2))
    until_served(dev, address_of("m1"), other_address("w1", 2))
    assert labels_by_id(dev) == before

    dev.exec("w1", "ip", "link", "set", "eth0", "mtu", "1400")
    dev.until("a smaller MTU", lambda: "mtu 1350" in dev.exec("w1", "ip", "link", "show", "covey_in0"))
    dev.exec("m1", "ip", "link", "set", "eth0", "mtu", "1400")
    dev.until_audit_is_clean()


@pytest.mark.campaign
def test_a_given_address_that_is_gone_is_a_condition_with_a_remedy(one: SeveralManagers) -> None:
    dev = one
    dev.create("web", "--replicas", "2", "--publish", "8080:80", f"{dev.web}:1")
    move(dev, "w1", other_address("w1"))
    until_gone_on(dev, "w1")
    remedy = "covey node set-address --advertise-addr ADDRESS"
    assert remedy in dev.refused("system", "audit")
    assert remedy in dev.covey("info", node="w1")
    dev.until("both tasks on m1", lambda: dev.spread("web") == {"m1": 2})
    move(dev, "w1", address_of("w1"))
    until_gone_on(dev)

    boot_at(dev, "w1", other_address("w1"))
    until_gone_on(dev, "w1")
    assert other_address("w1") in dev.covey(*SET_ADDRESS, node="w1")
    until_at(dev, w1=other_address("w1"))
    until_gone_on(dev)
    until_served(dev, other_address("w1"))
    move(dev, "w1", other_address("w1", 2))
    until_at(dev, w1=other_address("w1", 2))
    dev.until_audit_is_clean()


@pytest.mark.campaign
def test_a_worker_is_given_the_address_of_the_only_manager(one: SeveralManagers) -> None:
    dev, moved = one, other_address("m1")
    dev.covey("node", "update", "--label-add", "disk=ssd", "w1")
    serve_on(dev, "w1")
    before, containers = labels_by_id(dev), dev.processes("web")
    boot_at(dev, "m1", moved)
    until_gone_on(dev, "m1")
    said = dev.covey(*SET_ADDRESS, node="m1", timeout_s=120)
    assert shlex.split(said.strip().splitlines()[-1]) == ["covey", *SET_MANAGER[:-1], f"{moved}:2377"]

    assert "10.77.9.9" in dev.refused(*SET_MANAGER[:-1], "10.77.9.9", node="w1")
    assert f"Managers: {address_of('m1')}:2377\n" in dev.covey("info", node="w1")
    assert "accepts this node" in dev.covey(*SET_MANAGER[:-1], moved, node="w1")
    until_at(dev, m1=moved, w1=address_of("w1"))
    until_served(dev, moved)
    assert (labels_by_id(dev), dev.processes("web")) == (before, containers)
    dev.until("the old address to go", lambda: f"Managers: {moved}:2377\n" in dev.covey("info", node="w1"))

    boot_at(dev, "m1", other_address("m1", 2))  # it follows its interface now
    until_at(dev, m1=other_address("m1", 2))
    dev.covey(*SET_MANAGER[:-1], other_address("m1", 2), node="w1")
    until_served(dev, other_address("m1", 2))
    dev.until_audit_is_clean()


@pytest.mark.campaign
def test_managers_that_have_all_moved_find_each_other(three: SeveralManagers) -> None:
    dev, before = three, labels_by_id(three)

    def until_recorded(addresses: dict[str, str]) -> None:
        wanted = {node: f"{address}:2377" for node, address in addresses.items()}
        dev.until("the log to know", lambda: {n: m.address for n, m in dev.managers().items()} == wanted)
        dev.until("a change", dev.writes)
        until_at(dev, **addresses)

    moved = {node: other_address(node) for node in MANAGERS}
    for node in MANAGERS:
        move(dev, node, moved[node])
    for node in ("m1", "m2"):
        assert "does not reach a majority" in dev.covey(*SET_ADDRESS, node=node, timeout_s=120)
    assert "own address" in dev.refused(*SET_MANAGER[:-1], moved["m1"], node="m1")
    dev.covey(*SET_MANAGER[:-1], moved["m1"], node="m2", timeout_s=120)
    dev.covey(*SET_ADDRESS, SET_MANAGER[-2], moved["m1"], node="m3", timeout_s=120)
    until_recorded(moved)

    moved["m3"] = other_address("m3", 2)  # one alone needs no command
    move(dev, "m3", moved["m3"])
    until_recorded(moved)
    assert labels_by_id(dev) == before
    dev.until_audit_is_clean()


@pytest.mark.campaign
def test_the_copy_of_a_manager_does_not_follow_its_own_address(one: SeveralManagers) -> None:
    dev = one
    dev.covey(*SET_ADDRESS, node="m1", timeout_s=120)
    for node in ("w1", "m1"):
        nodes.power_loss(dev.paths, node)
    original, copy = dev.paths.state("m1"), dev.paths.state("w1")
    for part in ("identity", "agent", "manager"):
        shutil.rmtree(copy / part, ignore_errors=True)
        shutil.copytree(original / part, copy / part)
    for name in ("node.json", "interfaces.json"):
        shutil.copy(original / name, copy / name)
    boot(dev, "m1")
    until_at(dev, m1=address_of("m1"))
    boot(dev, "w1")
    refusal = f"the one at {address_of('w1')} is refused"
    dev.until("the original to say so", lambda: refusal in dev.covey("cluster", "status", node="m1"))
    said = dev.covey("info", node="w1")
    assert refusal in said
    assert f"Address: {address_of('m1')}\n" in said


def put_behind_nat(dev: SeveralManagers, node: str, router: Path, private: str) -> None:
    """Give the node's cable and address to a router, which translates that. It turns no packet back to the node."""
    public, host = address_of(node), dev.paths.netns(node)
    dev.exec(node, "ip", "link", "set", "eth0", "netns", str(router))
    rules = f"""table ip nat {{
        chain arriving {{ type nat hook prerouting priority -100; iifname eth0 ip daddr {public} dnat to {private}.2; }}
        chain leaving {{ type nat hook postrouting priority 100; oifname eth0 snat to {public}; }}
    }}"""
    script = f"""ip address add {public}/16 dev eth0; ip link set eth0 up
        ip link add inside type veth peer name eth0 netns {host}
        ip address add {private}.1/24 dev inside; ip link set inside up
        echo 1 > /proc/sys/net/ipv4/ip_forward; nft '{rules}'"""
    subprocess.run(["nsenter", f"--net={router}", "sh", "-ec", script], check=True, timeout=30)
    own = f"ip address add {private}.2/24 dev eth0; ip link set eth0 up; ip route add default via {private}.1"
    dev.exec(node, "sh", "-ec", own)


@pytest.mark.campaign
def test_hosts_that_meet_only_through_nat_share_networks(one: SeveralManagers, tmp_path: Path) -> None:
    dev = one
    with ExitStack() as routers:
        for number, node in enumerate(("w1", "m1")):
            dev.covey("leave", "--force", node=node)
            netns.create(tmp_path / node)
            routers.callback(netns.delete, tmp_path / node)
            put_behind_nat(dev, node, tmp_path / node, f"192.168.{number}")
        dev.covey(*INIT_BEHIND_NAT[:-1], address_of("m1"), node="m1")
        join_anew(dev, "w1", INIT_BEHIND_NAT[1], address_of("w1"))
        assert "NAT must translate it to and from 192.168.0.2" in dev.covey("info", node="w1")
        until_at(dev, m1=address_of("m1"), w1=address_of("w1"))
        serve_on(dev, "w1")
        until_served(dev, address_of("m1"), address_of("w1"))
        dev.covey("network", "create", "--opt", "encrypted", "vault")
        dev.create("near", "--network", "vault", "--constraint", "node.hostname==m1", dev.tools)
        dev.create("far", "--network", "vault", "--constraint", "node.hostname==w1", f"{dev.web}:1")
        fetch = ("exec", "near", "wget", "-q", "-O", "-", "http://far/")
        dev.until("an answer through the tunnel", lambda: dev.covey(*fetch))
        dev.until_audit_is_clean()


@pytest.mark.campaign
def test_a_cluster_of_one_on_loopback_and_another_port(one: SeveralManagers) -> None:
    dev = one
    for node in ("w1", "m1"):
        dev.covey("leave", "--force", node=node)
    assert "covey join" not in dev.covey(*INIT_ALONE, node="m1")
    dev.covey("leave", "--force", node="m1")
    flags = (
        "--advertise-addr",
        "127.0.0.1",
        "--listen-addr",
        "0.0.0.0:8500",
    )  # the switch lets that port pass
    done = docker(dev.paths.docker_socket("m1"), "swarm", "init", *flags)
    assert done.returncode == 0, done.stderr
    until_at(dev, m1="127.0.0.1")
    serve_on(dev, "m1")
    until_served(dev, address_of("m1"))
    assert "the managers" in dev.refused("service", "update", "--publish-add", "8500:80", "web")
    dev.until("a clean audit", lambda: "No problems on 1 node" in dev.covey("system", "audit"))
    token = dev.covey("join-token", "-q", "worker").strip()
    said = dev.refused("join", "--token", token, f"{address_of('m1')}:8500", node="w1")
    assert "no host can join this cluster, because its manager has the address 127.0.0.1" in said
    assert len(labels_by_id(dev)) == 1

    containers = dev.processes("web")
    dev.covey(*OPEN_TO_OTHERS, node="m1", timeout_s=120)
    join_anew(dev, "w1")
    until_at(dev, m1=address_of("m1"), w1=address_of("w1"))
    until_served(dev, address_of("w1"))
    assert dev.processes("web") == containers
