"""The README's way to three hosts with HTTPS. Nodes are real, ssh and apt are fakes, the CA is pebble."""

import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from covey import limits
from devcluster import registry
from devcluster.cluster_config import DevClusterConfig
from devcluster.fabric import Fabric
from devcluster.paths import OUTSIDE, ClusterPaths, address_of
from tests.fakes.fake_hosts import FakeHosts, build_package
from tests.support.clusters.dev_cluster import ANSWER, DevCluster, boot_hosts, remove_cluster
from tests.support.commands.pages import ROOT
from tests.support.networks.link_frames import frames, is_tunnel
from tests.support.routes.acme_cluster import Ca, fetch, running_ca, until_all_serve
from tests.support.waiting import TIMEOUT_S

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

HOST = "app.readme.test"


@pytest.fixture
def blank() -> Iterator[DevCluster]:
    paths, config = ClusterPaths(f"rd{os.getpid()}"), DevClusterConfig(managers=3, workers=0)
    try:
        boot_hosts(paths, config)
        Fabric(paths).plug(OUTSIDE)
        registry.start(paths)
        registry.push_samples(paths)
        yield DevCluster(paths, config)
    finally:
        remove_cluster(paths)


def follow_the_readme(dev: DevCluster, ca: Ca, hosts: FakeHosts) -> None:
    """Run what makes the cluster, with a finished package. `tests/hosts/test_first_server.py` runs all of it."""
    lines = re.findall(
        r"(?m)^(?:covey node add|export COVEY_HOST|covey route acme).*", (ROOT / "README.md").read_text()
    )
    script = "\n".join(
        [*lines, f"covey service create --name web --replicas 3 --route {HOST}=80 {dev.web}:1"]
    )
    ours = {
        "node add": f"node add --package {build_package(hosts.folder)}",
        "https://acme-v02.api.letsencrypt.org/directory": f"{ca.pebble.directory} --ca-file {ca.pebble.ca_file}",
        "192.0.2.": "m",
    }
    for example, value in ours.items():
        assert example in script
        script = script.replace(example, value)
    subprocess.run(
        ["bash", "-euc", script], env=os.environ | hosts.variables, timeout=5 * TIMEOUT_S, check=True
    )


def test_three_hosts_serve_an_app_and_send_nothing_in_the_clear(blank: DevCluster, tmp_path: Path) -> None:
    dev, hosts = blank, FakeHosts(tmp_path)
    for node in dev.config.nodes:
        hosts.add_blank(node, dev.paths.socket(node))
    # As many providers rent it: with a second address, in a private network.
    hosts.set("m1", address=address_of("m1"))
    dev.exec("m1", "sh", "-c", "ip link add eth1 up type bridge && ip address add 10.0.0.2/24 dev eth1")
    with running_ca(dev, tmp_path, lifetime_s=86_400) as ca:
        ca.point(HOST, address_of("m2"))
        follow_the_readme(dev, ca, hosts)
        until_all_serve(dev, HOST, ca.root)

    dev.covey("network", "create", "later")
    assert "encrypted" in dev.covey("network", "inspect", "later")
    assert "10.128.0.0/9" in dev.covey("info")
    unheard = set(dev.config.nodes)

    def ask_m1() -> set[str]:
        page = fetch(
            dev, "--cacert", str(ca.root), "--resolve", f"{HOST}:443:{address_of('m1')}", f"https://{HOST}/"
        )
        unheard.difference_update(answer[3] for answer in ANSWER.finditer(page))
        return unheard

    seen = frames(dev, "m1", lambda: dev.until_none("nodes whose task has not answered", ask_m1))
    assert any(map(is_tunnel, seen))
    assert not [each for each in seen if b"task=" in each]
    for node in dev.config.nodes:
        assert not dev.exec(node, "ss", "-4Hlun", f"sport = {limits.vxlan_port}"), "VXLAN listens on IPv4"
        assert dev.exec(node, "ss", "-6Hlun", f"sport = {limits.vxlan_port}"), (
            "the tunnels' addresses are IPv6"
        )
