"""Clients of Docker's API read a cluster: the real `docker` command, and the requests of Traefik and Prometheus."""

import json
from contextlib import suppress
from pathlib import Path

import pytest

from devcluster import nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import docker, shown
from tests.support.docker_api.unix_http import ask, get

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

STACK = "com.docker.stack.namespace=shop"


@pytest.fixture
def api(dev: DevCluster, tmp_path: Path) -> Path:
    """The socket for Docker's clients, on a cluster with one service of a stack and all that it uses."""
    (tmp_path / "data").write_text("abc")
    dev.covey("network", "create", "front")
    dev.covey("secret", "create", "db", str(tmp_path / "data"))
    dev.covey("config", "create", "app.conf", str(tmp_path / "data"))
    options = ("--replicas", "2", "--network", "front", "--publish", "8080:80", "--label", STACK)
    dev.create("web", *options, "--secret=db", "--config=app.conf", f"{dev.web}:1")
    return dev.paths.docker_socket("m1")


def test_docker_lists_and_inspects(api: Path, dev: DevCluster) -> None:
    names = ("--format", "{{.Name}}")
    assert shown(api, "node", "ls", "--format", "{{.Hostname}} {{.Status}} {{.ManagerStatus}}") == [
        "m1 Ready Leader",
        "w1 Ready ",
        "w2 Ready ",
    ]
    columns = "{{.Name}} {{.Mode}} {{.Replicas}} {{.Ports}}"
    assert shown(api, "service", "ls", "--format", columns) == ["web replicated 2/2 *:8080->80/tcp"]
    assert shown(api, "service", "ps", "web", "--format", "{{.Name}} {{.DesiredState}}") == [
        "web.1 Running",
        "web.2 Running",
    ]
    (service,) = json.loads(docker(api, "service", "inspect", "web").stdout)
    assert service["Spec"]["TaskTemplate"]["ContainerSpec"]["Secrets"][0]["SecretName"] == "db"
    assert "Networks: front" in docker(api, "service", "inspect", "--pretty", "web").stdout
    assert shown(api, "network", "ls", "--filter", "scope=swarm", *names) == ["front", "ingress"]
    assert shown(api, "secret", "ls", *names) == ["db"]
    assert shown(api, "config", "ls", *names) == ["app.conf"]
    assert "Data:\nabc" in docker(api, "config", "inspect", "--pretty", "app.conf").stdout
    assert shown(api, "stack", "ls", "--format", "{{.Name}} {{.Services}}") == ["shop 1"]
    assert len(shown(api, "stack", "ps", "-q", "shop")) == 2
    assert shown(api, "info", "--format", "{{.Name}} {{.Swarm.ControlAvailable}}") == ["m1 true"]
    assert shown(api, "version", "--format", "{{.Server.APIVersion}}") == ["1.50"]
    assert shown(api, "node", "inspect", "self", "--format", "{{.Description.Hostname}}") == ["m1"]
    events = (
        "events",
        "--since",
        "1m",
        "--until",
        "0s",
        "--filter",
        "type=service",
    )  # up to the last full second
    created = f" service create {service['ID']}"
    dev.until(
        "its event", lambda: any(created in each and "name=web" in each for each in shown(api, *events))
    )


