"""A firewall or a small MTU between two nodes is named, with a remedy that works. A dead node is no such case."""

from collections.abc import Iterator
from functools import partial

import pytest

from covey.model.names import node_name
from covey.model.nodes.conditions import in_effect
from covey.model.states import NodeState
from devcluster import nodes
from devcluster.paths import address_of
from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(600)]

CHAIN = "add table inet night; add chain inet night in { type filter hook prerouting priority -400; }"


@pytest.fixture
def night(dev: DevCluster) -> Iterator[DevCluster]:
    """A cluster with a service on an encrypted network on all nodes."""
    dev.covey("network", "create", "--opt", "encrypted", "vault")
    dev.create("web", "--mode", "global", "--network", "vault", f"{dev.web}:1")
    yield dev
    dev.exec("w2", "nft", "delete table inet night")
    for node in dev.config.nodes:
        dev.exec(node, "ip", "link", "set", "eth0", "mtu", "1500")
        dev.kill(node, "agent")
    dev.until_agents_answer()


def drop(dev: DevCluster, match: str) -> None:
    """Have w2 drop these packets from w1, and no others."""
    rule = f"add rule inet night in ip saddr {address_of('w1')} {match} drop"
    dev.exec("w2", "nft", f"{CHAIN}; flush chain inet night in; {rule}")


def until_conditions(dev: DevCluster, *expected: str) -> None:
    def differences() -> set[str]:
        found = in_effect(dev.call(lambda client: client.nodes()))
        return {f"{each.condition.kind} {each.place}" for each in found} ^ set(expected)

    dev.until_none("other conditions", differences)


def ingress_address(dev: DevCluster, node: str) -> str:
    return dev.exec(node, "ip", "-4", "-brief", "address", "show", "covey_in0").split()[2].partition("/")[0]


def assert_shown_everywhere(dev: DevCluster, words: str) -> None:
    assert words in dev.refused("system", "audit")
    for command in (("node", "inspect", "--pretty", "w2"), ("service", "why", "web"), ("cluster", "status")):
        assert words in dev.covey(*command)
    assert "CONDITIONS" in dev.covey("node", "ls")
    scrape = ("curl", "-sf", "http://127.0.0.1:9323/metrics")  # it leaves out a process that is slow
    dev.until("the metrics to show it", lambda: words in dev.exec("m1", *scrape))


def test_closed_ports_are_named_and_move_no_task(night: DevCluster) -> None:
    before = {task.id for task in night.running("web")}
    drop(night, "udp dport 4789")
    until_conditions(night, "path-blocked w1 to w2", "path-blocked w2 to w1")
    assert_shown_everywhere(night, "open 4789/udp")
    drop(night, "udp dport 4793-4794")
    until_conditions(night, "tunnel-blocked w1 to w2", "tunnel-blocked w2 to w1")
    night.exec("w2", "nft", "delete table inet night")
    until_conditions(night)
    assert {task.id for task in night.running("web")} == before


def test_the_mtu_that_passes_is_named_and_setting_it_helps(night: DevCluster) -> None:
    drop(night, "meta l4proto udp meta length > 1400")
    until_conditions(night, "path-mtu w1 to w2", "tunnel-mtu w1 to w2")
    assert_shown_everywhere(night, "interfaces to 1400")
    for node in night.config.nodes:
        night.exec(node, "ip", "link", "set", "eth0", "mtu", "1400")
    night.until_audit_is_clean()
    ping = ("ping", "-c", "10", "-w", "20", "-s", "3000", ingress_address(night, "w2"))  # outlasts a search
    assert night.exec("w1", *ping)
    assert not in_effect(night.call(lambda client: client.nodes()))


def test_a_node_that_dies_or_hangs_is_no_broken_path(night: DevCluster) -> None:
    def has_state(state: NodeState) -> bool:
        found = night.call(lambda client: client.nodes())
        assert not in_effect(found)
        return any(node_name(each) == "w2" and each.status.state is state for each in found)

    for fail in (partial(nodes.pause, role="agent"), nodes.power_loss):
        fail(night.paths, "w2")
        night.until("w2 to be down", lambda: has_state(NodeState.DOWN))
        nodes.resume(night.paths, "w2")
        nodes.boot(night.paths, "w2")
        night.until("w2 to be ready", lambda: has_state(NodeState.READY))
