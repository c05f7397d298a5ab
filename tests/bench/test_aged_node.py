"""Everyday commands and polls on an aged node of two sizes, side by side with Docker."""

import statistics
import time
import timeit
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from tests.bench import aged_node
from tests.bench.aged_node import LOGGER, aged_nodes, busy_hosts
from tests.bench.figures import COVEY, DOCKER, QUICK, REPEATS, Benchmark
from tests.bench.swarm import REST_S, Swarm, cores_at_rest, wait_idle
from tests.support.docker_api.log_readers import READERS, scanning_log
from tests.support.runs.bench_workloads import RUN, everyday_work, node_cpu_ms

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]

SIZES = {"large": 2 if QUICK else 10, "small": 1}


def start_and_stop(swarm: Swarm) -> Iterator[tuple[str, float]]:
    """Docker's routing mesh needs IPVS in the kernel, so its port is the host's."""
    port = {"TargetPort": 80, "PublishedPort": 8080}
    endpoint = {"Ports": [port]}
    if swarm.name == DOCKER:
        endpoint = swarm.spec(1)["EndpointSpec"] | {"Ports": [port | {"PublishMode": "host"}]}
    others, before_s = len(swarm.containers()), swarm.cpu_s()
    service = swarm.request("POST", "/services/create", swarm.spec(1) | {"EndpointSpec": endpoint})["ID"]
    swarm.wait_containers(others + 1)
    time.sleep(1)
    yield "start a published task", (swarm.cpu_s() - before_s) * 1000
    before_s = swarm.cpu_s()
    swarm.request("DELETE", f"/services/{service}")
    swarm.wait_containers(others)
    time.sleep(1)
    yield "stop it", (swarm.cpu_s() - before_s) * 1000


def measure(table: Benchmark, swarms: Sequence[Swarm], size: str, folder: Path) -> None:
    works = {swarm.name: dict(everyday_work(swarm, folder)) for swarm in swarms}
    wait_idle(swarms)
    for row in works[COVEY]:
        able = [(swarm, works[swarm.name][row]) for swarm in swarms if row in works[swarm.name]]
        for _, work in able:
            work()  # the first one imports modules
        for swarm, work in able * REPEATS:
            table.add(row, f"{swarm.name}, {size}", "ms", node_cpu_ms(swarm, work))
    for swarm in [*swarms] * REPEATS:
        for row, used_ms in start_and_stop(swarm):
            table.add(row, f"{swarm.name}, {size}", "ms", used_ms)
    for swarm in swarms:
        run, column = works[swarm.name][RUN], f"{swarm.name}, {size}"
        table.add("elapsed time of `docker run`", column, "s", *timeit.repeat(run, number=1, repeat=REPEATS))
        with scanning_log(swarm.socket_of("m1"), LOGGER):
            taken_s = timeit.repeat(run, number=1, repeat=REPEATS)
        table.add(f"... while {READERS} clients scan the log", column, "s", *taken_s)
    for swarm, cores in cores_at_rest(swarms):
        table.add("at rest", f"{swarm.name}, {size}", "% of a core", cores * 100)


def test_everyday_work(table: Benchmark, tmp_path: Path) -> None:
    n = SIZES["large"]
    table.workload = (
        f"One manager with two running containers. The *large* node also has {n * aged_node.SERVICES} idle services, "
        f"{n * aged_node.EXITED} exited containers, {n * aged_node.IMAGES} loaded images, {n * aged_node.ROUTES} "
        f"routes, a log of {n * aged_node.LOG_LINES:,} lines, {n * aged_node.CONNECTIONS:,} tracked connections, and "
        f"{n * aged_node.DESCRIPTORS:,} descriptors in other processes. The *small* one has 1/{n} of each. Docker has "
        "no routes and no ended tasks, and its stopped containers were never started. Figures are the CPU time of the "
        "node's cgroup, without the client: until the command ends, until 1 s after a task's start or stop, and for "
        f"{REST_S} s at rest. The products take turns; the sizes are measured one after the other."
    )
    for size, times in SIZES.items():
        with aged_nodes(times, tmp_path) as swarms, busy_hosts(swarms, times):
            measure(table, swarms, size, tmp_path)
    medians = {(each.row, each.column): statistics.median(each.values) for each in table.figures}
    for row in dict.fromkeys(row for row, _ in medians):
        growth = medians[row, f"{COVEY}, large"] / medians[row, f"{COVEY}, small"]
        table.add(row, "Covey, large / small", "", growth)