def test_docker_shows_logs(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    dev.create("talk", dev.tools, "sh", "-c", "echo hello; exec idle")
    dev.until("its line", lambda: docker(api, "service", "logs", "--raw", "talk").stdout == "hello\n")
    (line,) = shown(api, "service", "logs", "talk")
    (task,) = dev.running("talk")
    assert line.split() == [f"talk.1.{task.id[:12]}@{task.node}", "|", "hello"]


def test_docker_says_what_to_use_instead(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    dev.create("web", "--constraint=node.role==manager", dev.tools, "idle")
    (id,) = shown(api, "ps", "-q")
    for arguments, instead in (
        (("network", "connect", "front", id), "docker service update --network-add NETWORK web"),
    ):
        refused = docker(api, *arguments)
        assert refused.returncode == 1
        assert f"use `{instead}`" in refused.stderr
    refused = docker(api, "service", "inspect", "nosuch")
    assert "no such service: nosuch" in refused.stderr


def test_traefik_finds_the_tasks_of_a_service(api: Path, dev: DevCluster) -> None:
    """What its swarm provider asks for, and the fields from which it makes its routes."""
    response, _ = ask(api, "/_ping", "HEAD")
    assert response.headers["Api-Version"] == "1.50"
    assert get(api, "/v1.50/version")["ApiVersion"] == "1.50"
    (service,) = get(api, "/v1.50/services")
    assert service["Spec"]["EndpointSpec"]["Mode"] == "vip"
    networks = {each["Id"]: each["Name"] for each in get(api, "/v1.50/networks", scope="swarm")}
    virtual = {networks[each["NetworkID"]]: each["Addr"] for each in service["Endpoint"]["VirtualIPs"]}
    assert "/" in virtual["front"]
    tasks = get(api, "/v1.50/tasks", **{"service": service["ID"], "desired-state": "running"})
    addresses = {
        attached["Addresses"][0].partition("/")[0]
        for task in tasks
        for attached in task["NetworksAttachments"]
        if networks[attached["Network"]["ID"]] == "front" and task["Status"]["State"] == "running"
    }
    known = {
        address
        for endpoint in json.loads(dev.covey("network", "inspect", "front"))[0]["endpoints"]
        for address in endpoint["addresses"]
    }
    assert len(addresses) == 2
    assert addresses <= known
    hosts = {get(api, f"/v1.50/nodes/{task['NodeID']}")["Status"]["Addr"] for task in tasks}
    assert hosts <= {"10.77.1.1", "10.77.2.1", "10.77.2.2"}


def test_prometheus_finds_nodes_services_and_tasks(api: Path) -> None:
    """What its discovery of Docker Swarm asks for in each of its roles."""
    nodes = get(api, "/v1.41/nodes")
    assert {node["Description"]["Hostname"]: node["Status"]["State"] for node in nodes} == {
        "m1": "ready",
        "w1": "ready",
        "w2": "ready",
    }
    (service,) = get(api, "/v1.41/services")
    assert [port["PublishedPort"] for port in service["Endpoint"]["Ports"]] == [8080]
    networks = {network["Id"] for network in get(api, "/v1.41/networks")}
    for task in get(api, "/v1.41/tasks"):
        assert task["ServiceID"] == service["ID"]
        assert task["NodeID"] in {node["ID"] for node in nodes}
        assert {attached["Network"]["ID"] for attached in task["NetworksAttachments"]} <= networks


@pytest.mark.campaign
def test_answers_are_never_stale(api: Path, dev: DevCluster) -> None:
    for number in range(20):
        dev.covey("service", "update", "-d", "--label-add", f"n={number}", "web")
        assert get(api, "/services/web")["Spec"]["Labels"]["n"] == str(number)
    nodes.pause(dev.paths, "m1", "manager")
    try:
        response, body = ask(api, "/services")
        assert response.status == 503
        assert json.loads(body)["message"], "the reason"
        assert ask(api, "/_ping")[0].status == 200
    finally:
        nodes.resume(dev.paths, "m1")
    dev.until("an answer", lambda: ask(api, "/services")[0].status == 200)
    nodes.kill_process(dev.paths, "m1", "manager")
    assert get(api, "/services/web")["Spec"]["Labels"]["n"] == "19", "the next manager's answer is waited for"


@pytest.mark.campaign
def test_a_reload_of_the_settings_closes_and_opens_the_socket(dev: DevCluster) -> None:
    path, settings = dev.paths.docker_socket("m1"), dev.paths.home("m1") / "coveyd.toml"
    before = settings.read_text()

    def answers() -> bool:
        with suppress(ConnectionRefusedError, FileNotFoundError):
            return ask(path, "/_ping")[0].status == 200
        return False

    dev.until("the gateway", answers)
    without = "".join(line for line in before.splitlines(True) if not line.startswith("docker-socket"))
    try:
        dev.restart_with("m1", without)
        dev.until("the socket to close", lambda: not answers())
        mount = "type=bind,source=/var/run/docker.sock,target=/var/run/docker.sock"
        where = "--constraint=node.role==manager"
        dev.covey("service", "create", "-d", "--name", "panel", where, "--mount", mount, dev.tools)
        remedy = "set docker-socket in its coveyd.toml"
        dev.until("the remedy", lambda: remedy in dev.covey("service", "ps", "--no-trunc", "panel"))
        dev.covey("service", "rm", "panel")
    finally:
        dev.restart_with("m1", before)

    dev.until("the gateway to come back", answers)
    assert {each["Description"]["Hostname"] for each in get(path, "/nodes")} == set(dev.config.nodes)
