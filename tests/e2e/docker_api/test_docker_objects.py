"""The real `docker` command changes networks, secrets, configs and nodes, and asks registries."""

import json
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import docker, events_so_far, shown
from tests.support.docker_api.unix_http import UnixConnection, get

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]


def post(api: Path, url: str, body: object) -> tuple[int, str]:
    """The status code and the message with which a request is answered."""
    connection = UnixConnection(api)
    try:
        connection.request("POST", url, json.dumps(body))
        response = connection.getresponse()
        text = response.read()
        return response.status, json.loads(text)["message"] if response.status >= 400 else ""
    finally:
        connection.close()


def refused(api: Path, *arguments: str, stdin: str = "") -> str:
    """The error message of a command that must fail."""
    done = docker(api, *arguments, stdin=stdin)
    assert done.returncode == 1, done.stdout
    return done.stderr


def test_networks(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    subnet = ("--subnet", "10.8.0.0/24", "--gateway", "10.8.0.5", "--aux-address", "router=10.8.0.9")
    shown(api, "network", "create", "-d", "overlay", "--attachable", *subnet, "--label", "tier=1", "front")
    assert "name front already exists" in refused(api, "network", "create", "-d", "overlay", "front")
    assert get(api, "/networks/front")["IPAM"]["Config"][0]["AuxiliaryAddresses"] == {"router": "10.8.0.9"}
    shown(api, "network", "create", "--config-only", "-o", "parent=eth0", "--subnet", "10.9.0.0/24", "lan")
    shown(api, "network", "create", "-d", "macvlan", "--scope", "swarm", "--config-from", "lan", "direct")

    dev.create("web", "--network", "front", f"{dev.web}:1")
    (found,) = json.loads(docker(api, "network", "inspect", "-v", "front").stdout)
    (task,) = dev.running("web")
    assert [each["Info"]["Host IP"] for each in found["Services"]["web"]["Tasks"]] == [
        {peer["Name"]: peer["IP"] for peer in found["Peers"]}[task.node]
    ]
    assert "in use by web" in refused(api, "network", "rm", "front")
    assert shown(api, "network", "prune", "-f") == ["", "Deleted Networks:", "direct"]
    assert "cannot be removed" in refused(api, "network", "rm", "bridge")
    shown(api, "service", "rm", "web")
    dev.until("the network to go", lambda: docker(api, "network", "rm", "front").returncode == 0)
    assert shown(api, "network", "rm", "lan") == ["lan"]


def test_secrets_and_configs(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    for kind in ("secret", "config"):
        shown(api, kind, "create", "--template-driver", "golang", "-l", "a=b", "app", "-", stdin="abc")
        assert "app" in refused(api, kind, "create", "app", "-", stdin="abc")
        stands = get(api, f"/{kind}s/app")
        assert stands["Spec"]["Templating"] == {"Name": "golang"}
        update = f"/{kind}s/{stands['ID']}/update?version={stands['Version']['Index']}"
        status, message = post(api, update, {"Name": "app", "Data": "eHl6"})
        assert (status, f"covey {kind} update app FILE" in message) == (400, True)
        # As `docker stack deploy` does it, but with the names and nulls of docker-py.
        assert (
            post(api, update, {"name": "app", "data": "YWJj", "labels": {"c": "d"}, "driver": None})[0] == 200
        )
        status, message = post(api, update, {"Name": "app"})
        assert (status, "update out of sequence" in message) == (500, True)
        after = get(api, f"/{kind}s/app")["Spec"]
        assert (after["Labels"], after["Templating"]) == ({"c": "d"}, {"Name": "golang"})
        assert shown(api, kind, "inspect", "app", "--format", "{{.ID}}") == [stands["ID"]]
        dev.create(kind, f"--{kind}=app", f"{dev.web}:1")
        assert "used by service" in refused(api, kind, "rm", "app")
        shown(api, "service", "rm", kind)
        assert shown(api, kind, "rm", "app") == ["app"], "at once, as `docker stack rm` does it"
        gone = (
            f"{kind} app not found",
            f"No such {kind}: app",
        )  # Docker 20.10 has words of its own for a 404
        assert refused(api, kind, "rm", "app").strip().endswith(gone)


def test_nodes(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    dev.covey("node", "update", "--availability", "drain", "--drain-deadline", "7s", "w1")
    shown(api, "node", "update", "--availability", "active", "--label-add", "zone=a", "w1")
    (spec,) = (node["spec"] for node in json.loads(dev.covey("node", "inspect", "w1")))
    assert spec["drain_deadline_ns"] == 7_000_000_000, "Docker has no word for it"
    assert spec["labels"] == {"zone": "a"}
    shown(api, "node", "update", "--label-rm", "zone", "w1")
    assert "last manager" in refused(api, "node", "demote", "m1")
    assert "still up" in refused(api, "node", "rm", "w1")
    assert shown(api, "inspect", "w1", "--format", "{{.Description.Hostname}}") == ["w1"]
    assert "No such object: nosuch" in refused(api, "inspect", "nosuch")


def test_images_and_events(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    image = get(api, f"/distribution/{dev.web}:1/json")
    assert image["Descriptor"]["digest"].startswith("sha256:")
    assert image["Platforms"][0]["os"] == "linux"
    dev.covey("service", "create", "-d", "--name", "watched", f"{dev.web}:1")
    dev.covey("service", "update", "-d", "--image", f"{dev.web}:2", "--replicas", "2", "watched")

    def updates() -> list[dict[str, str]]:
        events = events_so_far(api, "--filter=service=watched", "--format={{json .}}")
        found = [json.loads(event)["Actor"]["Attributes"] for event in events]
        assert not any(value == "" for each in found for value in each.values())
        return [each for each in found if f"{dev.web}:2" in each.get("image.new", "")]

    dev.until("the event", updates)
    (update,) = updates()
    assert (update["replicas.old"], update["replicas.new"]) == ("1", "2")
