"""Docker's clients see and end the containers of each node, on managers and workers."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import docker as library
import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import docker, events_so_far, shown
from tests.support.docker_api.unix_http import ask, get

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

SERVICE = "com.docker.swarm.service.name"


@pytest.fixture(scope="module")
def talk(session_cluster: DevCluster) -> Iterator[DevCluster]:
    """A cluster with a task on every node. It says two words, and can be stopped at once."""
    dev = session_cluster
    dev.covey("network", "create", "front")
    options = ("--name=talk", "--mode=global", "--network=front", "--restart-delay=0s", "--env=WORD=hello")
    volume = "--mount=type=volume,source=words,target=/words"
    health = ("--health-cmd=true", "--health-interval=1s")
    command = ("sh", "-c", "echo $WORD; echo sorry >&2; exec idle")
    dev.covey("service", "create", "-d", *options, volume, *health, dev.tools, *command)
    yield dev
    dev.reset()


def on(dev: DevCluster, node: str) -> tuple[Path, str]:
    """The socket of a node, and the id of its running task, once Docker's clients see it."""
    api = dev.paths.docker_socket(node)
    dev.until("its container", lambda: len(shown(api, "ps", "-q", "--filter", "health=healthy")) == 1)
    return api, shown(api, "ps", "-q", "--no-trunc")[0]


def test_the_docker_command_on_a_worker(talk: DevCluster) -> None:
    api, id = on(talk, "w1")
    (listed,) = shown(
        api, "ps", "-s", "--format", "{{.Names}} {{.Status}} {{.Networks}} {{.LocalVolumes}} {{.Size}}"
    )
    name, status = listed.split()[:2]
    assert name.startswith("talk.")
    assert name.endswith(f".{id}")
    assert status == "Up"
    assert "(healthy) front 1 0B (virtual " in listed
    (about,) = json.loads(docker(api, "inspect", name).stdout)
    assert "WORD=hello" in about["Config"]["Env"]
    assert about["Config"]["Cmd"][0] == "sh"
    assert about["State"]["Health"]["Log"][0]["ExitCode"] == 0
    assert Path(about["Mounts"][0]["Source"]).is_dir()
    said = docker(api, "logs", id[:12])
    assert (said.stdout, said.stderr) == ("hello\n", "sorry\n")
    assert shown(api, "logs", "--until", "1h", id) == []
    assert shown(api, "info", "--format", "{{.Containers}} {{.ContainersRunning}}") == ["1 1"]

    assert shown(api, "stop", name) == [name]
    assert docker(api, "stop", name).returncode == 0, "it has ended already, which is no error"
    assert "is not running" in docker(api, "kill", name).stderr
    assert "replaces it" in docker(api, "start", name).stderr
    assert shown(api, "wait", name) == ["0"]
    assert shown(api, "ps", "-a", "--filter=exited=0", "--format={{.ID}}") == [id[:12]]
    _, other = on(talk, "w1")
    assert other != id
    assert shown(api, "rm", id) == [id]

    def happened() -> list[str]:
        return events_so_far(api, f"--filter=container={id}", "--format={{.Action}}")

    talk.until("its last event", lambda: "destroy" in happened())
    expected = ["create", "start", "health_status: starting", "health_status: healthy"]
    assert [each for each in happened() if each not in expected] == ["kill", "die", "stop", "destroy"]
    assert "force remove" in docker(api, "rm", other).stderr
    assert shown(api, "rm", "-f", other) == [other]
    assert "No such container" in docker(api, "logs", other).stderr
    on(talk, "w1")
    for command in (("run", "x"), ("create", "x")):
        assert "use `covey run --constraint" in docker(api, *command).stderr


@pytest.mark.parametrize("node", ["m1", "w1"])
def test_the_agent_of_portainer_finds_itself_and_its_node(talk: DevCluster, node: str) -> None:
    """The requests of portainer/agent when it starts, and for each snapshot of its node."""
    api, id = on(talk, node)
    about: dict[str, Any] = get(api, f"/v1.41/containers/{id[:12]}/json")  # by its host name
    assert about["Config"]["Labels"][SERVICE] == "talk", "it finds the others by tasks.talk"
    ((name, network),) = about["NetworkSettings"]["Networks"].items()
    found = get(api, f"/v1.41/networks/{network['NetworkID']}")
    assert (name, found["Scope"], found["Ingress"], bool(network["IPAddress"])) == (
        "front",
        "swarm",
        False,
        True,
    )

    assert ask(api, "/_ping")[0].status == 200
    info = get(api, "/v1.41/info")
    assert info["Swarm"]["NodeID"]
    assert info["Swarm"]["ControlAvailable"] == (node == "m1")
    if info["Swarm"]["ControlAvailable"]:
        assert get(api, "/v1.41/services")
        assert get(api, "/v1.41/nodes")
    containers = get(api, "/v1.41/containers/json?all=1")
    assert {each["State"] for each in containers} == {"running"}
    assert "(healthy)" in containers[0]["Status"]
    assert "front" in {each["Name"] for each in get(api, "/v1.41/networks")}
    assert containers[0]["ImageID"] in {each["Id"] for each in get(api, "/v1.41/images/json")}
    assert "Volumes" in get(api, "/v1.41/volumes")
    assert get(api, "/v1.41/version")["ApiVersion"]


def test_bad_requests_have_dockers_status_codes(talk: DevCluster) -> None:
    api, id = on(talk, "w1")
    for method, path, status, says in (
        ("GET", "json?limit=x", 400, "limit"),
        ("GET", f"{id}/logs", 400, "at least one stream"),
        ("GET", f"{id}/logs?stdout=1&since=yesterday", 400, "invalid time"),
        ("POST", f"{id}/stop?t=soon", 400, "invalid timeout"),
        ("POST", f"{id}/stop?signal=99", 400, "Invalid signal"),
        ("POST", f"{id}/wait?condition=x", 400, "not-running"),
        ("POST", "nosuch/stop", 404, "No such container: nosuch"),
        ("DELETE", id, 409, "force remove"),
        ("POST", f"{id}/pause", 501, "covey service stop talk"),
        ("POST", f"{id}/rename?name=x", 501, "alias"),
    ):
        response, body = ask(api, f"/containers/{path}", method)
        assert (response.status, says in body.decode()) == (status, True), body
    assert on(talk, "w1")[1] == id, "nothing has happened to it"


def test_docker_py_works_with_containers(talk: DevCluster) -> None:
    api, id = on(talk, "w2")
    client = library.DockerClient(base_url=f"unix://{api}", timeout=60)
    (container,) = client.containers.list(filters={"label": [f"{SERVICE}=talk"]})
    assert (container.id, container.status, container.health) == (id, "running", "healthy")
    assert client.containers.get(container.name).id == id
    assert container.logs(stderr=False) == b"hello\n"
    assert list(container.logs(stream=True, follow=False, tail=1, stdout=False)) == [b"sorry\n"]
    seen = client.events(decode=True, since=1, filters={"container": id})
    container.kill("SIGKILL")
    assert next(each for each in seen if each["Action"] == "die")["Actor"]["Attributes"]["exitCode"] == "137"
    seen.close()
    assert container.wait()["StatusCode"] == 137
    container.reload()
    assert container.status == "exited"
    assert client.containers.prune()["ContainersDeleted"] == [id]
    with pytest.raises(library.errors.NotFound):
        container.reload()
    with pytest.raises(library.errors.APIError, match="Invalid signal"):
        client.containers.get(on(talk, "w2")[1]).kill("NOSUCH")
