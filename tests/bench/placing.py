"""Processor seconds from the commit of services to the last task placed, by the leader's planners with a log in memory.

    python -m tests.bench.placing real|bare NODES TASKS

`bare` is SwarmKit's benchmark: one service without a network. `real` is what people deploy: services of ten replicas
with a memory reservation, and ten services on each overlay network.
"""

import argparse
import asyncio
import time
from collections.abc import Callable, Sequence
from random import Random

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import (
    Cluster,
    Network,
    Node,
    NodeDescription,
    NodeStatus,
    Object,
    Revision,
    Service,
    Task,
)
from covey.model.specs import (
    ContainerSpec,
    NetworkAttachmentSpec,
    NetworkSpec,
    ResourceRequirements,
    Resources,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import NodeState
from manager.gc_tuning import freeze_survivors
from manager.leader.planning_loop import lead
from manager.store.store import Store, Watch
from tests.fakes.fake_log import FakeLog

TIMEOUT_S = 300.0
OBJECTS_PER_COMMIT = 4_000
REPLICAS = 10
SERVICES_PER_NETWORK = 10


def node(n: int) -> Node:
    address = f"10.{200 + (n >> 16)}.{n >> 8 & 255}.{n & 255}"
    resources = Resources(nano_cpus=8 * 10**9, memory_bytes=1 << 36)
    return Node(
        id=f"n{n:024}",
        status=NodeStatus(state=NodeState.READY, address=address),
        description=NodeDescription(hostname=f"n{n}", data_address=address, resources=resources),
    )


def service(n: int, replicas: int, task: TaskSpec) -> list[Object]:
    spec = ServiceSpec(name=f"s{n}", task=task, mode=ServiceMode(replicas=replicas))
    return [
        Service(id=f"s{n}", name=f"s{n}", revision_id=f"r{n}"),
        Revision(id=f"r{n}", service_id=f"s{n}", number=1, spec=spec),
    ]


def bare(tasks: int) -> list[Object]:
    return service(0, tasks, TaskSpec(container=ContainerSpec(image="i0")))


def real(tasks: int) -> list[Object]:
    networks, rest = divmod(tasks, REPLICAS * SERVICES_PER_NETWORK)
    if rest:
        raise ValueError(f"{tasks} tasks do not fill whole networks of {REPLICAS * SERVICES_PER_NETWORK}")
    objects: list[Object] = [Network(id=f"w{n}", spec=NetworkSpec(name=f"w{n}")) for n in range(networks)]
    for n in range(tasks // REPLICAS):
        task = TaskSpec(
            container=ContainerSpec(image=f"i{n}"),
            networks=(NetworkAttachmentSpec(target=f"w{n // SERVICES_PER_NETWORK}"),),
            resources=ResourceRequirements(reservations=Resources(memory_bytes=(1 + n % 7) << 26)),
        )
        objects += service(n, REPLICAS, task)
    return objects


WORKLOADS: dict[str, Callable[[int], list[Object]]] = {"real": real, "bare": bare}


async def write(store: Store, objects: Sequence[Object]) -> None:
    for first in range(0, len(objects), OBJECTS_PER_COMMIT):
        draft = store.draft()
        for each in objects[first : first + OBJECTS_PER_COMMIT]:
            draft.put(each)
        await store.commit(draft.transaction())


async def wait_placed(watch: Watch, tasks: int) -> None:
    placed: set[str] = set()
    async for commit in watch:
        placed.update(c.after.id for c in commit.changes if isinstance(c.after, Task) and c.after.node_id)
        if len(placed) >= tasks:
            return
    raise AssertionError(f"the store closed after {len(placed)} of {tasks} tasks were placed")


async def _place(workload: str, nodes: int, tasks: int) -> float:
    objects = WORKLOADS[workload](tasks)
    store = await Store.start(FakeLog())
    await write(store, [Cluster(id="c", feature_level=FEATURE_LEVEL), *map(node, range(nodes))])
    watch, began_s = store.watch(), time.process_time()
    await write(store, objects)
    leading = asyncio.create_task(lead(store, Random(1)))
    try:
        async with asyncio.timeout(TIMEOUT_S):
            await wait_placed(watch, tasks)
        return time.process_time() - began_s
    finally:
        leading.cancel()
        await asyncio.wait([leading])
        await store.close()
        if not leading.cancelled():
            leading.result()  # raises what ended the leader


def placing_cpu_s(workload: str, nodes: int, tasks: int) -> float:
    """Place the tasks of one of `WORKLOADS`, with garbage collection tuned as in a manager. Returns processor seconds."""
    undo = freeze_survivors()
    try:
        return asyncio.run(_place(workload, nodes, tasks))
    finally:
        undo()


def main() -> None:
    parser = argparse.ArgumentParser(description="Measure how long a leader takes to place tasks.")
    parser.add_argument("workload", choices=WORKLOADS)
    parser.add_argument("nodes", type=int)
    parser.add_argument("tasks", type=int)
    asked = parser.parse_args()
    cpu_s = placing_cpu_s(asked.workload, asked.nodes, asked.tasks)
    print(f"{asked.workload} {asked.nodes} nodes {asked.tasks} tasks: placed after {cpu_s:.2f} s")


if __name__ == "__main__":
    main()
