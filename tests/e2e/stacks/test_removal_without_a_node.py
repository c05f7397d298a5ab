"""A stack is removed and deployed again while one of its nodes is cut off, and goes on running the old tasks."""

import json
import os
from pathlib import Path

import pytest

from covey.client.cluster import ClusterClient
from covey.model.objects import Network
from devcluster import nodes, queries
from devcluster.fabric import Fabric
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey
from tests.support.docker_api.docker_command import shown
from tests.support.docker_api.unix_http import ask
from tests.support.networks.echoes import connects, resolved
from tests.support.runs.campaign import in_campaign

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]

PORT = 8080
STACK = """
version: "3.8"
services:
  web:
    image: {web}:1
    ports: ["{port}:80"]
    secrets: [key]
    configs: [motd]
    stop_grace_period: 1s
    deploy: {{mode: global, update_config: {{monitor: 100ms}}}}
networks:
  default: {{ipam: {{config: [{{subnet: 10.77.0.0/24}}]}}}}
secrets:
  key: {{file: ./key}}
configs:
  motd: {{file: ./key}}
"""


def run(dev: DevCluster, *arguments: str) -> str:
    """Return what a command prints, with its warnings."""
    done = warm_covey.run(
        list(arguments), os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}, 120
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def stack_network(dev: DevCluster) -> Network:
    (found,) = (each for each in dev.call(ClusterClient.networks) if each.spec.name == "shop_default")
    return found


def namespaces(dev: DevCluster, node: str) -> set[str]:
    return {path.name for path in (dev.paths.run(node) / "netns").iterdir()}


@pytest.mark.parametrize(
    "way", ["stack", *map(in_campaign, ("compose", "docker", "one by one", "new ingress", "power loss"))]
)
def test_a_node_that_is_down_blocks_nothing_and_cleans_up(dev: DevCluster, tmp_path: Path, way: str) -> None:
    (tmp_path / "key").write_text("secret")
    (file := tmp_path / "stack.yml").write_text(STACK.format(web=dev.web, port=PORT))
    api, everywhere = dev.paths.docker_socket("m1"), set(dev.config.nodes)
    compose = "compose", "-f", str(file), "-p", "shop"

    def deploy() -> None:
        if way == "docker":
            shown(api, "stack", "deploy", "-c", str(file), "shop")
        else:
            run(
                dev,
                *(
                    (*compose, "up", "-d")
                    if way == "compose"
                    else ("stack", "deploy", "-c", str(file), "shop")
                ),
            )

    def remove() -> None:
        if way == "docker":
            shown(api, "stack", "rm", "shop")
            dev.until_none("tasks", lambda: json.loads(ask(api, "/tasks")[1]))
        elif way == "one by one":
            assert "node w1 is down, so shop_web may still run" in run(dev, "service", "rm", "shop_web")
            assert "node w1 is down, so a task on shop_default may" in run(
                dev, "network", "rm", "shop_default"
            )
        else:
            said = run(dev, *((*compose, "down") if way == "compose" else ("stack", "rm", "shop")))
            assert said.count("node w1 is down, so shop_web may still run there") == 1

    deploy()
    dev.until("a task on each node", lambda: set(dev.spread("shop_web")) == everywhere)
    old, (old_task,) = stack_network(dev), traces.containers(dev.paths, "w1")
    if way == "power loss":
        nodes.power_loss(dev.paths, "w1")
    else:
        Fabric(dev.paths).cut("w1")
    dev.until("w1 to be down", lambda: "w1" not in queries.ready(dev.paths))
    remove()
    if way == "new ingress":
        dev.replace_ingress("--subnet", "10.201.0.0/16")
    deploy()
    dev.until("the new tasks", lambda: dev.answers("m1", PORT) and dev.answers("w2", PORT))
    new = stack_network(dev)
    assert new.subnets == old.subnets
    assert new.vni not in (0, old.vni)
    assert (old_task in traces.containers(dev.paths, "w1")) is (way != "power loss")

    dev.power_on()
    dev.until("a task on each node", lambda: set(dev.spread("shop_web")) == everywhere)
    (task,) = (each.id for each in dev.running("shop_web") if each.node == "w1")
    dev.until("only the new task and network", lambda: namespaces(dev, "w1") == {task, f"net-{new.id}"})
    assert set(traces.containers(dev.paths, "w1")) == {task}
    inside = dev.paths.run("w1") / "netns" / task
    dev.until("all names", lambda: len(resolved(inside, "tasks.web")) == len(everywhere))
    dev.until("traffic", lambda: all(connects(inside, at, 80) for at in resolved(inside, "tasks.web")))
    dev.until("the published port", lambda: all(dev.answers(node, PORT) for node in everywhere))
    dev.until_audit_is_clean()
