"""Whether a large config on a slow link disturbs the managers, beside Docker Swarm."""

import base64
import os
import re
import time
from contextlib import nullcontext

import pytest

from covey.errors import Unavailable
from devcluster.cluster_config import DevClusterConfig
from tests.bench.docker_swarm import docker_hosts, enter, load_image
from tests.bench.figures import DOCKER, REPEATS, Benchmark
from tests.bench.swarm import Swarm, covey_swarm
from tests.support.faults.links import FAR, THIN, cluster_with_cubic, slowed, use_cubic
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

CLUSTER = DevClusterConfig(managers=3, workers=0)
LINKS = {"a LAN": None, "150 ms with 2 % of loss": FAR, "2 Mbit/s": THIN}
ELECTED = re.compile(r"became leader at term|this manager is the leader")


def test_large_configs(table: Benchmark) -> None:
    table.workload = (
        "Three managers with a task each; TCP uses cubic. Configs of random bytes are created on the leader, in one "
        "cluster after the other. 150 ms is the round trip between any two managers, and each way has the loss; the rate "
        "is that of each manager's link. This Docker refuses a config of 900 kB."
    )
    with cluster_with_cubic(f"large{os.getpid()}", CLUSTER) as dev:
        dev.until_gateways_answer()
        _measure(table, covey_swarm(dev.paths, CLUSTER))
    with docker_hosts(CLUSTER) as docker:
        load_image(docker)
        for node in CLUSTER.nodes:
            use_cubic(docker.paths, node)
            enter(docker, node)
        _measure(table, docker)
        with pytest.raises(AssertionError, match="less than"):
            _create(docker, 900)


def _measure(table: Benchmark, swarm: Swarm) -> None:
    swarm.reset()
    swarm.prepare()
    containers, elections, failed, tried = set(swarm.containers()), _elections(swarm), 0, 0
    assert elections, "the first one is in the log"
    for name, link in LINKS.items():
        with slowed(swarm.paths, CLUSTER.nodes, link) if link else nullcontext():
            for size_kb in ((500,) if swarm.name == DOCKER else (500, 900)) * REPEATS:
                wait_until("all to catch up", lambda: _has_caught_up(swarm), 300)
                began_s, tried = time.monotonic(), tried + 1
                try:
                    _create(swarm, size_kb)
                    table.add(f"{size_kb} kB, {name}", swarm.name, "s", time.monotonic() - began_s)
                except (Unavailable, TimeoutError):
                    failed += 1
    table.add("requests that failed", swarm.name, f"of {tried}", failed)
    table.add("elections", swarm.name, "", _elections(swarm) - elections)
    table.add("tasks replaced", swarm.name, "", len(containers - set(swarm.containers())))


def _create(swarm: Swarm, size_kb: int) -> None:
    data = base64.b64encode(os.urandom(size_kb * 1000)).decode()
    swarm.request("POST", "/configs/create", {"Name": f"c{os.urandom(4).hex()}", "Data": data})


def _has_caught_up(swarm: Swarm) -> bool:
    """Whether all managers answer. Further requests go to the leader."""
    leaders = [name for name, node in swarm.nodes().items() if node["ManagerStatus"].get("Leader")]
    swarm.asked = next(iter(leaders), swarm.asked)
    return bool(leaders) and all(map(swarm.is_ready, CLUSTER.nodes))


def _elections(swarm: Swarm) -> int:
    return sum(len(ELECTED.findall(swarm.paths.log(node).read_text())) for node in CLUSTER.nodes)
