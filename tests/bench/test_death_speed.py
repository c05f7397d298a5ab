"""From a task's death to the last node that knows of it: by three nodes, and by twenty."""

import asyncio
import time
from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from covey.model.objects import Task
from covey.model.specs import NetworkSpec, Placement, RestartPolicy
from covey.model.states import TaskState
from tests.bench.bench_cluster import TIMEOUT_S, BenchCluster, Started, bench_on, dev_cluster
from tests.bench.deaths import Spot, Watch
from tests.bench.figures import QUICK, Figure, console, machine, show
from tests.bench.test_one_node import kill

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]
DEATHS = 3 if QUICK else 10
_REST_NS = 3_000_000_000  # before a replacement, which would show in the tables as well


@pytest.mark.parametrize("nodes", [3, 20])
def test_deaths(nodes: int) -> None:
    console.print(f"\n{machine()}")
    with dev_cluster(workers=nodes - 1) as (paths, names):

        async def main() -> None:
            async with bench_on(paths, names) as bench:
                await die(bench, nodes)

        asyncio.run(main())


async def die(bench: BenchCluster, nodes: int) -> None:
    """Tasks on every node call a service; one of its tasks is killed, again and again."""
    everywhere = bench.spec("callers", nodes)
    task = replace(everywhere.task, placement=Placement(max_replicas_per_node=1))
    callers = await bench.start(replace(everywhere, task=task))
    spots = _spots(bench, callers)
    replicas = max(nodes, DEATHS)  # one for each death: who dies again and again is started ever later
    spec = bench.spec("served", replicas)
    restart = RestartPolicy(delay_ns=_REST_NS)
    served = await bench.start(replace(spec, task=replace(spec.task, restart=restart)))
    virtual_ip = await bench.virtual_ip(served.service_id)
    unled, gone, dead = list[float](), list[float](), set[int]()
    for _ in range(DEATHS):
        seen = await bench.until(
            served.service_id, lambda now: len(_running(now.tasks)) == replicas, f"{replicas} tasks"
        )
        await asyncio.sleep(0.5)  # until tables stand still
        victim = next(task for task in _running(seen.tasks) if task.slot not in dead)
        dead.add(victim.slot)
        number = await _number(bench, victim)
        watch = Watch(spots, virtual_ip, number)
        pid = bench.container(bench.names[victim.node_id], victim.id) / "pid"
        watch.start()
        began = time.monotonic()
        kill(pid)
        await asyncio.to_thread(watch.end, TIMEOUT_S)
        unled.append((max(watch.unled.values()) - began) * 1000)
        gone.append((max(watch.gone.values()) - began) * 1000)
    created = [await _create_network(bench, number) for number in range(2 * DEATHS)]
    show(
        f"{len(spots)} nodes: a network is made; a task is killed",
        [
            Figure("create a network, the call", created, "ms"),
            Figure("no node leads a new connection to it", unled, "ms"),
            Figure("no node knows a way to it", gone, "ms"),
        ],
    )


async def _create_network(bench: BenchCluster, number: int) -> float:
    before = time.monotonic()
    await bench.client.create_network(NetworkSpec(name=f"another{number}"))
    return (time.monotonic() - before) * 1000


def _running(tasks: Sequence[Task]) -> list[Task]:
    return [task for task in tasks if task.status.state == TaskState.RUNNING]


def _spots(bench: BenchCluster, callers: Started) -> list[Spot]:
    found = {}
    for task in callers.tasks:
        node = bench.names[task.node_id]
        found[node] = Spot(node, bench.paths.run(node) / "netns", task.id, bench.network_id)
    assert len(found) == len(bench.nodes), "callers on every node"
    return list(found.values())


async def _number(bench: BenchCluster, task: Task) -> int:
    detail = await bench.client.get_network(bench.network_id)
    return next(each.number for each in detail.endpoints if each.task_id == task.id)
