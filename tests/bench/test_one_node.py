"""One node, side by side with Docker Swarm: starting and removing containers, memory, and commands in containers."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

import pytest

from devcluster import cluster
from devcluster.cluster_config import DevClusterConfig
from tests.bench import docker_packages, floors
from tests.bench.figures import COVEY, DOCKER, QUICK, REPEATS, Benchmark
from tests.bench.swarm import REST_S, Swarm, add_cost, cores_at_rest, cores_in_use, in_turn, wait_idle
from tests.support.runs.bench_workloads import MANY

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]
CLUSTER = DevClusterConfig(managers=1, workers=0)

IDLE_S = 1 if QUICK else 10  # with many tasks
SCRAPES = 2 if QUICK else 20
COPIED_MB = 5 if QUICK else 100


def test_create_and_remove(swarms: Sequence[Swarm], table: Benchmark) -> None:
    table.workload = (
        "One manager, which also runs the tasks, and one service. *Create*: from the request until the last task runs. "
        "*Remove*: until no container has a process. *Memory*: the PSS of all processes on the node but the containers' "
        "own; for Covey, with conmon and the gateway that serves Docker's API. "
        f"*Idle*: with 1 task over {REST_S} s, Covey and Swarm at the same time; with {MANY} over {IDLE_S} s."
    )
    for swarm in in_turn(swarms, REPEATS):
        service, cost = swarm.create(1)
        add_cost(table, "create 1 task", swarm, cost)
        wait_idle(swarms)
        add_cost(table, "remove 1 task", swarm, swarm.remove(service))
    for swarm in in_turn(swarms):  # before the many tasks, whose memory a daemon may keep
        swarm.create(1)
    for swarm, cores in cores_at_rest(swarms, REPEATS):
        table.add("idle, 1 task", f"{swarm.name}: CPU time", "% of a core", 100 * cores)
        table.add("memory, 1 task", swarm.name, "MB", swarm.memory_mb())
    for swarm in in_turn(swarms, REPEATS):
        service, cost = swarm.create(MANY)
        add_cost(table, f"create {MANY} tasks", swarm, cost)
        wait_idle(swarms)
        cores = cores_in_use([swarm], IDLE_S)
        table.add(f"idle, {MANY} tasks", f"{swarm.name}: CPU time", "% of a core", 100 * cores)
        table.add(f"memory, {MANY} tasks", swarm.name, "MB", swarm.memory_mb())
        add_cost(table, f"remove {MANY} tasks", swarm, swarm.remove(service))


def test_runtime_alone(table: Benchmark) -> None:
    table.workload = "Covey's runtime alone, with conmon and runc, without a cluster or an overlay network."
    cost = floors.runtime_alone(MANY)
    table.add(f"start {MANY} containers", "Time", "s", cost.wall_s)
    table.add(f"start {MANY} containers", "CPU time", "s", cost.cpu_s)


def test_container_killed(swarms: Sequence[Swarm], table: Benchmark) -> None:
    table.workload = f"One service with {REPEATS} tasks, whose processes are killed one after the other."
    for swarm in in_turn(swarms):
        service, _ = swarm.create(REPEATS)
        for pid in swarm.containers():
            wait_idle(swarms)
            old, killed_s = {task["ID"] for task in swarm.tasks(service)}, time.time()
            os.kill(pid, signal.SIGKILL)
            replaced_s = swarm.wait_running(service, 1, besides=old)
            table.add("from the kill until a new task runs", swarm.name, "s", replaced_s - killed_s)


def test_exec_and_copy(swarms: Sequence[Swarm], table: Benchmark, tmp_path: Path) -> None:
    table.workload = (
        f"Commands for one running task, from their start to their end. The data are {COPIED_MB} MB of random bytes. "
        "`docker` is the client of the Docker Engine above."
    )
    data = os.urandom(COPIED_MB * 1_000_000)
    (tmp_path / "file").write_bytes(data)
    for swarm in in_turn(swarms):
        (task,) = swarm.tasks(swarm.create(1)[0])
        docker = docker_packages.client(swarm.socket_of("m1"), tmp_path)
        clients = {f"`docker` on {swarm.name}": (docker, task["Status"]["ContainerStatus"]["ContainerID"])}
        if swarm.name != DOCKER:
            clients["`covey`"] = [sys.executable, "-m", "cli"], task["ID"]
        environment = os.environ | {"COVEY_HOST": f"unix://{swarm.paths.socket('m1')}"}
        for number, (column, (client, target)) in enumerate([*clients.items()] * REPEATS):
            inside = (
                f"{target}:/file{number}"  # a new one, as file systems flush a file that replaces another
            )
            commands = {
                "`exec` of `cat`, without input": (["exec", "-i", target, "cat"], b""),
                "`exec` of `cat`, with the data": (["exec", "-i", target, "cat"], data),
                "`cp` into the container": (["cp", str(tmp_path / "file"), inside], b""),
                "`cp` out of the container": (["cp", inside, str(tmp_path / "copy")], b""),
            }
            for row, (arguments, given) in commands.items():
                table.add(row, column, "s", _seconds([*client, *arguments], given, environment))
            assert (tmp_path / "copy").read_bytes() == data
            (tmp_path / "copy").unlink()


def _seconds(command: Sequence[str], given: bytes, environment: dict[str, str]) -> float:
    began_s = time.perf_counter()
    done = subprocess.run(command, input=given, capture_output=True, env=environment, check=False)
    taken_s = time.perf_counter() - began_s
    assert done.returncode == 0, done.stderr
    assert not given or done.stdout == given
    return taken_s


def test_metrics_scrape(swarms: Sequence[Swarm], table: Benchmark) -> None:
    """This is the last test on this cluster, because the first scrape adds to the node's memory."""
    table.workload = (
        f"The node's CPU time for a scrape of its [metrics](metrics.md), as the mean of {SCRAPES}."
    )
    covey = swarms[0]
    covey.create(MANY)

    def scrape(times: int) -> None:
        curl = ("curl", "--silent", "--fail", *["http://127.0.0.1:9323/metrics"] * times)
        argv, variables = cluster.inside(covey.paths, "m1", curl)
        subprocess.run(argv, env=os.environ | variables, stdout=subprocess.DEVNULL, check=True)

    scrape(1)  # imports the library
    wait_idle(swarms)
    before_s = covey.cpu_s()
    scrape(SCRAPES)
    table.add(f"one scrape with {MANY} tasks", COVEY, "ms", 1000 * (covey.cpu_s() - before_s) / SCRAPES)
