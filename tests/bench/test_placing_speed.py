"""How long a leader takes to place tasks: from the commit of services to that of the last task's node.

The workloads are those of SwarmKit's scheduler benchmark: a log in memory, and nodes that are only in the store. The
reference has the best of SwarmKit's own figures, from a quiet machine with 2 cores. `COVEY_BENCH_PLACING="10,000 tasks"`
runs only the workloads with these words.
"""

import asyncio
import os
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from random import Random
from typing import NamedTuple

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster, Node, NodeDescription, NodeStatus, Object, Revision, Service, Task
from covey.model.specs import (
    ContainerSpec,
    NodeSpec,
    Placement,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import Availability, NodeState
from manager.gc_tuning import freeze_survivors
from manager.leader.planning_loop import lead
from manager.store.store import Store, Watch
from tests.bench.figures import QUICK, Figure, machine, show
from tests.fakes.fake_log import FakeLog

TIMEOUT_S = 900.0
PER_COMMIT = 5_000


class Workload(NamedTuple):
    """`every` is which share of the nodes is eligible: each, or each third."""

    kind: str
    nodes: int
    tasks: int
    reference_s: float | None
    every: int = 1

    def __str__(self) -> str:
        share = "" if self.every == 1 else f", 1 in {self.every} eligible"
        return f"{self.kind}, {self.tasks:,} tasks on {self.nodes:,} nodes{share}"


QUICK_ONES = (
    Workload("one service", 1_000, 1_000, 0.11),
    Workload("one service", 1_000, 10_000, 0.49),
    Workload("one-off services", 1_000, 1_000, 0.12),
)
ALL = (
    *QUICK_ONES,
    Workload("one-off services", 1_000, 10_000, 1.55),
    Workload("one service", 1_000, 100_000, 8.0),
    Workload("one service", 10_000, 100_000, 8.2),
    Workload("one-off services", 1_000, 100_000, 15.0),
    Workload("one-off services", 1_000, 100_000, 27.0, every=3),
    Workload("one-off services", 5_000, 100_000, 72.0, every=3),
    Workload("one-off services", 100_000, 1_000, 43.0),
    Workload("one service", 100_000, 100_000, 26.0),
    Workload("one service", 100_000, 1_000_000, None),
)


def node(n: int, workload: Workload) -> Node:
    address = f"10.{99 + (n >> 16)}.{n >> 8 & 255}.{n & 255}"
    labels = {"eligible": "yes"} if n % workload.every == 0 else {}
    return Node(
        id=f"n{n:024}",
        spec=NodeSpec(availability=Availability.ACTIVE, labels=labels),
        description=NodeDescription(hostname=f"n{n}", data_address=address),
        status=NodeStatus(state=NodeState.READY, address=address),
    )


def service(n: int, workload: Workload, services: int) -> tuple[Service, Revision]:
    constraints = ("node.labels.eligible == yes",) if workload.every > 1 else ()
    task = TaskSpec(container=ContainerSpec(image="i"), placement=Placement(constraints=constraints))
    spec = ServiceSpec(name=f"s{n}", task=task, mode=ServiceMode(replicas=workload.tasks // services))
    return Service(id=f"s{n}", name=f"s{n}", revision_id=f"r{n}"), Revision(
        id=f"r{n}", service_id=f"s{n}", number=1, spec=spec
    )


async def write_many(store: Store, objects: Sequence[Object]) -> None:
    for first in range(0, len(objects), PER_COMMIT):
        draft = store.draft()
        for each in objects[first : first + PER_COMMIT]:
            draft.put(each)
        await store.commit(draft.transaction())


async def wait_placed(watch: Watch, tasks: int) -> None:
    placed = 0
    async for commit in watch:
        for change in commit.changes:
            after, before = change.after, change.before
            if isinstance(after, Task) and after.node_id:
                placed += not (isinstance(before, Task) and before.node_id)
        if placed >= tasks:
            return


async def place(workload: Workload) -> tuple[float, float]:
    """Return the seconds, and the processor's seconds."""
    services = 1 if workload.kind == "one service" else workload.tasks
    store = await Store.start(FakeLog())
    await write_many(store, [Cluster(id="c", feature_level=FEATURE_LEVEL)])
    await write_many(store, [node(n, workload) for n in range(workload.nodes)])
    watch = store.watch()
    began, cpu_began = time.perf_counter(), time.process_time()
    await write_many(store, [each for n in range(services) for each in service(n, workload, services)])
    leading = asyncio.create_task(lead(store, Random(1)))
    try:
        async with asyncio.timeout(TIMEOUT_S):
            await wait_placed(watch, workload.tasks)
        return time.perf_counter() - began, time.process_time() - cpu_began
    finally:
        leading.cancel()
        await asyncio.gather(leading, return_exceptions=True)
        await store.close()


@contextmanager
def tuned_as_in_a_manager() -> Iterator[None]:
    undo = freeze_survivors()
    try:
        yield
    finally:
        undo()


def test_placing() -> None:
    print(f"\n{machine()}")
    wanted, figures = os.environ.get("COVEY_BENCH_PLACING", ""), list[Figure]()
    for workload in QUICK_ONES if QUICK else ALL:
        if wanted in str(workload):
            with tuned_as_in_a_manager():
                took_s, cpu_s = asyncio.run(place(workload))
            print(f"  {workload}: {took_s:.2f} s, {cpu_s:.2f} CPU s", flush=True)
            figures.append(Figure(str(workload), [took_s], cpu_s=[cpu_s], reference=workload.reference_s))
    show("From the commit of services to that of the last task's node", figures)
