"""Encrypted networks on a cluster: traffic is not readable, and survives key rotation and dead agents and tunnels."""

import os
import re
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from itertools import product
from pathlib import Path

import pytest

from covey import limits
from covey.io import netns
from devcluster import members, nodes
from devcluster.paths import OUTSIDE, address_of, ipv6_of
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import ANSWER, DevCluster
from tests.support.clusters.traces import Process
from tests.support.faults.prober import asked_by_name
from tests.support.networks.link_frames import frames, is_tunnel
from tests.support.runs.campaign import LONG

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


def create(dev: DevCluster, *options: str) -> None:
    """A server and a client on each node."""
    dev.covey("network", "create", *options, "vault")
    dev.create("web", "--mode", "global", "--network", "vault", f"{dev.web}:1")
    dev.create("client", "--mode", "global", "--network", "vault", dev.tools)


def until_all_reach_all(dev: DevCluster) -> None:
    """Send requests by name until the client on each node has reached the server on each node."""
    clients = {node: client_of(dev, node) for node in dev.config.nodes}
    missing = set(product(dev.config.nodes, repeat=2))

    def request() -> set[tuple[str, str]]:
        for node, client in clients.items():
            if answer := ANSWER.search(asked_by_name(client)):
                missing.discard((node, answer[3]))
        return missing

    dev.until_none("client that misses a server", request)


def client_of(dev: DevCluster, node: str) -> Process:
    (task,) = (each for each in dev.running("client") if each.node == node)
    return traces.containers(dev.paths, node)[task.id]


def generation(dev: DevCluster, node: str) -> int:
    (told,) = dev.rows("node", "inspect", node)
    keys = told["description"]["networking"]["tunnel_keys"]  # type: ignore[index]
    return max((int(key["generation"]) for key in keys), default=-1)


def tunnels(dev: DevCluster, node: str) -> list[int]:
    """The processes of wireguard-go on a node."""
    found = []
    for pid in members.processes_of_member(dev.paths, node):
        with suppress(OSError):
            if Path(f"/proc/{pid}/comm").read_text().strip() == "wireguard-go":
                found.append(pid)
    return found


@pytest.fixture(autouse=True)
def rotation(dev: DevCluster) -> Iterator[None]:
    yield
    dev.covey("cluster", "update", "--tunnel-rotation", "12h")


@pytest.mark.longer
def test_traffic_is_encrypted_and_key_rotation_loses_no_packet(dev: DevCluster) -> None:
    create(dev, "--opt", "encrypted")
    until_all_reach_all(dev)
    seen = frames(dev, "w1", partial(until_all_reach_all, dev))
    assert not [each for each in seen if b"version=1 task=" in each]
    assert [each for each in seen if is_tunnel(each)]

    before = {node: generation(dev, node) for node in dev.config.nodes}
    dev.covey("cluster", "update", "--tunnel-rotation", f"{limits.tunnel_rotation_s_min}s")
    with nothing_lost(dev):
        dev.until(
            "new keys on all nodes",
            lambda: all(generation(dev, node) > before[node] for node in dev.config.nodes),
        )
        if LONG:
            time.sleep(limits.tunnel_rotation_s_min)  # until the old keys are out of use
    until_all_reach_all(dev)
    dev.until_audit_is_clean()


@contextmanager
def nothing_lost(dev: DevCluster) -> Iterator[None]:
    """Send packets from a task on w1 to one on w2 all the time; each must come back."""
    target = dev.rows("network", "inspect", "--verbose", "vault")[0]
    address = next(
        each["addresses"][0]  # type: ignore[index]
        for service in target["services"]  # type: ignore[attr-defined]
        for each in service["backends"]
        if service["name"] == "web" and each["node_name"] == "w2"
    )
    argv = ["nsenter", "-t", str(client_of(dev, "w1").pid), "-n", "ping", "-n", "-i", "0.01", str(address)]
    with tempfile.NamedTemporaryFile() as output, subprocess.Popen(argv, stdout=output) as pings:

        def replies() -> set[int]:
            text = Path(output.name).read_text()
            return {int(number) for number in re.findall(r"bytes from .* icmp_seq=(\d+) ", text)}

        try:
            dev.until("the first reply", replies)
            yield
            last = max(replies()) + 50
            dev.until("later replies", lambda: max(replies()) > last + 50)
        finally:
            pings.kill()
        assert set(range(1, last)) - replies() == set(), "these packets were lost"


