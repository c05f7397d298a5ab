"""Nomad as a second peer, for starts, memory and failover. Its figures are shown in the tables of the other two.

It has the machine to itself: beside Docker Swarm, the two dockerds would share pages, and each would seem smaller.
"""

import asyncio
import shutil
import time
from importlib import import_module

import pytest

from tests.bench.figures import NOMAD, REPEATS, Benchmark
from tests.bench.nomad import CPU_MHZ, DISK_MB, MEMORY_MB, nomad_cluster
from tests.bench.swarm import add_cost, cores_at_rest, wait_idle
from tests.support.docker_api.real_programs import search_path
from tests.support.runs.bench_workloads import FEW, MANY, ONE_NODE, THREE_MANAGERS, THREE_NODES, WORKER

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

SETTLE_S = 3  # instead of `wait_idle`, as Nomad reads the statistics of each task every second


@pytest.fixture(scope="module")
def program() -> str:
    return shutil.which("nomad", path=search_path()) or pytest.skip("this machine has no Nomad")


def test_starts_and_memory(program: str, table: Benchmark, versions: dict[str, str]) -> None:
    table.beside = import_module("tests.bench.test_one_node").test_create_and_remove.__name__
    table.workload = (
        "*One node*: one agent is server and client. A service is a job with one group, and a task is an allocation with "
        f"one container on Docker's bridge. Each reserves {CPU_MHZ} MHz, {MEMORY_MB} MB and {DISK_MB} MB of disk, "
        "because the defaults would not fit. The memory counts the agent, dockerd, containerd with its shims, and "
        "the two processes that Nomad starts for the logs of each task; `disable_log_collection` would save those, but "
        "the other two products keep logs too. Each of them is Nomad's whole program. conda-forge builds that "
        "position-independent, so each has its own copy of the relocated data, and another build may take much less."
    )
    with nomad_cluster(program, ONE_NODE) as nomad:
        versions[NOMAD], hosts = nomad.version(), nomad.hosts
        for size, tasks in [(1, "1 task")] * REPEATS + [(MANY, f"{MANY} tasks")] * REPEATS:
            wait_idle([hosts])
            job, cost = nomad.create(size)
            add_cost(table, f"create {tasks}", hosts, cost)
            time.sleep(SETTLE_S)
            if size == 1:
                ((_, cores),) = cores_at_rest([hosts])
                table.add(f"idle, {tasks}", f"{NOMAD}: CPU time", "% of a core", 100 * cores)
            table.add(f"memory, {tasks}", NOMAD, "MB", hosts.memory_mb())
            add_cost(table, f"remove {tasks}", hosts, nomad.remove(job))


def test_client_loses_power(program: str, table: Benchmark) -> None:
    table.beside = import_module("tests.bench.test_three_nodes").test_worker_loses_power.__name__
    table.workload = (
        "*Three nodes*: one server and client, and two clients. The job spreads its tasks over the nodes. By default, "
        "a node is down 10 s after its heartbeat was due, and one is due every 10 to 20 s, at random; so one measurement "
        "can be far from the next."
    )
    for _ in range(REPEATS):
        _lose_a_client(program, table)


def _lose_a_client(program: str, table: Benchmark) -> None:
    count, worker = FEW, WORKER
    with nomad_cluster(program, THREE_NODES) as nomad:
        job, _ = nomad.create(count)
        lost = {each["ID"] for each in nomad.allocations(job) if each["NodeName"] == worker}
        assert len(lost) == count // 3, f"Nomad has {len(lost)} tasks on {worker}"
        time.sleep(SETTLE_S)
        with nomad.hosts.power_loss(worker) as cut_s:
            running_s = nomad.wait_running(job, count, besides=lost)
        table.add("until all its tasks run on other nodes", NOMAD, "s", running_s - cut_s)


def test_leader_loses_power(program: str, table: Benchmark) -> None:
    table.beside = import_module("tests.bench.test_managers").test_leader_is_lost.__name__
    table.workload = (
        "*Three managers*: each agent is server and client. A change registers a job without tasks. "
        "A call that was on its way to the lost leader hangs until Nomad's keepalive fails, which can delay the task by "
        "half a minute."
    )
    for _ in range(REPEATS):
        _lose_the_leader(program, table)


def _lose_the_leader(program: str, table: Benchmark) -> None:
    config = THREE_MANAGERS
    with nomad_cluster(program, config) as nomad:
        leader = nomad.leader()
        nomad.asked = next(node for node in config.nodes if node != leader)
        time.sleep(SETTLE_S)
        with nomad.hosts.power_loss(leader) as cut_s:
            accepted_s = asyncio.run(nomad.first_accepted_write())
            table.add("the leader loses power, until a change is accepted", NOMAD, "s", accepted_s - cut_s)
            job, _ = nomad.create(1, node=nomad.asked)
            table.add("... until the task runs", NOMAD, "s", nomad.wait_running(job, 1) - cut_s)
