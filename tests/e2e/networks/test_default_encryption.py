"""A cluster that is created with no option encrypts, and one node needs no tunnel for that."""

import os
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from devcluster import registry
from devcluster.cluster_config import DevClusterConfig
from devcluster.fabric import Fabric
from devcluster.paths import OUTSIDE, ClusterPaths, address_of
from tests.support.clusters.dev_cluster import DevCluster, boot_hosts, remove_cluster
from tests.support.networks.link_frames import frames, is_tunnel

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]
MARKER = b"version=1 task="


@pytest.fixture
def dev() -> Iterator[DevCluster]:
    made = DevCluster(ClusterPaths(f"enc{os.getpid()}"), DevClusterConfig(managers=1, workers=1))
    try:
        boot_hosts(made.paths, made.config)
        Fabric(made.paths).plug(OUTSIDE)
        registry.start(made.paths)
        registry.push_samples(made.paths)
        yield made
    finally:
        remove_cluster(made.paths)


def serve_alone(dev: DevCluster) -> tuple[str, ...]:
    """Create a cluster on m1 with a published service. Returns the command that joins it."""
    dev.covey("init", "--advertise-addr", address_of("m1"), node="m1")
    dev.covey("network", "create", "--opt", "mtu=1450", "net")
    here = ("--constraint", "node.hostname==m1", "--network", "net")
    dev.create("web", *here, "--publish", "8080:80", f"{dev.web}:1")
    dev.until("an answer", lambda: dev.answers("m1", 8080))
    assert "web" in dev.covey("exec", "web", "sh", "-c", "wget -qO- http://web/ >/dev/null && echo web")
    links = dev.exec("m1", "ip", "-br", "link")
    assert "covey_in0" in links
    assert "covey_t" not in links, "one node needs no tunnel"
    assert not dev.exec("m1", "ss", "-Hlun", "sport", "4789"), "and takes no VXLAN"
    token = dev.covey("join-token", "--quiet", "worker").strip()
    return "join", "--token", token, f"{address_of('m1')}:2377"


@contextmanager
def small_mtu(dev: DevCluster, node: str) -> Iterator[None]:
    dev.exec(node, "ip", "link", "set", "eth0", "mtu", "1300")
    yield
    dev.exec(node, "ip", "link", "set", "eth0", "mtu", "1500")


def seen_on_the_link(dev: DevCluster) -> list[bytes]:
    """What m1 sends and receives while w1 passes a request on to it."""
    return frames(dev, "m1", lambda: dev.until("an answer through w1", lambda: dev.answers("w1", 8080)))


def test_no_request_is_readable_between_the_nodes_and_a_host_that_cannot_encrypt_is_refused(
    dev: DevCluster,
) -> None:
    join = serve_alone(dev)
    with small_mtu(dev, "w1"):
        refusal = dev.refused(*join, node="w1")
    assert "cannot encrypt" in refusal
    assert "an MTU of 1300" in refusal
    assert len(dev.rows("node", "ls")) == 1

    dev.covey(*join, node="w1")
    seen = seen_on_the_link(dev)
    assert [each for each in seen if is_tunnel(each)]
    assert not [each for each in seen if MARKER in each]
    assert dev.covey("exec", "web", "cat", "/sys/class/net/eth0/mtu").strip() == "1350"
    dev.until_audit_is_clean()


@pytest.mark.campaign
def test_a_first_node_that_cannot_encrypt_serves_alone_and_takes_no_second(dev: DevCluster) -> None:
    with small_mtu(dev, "m1"):
        join = serve_alone(dev)
        dev.covey("system", "audit")
        assert "which m1 cannot do" in dev.refused(*join, node="w1")
        dev.covey("cluster", "update", "--plain-networks")
        dev.covey(*join, node="w1")
        assert [each for each in seen_on_the_link(dev) if MARKER in each]
