"""A node repairs its network when another program damages it, and the cluster has an event for that."""

import pytest

from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(300), pytest.mark.usefixtures("quick_commands")]


def repairs(dev: DevCluster) -> str:
    filters = ("--filter", "event=network-repaired", "--filter", "node=w1")
    return dev.covey("events", "--since", "1m", "--until", "0s", *filters)


def test_a_port_answers_again_after_the_node_lost_its_neighbours(dev: DevCluster) -> None:
    dev.create("web", "--publish", "8087:80", "--constraint", "node.hostname==m1", f"{dev.web}:1")
    dev.exec("w1", "ip", "link", "set", "covey_vx0", "address", "06:00:00:00:00:01")
    dev.until("the event", lambda: "node network-repaired w1 (damage=neighbour" in repairs(dev))
    assert dev.answers("w1", 8087)


@pytest.mark.campaign
def test_the_repair_of_a_tunnel_is_an_event_too(dev: DevCluster) -> None:
    dev.covey("network", "create", "--opt", "encrypted", "vault")
    dev.create("web", "--mode", "global", "--network", "vault", f"{dev.web}:1")
    dev.until_audit_is_clean()
    route = next(
        each
        for each in dev.exec("w1", "ip", "-6", "route", "show", "proto", "static").splitlines()
        if "covey_t" in each
    )
    dev.exec("w1", "ip", "-6", "route", "del", route.split()[0])
    dev.until("the event", lambda: route.split()[0] in repairs(dev))
    dev.until_audit_is_clean()
