"""Three managers, side by side with Docker Swarm: writes, and the loss of the leader."""

import asyncio
import time
from collections.abc import Sequence

import pytest

from devcluster import nodes
from devcluster.cluster_config import DevClusterConfig
from tests.bench.figures import REPEATS, Benchmark
from tests.bench.swarm import REST_S, Swarm, cores_at_rest, in_turn, wait_idle
from tests.support.runs.bench_workloads import THREE_MANAGERS, WRITES, ask_a_follower, writes_per_s

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]
CLUSTER = DevClusterConfig(managers=3, workers=0)


def test_writes(swarms: Sequence[Swarm], table: Benchmark) -> None:
    table.workload = (
        f"Three managers and no workers. For each rate, {WRITES} services without replicas are created through a manager "
        "that is not the leader."
    )
    for swarm, cores in cores_at_rest(swarms):
        percent = 100 * cores / THREE_MANAGERS.managers
        table.add(f"CPU time of an idle manager node, over {REST_S} s", swarm.name, "% of a core", percent)
    for swarm in in_turn(swarms, REPEATS):
        ask_a_follower(swarm)
        swarm.request("POST", "/services/create", swarm.spec(0))  # the first one takes longer
        wait_idle(swarms)
        for clients, row in ((1, "one client"), (20, "20 clients")):
            table.add(f"services created per second, {row}", swarm.name, "", writes_per_s(swarm, clients))


def test_leader_is_lost(swarms: Sequence[Swarm], table: Benchmark) -> None:
    table.workload = (
        "The same managers, without tasks. From the failure on, a client asks another manager again and again to create "
        "a service, without waiting for earlier attempts. After the first success it creates one task on that manager."
    )
    row = "the leader loses power, until a change is accepted"
    for swarm in in_turn(swarms, REPEATS):
        with swarm.power_loss(ask_a_follower(swarm)) as cut_s:
            table.add(row, swarm.name, "s", asyncio.run(swarm.first_accepted_write()) - cut_s)
            service, _ = swarm.create(1, node=swarm.asked)
            table.add("... until the task runs", swarm.name, "s", swarm.wait_running(service, 1) - cut_s)
    for covey in in_turn(swarms[:1], REPEATS):
        leader, killed_s = ask_a_follower(covey), time.time()
        nodes.kill_process(covey.paths, leader, "manager")
        accepted_s = asyncio.run(covey.first_accepted_write())
        table.add("its process is killed, until a change is accepted", covey.name, "s", accepted_s - killed_s)
