"""Errors that the proxies count on real nodes fail a release or an update."""

import json
import os
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey
from tests.support.routes.node_proxies import SHOP, clients_of, until_served
from tests.support.routes.route_clients import RouteClient

pytestmark = [pytest.mark.root, pytest.mark.usefixtures("quick_commands"), pytest.mark.timeout(600)]


class Site:
    """Its route leads to the port on which its tasks listen, or to another one."""

    def __init__(self, dev: DevCluster, folder: Path) -> None:
        self.dev, self.file = dev, folder / "stack.yml"
        assert "Watching" not in self.deploy(1, 80)
        self.clients = clients_of(dev, folder)

    def covey(self, *arguments: str, code: int = 0) -> str:
        done = warm_covey.run(
            arguments, os.environ | {"COVEY_HOST": f"unix://{self.dev.paths.socket('m1')}"}, 300
        )
        print(output := done.stdout + done.stderr)
        assert done.returncode == code
        return output

    def deploy(self, version: int, port: int, code: int = 0) -> str:
        quick = {"monitor": "100ms", "order": "start-first"}
        web = {
            "image": f"{self.dev.web}:{version}",
            "x-route": f"shop.test={port}",
            "ports": ["80"],  # so that a task is ready although the port of its route is closed
            "x-update-max-errors": "5%,watch=30s",
            "x-drain-time": "0s",
            "stop_grace_period": "1s",
            "deploy": {"update_config": quick, "rollback_config": quick},
        }
        job = {
            "image": f"{self.dev.web}:{version}",
            "entrypoint": "true",
            "deploy": {"mode": "replicated-job"},
        }
        self.file.write_text(json.dumps({"services": {"web": web, "migrate": job}}))
        return self.covey("stack", "deploy", "-c", str(self.file), "shop", code=code)

    @contextmanager
    def visited(self) -> Iterator[None]:
        ended = threading.Event()

        def visit(client: RouteClient) -> None:
            while not ended.wait(0.2):
                client.get(SHOP)

        with ThreadPoolExecutor() as pool:
            visitors = [pool.submit(visit, each) for each in self.clients * 3]
            try:
                yield
            finally:
                ended.set()
        for each in visitors:
            each.result()
        until_served(self.dev, self.clients, SHOP)


@pytest.fixture
def site(dev: DevCluster, tmp_path: Path) -> Site:
    return Site(dev, tmp_path)


def test_a_release_that_answers_with_errors_is_rolled_back(site: Site) -> None:
    with site.visited():
        output = site.deploy(2, 81, code=1)
    for text in (
        "Release 2 has failed: the routes of shop_web answered",
        "Rolled back service shop_web",
        "Skipped shop_migrate",
    ):
        assert text in output
    assert "ask shop_web.1 on node" in output, "its last lines, if it has any"
    assert "server error" in " ".join(site.covey("stack", "history", "shop").split())


@pytest.mark.campaign
def test_updates_pass_fail_or_are_not_judged(site: Site) -> None:
    assert "nothing was judged of release 2: there were too few requests" in site.deploy(2, 80)
    with site.visited():
        assert "The update has passed" in site.covey("service", "update", "--env-add", "A=1", "shop_web")
        assert "Watching" not in site.covey("service", "scale", "shop_web=2")
        assert "The update has failed" in site.covey(
            "service", "update", "--route-add", "shop.test=81", "shop_web", code=1
        )
    assert "the update has failed" in site.covey("service", "why", "shop_web")
