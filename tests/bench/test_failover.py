"""Several managers: what it takes to go on when the one that leads dies, and what they cost while nothing happens."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field

import pytest

from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.views import ClusterStatus, Reachability
from covey.errors import AlreadyExists, NotFound, Unavailable
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState
from devcluster import membership
from devcluster import nodes as power
from devcluster.paths import REGISTRY, ClusterPaths
from tests.bench import costs, peers
from tests.bench.bench_cluster import TIMEOUT_S, BenchCluster, dev_cluster
from tests.bench.figures import QUICK, Figure, console, machine, show

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]
SIZES = (3,) if QUICK else (3, 5)
ROUNDS = 3 if QUICK else 10
WRITES = 100 if QUICK else 400
IDLE_S = 5.0 if QUICK else 20.0
_PAUSE_S = 0.02

Kill = Callable[[ClusterPaths, str], None]


@dataclass
class Waits:
    """Seconds from the death of the leader, a value each round."""

    accepted: list[float] = field(default_factory=list)
    running: list[float] = field(default_factory=list)


def kill_the_process(paths: ClusterPaths, node: str) -> None:
    """As a crash: its peers see the connections close, and coveyd starts another."""
    power.kill_process(paths, node, "manager")


def test_leader_killed() -> None:
    console.print(f"\n{machine()}")
    for managers in SIZES:
        with dev_cluster(workers=1, managers=managers) as (paths, nodes):
            asyncio.run(measure(paths, nodes, managers))


async def measure(paths: ClusterPaths, nodes: list[str], managers: int) -> None:
    """Kill the leader again and again, in both ways; a worker runs what is asked for meanwhile."""
    figures = [await idle(paths, nodes[:managers])]
    async with asking(paths, nodes, nodes[0]) as bench:
        await bench.remove(await bench.start(bench.pinned("first", nodes[-1])))  # pulls are measured apart
    for node in (await leading(paths, nodes[0], managers), None):
        figures += await writes(paths, nodes, managers, node)
    for kill, what in ((power.power_loss, "its host lost its power"), (kill_the_process, "its process died")):
        waits = Waits()
        for number in range(ROUNDS):
            await one_round(paths, nodes, managers, kill, f"{kill.__name__.replace('_', '-')}{number}", waits)
        figures += [
            Figure(
                f"leader gone ({what}) to next write accepted",
                waits.accepted,
                reference=peers.LEADER_KILLED_WRITE_S,
            ),
            Figure(
                f"leader gone ({what}) to that write's task running",
                waits.running,
                reference=peers.LEADER_KILLED_TASK_S,
            ),
        ]
    show(f"{managers} managers on this machine, {ROUNDS} rounds", figures)


async def idle(paths: ClusterPaths, managers: list[str]) -> Figure:
    """What the managers' processes use while nobody asks for anything."""
    await asyncio.sleep(3.0)  # what joining has stirred up
    before, began = costs.cpu(paths, managers), time.monotonic()
    await asyncio.sleep(IDLE_S)
    used = costs.cpu(paths, managers).since(before).ours.get("manager", 0.0)
    percent = 100 * used / (time.monotonic() - began) / len(managers)
    return Figure("idle, processor used by each manager process", [percent], "%")


async def writes(paths: ClusterPaths, nodes: list[str], managers: int, leader: str | None) -> list[Figure]:
    """Writes through the control API, asked of the leader, or of a manager that passes them on."""
    first = await leading(paths, nodes[0], managers)
    asked = leader or next(node for node in nodes[:managers] if node != first)
    figures = []
    async with asking(paths, nodes, asked) as bench:
        for at_once in (1, 20):
            names = [f"w{at_once}-{number}-{asked}" for number in range(WRITES)]
            waiting, made = iter(names), list[str]()

            async def one_after_another(
                waiting: Iterator[str] = waiting, made: list[str] = made, bench: BenchCluster = bench
            ) -> None:
                for name in waiting:
                    made.append((await bench.client.create_service(bench.spec(name, 0)))[0])

            before, began = _used_ms(paths, nodes), time.monotonic()
            await asyncio.gather(*(one_after_another() for _ in range(at_once)))
            rate = len(made) / (time.monotonic() - began)
            shares = zip(_used_ms(paths, nodes), before, ("nodes", "registry", "this client"), strict=True)
            note = ", ".join(f"{who} {(after - first) / len(made):.1f}" for after, first, who in shares)
            who = "the leader" if leader else "another manager"
            what = f"services created, {at_once} at once, through {who}"
            figures.append(Figure(what, [rate], "/s", note=f"ms of CPU each: {note}"))
            for service_id in made:
                await bench.client.remove_service(service_id)
    return figures


