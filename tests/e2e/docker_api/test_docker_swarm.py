"""The real `docker swarm` commands create a cluster of hosts that are in none, change it, and take it apart."""

import json
import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from devcluster import members
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths, address_of
from tests.support.clusters.dev_cluster import DevCluster, boot_hosts, remove_cluster
from tests.support.docker_api.docker_command import docker, shown
from tests.support.docker_api.unix_http import ask

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

NAMES = ("--format", "{{.Hostname}} {{.Status}} {{.ManagerStatus}}")
HOSTS = ("m1", "w1", "w2")


@pytest.fixture
def hosts() -> Iterator[DevCluster]:
    """Three hosts that are in no cluster, with a socket for Docker's clients."""
    paths, config = ClusterPaths(f"s{os.getpid()}"), DevClusterConfig(managers=1, workers=2)
    try:
        boot_hosts(paths, config)
        booted = DevCluster(paths, config)
        booted.until("all gateways", lambda: states(booted) == ["inactive"] * 3)
        yield booted
    finally:
        remove_cluster(paths)


def states(hosts: DevCluster) -> list[str | None]:
    """What each host says about itself, as clients of Docker ask before every command."""
    return [ask(hosts.paths.docker_socket(host), "/_ping")[0].headers["Swarm"] for host in HOSTS]


def swarm(api: Path) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(docker(api, "info", "--format", "{{json .Swarm}}").stdout)
    return found


def gateways(hosts: DevCluster) -> list[Sequence[int]]:
    return [members.processes_of_module(hosts.paths, host, "gateway") for host in HOSTS]


def refused(api: Path, *arguments: str) -> str:
    done = docker(api, *arguments)
    assert done.returncode == 1, done.stdout
    return done.stderr


def test_docker_creates_changes_and_leaves_a_cluster(hosts: DevCluster) -> None:
    m1, w1, w2 = (hosts.paths.docker_socket(host) for host in HOSTS)
    before = gateways(hosts)
    assert "This node is not a swarm manager" in refused(m1, "node", "ls")
    assert shown(m1, "ps", "--all", "--quiet") == []
    assert "This node is not part of a swarm" in refused(m1, "swarm", "leave")
    assert swarm(m1) == {
        "NodeID": "",
        "NodeAddr": "",
        "LocalNodeState": "inactive",
        "ControlAvailable": False,
        "Error": "",
        "RemoteManagers": None,
    }

    # init, with what scripts for Docker Swarm usually give
    own = address_of("m1")
    addresses = ("--advertise-addr", "eth0:2377", "--listen-addr", f"{own}:2377", "--data-path-addr", "eth0")
    pool = ("--default-addr-pool", "10.20.0.0/16", "--default-addr-pool-mask-length", "26")
    tuning = ("--dispatcher-heartbeat", "2s", "--max-snapshots", "77")
    made = docker(m1, "swarm", "init", *addresses, *pool, *tuning)
    assert made.returncode == 0, made.stderr
    assert shown(m1, "volume", "ls", "--quiet") == [], "it waits for the agent"
    assert swarm(m1)["Cluster"]["Spec"]["Raft"]["KeepOldSnapshots"] == 77
    assert f"{own}:2377" in made.stdout
    assert "already part of a swarm" in refused(m1, "swarm", "init")

    # join
    (old,) = shown(m1, "swarm", "join-token", "-q", "worker")
    (worker,) = shown(m1, "swarm", "join-token", "-q", "--rotate", "worker")
    (manager,) = shown(m1, "swarm", "join-token", "-q", "manager")
    assert "token" in refused(w1, "swarm", "join", "--token", old, f"{own}:2377")
    assert shown(w1, "swarm", "join", "--token", worker, f"{own}:2377") == [
        "This node joined a swarm as a worker."
    ]
    assert shown(w2, "swarm", "join", "--token", manager, own) == ["This node joined a swarm as a manager."]
    assert states(hosts) == ["active/manager", "active/worker", "active/manager"]
    everyone = ["m1 Ready Leader", "w1 Ready ", "w2 Ready Reachable"]
    hosts.until("all nodes", lambda: shown(w2, "node", "ls", *NAMES) == everyone)
    assert "This node is not a swarm manager" in refused(w1, "node", "ls")
    known = swarm(w1)
    assert (known["NodeAddr"], known["ControlAvailable"]) == (address_of("w1"), False)
    both = {f"{own}:2377", f"{address_of('w2')}:2377"}
    hosts.until("w1 to hear of w2", lambda: {each["Addr"] for each in swarm(w1)["RemoteManagers"]} == both)
    assert swarm(w2)["Error"] == ""

    # update: what Docker has no word for stays
    hosts.covey("cluster", "update", "--tunnel-rotation", "5h")
    assert shown(w2, "swarm", "update", "--task-history-limit", "7") == ["Swarm updated."]
    settings = hosts.covey("cluster", "update")
    assert "Task history limit: 7\nDispatcher heartbeat: 2s" in settings
    assert "replaced every 5h" in settings
    assert "BEGIN CERTIFICATE" in docker(m1, "swarm", "ca").stdout
    assert "no unlock key is set" in refused(m1, "swarm", "unlock-key")

    # the socket follows the role
    hosts.covey("node", "promote", "w1")
    hosts.until("w1 to manage", lambda: docker(w1, "node", "ls").returncode == 0)
    hosts.covey("node", "demote", "w1")
    hosts.until("w1 to work", lambda: "active/worker" in states(hosts))
    hosts.until("its manager's end", lambda: "not a swarm manager" in docker(w1, "node", "ls").stderr)

    # leave, and begin anew
    # The manager closes its socket before its process ends. Until then, coveyd refuses.
    hosts.until("w1 to leave", lambda: docker(w1, "swarm", "leave").stdout == "Node left the swarm.\n")
    assert shown(w2, "swarm", "leave") == ["Node left the swarm."]
    response, _ = ask(m1, "/swarm/leave", "POST")
    assert response.status == 503, "the last manager"
    assert shown(m1, "swarm", "leave", "--force") == ["Node left the swarm."]
    assert states(hosts) == ["inactive"] * 3
    assert docker(m1, "swarm", "init", "--advertise-addr", own).returncode == 0
    hosts.until("m1 to be ready", lambda: shown(m1, "node", "ls", *NAMES) == ["m1 Ready Leader"])
    assert gateways(hosts) == before, "the same processes served all this"