@pytest.mark.campaign
def test_tunnels_survive_their_agent_and_are_restarted(dev: DevCluster) -> None:
    create(dev, "--opt", "encrypted", "--ipv6")
    until_all_reach_all(dev)
    kept = tunnels(dev, "w1")
    assert len(kept) == 1
    with nothing_lost(dev):
        nodes.kill_process(dev.paths, "w1", "agent")
        dev.until_audit_is_clean()
    until_all_reach_all(dev)
    assert tunnels(dev, "w1") == kept, "its tunnels went on"
    (pid,) = tunnels(dev, "w2")
    os.kill(pid, signal.SIGKILL)
    dev.until("another one", lambda: tunnels(dev, "w2") not in ([], [pid]))
    until_all_reach_all(dev)
    # As `sysctl -p` does on a host without IPv6. It takes the address from the device.
    switch_off = "echo 1 | tee /proc/sys/net/ipv6/conf/covey_t*/disable_ipv6 && echo done"
    assert "done" in dev.exec("w2", "sh", "-c", switch_off)
    until_all_reach_all(dev)
    dev.covey("service", "rm", "web", "client")
    dev.until("no tunnel to be left", lambda: not any(tunnels(dev, node) for node in dev.config.nodes))


def test_traffic_of_a_plain_network_is_readable(dev: DevCluster) -> None:
    create(dev)
    until_all_reach_all(dev)
    assert [
        each for each in frames(dev, "w1", partial(until_all_reach_all, dev)) if b"version=1 task=" in each
    ]


@pytest.mark.campaign
def test_a_node_that_cannot_encrypt_gets_no_task(dev: DevCluster) -> None:
    taken = netns.socket_inside(dev.paths.netns("w2"), socket.AF_INET, socket.SOCK_DGRAM)
    with taken:
        taken.bind(("0.0.0.0", limits.tunnel_port))
        nodes.kill_process(dev.paths, "w2", "agent")
        dev.until(
            "w2 to say that it cannot",
            lambda: (
                not dev.rows("node", "inspect", "w2")[0]["description"]["networking"]["encryption"]  # type: ignore[index]
            ),
        )
        dev.covey("network", "create", "--opt", "encrypted", "vault")
        create_web = ("service", "create", "-d", "--name", "web", "--mode", "global", "--network", "vault")
        dev.covey(*create_web, f"{dev.web}:1")
        dev.until("tasks elsewhere", lambda: set(dev.spread("web")) == {"m1", "w1"})
        why = dev.covey("service", "why", "web")
        assert "network vault is encrypted, and w2 cannot encrypt" in why
    nodes.kill_process(dev.paths, "w2", "agent")
    dev.until("a task there, too", lambda: set(dev.spread("web")) == set(dev.config.nodes))


@pytest.mark.campaign
def test_published_ports_use_tunnels_if_the_ingress_network_is_encrypted(dev: DevCluster) -> None:
    dev.replace_ingress("--opt", "encrypted", "--ipv6")
    try:
        dev.create("web", "--publish", "8087:80", f"{dev.web}:1")
        for node in dev.config.nodes:
            for ipv6, client in ((False, address_of(OUTSIDE)), (True, ipv6_of(OUTSIDE))):
                dev.until(f"port 8087 of {node}", partial(dev.answers, node, 8087, ipv6=ipv6))
                seen = ANSWER.search(dev.curl(node, 8087, ipv6=ipv6))
                assert seen is not None
                assert seen[4] == client, "the task sees the client's address"
        (task,) = dev.running("web")
        asked = next(node for node in dev.config.nodes if node != task.node)
        seen_frames = frames(
            dev, task.node, partial(dev.until, "an answer", partial(dev.answers, asked, 8087))
        )
        assert [each for each in seen_frames if is_tunnel(each)]
        assert not [each for each in seen_frames if b"version=1 task=" in each]
        dev.covey("service", "rm", "web")
    finally:
        dev.sweep()
        dev.replace_ingress()
