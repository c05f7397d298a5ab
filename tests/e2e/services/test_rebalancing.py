"""Rebalancing on real nodes."""

import time

import pytest

from devcluster import nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.traffic.service_under_load import DRAINED, ServiceUnderLoad

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


def test_tasks_move_on_request_as_the_plan_says(dev: DevCluster) -> None:
    dev.covey("node", "update", "--availability", "pause", "w2")
    try:
        dev.create("web", "--replicas", "3", f"{dev.web}:1")
    finally:
        dev.covey("node", "update", "--availability", "active", "w2")
    plan = dev.covey("cluster", "rebalance", "--plan")
    assert "1 task would move" in plan
    assert "w2" not in dev.spread("web")
    assert dev.covey("cluster", "rebalance").splitlines() == [plan.splitlines()[0], "Moved 1 task."]
    assert dev.spread("web") == dict.fromkeys(dev.config.nodes, 1)
    assert "Nothing to move" in dev.covey("cluster", "rebalance")


@pytest.mark.campaign
@pytest.mark.alone
def test_a_node_that_returns_gets_tasks_and_no_request_is_lost(dev: DevCluster) -> None:
    began = str(time.time())  # the test before has moved a task too
    service = ServiceUnderLoad(dev, 2 * len(dev.config.nodes))
    even = dict.fromkeys(dev.config.nodes, 2)
    service.begin()
    nodes.power_loss(dev.paths, DRAINED)
    dev.until(
        "the others to take over",
        lambda: DRAINED not in (now := dev.spread("web")) and now.total() == service.replicas,
    )
    dev.power_on()
    service.until_ports_answer()
    dev.until("the old tasks to end", lambda: not service.unfinished(DRAINED))

    plan = dev.covey("cluster", "rebalance", "--plan")
    assert "2 tasks would move" in plan
    assert DRAINED not in dev.spread("web")
    with service.load(40) as load, load.phase("on request"):
        done = service.covey("cluster", "rebalance")
    service.lose_nothing(load)
    assert done.splitlines() == [*plan.splitlines()[:2], "Moved 2 tasks."]
    assert dev.spread("web") == even
    assert "Nothing to move" in dev.covey("cluster", "rebalance")
    assert f"rebalanced to {DRAINED}" in dev.covey("service", "ps", "--no-trunc", "web")
    events = dev.covey("events", "--since", began, "--until", "0s", "--filter", "event=rebalance")
    assert events.count(f"node={DRAINED}") == 2
    assert f"-> {DRAINED}" in dev.paths.log("m1").read_text()

    service.covey("service", "update", "--update-order", "start-first", "web")
    try:
        assert "healthy for 2s" in dev.covey("cluster", "update", "--rebalance-after", "2s")
        with service.load(40) as load, load.phase("by the setting"):
            service.drain()
            dev.until(
                "tasks to return",
                lambda: dev.spread("web") == even and len(service.unfinished()) == service.replicas,
                120,
            )
        service.lose_nothing(load)
        why = dev.covey("service", "why", "web")
        assert "healthy for 2s" in why
        print(plan, done, events, why, dev.covey("service", "ps", "web"), sep="\n")
    finally:
        assert "Rebalancing: off" in dev.covey("cluster", "update", "--rebalance-after", "0")
