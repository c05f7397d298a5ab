"""The real `docker` command changes services. Settings that Docker does not know are kept."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random

import pytest

from devcluster import nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import docker, shown
from tests.support.docker_api.unix_http import get

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]


def spec(dev: DevCluster, service: str) -> dict[str, object]:
    (found,) = json.loads(dev.covey("service", "inspect", service))
    return dict(found["revision"]["spec"])


def images(api: Path) -> set[str]:
    """The images of the tasks of web that run."""
    running = ("--filter", "desired-state=running", "--format", "{{.Image}}")
    return set(shown(api, "service", "ps", *running, "web"))


@pytest.mark.usefixtures("quick_commands")
def test_docker_changes_services(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    options = (
        "--name",
        "web",
        "--replicas",
        "2",
        "--env",
        "A=b",
        "--update-monitor",
        "100ms",
        "--rollback-monitor",
        "100ms",
        "--update-parallelism",
        "0",
        "--rollback-parallelism",
        "0",
        "--network",
        "front",
    )
    dev.covey("network", "create", "front")
    shown(api, "service", "create", "--quiet", *options, "-p", "8080:80", f"{dev.web}:1")
    assert len(dev.running("web")) == 2, "the command waits for the tasks"
    dev.until("the port of w1", lambda: dev.answers("w1", 8080))
    taken = docker(api, "service", "create", "--detach", "--name", "web", f"{dev.web}:1")
    assert taken.returncode == 1
    assert "service web already exists" in taken.stderr

    # What Docker has no word for: the address of a port, the drain time.
    address = "mode=host,target=80,published=8081,published-address=127.0.0.1"
    dev.covey(
        "service", "update", "--publish-rm", "8080:80", "--publish-add", address, "--drain-time", "1s", "web"
    )
    before = spec(dev, "web")
    shown(api, "service", "scale", "--detach", "web=3")
    shown(api, "service", "update", "--detach", "--env-add", "C=d", "--label-add", "tier=1", "web")
    after = spec(dev, "web")
    assert after["endpoint"] == before["endpoint"]
    assert after["labels"] == {"tier": "1"}
    dev.until("three of them", lambda: len(dev.running("web")) == 3)

    shown(api, "service", "update", "--quiet", "--image", f"{dev.web}:2", "web")
    assert images(api) == {f"{dev.web}:2"}
    shown(api, "service", "rollback", "--quiet", "web")
    dev.until("the old image", lambda: images(api) == {f"{dev.web}:1"})

    job = ("--mode", "replicated-job", "--replicas", "2", "--max-concurrent", "1", "--name", "job")
    assert docker(api, "service", "create", "--quiet", *job, dev.tools, "true").returncode == 0
    (listed,) = shown(api, "service", "ls", "--filter", "mode=replicated-job", "--format", "{{.Replicas}}")
    assert listed.endswith("(2/2 completed)")
    assert shown(api, "service", "rm", "web", "job") == ["job", "web"]

    # `docker stack deploy` right after `docker stack rm`: the names are free, though tasks are still stopping.
    assert shown(api, "service", "ls", "-q") == []
    assert shown(api, "network", "rm", "front") == ["front"]
    shown(api, "network", "create", "--driver", "overlay", "front")
    shown(api, "service", "create", "--detach", "--name", "web", "--network", "front", f"{dev.web}:1")
    shown(api, "service", "rm", "web")
    dev.until_none("remains of tasks", dev.remains)


def test_a_refused_service_leaves_nothing(dev: DevCluster, tmp_path: Path) -> None:
    api = dev.paths.docker_socket("m1")
    for options, why in (
        (("--network", "nosuch"), "nosuch"),
        (("--isolation", "hyperv"), "Windows"),
        (("--publish", "2377:80"), "2377"),
    ):
        refused = docker(api, "service", "create", "-d", "--name", "x", *options, f"{dev.web}:1")
        assert refused.returncode == 1, options
        assert why in refused.stderr, options
    assert shown(api, "service", "ls", "-q") == []


@pytest.mark.campaign
def test_clients_that_create_and_wait_while_processes_die(dev: DevCluster) -> None:
    """Each service that was acknowledged exists, and none is created twice. The gateway waits for a new manager."""
    api, rng = dev.paths.docker_socket("m1"), Random(14)
    with ThreadPoolExecutor(6) as pool:
        for role in ("manager", "gateway"):
            create = ("service", "create", "--quiet", "--update-monitor", "1s")
            named = [pool.submit(docker, api, *create, "--name", f"{role}-{n}", dev.tools) for n in range(3)]
            unnamed = [pool.submit(docker, api, *create, dev.tools) for _ in range(3)]
            time.sleep(rng.uniform(0, 2))  # any moment
            nodes.kill_process(dev.paths, "m1", role)
            done = [each.result() for each in (*named, *unnamed)]
            if role == "manager":
                # Only clients whose request was under way get an error.
                assert all(
                    "not known whether the change was made" in each.stderr for each in done if each.returncode
                )
            dev.until("the gateway", lambda: docker(api, "service", "ls").returncode == 0)
            existing = [service["ID"] for service in get(api, "/services")]
            told = [each.stdout.strip() for each in done if each.stdout]
            assert set(told) <= set(existing)
            assert len(told) == len(set(told))
            assert len(existing) <= len(done)
            dev.sweep()
