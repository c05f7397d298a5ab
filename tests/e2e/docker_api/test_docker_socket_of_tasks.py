"""Tasks that bind Docker's socket, as Traefik and Portainer do, get that of their node's gateway."""

import json

import pytest

from devcluster import nodes
from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

ASK = "curl -s --unix-socket /var/run/docker.sock"
MANAGE = f"""
until {ASK} -f http://docker/services/first; do sleep 0.2; done
{ASK} -X DELETE http://docker/services/first
until {ASK} -f http://docker/services/second; do sleep 0.2; done
{ASK} -H 'Content-Type: application/json' -d "$SPEC" http://docker/services/create
exec idle
"""


def test_a_task_uses_the_cluster_through_the_socket(dev: DevCluster) -> None:
    def start(name: str, source: str, script: str, *options: str) -> None:
        mount = f"--mount=type=bind,source={source},target=/var/run/docker.sock,readonly"
        where = "--constraint=node.role==manager"
        dev.create(name, where, mount, *options, dev.tools, "sh", "-c", script)

    def exists(name: str) -> bool:
        return name in dev.covey("service", "ls", "--format", "{{.Name}}").split()

    spec = {"Name": "made", "TaskTemplate": {"ContainerSpec": {"Image": dev.tools}}}
    start("panel", "/var/run/docker.sock", MANAGE, f"--env=SPEC={json.dumps(spec)}")
    dev.covey("service", "create", "-d", "--name", "first", dev.tools)
    dev.until("the task to remove a service", lambda: not exists("first"))

    nodes.kill_process(dev.paths, "m1", "gateway")
    dev.covey("service", "create", "-d", "--name", "second", dev.tools)
    dev.until("the same task to use the next gateway", lambda: exists("made"))
    assert "root on m1 (panel.1)" in dev.covey("service", "history", "made")

    ask = f"{ASK} http://docker/services/panel; {ASK} -X DELETE http://docker/services/panel; exec idle"
    start("viewer", "/var/run/docker-read-only.sock", ask)
    dev.until("the refusal", lambda: "this socket is read-only" in dev.covey("service", "logs", "viewer"))
    assert '"Name":"panel"' in dev.covey("service", "logs", "viewer")
    assert exists("panel")

    up = 'covey_process_up{process="agent"} 1'
    ask = f"until curl -s --unix-socket /metrics.sock http://node/metrics | grep '{up}'; do sleep 1; done; exec idle"
    mount = "--mount=type=bind,source=/var/run/covey-metrics.sock,target=/metrics.sock"
    options = "--mode=global", "--user=65534", "--cap-drop=ALL", "--read-only"
    dev.create("pages", mount, *options, dev.tools, "sh", "-c", ask)
    dev.until("each node's page", lambda: dev.covey("service", "logs", "pages").count(up) == 3)
