"""Maintenance, a deny list, a rate limit and the history of a route on real nodes, for a client outside the cluster."""

import json
import time
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.routes.route_clients import RouteClient

pytestmark = [pytest.mark.root, pytest.mark.timeout(600), pytest.mark.usefixtures("quick_commands")]

SHOP = "http://shop.test"


def clients_of(dev: DevCluster) -> list[RouteClient]:
    return [RouteClient(dev.paths.netns(OUTSIDE), address_of(node), Path()) for node in dev.config.nodes]


def statuses(dev: DevCluster, path: str = "") -> set[int]:
    return {each.get(SHOP + path).status for each in clients_of(dev)}


def test_a_site_goes_into_maintenance_and_out_of_it(dev: DevCluster, tmp_path: Path) -> None:
    dev.create("web", "--route", SHOP, f"{dev.web}:1")
    dev.until("the site", lambda: statuses(dev) == {200})
    tasks, client = dev.running("web"), clients_of(dev)[0]
    dev.covey("service", "maintenance", "on", "--message", "Back at <two>", "web")
    assert (statuses(dev), "Back at &lt;two&gt;" in client.get(SHOP).text) == ({503}, True)
    assert "in maintenance" in dev.covey("service", "ls")
    (page := tmp_path / "closed.html").write_text("<h1>Closed</h1>\n")
    dev.covey("service", "maintenance", "on", "--page", str(page), "web")
    dev.until("the page", lambda: client.get(SHOP).text == "<h1>Closed</h1>\n")
    dev.covey("service", "maintenance", "on", "--allow-from", address_of(OUTSIDE), "web")
    dev.until("the site for its owner", lambda: statuses(dev) == {200})
    dev.covey("service", "maintenance", "off", "web")
    assert (statuses(dev), dev.running("web")) == ({200}, tasks)
    assert "maintenance" not in dev.covey("service", "ls")
    dev.covey("service", "rm", "web")


def test_a_client_is_limited_and_denied_and_the_history_has_its_requests(dev: DevCluster) -> None:
    dev.create("limited", "--route", SHOP, "--route-rate-limit", "/login=1/h", f"{dev.web}:1")
    dev.until("the site", lambda: statuses(dev) == {200})
    tasks = dev.running("limited")
    since = str(time.time())
    assert 429 not in statuses(dev, "/login"), "each node counts alone"
    assert statuses(dev, "/login") == {429}
    logged = dev.covey("route", "logs", "--no-follow", "--since", since).splitlines()
    assert Counter("exceeded the rate limit" in each for each in logged) == {False: 3, True: 3}
    dev.covey("service", "update", "--detach", "--route-deny", address_of(OUTSIDE), "limited")
    dev.until("the refusal", lambda: statuses(dev) == {403})
    dev.covey("service", "update", "--detach", "--route-deny-rm", address_of(OUTSIDE), "limited")
    dev.until("the site again", lambda: statuses(dev) == {200})
    assert dev.running("limited") == tasks

    def history() -> Any:
        statuses(dev)
        lines = dev.covey("stats", "--since", "1h", "--until", "0s", "--format", "json", "limited")
        return json.loads(lines or "{}").get("metrics", {}).get("response_time")

    assert dev.until("a response time", history)["unit"] == "ms"
    dev.covey("service", "rm", "limited")
