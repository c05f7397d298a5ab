"""The store and its logs: writes per second, and memory and start time with many tasks."""

import asyncio
import gc
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from covey.model.objects import Task, TaskStatus
from covey.model.states import TaskState
from manager.store.store import Store
from tests.bench.figures import COVEY, QUICK, Benchmark
from tests.support.store.etcd_server import Server, open_leading
from tests.support.store.raft_ring import RaftRing
from tests.support.store.store_alone import open_alone

pytestmark = pytest.mark.root

ENTRY_BYTES = 1024
WRITES = {1: 100, 100: 500} if QUICK else {1: 1_000, 10: 5_000, 100: 10_000}  # by how many are in flight
TASKS = 2_000 if QUICK else 100_000
TASKS_PER_COMMIT = 2_000


@pytest.fixture
def folder() -> Iterator[Path]:
    with TemporaryDirectory(prefix="covey-bench-", dir="/var/lib") as made:  # /tmp may be in memory
        yield Path(made)


def test_writes(table: Benchmark, folder: Path) -> None:
    table.workload = (
        "Durable writes of about 1 KiB per second, without the API and the planners. The three Raft members are "
        "processes on one disk, connected by mutual TLS."
    )

    async def alone() -> None:
        await commits(
            table, "commits, one manager with its encrypted log", await open_alone(folder / "one", "c1")
        )

    async def over_etcd(server: Server) -> None:
        store = await Store.start(await open_leading(server.access(), "bench"))
        await commits(table, "commits, one manager with one etcd member", store)

    for name in ("one", "raft", "etcd"):
        (folder / name).mkdir()
    asyncio.run(alone())
    ring = RaftRing(folder / "raft", 3)
    try:
        leader = ring.form()
        for in_flight, count in WRITES.items():
            rate = leader.ask("load", at_once=in_flight, count=count, size=ENTRY_BYTES)["per_s"]
            table.add("log entries, three Raft members", f"{in_flight} in flight", "", rate)
    finally:
        ring.close()
    server = Server(folder / "etcd")
    try:
        server.start()
        asyncio.run(over_etcd(server))
    finally:
        server.kill()


async def commits(table: Benchmark, row: str, store: Store) -> None:
    """Measure the commits per second, and close the store."""

    async def write(ids: Iterator[str]) -> None:
        for id in ids:
            draft = store.draft()
            draft.put(Task(id=id, service_id="x" * ENTRY_BYTES))
            await store.commit(draft.transaction())

    try:
        for in_flight, count in WRITES.items():
            ids, began_s = iter([f"{in_flight}-{n}" for n in range(count)]), time.perf_counter()
            await asyncio.gather(*(write(ids) for _ in range(in_flight)))
            table.add(row, f"{in_flight} in flight", "", count / (time.perf_counter() - began_s))
    finally:
        await store.close()


def test_many_tasks(table: Benchmark, folder: Path) -> None:
    table.workload = (
        f"One manager's store with {TASKS:,} running tasks, without their services, nodes and endpoints."
    )
    with ProcessPoolExecutor(
        1, get_context("spawn")
    ) as process:  # this one would reuse memory that it has freed
        for row, unit, value in process.submit(measure_many_tasks, folder).result():
            table.add(row, COVEY, unit, value)


def measure_many_tasks(folder: Path) -> list[tuple[str, str, float]]:
    async def measure() -> list[tuple[str, str, float]]:
        store, before_mb = await open_alone(folder, "c1"), resident_mb()
        for first in range(0, TASKS, TASKS_PER_COMMIT):
            draft = store.draft()
            for n in range(first, first + TASKS_PER_COMMIT):
                draft.put(task(n))
            await store.commit(draft.transaction())
        gc.collect()
        found = [("memory, with the end of the log", "MB", resident_mb() - before_mb)]
        for source in ("the log", "a snapshot"):
            await store.close()
            began_s = time.perf_counter()
            store = await open_alone(folder, "c1")
            found.append((f"start from {source}", "s", time.perf_counter() - began_s))
            await store.save_snapshot()
        await store.close()
        return found

    return asyncio.run(measure())


def task(n: int) -> Task:
    return Task(
        id=f"{n:025}",
        service_id=f"{n % 300:025}",
        revision_id=f"{n % 300:025}",
        slot=n,
        node_id=f"{n % 1000:025}",
        status=TaskStatus(state=TaskState.RUNNING, message="started", at_ns=time.time_ns(), pid=n),
    )


def resident_mb() -> float:
    return int(Path("/proc/self/status").read_text().partition("VmRSS:")[2].split()[0]) * 1024 / 1e6
