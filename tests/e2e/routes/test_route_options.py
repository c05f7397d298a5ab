"""The options of routes on real nodes, from a stack file to the answers of each proxy."""

import json
import subprocess
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.routes.node_proxies import SHOP, clients_of, haproxies

pytestmark = [pytest.mark.root, pytest.mark.usefixtures("quick_commands")]

ROUTES = ("shop.test=80,sticky=true,hsts=1h", "*.shop.test,redirect=shop.test")


def test_a_cookie_counts_on_every_node_and_options_survive_a_rollback(
    dev: DevCluster, tmp_path: Path
) -> None:
    file = tmp_path / "stack.yml"
    web = {"image": f"{dev.web}:1", "x-route": ROUTES, "stop_grace_period": "1s", "deploy": {"replicas": 2}}
    file.write_text(json.dumps({"services": {"web": web}}))
    dev.covey("stack", "deploy", "--detach", "-c", str(file), "shop")
    dev.until_ready("shop_web")
    clients, pids = clients_of(dev, tmp_path), haproxies(dev)
    jar = ("--cookie", str(tmp_path / "jar"), "--cookie-jar", str(tmp_path / "jar"), "--include", "--fail")

    def answers() -> list[str]:
        return [subprocess.check_output(each.curl(SHOP, *jar), text=True, timeout=60) for each in clients * 2]

    def is_sticky() -> bool:
        found = answers()
        tasks = {each.partition("task=shop_web.")[2].split()[0] for each in found}
        return len(tasks) == 1 and all("max-age=3600" in each and "set-cookie" not in each for each in found)

    dev.until("one task for all requests", is_sticky)
    dev.until("the wildcard", lambda: clients[1].get("https://www.shop.test/a").location == f"{SHOP}/a")
    listed = dev.covey("route", "ls", "--format", "{{.Host}} {{.Port}} {{.Options}}").splitlines()
    assert listed == ["*.shop.test - redirect=shop.test", "shop.test 80 sticky=true,hsts=1h"]
    assert ROUTES[0] in dev.covey("service", "inspect", "--pretty", "shop_web")

    dev.covey("service", "update", "--detach", "--route-add", "shop.test=80", "shop_web")
    dev.until("no HSTS", lambda: not any("max-age" in each for each in answers()))
    dev.covey("service", "rollback", "--detach", "shop_web")
    dev.until("the options to be back", is_sticky)
    assert "route" not in dev.covey("stack", "diff", "-c", str(file), "shop")
    assert haproxies(dev) == pids
