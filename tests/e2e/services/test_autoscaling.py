"""Replicas follow real load."""

import time

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.runs.campaign import in_campaign
from tests.support.traffic.service_under_load import ServiceUnderLoad

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


def replicas(dev: DevCluster, service: str) -> int:
    return dev.call(lambda client: client.get_service(service)).desired


@pytest.mark.campaign
@pytest.mark.alone
def test_replicas_follow_connections_and_no_request_is_lost(dev: DevCluster) -> None:
    web = ServiceUnderLoad(dev, replicas=2)
    web.begin("--autoscale", "min=2,max=6,connections=10,window=10s,warmup=2s")
    with web.load(pause_ms=30, connections=12) as steady:
        dev.until("samples", lambda: "2 tasks use" in dev.covey("service", "why", "web"))
        assert replicas(dev, "web") == 2
        with web.load(pause_ms=100, connections=160) as peak:
            began_s = time.monotonic()
            dev.until("more replicas", lambda: replicas(dev, "web") > 2)
            print(f"it grew {time.monotonic() - began_s:.1f} s after the load")
            dev.until("the maximum", lambda: len(dev.running("web")) == 6)
            print(dev.covey("service", "why", "web"))
        dev.until("the minimum", lambda: len(web.unfinished()) == 2)
    web.lose_nothing(steady)
    web.lose_nothing(peak)
    print(history := dev.covey("service", "history", "web"))
    assert "scaled from 2 to" in history
    assert [row["revision"] for row in dev.rows("service", "history", "web")] == [1]
    assert "service autoscale web" in dev.covey("events", "--since", "5m", "--until", "0s")


@pytest.mark.parametrize("target", ["cpu=40%", in_campaign("memory=2m")])
def test_a_running_service_is_told_to_scale_itself(dev: DevCluster, target: str) -> None:
    busy = "x=$(yes | head -c 8000000); while :; do :; done"
    dev.create("busy", "--limit-cpu", "0.05", "--stop-grace-period", "0s", dev.tools, "sh", "-c", busy)
    (first,) = dev.running("busy")
    settings = f"max=2,{target},warmup=0s"
    assert "it autoscales between 1 and 2" in dev.covey(
        "service", "update", "--plan", "--autoscale", settings, "busy"
    )
    dev.covey("service", "update", "--autoscale", settings, "busy")
    dev.until("a second task", lambda: len(dev.running("busy")) == 2)
    assert first.id in {task.id for task in dev.running("busy")}
    assert "autoscales" in dev.refused("service", "scale", "busy=5")
