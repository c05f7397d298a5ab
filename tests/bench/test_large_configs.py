"""Whether a large config on a slow link disturbs the managers, beside Docker Swarm."""

import base64
import os
import re
import time
from contextlib import nullcontext
from functools import partial

import pytest

from covey.errors import Unavailable
from devcluster.cluster_config import DevClusterConfig
from tests.bench.docker_packages import current
from tests.bench.docker_swarm import docker_hosts, enter, load_image
from tests.bench.figures import REPEATS, Benchmark
from tests.bench.swarm import Swarm, covey_swarm
from tests.support.faults.links import FAR, THIN, cluster_with_cubic, slowed, use_cubic
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

CLUSTER = DevClusterConfig(managers=3, workers=0)
LINKS = {"a LAN": None, "150 ms with 2 % of loss": FAR, "2 Mbit/s": THIN}
SETTLE_S = 3  # after links have changed, for TCP to learn the round trip
ELECTED = re.compile(r"became leader at term|this manager is the leader")


def test_large_configs(table: Benchmark) -> None:
    table.workload = (
        "Three managers with a task each; TCP uses cubic. A config with 900 kB of random bytes is created on the leader, "
        "in one cluster after the other. 150 ms is the round trip between any two managers, and each way has the loss; "
        "the rate is that of each manager's link. Between two attempts, the managers catch up on quick links."
    )
    with cluster_with_cubic(f"large{os.getpid()}", CLUSTER) as dev:
        dev.until_gateways_answer()
        _measure(table, covey_swarm(dev.paths, CLUSTER))
    with docker_hosts(CLUSTER, current()) as docker:
        load_image(docker)
        for node in CLUSTER.nodes:
            use_cubic(docker.paths, node)
            enter(docker, node)
        _measure(table, docker)


def _measure(table: Benchmark, swarm: Swarm) -> None:
    swarm.reset()
    swarm.prepare()
    containers = set(swarm.containers())
    assert _elections(swarm), "the first one is in the log"
    catch_up = partial(wait_until, "all to catch up", lambda: _has_caught_up(swarm), 300)
    catch_up()
    for name, link in LINKS.items():
        elections, times_s = _elections(swarm), list[float]()
        for _ in range(REPEATS):
            with slowed(swarm.paths, CLUSTER.nodes, link) if link else nullcontext():
                time.sleep(SETTLE_S)
                _create(swarm, 1)
                began_s = time.monotonic()
                try:
                    _create(swarm, 900)
                    times_s.append(time.monotonic() - began_s)
                except (Unavailable, TimeoutError) as error:
                    print(f"{name}, after {time.monotonic() - began_s:.0f} s: {error}")
            time.sleep(SETTLE_S)
            catch_up()
        table.add(f"{name}: requests that succeed", swarm.name, f"of {REPEATS}", len(times_s))
        if times_s:
            table.add(f"{name}: their time", swarm.name, "s", *times_s)
        table.add(f"{name}: elections", swarm.name, "", _elections(swarm) - elections)
    table.add("tasks replaced", swarm.name, "", len(containers - set(swarm.containers())))


def _create(swarm: Swarm, size_kb: int) -> None:
    data = base64.b64encode(os.urandom(size_kb * 1000)).decode()
    swarm.request("POST", "/configs/create", {"Name": f"c{os.urandom(4).hex()}", "Data": data})


def _has_caught_up(swarm: Swarm) -> bool:
    """Whether all managers answer, and take a change. Further requests go to the leader."""
    leaders = swarm.leaders()
    swarm.asked = next(iter(leaders), swarm.asked)
    _create(swarm, 1)
    return bool(leaders) and all(map(swarm.is_ready, CLUSTER.nodes))


def _elections(swarm: Swarm) -> int:
    return sum(len(ELECTED.findall(swarm.paths.log(node).read_text())) for node in CLUSTER.nodes)
