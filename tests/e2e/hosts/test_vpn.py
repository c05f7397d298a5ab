"""Nodes that are joined by WireGuard at an MTU of 1,280, as in docs/how-to/fit-the-network-of-hosts.md."""

import os
import subprocess
from collections.abc import Iterator

import pytest

from devcluster import members, registry
from devcluster.cluster_config import DevClusterConfig
from devcluster.fabric import Fabric
from devcluster.paths import CHECKOUT, OUTSIDE, ClusterPaths, address_of
from tests.support.clusters.dev_cluster import DevCluster, boot_hosts, remove_cluster
from tests.support.networks.link_frames import frames

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(600)]

PAGE = CHECKOUT / "docs/how-to/fit-the-network-of-hosts.md"
ADDRESSES = {"m1": "192.168.77.1", "w1": "192.168.77.2"}
ON_VPN = ("--advertise-addr", "wg0", "--listen-addr", "wg0")
# Each host has its own /run, for the socket of wireguard-go.
START = (
    'cd "$0" && mount -t tmpfs tmpfs /run && cp wg0.conf /run && wg-quick up /run/wg0.conf && sleep infinity'
)


def wg(command: str, given: str = "") -> str:
    return subprocess.check_output(["wg", command], input=given, text=True, timeout=60).strip()


def connect(dev: DevCluster) -> None:
    keys = {node: wg("genkey") for node in ADDRESSES}
    for node, other in (("m1", "w1"), ("w1", "m1")):
        text = PAGE.read_text().partition("```ini\n")[2].partition("```")[0]
        for shown, value in {
            "192.168.77.1/24": f"{ADDRESSES[node]}/24",
            "192.168.77.2/32": f"{ADDRESSES[other]}/32",
            "51820": "9820",  # open at the switch
            "KEY_OF_THIS_HOST": keys[node],
            "PUBLIC_KEY_OF_THE_OTHER": wg("pubkey", keys[other]),
            "ADDRESS_OF_THE_OTHER": address_of(other),
        }.items():
            text = text.replace(shown, value)
        (file := dev.paths.home(node) / "wg0.conf").touch(0o600)
        file.write_text(text)
        program = ["unshare", "--mount", "sh", "-c", START, str(file.parent)]
        members.start(dev.paths, f"vpn-{node}", program, dev.paths.netns(node))
    dev.until("the VPN", lambda: dev.exec("m1", "ping", "-c1", "-W1", "-Mdo", "-s1252", ADDRESSES["w1"]))


@pytest.fixture
def dev() -> Iterator[DevCluster]:
    made = DevCluster(ClusterPaths(f"vpn{os.getpid()}"), DevClusterConfig(managers=1, workers=1))
    try:
        boot_hosts(made.paths, made.config)
        Fabric(made.paths).plug(OUTSIDE)
        registry.start(made.paths)
        registry.push_samples(made.paths)
        connect(made)
        made.covey("init", *ON_VPN, node="m1")
        token = made.covey("join-token", "--quiet", "worker").strip()
        outside = ("--data-path-addr", "eth0", "--token", token, f"{ADDRESSES['m1']}:2377")
        assert "is on no interface of WireGuard" in made.refused("join", *outside, node="w1")
        made.covey("join", *ON_VPN, "--token", token, f"{ADDRESSES['m1']}:2377", node="w1")
        made.until_agents_answer()
        yield made
    finally:
        remove_cluster(made.paths)


def until_refused(dev: DevCluster, name: str, option: str, words: str) -> None:
    dev.covey("network", "create", option, name)
    dev.covey("service", "create", "--detach", "--name", name, "--network", name, f"{dev.web}:1")
    dev.until(words, lambda: words in dev.covey("service", "ps", "--no-trunc", name))


def test_large_answers_cross_the_vpn_and_what_does_not_fit_says_why(dev: DevCluster) -> None:
    serve = "mkdir /w; yes x | head -c 300000 > /w/index.html; exec httpd -f -h /w"
    dev.covey("network", "create", "net")
    for node, more in (("w1", ("--publish", "8080:80")), ("m1", ())):
        dev.create(
            node,
            "--constraint",
            f"node.hostname=={node}",
            "--network",
            "net",
            *more,
            dev.tools,
            "sh",
            "-c",
            serve,
        )
    dev.until("a large answer through the other node", lambda: dev.curl("m1", 8080).count("x") == 150_000)
    assert dev.covey(
        "exec", "m1", "sh", "-c", "cat /sys/class/net/eth0/mtu; curl -sm 20 w1 | wc -c"
    ).split() == ["1230", "300000"]
    dev.until_audit_is_clean()
    until_refused(dev, "large", "--opt=mtu=1400", "mtu=1230 or less")
    until_refused(dev, "six", "--ipv6", "which is 1280, to 1330")
    until_refused(dev, "secret", "--opt=encrypted", "an MTU of 1360")


def test_vxlan_uses_no_other_link_than_the_vpn(dev: DevCluster) -> None:
    assert "all, by the nodes' own VPN" in dev.covey("cluster", "update")
    dev.create("web", "--constraint", "node.hostname==w1", "--publish", "8080:80", f"{dev.web}:1")
    dev.until("an answer", lambda: dev.answers("m1", 8080))
    for node, other in (("m1", "w1"), ("w1", "m1")):  # as after the loss of a peer's route
        dev.exec(node, "ip", "route", "add", ADDRESSES[other], "via", address_of(other))
    seen = frames(dev, "m1", lambda: dev.curl("m1", 8080))
    assert not [each for each in seen if b"HTTP/1.1" in each and each[36:38] == (4789).to_bytes(2)]
    assert not dev.answers("m1", 8080)
    dev.covey("cluster", "update", "--plain-networks")
    dev.until("an answer beside the VPN", lambda: dev.answers("m1", 8080))
