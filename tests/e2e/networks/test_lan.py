"""Tasks on the nodes' own LAN, by a macvlan network that takes over shared settings."""

import json

import pytest

from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import ANSWER, DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

LAN = ("--subnet", "10.77.0.0/16", "--ip-range", "10.77.200.0/24", "--gateway", address_of(OUTSIDE))


def own_addresses(dev: DevCluster, network: str) -> set[str]:
    (detail,) = json.loads(dev.covey("network", "inspect", network))
    return {address for each in detail["endpoints"] for address in each["addresses"]}


def test_tasks_have_addresses_on_the_lan_of_their_nodes(dev: DevCluster) -> None:
    dev.covey("network", "create", "--config-only", "-o", "parent=eth0", *LAN, "base")
    dev.covey("network", "create", "-d", "macvlan", "--config-from", "base", "lan")
    dev.create("web", "--network", "lan", "--replicas", "3", f"{dev.web}:1")
    dev.create("peer", "--network", "lan", dev.tools)
    found = own_addresses(dev, "lan")
    assert len(found) == 4
    assert all(each.startswith("10.77.200.") for each in found)

    def answers() -> set[tuple[str, str]]:
        """Which node's task answers at an address of its own, and whom it sees."""
        said = [dev.exec(OUTSIDE, "curl", "-s", "--max-time", "3", f"http://{each}/") for each in found]
        return {(match[3], match[4]) for each in said if (match := ANSWER.search(each)) is not None}

    expected = {(node, address_of(OUTSIDE)) for node in dev.spread("web")}
    dev.until("each to answer at its own address", lambda: answers() == expected)
    ask = "for n in 1 2 3 4 5 6 7 8 9; do wget -qO- http://web/; done"
    once = ("--restart-condition", "none", "--network", "lan")
    dev.covey("service", "create", "-d", "--name", "client", *once, dev.tools, "sh", "-c", ask)
    logs = ("service", "logs", "--raw", "client")
    dev.until("the name", lambda: len(ANSWER.findall(dev.covey(*logs))) == 9)
    assert "No problems" in dev.covey("system", "audit")
    assert "provides the settings of" in dev.refused("network", "rm", "base")


@pytest.mark.campaign
def test_a_node_without_the_interface_gets_no_task(dev: DevCluster) -> None:
    dev.covey("network", "create", "-d", "macvlan", "-o", "parent=lan7", "lan")
    dev.exec("w2", "ip", "link", "add", "lan7", "type", "veth", "peer", "name", "lan8")
    try:
        dev.exec("w2", "ip", "link", "set", "lan7", "up")
        dev.covey("service", "create", "-d", "--name", "web", "--network", "lan", f"{dev.web}:1")
        dev.until("the task", lambda: dev.spread("web") == {"w2": 1}, 90)
        lacking = "network lan needs interface lan7, which"
        assert lacking in dev.covey("service", "why", "web")
    finally:
        dev.exec("w2", "ip", "link", "del", "lan7")