def _used_ms(paths: ClusterPaths, nodes: list[str]) -> tuple[float, float, float]:
    """The processor time that the nodes, the registry and this process have used."""
    registry_s = costs.cgroup_cpu_s(paths.cgroup(REGISTRY))
    return 1000 * costs.cpu(paths, nodes).total, 1000 * registry_s, 1000 * time.process_time()


async def one_round(
    paths: ClusterPaths, nodes: list[str], managers: int, kill: Kill, name: str, waits: Waits
) -> None:
    leader = await leading(paths, nodes[0], managers)
    asked = next(node for node in nodes[:managers] if node != leader)
    async with asking(paths, nodes, asked) as bench:
        spec = bench.pinned(name, nodes[-1])
        kill(paths, leader)
        began = time.monotonic()
        service_id = await created(bench.client, spec)
        waits.accepted.append(time.monotonic() - began)
        await running(bench.client, service_id)
        waits.running.append(time.monotonic() - began)
        await bench.client.remove_service(service_id)
    if not power.coveyd_runs(paths, leader):
        await asyncio.to_thread(power.boot, paths, leader)
        await asyncio.to_thread(power.wait_for_answer, paths, leader)
    await asyncio.to_thread(membership.wait_until_ready, paths, nodes)


@asynccontextmanager
async def asking(paths: ClusterPaths, nodes: list[str], node: str) -> AsyncIterator[BenchCluster]:
    """A cluster that is asked through one of the managers that stay."""
    async with connect(Host(paths.socket(node))) as client:
        bench = BenchCluster(paths, nodes, client)
        with suppress(AlreadyExists):
            await bench.settle_in()
        bench.network_id = (await client.get_network("bench")).network.id
        yield bench


async def leading(paths: ClusterPaths, node: str, managers: int) -> str:
    """The name of the leader, once all managers are there and reach each other."""
    deadline = time.monotonic() + TIMEOUT_S
    seen: ClusterStatus | str = "no answer"
    while time.monotonic() < deadline:
        with suppress(Unavailable):
            async with connect(Host(paths.socket(node))) as client:
                seen = await client.status()
                leaders = [each.hostname for each in seen.managers if each.leader]
                well = [m for m in seen.managers if m.voter and m.reachability is Reachability.REACHABLE]
                if len(well) == managers and len(leaders) == 1:
                    return leaders[0]
        await asyncio.sleep(0.1)
    raise AssertionError(f"{managers} managers were not all there within {TIMEOUT_S:g} s: {seen}")


async def created(client: ClusterClient, spec: ServiceSpec) -> str:
    """Ask until the service is accepted; gives its id."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        try:
            return (await client.create_service(spec))[0]
        except AlreadyExists:  # an attempt whose answer was lost
            return (await client.get_service(spec.name)).service.id
        except Unavailable:
            assert time.monotonic() < deadline, f"no write was accepted within {TIMEOUT_S:g} s"
            await asyncio.sleep(_PAUSE_S)


async def running(client: ClusterClient, service_id: str) -> None:
    """Wait until the service's one task runs."""
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        with suppress(Unavailable, NotFound):
            tasks = await client.tasks(service_id)
            if any(task.status.state is TaskState.RUNNING for task in tasks):
                return
        await asyncio.sleep(_PAUSE_S)
    raise AssertionError(f"the task did not run within {TIMEOUT_S:g} s")
