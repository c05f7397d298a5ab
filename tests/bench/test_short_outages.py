"""Whether short outages of a worker's link cost it its tasks, beside Docker Swarm."""

import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from functools import partial

import pytest

from devcluster.cluster_config import DevClusterConfig
from devcluster.slow_links import SlowLink
from tests.bench.figures import QUICK, Benchmark
from tests.bench.swarm import Swarm
from tests.support.faults.links import outage, slowed, use_cubic

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

CLUSTER = DevClusterConfig(managers=3, workers=1)
MANY, FEW = (2, 1) if QUICK else (50, 3)
CALM_S = 4.13  # no multiple of a heartbeat period, so outages begin at all moments of one
FAR = SlowLink(delay_ms=75, jitter_ms=10)
CASES = {
    "no outage, at 150 ms": (FEW, 0.0, FAR),
    "2 s, without delay": (MANY, 2.0, None),
    "2 s, at 150 ms": (MANY, 2.0, FAR),
    "6 s, without delay": (FEW, 6.0, None),
    "20 s, without delay": (1, 20.0, None),
}


def test_short_outages(swarms: Sequence[Swarm], table: Benchmark) -> None:
    table.workload = (
        "Three managers and a worker, each with a task; TCP uses cubic. Again and again, all packets of the worker are "
        f"dropped, with {CALM_S:.0f} s in between, in both clusters at once. The figures count the outages after which "
        "a node was down, so that its task was replaced. 150 ms is the round trip to the worker."
    )
    with ThreadPoolExecutor() as pool:
        list(pool.map(partial(_measure, table), swarms))
    table.figures.sort(key=lambda each: each.column)


def _measure(table: Benchmark, swarm: Swarm) -> None:
    with swarm.power_loss("w1"):  # only new connections use cubic
        for node in CLUSTER.manager_nodes:
            use_cubic(swarm.paths, node)
    swarm.boot("w1")
    use_cubic(swarm.paths, "w1")
    swarm.create(1, "w1")  # the managers may call it ready before it is back
    service = _task_on_each_node(swarm)
    leaders = [swarm.leaders()]
    for row, (count, seconds, link) in CASES.items():
        replaced = 0
        with slowed(swarm.paths, ["w1"], link) if link else nullcontext():
            for _ in range(count):
                if seconds:
                    outage(swarm.paths, "w1", seconds)
                time.sleep(CALM_S)
                if len(swarm.get("/tasks", service=service)) > len(CLUSTER.nodes):
                    replaced += 1
                    service = _task_on_each_node(swarm)
                if (leader := swarm.leaders()) != leaders[-1]:
                    leaders.append(leader)
        table.add(row, swarm.name, f"of {count}", replaced)
    table.add("other leaders meanwhile", swarm.name, "", len(leaders) - 1)


def _task_on_each_node(swarm: Swarm) -> str:
    """Create the only service. Its tasks may run anywhere, so one is replaced as soon as its node is down."""
    swarm.reset()
    service, _ = swarm.create(len(CLUSTER.nodes))
    assert swarm.tasks_on("w1", service), f"{swarm.name} has no task on the worker"
    return service
