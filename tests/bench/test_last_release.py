"""This commit and the last release in turn: whether anything has become slower or larger."""

import asyncio
import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from subprocess import check_output

import pytest

from devcluster import cluster, nodes
from devcluster.cluster_config import DevClusterConfig
from tests.bench import aged_node
from tests.bench.bench_cluster import dev_cluster
from tests.bench.figures import QUICK, Benchmark
from tests.bench.swarm import REST_S, Swarm, cores_at_rest, covey_swarm, in_turn, wait_idle
from tests.support.releases.released import LATEST, REPORTED, ROOT, Release
from tests.support.runs.bench_workloads import (
    FEW,
    MANY,
    PLACING_SIZES,
    RUN,
    ask_a_follower,
    everyday_work,
    node_cpu_ms,
    python_cpu_ms,
    replaced_after_s,
    writes_per_s,
)

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

RUNS = 1 if QUICK else 5
NOW, LAST = "This commit", REPORTED[LATEST].removesuffix(".dev0")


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
        old = replace(covey_swarm(paths, config), name=LAST, boot=boot_released)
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
            module = "cli" if swarm.name == NOW else "covey.cli"
            command, host = ["-P", "-m", module, "service", "ls"], f"unix://{swarm.paths.socket('m1')}"
            table.add(
                "`covey service ls`: CPU time", swarm.name, "ms", python_cpu_ms(command, host, **variables)
            )
            swarm.remove(service)


def test_user_namespaces(release: Release, table: Benchmark) -> None:
    table.workload = (
        f"A service on an overlay network is scaled from 0 to {MANY} tasks, also with `--userns private`."
    )
    with both(release, DevClusterConfig(managers=1, workers=0)) as swarms:
        now, old = swarms
        for swarm, column in [(now, NOW), (old, LAST), (now, f"{NOW}, in user namespaces")] * RUNS:
            swarm.reset()
            service = swarm.request("POST", "/services/create", swarm.spec(0))["ID"]
            if column != swarm.name:
                cluster.covey(swarm.paths, "m1", "service", "update", "--detach", "--userns=private", service)
            wait_idle(swarms)
            stop = swarm.stopwatch()
            swarm.update(
                f"/services/{service}", lambda spec: spec["Mode"]["Replicated"].update(Replicas=MANY)
            )
            cost = stop(swarm.wait_running(service, MANY))
            table.add(f"start {MANY} tasks", column, "s", cost.wall_s)
            table.add(f"start {MANY} tasks: CPU time", column, "s", cost.cpu_s)
            assert {os.stat(f"/proc/{pid}").st_uid != 0 for pid in swarm.containers()} == {
                column != swarm.name
            }
            swarm.remove(service)


def test_a_lost_worker(release: Release, table: Benchmark) -> None:
    table.workload = f"One manager, two workers and {FEW} tasks. A worker loses power."
    with both(release, DevClusterConfig(managers=1, workers=2)) as swarms:
        for swarm in in_turn(swarms, RUNS):
            table.add("until its tasks run elsewhere", swarm.name, "s", replaced_after_s(swarm, swarms))


def test_managers(release: Release, table: Benchmark) -> None:
    table.workload = "The workloads of [three managers](#three-managers)."
    with both(release, DevClusterConfig(managers=3, workers=0)) as swarms:
        for swarm in in_turn(swarms, RUNS):
            ask_a_follower(swarm)
            swarm.request("POST", "/services/create", swarm.spec(0))  # the first one takes longer
            wait_idle(swarms)
            table.add("services created per second, one client", swarm.name, "", writes_per_s(swarm, 1))
        for swarm in in_turn(swarms, RUNS):
            with swarm.power_loss(ask_a_follower(swarm)) as cut_s:
                accepted_s = asyncio.run(swarm.first_accepted_write())
            table.add(
                "the leader loses power, until a change is accepted", swarm.name, "s", accepted_s - cut_s
            )


def test_aged_node(release: Release, table: Benchmark, tmp_path: Path) -> None:
    table.workload = "The node's CPU time, on the small [aged node](#an-aged-node)."
    with both(release, aged_node.CLUSTER) as swarms:
        for swarm in swarms:
            aged_node.age(swarm, 1, tmp_path)
        runs = [(swarm, dict(everyday_work(swarm, tmp_path))[RUN]) for swarm in swarms]
        with aged_node.busy_hosts(swarms, 1):
            for _, run in runs:
                run()  # the first one imports modules
            for swarm, run in runs * RUNS:
                wait_idle(swarms)
                table.add(RUN, swarm.name, "ms", node_cpu_ms(swarm, run))


def test_planning(release: Release, table: Benchmark) -> None:
    table.workload = "The leader's CPU time for [placing tasks](#placing-tasks) of services as deployed."
    count, tasks = PLACING_SIZES[-1]
    code = f"from tests.bench.placing import placing_cpu_s; print(placing_cpu_s('real', {count}, {tasks}))"
    for column, folder in [(NOW, ROOT), (LAST, release.folder)] * RUNS:
        printed = check_output(
            [sys.executable, "-P", "-c", code], env=os.environ | {"PYTHONPATH": str(folder)}
        )
        table.add(f"{tasks:,} tasks on {count:,} nodes", column, "s", float(printed))
