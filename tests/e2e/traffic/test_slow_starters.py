"""Servers without a health check get requests only once they listen, and a deploy fails if its route leads nowhere."""

import json
import os
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey
from tests.support.routes.node_proxies import SHOP, clients_of
from tests.support.routes.route_clients import posting
from tests.support.runs.campaign import LONG
from tests.support.traffic import load_image

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

START_S = 8 if LONG else 2


def stack(folder: Path, **web: object) -> tuple[str, ...]:
    """Write a stack with the service `web`, and return the command that deploys it."""
    (folder / "stack.yml").write_text(json.dumps({"services": {"web": {"stop_grace_period": "1s", **web}}}))
    return "stack", "deploy", "-c", str(folder / "stack.yml"), "shop"


@pytest.mark.longer
def test_an_update_of_slow_starters_loses_no_request(dev: DevCluster, tmp_path: Path) -> None:
    image = load_image.push(dev.paths)

    def deploy(version: int, replicas: int, order: str) -> None:
        web = {
            "image": f"{image}:{version}",
            "entrypoint": ["sh", "-c", f'sleep {START_S}; exec "$$@"', "sh", *load_image.SERVER],
            "x-route": "shop.test",
            "deploy": {"replicas": replicas, "update_config": {"order": order, "monitor": "100ms"}},
        }
        dev.covey(*stack(tmp_path, **web), timeout_s=300)

    deploy(1, 2, "stop-first")
    with posting(clients_of(dev, tmp_path), SHOP, pause_s=0.1) as posts:
        old = {task.id for task in dev.running("shop_web")}
        deploy(2, 2, "stop-first")
        assert len({task.id for task in dev.running("shop_web")} - old) == 2
        if LONG:
            deploy(2, 1, "start-first")
            deploy(1, 1, "start-first")
            deploy(1, 3, "start-first")
    print(f"{len(posts.answered)} requests were answered, and {len(posts.lost)} lost")
    assert not posts.lost
    assert len(posts.answered) > 20


def test_a_check_finds_its_own_task_by_name_and_a_closed_route_fails(dev: DevCluster, tmp_path: Path) -> None:
    def deploy(port: int, code: int = 0) -> str:
        web = {
            "image": f"{dev.web}:1",
            "x-route": f"shop.test={port}",
            "healthcheck": {"test": "wget -qO- http://web/", "interval": "500ms", "start_period": "1m"},
            "volumes": [f"{tmp_path / 'app.conf'}:/etc/app.conf:ro"],
        }
        variables = os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}
        done = warm_covey.run(stack(tmp_path, **web), variables, 120)
        print(said := done.stdout + done.stderr)
        assert done.returncode == code
        return " ".join(said.split())

    (tmp_path / "app.conf").write_text("first")
    deploy(80)
    said = deploy(80)
    assert "No changes" in said
    assert f"does not follow changes of mounted files ({tmp_path / 'app.conf'})" in said
    assert "`configs`" in said
    dev.covey("service", "update", "--detach", "--update-start-deadline", "3s", "shop_web")
    said = deploy(8080, code=1)
    assert "routed port 8080 is closed: task shop_web.1 listens only on 80;" in said
    assert "waiting, as routed port 8080 is closed" in said
    assert "go back with `covey stack rollback shop`" in said
    assert "routed port 8080 is closed" in dev.covey("service", "why", "shop_web")
