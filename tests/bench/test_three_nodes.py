"""A manager and two workers, side by side with Docker Swarm: memory, scaling, updates, a drain, and a power loss."""

import asyncio
import time
from collections.abc import Sequence

import pytest

from devcluster import nodes
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths
from tests.bench import costs, propagation
from tests.bench.figures import REPEATS, Benchmark
from tests.bench.swarm import REST_S, Cost, Json, Swarm, add_cost, cores_at_rest, in_turn, wait_idle
from tests.bench.timing import poll_until
from tests.support.runs.bench_workloads import FEW, MANY_ON_THREE, THREE_NODES, WORKER, replaced_after_s

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]
CLUSTER = DevClusterConfig(managers=1, workers=2)

AT_A_TIME = 5
# What a dev cluster turns on. A node with none of them, as by default, runs no gateway.
GATEWAY_SETTINGS = {"docker-socket", "replace-docker-socket", "metrics-address"}


def test_a_worker_at_rest(swarms: Sequence[Swarm], table: Benchmark, monkeypatch: pytest.MonkeyPatch) -> None:
    table.workload = (
        "Two workers with a task each. One of Covey's has the default settings. The other also serves Docker's API and "
        "metrics, for which it runs the gateway. *Memory*: the PSS of all processes but the container's own. The three "
        f"nodes share the pages of their programs, so each counts only a third of those. *Idle*: over {REST_S} s."
    )
    covey, usual = swarms[0], nodes.settings

    def defaults(paths: ClusterPaths, node: str) -> dict[str, object]:
        return {name: value for name, value in usual(paths, node).items() if name not in GATEWAY_SETTINGS}

    monkeypatch.setattr(nodes, "settings", defaults)
    nodes.power_loss(covey.paths, WORKER)
    for swarm in in_turn(swarms):
        for node in THREE_NODES.worker_nodes:
            swarm.create(1, node)
    for swarm, cores in cores_at_rest(swarms, REPEATS, WORKER):
        table.add("idle, default settings", swarm.name, "% of a core", 100 * cores)
        table.add("memory, default settings", swarm.name, "MB", swarm.memory_mb(WORKER))
        if swarm is covey:
            table.add("memory, with the gateway", swarm.name, "MB", swarm.memory_mb("w2"))
    assert len(covey.processes(WORKER)) == len(covey.processes("w2")) - 1, "no gateway"


def test_changes(swarms: Sequence[Swarm], table: Benchmark) -> None:
    table.workload = (
        "One manager and two workers, which all run tasks. One service goes through these changes in this order. Each is "
        "timed from the request until all new tasks run and the processes of all others have ended."
    )
    for swarm in in_turn(swarms):
        service, cost = swarm.create(FEW)
        add_cost(table, f"create {FEW} tasks", swarm, cost)
        for before, after in ((FEW, MANY_ON_THREE), (MANY_ON_THREE, FEW)):
            wait_idle(swarms)
            add_cost(table, f"scale from {before} to {after}", swarm, scale(swarm, service, after))
        for order in ("stop-first", "start-first"):
            wait_idle(swarms)
            add_cost(
                table, f"update {FEW}, {AT_A_TIME} at a time, {order}", swarm, update(swarm, service, order)
            )
        wait_idle(swarms)
        add_cost(table, f"drain a worker with about a third of {FEW}", swarm, drain(swarm, service))


def scale(swarm: Swarm, service: str, replicas: int) -> Cost:
    grows, stop = replicas > len(swarm.tasks(service)), swarm.stopwatch()
    swarm.update(f"/services/{service}", lambda spec: spec["Mode"]["Replicated"].update(Replicas=replicas))
    return stop(swarm.wait_running(service, replicas) if grows else swarm.wait_containers(replicas))


def update(swarm: Swarm, service: str, order: str) -> Cost:
    def change(spec: Json) -> None:
        spec["TaskTemplate"]["ForceUpdate"] = spec["TaskTemplate"].get("ForceUpdate", 0) + 1
        spec["UpdateConfig"] = {"Parallelism": AT_A_TIME, "Order": order}

    old_tasks, old_pids = {task["ID"] for task in swarm.tasks(service)}, swarm.containers()
    stop = swarm.stopwatch()
    swarm.update(f"/services/{service}", change)
    return stop(max(wait_ended(old_pids), swarm.wait_running(service, FEW, besides=old_tasks)))


def drain(swarm: Swarm, service: str) -> Cost:
    old_tasks, old_pids = swarm.tasks_on(WORKER, service), swarm.containers(WORKER)
    assert old_tasks, f"{swarm.name} has no task on {WORKER}"
    node, stop = f"/nodes/{swarm.nodes()[WORKER]['ID']}", swarm.stopwatch()
    swarm.update(node, lambda spec: spec.update(Availability="drain"))
    try:
        return stop(max(wait_ended(old_pids), swarm.wait_running(service, FEW, besides=old_tasks)))
    finally:
        swarm.update(node, lambda spec: spec.update(Availability="active"))


def wait_ended(pids: Sequence[int]) -> float:
    """Wait until these containers' processes have ended, and return the time."""
    poll_until("the old containers to end", lambda: "sleep" not in map(costs.command, pids))
    return time.time()


def test_changes_reach_other_nodes(swarms: Sequence[Swarm], table: Benchmark) -> None:
    table.workload = (
        "The same nodes, each with a client task on one overlay network. A service with a virtual address and two tasks "
        "is created on one worker; then one of the two is killed."
    )
    wait_idle(swarms)
    asyncio.run(propagation.measure(swarms[0].paths, THREE_NODES.nodes, table))


def test_worker_loses_power(swarms: Sequence[Swarm], table: Benchmark) -> None:
    table.workload = (
        f"The same nodes, and one service with {FEW} tasks. A worker with {FEW // 3} of them loses power: its link goes "
        "down first, so that no connection is closed."
    )
    row = "until all its tasks run on other nodes"
    for swarm in in_turn(swarms, REPEATS):
        table.add(row, swarm.name, "s", replaced_after_s(swarm, swarms))
