"""This commit and the last release in turn: whether anything has become slower or larger."""

import asyncio
import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from subprocess import check_output

import pytest

from devcluster import nodes
from devcluster.cluster_config import DevClusterConfig
from tests.bench.bench_cluster import dev_cluster
from tests.bench.figures import QUICK, Benchmark
from tests.bench.swarm import REST_S, Swarm, cores_at_rest, covey_swarm, in_turn, wait_idle
from tests.bench.test_command_speed import cpu_ms
from tests.bench.test_managers import ask_a_follower
from tests.bench.test_one_node import MANY
from tests.bench.test_placing_speed import SIZES
from tests.support.releases.released import ROOT, Release

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

RUNS = 1 if QUICK else 5
NOW = "This commit"


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Release:
    return Release(tmp_path_factory.mktemp("release") / "code")


@contextmanager
def both(release: Release, config: DevClusterConfig) -> Iterator[tuple[Swarm, Swarm]]:
    """A cluster of this commit, and one of the release."""

    def boot_released(node: str) -> None:
        with release.for_new_nodes():
            nodes.boot(paths, node)

    with ExitStack() as stack:
        now = replace(covey_swarm(stack.enter_context(dev_cluster(config)), config), name=NOW)
        with release.for_new_nodes():
            paths = stack.enter_context(dev_cluster(config, prefix="r"))
        old = replace(covey_swarm(paths, config), name=release.version, boot=boot_released)
        for swarm in (now, old):
            swarm.reset()
            swarm.prepare()
        yield now, old
        versions = {each["Description"]["Engine"]["EngineVersion"] for each in old.nodes().values()}
        assert versions == {release.version}


def test_one_node(release: Release, table: Benchmark) -> None:
    table.workload = (
        f"The workloads of [one node](#one-node); idle time over {REST_S} s, in both clusters at once. `service ls` is "
        f"each version's own command, with the service of {MANY} tasks."
    )
    with both(release, DevClusterConfig(managers=1, workers=0)) as swarms:
        for swarm in in_turn(swarms):
            swarm.create(1)
        for swarm, cores in cores_at_rest(swarms, RUNS):
            table.add("idle, 1 task", swarm.name, "% of a core", 100 * cores)
            table.add("memory, 1 task", swarm.name, "MB", swarm.memory_mb())
        for swarm in in_turn(swarms, RUNS):
            service, cost = swarm.create(MANY)
            table.add(f"create {MANY} tasks", swarm.name, "s", cost.wall_s)
            table.add(f"create {MANY} tasks: CPU time", swarm.name, "s", cost.cpu_s)
            wait_idle(swarms)
            table.add(f"memory, {MANY} tasks", swarm.name, "MB", swarm.memory_mb())
            variables = {} if swarm.name == NOW else release.variables
            command, host = ["-P", "-m", "covey.cli", "service", "ls"], f"unix://{swarm.paths.socket('m1')}"
            table.add("`covey service ls`: CPU time", swarm.name, "ms", cpu_ms(command, host, **variables))
            swarm.remove(service)


def test_failover(release: Release, table: Benchmark) -> None:
    table.workload = (
        "Three managers and a worker, with a task each. The worker loses power, and then the leader."
    )
    config = DevClusterConfig(managers=3, workers=1)
    with both(release, config) as swarms:
        for swarm in in_turn(swarms, RUNS):
            service, _ = swarm.create(len(config.nodes))
            lost = swarm.tasks_on("w1", service)
            assert lost, f"{swarm.name} has no task on the worker"
            wait_idle(swarms)
            with swarm.power_loss("w1") as cut_s:
                running_s = swarm.wait_running(service, len(config.nodes), besides=lost)
            table.add("the worker, until its task runs elsewhere", swarm.name, "s", running_s - cut_s)
            wait_idle(swarms)
            with swarm.power_loss(ask_a_follower(swarm)) as cut_s:
                accepted_s = asyncio.run(swarm.first_accepted_write())
            table.add("the leader, until a change is accepted", swarm.name, "s", accepted_s - cut_s)
            swarm.reset()


def test_planning(release: Release, table: Benchmark) -> None:
    table.workload = "The leader's CPU time for [placing tasks](#placing-tasks) of services as deployed."
    count, tasks = SIZES[-1]
    code = f"from tests.bench.placing import placing_cpu_s; print(placing_cpu_s('real', {count}, {tasks}))"
    for column, folder in [(NOW, ROOT), (release.version, release.folder)] * RUNS:
        printed = check_output(
            [sys.executable, "-P", "-c", code], env=os.environ | {"PYTHONPATH": str(folder)}
        )
        table.add(f"{tasks:,} tasks on {count:,} nodes", column, "s", float(printed))
