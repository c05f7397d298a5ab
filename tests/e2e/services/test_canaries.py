"""Canaries and previews on real nodes, with real connections."""

import re
from collections import Counter

import pytest

from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import shown
from tests.support.traffic.service_under_load import PORT, ServiceUnderLoad

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

REQUESTS = 200


def versions(text: str) -> Counter[str]:
    return Counter(re.findall(r"version[=: ]+(\d)", text))


def from_outside(dev: DevCluster) -> Counter[str]:
    urls = [f"http://{address_of(node)}:{PORT}/" for node in dev.config.nodes] * (REQUESTS // 3)
    return versions(dev.exec(OUTSIDE, "curl", "-s", "-m", "10", "-H", "Connection: close", *urls))


def from_inside(dev: DevCluster, name: str) -> Counter[str]:
    script = f"for i in $(seq 30); do wget -q -O - http://{name}/; done"
    return versions(dev.covey("exec", dev.running("client")[0].id, "sh", "-c", script))


@pytest.mark.alone
def test_a_bad_canary_gets_its_share_and_is_rolled_back(dev: DevCluster) -> None:
    web = ServiceUnderLoad(dev, replicas=3)
    web.begin("--update-canary", "1")
    old = {task.id for task in dev.running("web")}
    with web.load(pause_ms=50, connections=12) as load:
        print(web.covey("service", "update", "--plan", "--image", f"{web.image}:2", "web"))
        assert "1 canary running" in web.covey("service", "update", "--image", f"{web.image}:2", "web")
        for command in (("ls",), ("ps", "web"), ("why", "web")):
            print(dev.covey("service", *command))
        answers = from_outside(dev)
        print(answers)
        assert 0.1 < answers["2"] / answers.total() < 0.4
        assert len(shown(dev.paths.docker_socket("m1"), "service", "ps", "-q", "web")) == 4
        web.covey("service", "rollback", "web")
        assert web.unfinished() == old
        assert set(from_outside(dev)) == {"1"}
    web.lose_nothing(load)


@pytest.mark.campaign
@pytest.mark.alone
def test_previews_get_no_traffic_until_they_are_promoted(dev: DevCluster) -> None:
    web = ServiceUnderLoad(dev, replicas=3)
    web.begin("--update-canary", "all,preview=web-next")
    assert "no canaries to promote" in dev.refused("service", "promote", "web")
    with web.load(pause_ms=50, connections=12) as load:
        print(web.covey("service", "update", "--image", f"{web.image}:2", "web"))
        assert len(dev.running("web")) == 6
        assert set(from_outside(dev) + from_inside(dev, "web") + from_inside(dev, "tasks.web")) == {"1"}
        assert from_inside(dev, "web-next") == {"2": 30}
        assert len(shown(dev.paths.docker_socket("m1"), "service", "ps", "-q", "web")) == 3
        dev.until_audit_is_clean()
        print(web.covey("service", "promote", "web"))
        assert set(from_outside(dev) + from_inside(dev, "web")) == {"2"}
        assert len(web.unfinished()) == 3
    web.lose_nothing(load)
