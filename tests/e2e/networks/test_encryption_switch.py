"""A running cluster switches to encrypted networks, and back, under an open connection."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from covey import limits
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.networks.link_frames import frames
from tests.support.networks.open_connection import ECHO_SERVER, OpenConnection

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


@pytest.fixture(autouse=True)
def plain_again(dev: DevCluster) -> Iterator[None]:
    yield
    dev.power_on()
    dev.covey("cluster", "update", "--plain-networks")


@contextmanager
def connections(dev: DevCluster) -> Iterator[list[OpenConnection]]:
    """Connections to a task on w2: through the routing mesh of w1, and from a task on w1."""
    dev.covey("network", "create", "net")
    on_w2 = ("--constraint", "node.hostname==w2", "--network", "net", "--publish", "8080:80")
    dev.create("echo", *on_w2, dev.tools, *ECHO_SERVER)
    dev.create("client", "--constraint", "node.hostname==w1", "--network", "net", dev.tools)
    client = traces.containers(dev.paths, "w1")[dev.running("client")[0].id]
    (network,) = dev.rows("network", "inspect", "--verbose", "net")
    (vip,) = (each["virtual_ips"][0] for each in network["services"] if each["name"] == "echo")
    with (
        OpenConnection(dev.paths.netns(OUTSIDE), address_of("w1"), 8080) as meshed,
        OpenConnection(Path(f"/proc/{client.pid}/ns/net"), vip, 80) as direct,
    ):
        yield [meshed, direct]


def readable(dev: DevCluster, opened: list[OpenConnection]) -> list[bool]:
    return [any(each.marker in frame for frame in frames(dev, "w2", each.exchange)) for each in opened]


def test_a_switch_hides_the_traffic_and_breaks_no_connection(dev: DevCluster) -> None:
    dev.create("only-published", "--publish", "8081:80", dev.tools, *ECHO_SERVER)
    with connections(dev) as opened:
        before = traces.all_containers(dev.paths, dev.config.nodes)
        assert readable(dev, opened) == [True, True]
        with opened[0].busy(), opened[1].busy():
            assert "Encrypted networks: all" in dev.covey("cluster", "update", "--encrypt-networks")
        assert readable(dev, opened) == [False, False]
        assert dev.covey("exec", "only-published", "cat", "/sys/class/net/eth0/mtu").strip() == "1350"
        dev.until_audit_is_clean()
        with opened[0].busy(), opened[1].busy():
            dev.covey("cluster", "update", "--plain-networks")
        assert readable(dev, opened) == [True, True]
        assert traces.all_containers(dev.paths, dev.config.nodes) == before
        print("longest pauses:", [each.longest_pause_s for each in opened])


@pytest.mark.campaign
@pytest.mark.parametrize(
    ("rule", "words"),
    [
        (f"udp dport {limits.tunnel_port}-{limits.tunnel_port + 1}", "open 4793/udp and 4794/udp"),
        (f'iifname "covey_t*" udp dport {limits.vxlan_port}', "4789/udp on their interfaces covey_t*"),
        (
            f"udp dport {limits.tunnel_port}-{limits.tunnel_port + 1} meta length > 1400",
            "large packets are lost",
        ),
    ],
)
def test_a_tunnel_that_fails_is_named_and_nothing_changes(dev: DevCluster, rule: str, words: str) -> None:
    table = f"table inet wall {{ chain input {{ type filter hook input priority 0; {rule} drop; }}; }}"
    with connections(dev) as opened:
        dev.exec("w2", "nft", table)
        try:
            refusal = dev.refused("cluster", "update", "--encrypt-networks")
        finally:
            dev.exec("w2", "nft", "delete table inet wall")
        assert words in refusal
        assert "w2" in refusal
        assert "path-blocked" not in dev.log_tails(), "the trial leaves the plain networks alone"
        assert readable(dev, opened) == [True, True]
        dev.covey("cluster", "update", "--encrypt-networks")
        assert readable(dev, opened) == [False, False]
