"""How soon other nodes know of a new task, and of one that has died."""

import asyncio
import os
import signal
import time

from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.model.objects import Task
from covey.model.specs import (
    ContainerSpec,
    NetworkAttachmentSpec,
    NetworkSpec,
    Placement,
    RestartPolicy,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import TaskState
from devcluster.paths import ClusterPaths
from tests.bench.dns_queries import Resolving
from tests.bench.figures import COVEY, QUICK, Benchmark
from tests.bench.removal_watch import Caller, RemovalWatch
from tests.bench.swarm import IMAGE
from tests.bench.timing import TIMEOUT_S
from tests.support.waiting import wait_until_async

TIMES = 1 if QUICK else 5
_QUIET_S = 0.5  # until the tables no longer change
_RESTART_DELAY_NS = 3600 * 10**9  # a replacement would change the tables, too


async def measure(paths: ClusterPaths, nodes: list[str], table: Benchmark) -> None:
    async with connect(Host(paths.socket("m1"))) as client:
        network = await client.create_network(NetworkSpec(name="propagation"))
        callers = []
        for node in nodes:
            (task,) = await start(client, spec(paths, network, f"client-{node}", node, 1))
            callers.append(Caller(node, paths.run(node) / "netns", task.id))
        for number in range(TIMES):
            with Resolving(callers[0].netns_dir / callers[0].task_id, f"tasks.web{number}") as resolving:
                tasks = await start(client, spec(paths, network, f"web{number}", "w1", 2))
                resolved_ns = await wait_until_async("the new name", lambda each=resolving: each.first_ns)
            taken_ms = (resolved_ns - min(task.status.at_ns for task in tasks)) / 1e6
            table.add("a task runs, until another node resolves its address", COVEY, "ms", taken_ms)
            await asyncio.sleep(_QUIET_S)
            taken_ms = await kill(client, paths, callers, tasks[0])
            table.add("a task is killed, until no node sends it new connections", COVEY, "ms", taken_ms)


def spec(paths: ClusterPaths, network: str, name: str, node: str, replicas: int) -> ServiceSpec:
    task = TaskSpec(
        container=ContainerSpec(
            image=f"{paths.registry}/{IMAGE}", command=("sleep", "1000000"), stop_signal="SIGKILL"
        ),
        networks=(NetworkAttachmentSpec(target=network),),
        placement=Placement(constraints=(f"node.hostname=={node}",)),
        restart=RestartPolicy(delay_ns=_RESTART_DELAY_NS),
    )
    return ServiceSpec(name=name, task=task, mode=ServiceMode(replicas=replicas))


async def start(client: ClusterClient, service: ServiceSpec) -> list[Task]:
    service_id, _ = await client.create_service(service)

    async def all_running() -> list[Task]:
        tasks = [each for each in await client.tasks(service_id) if each.status.state == TaskState.RUNNING]
        return tasks if len(tasks) == service.mode.replicas else []

    return await wait_until_async(f"the tasks of {service.name}", all_running, TIMEOUT_S)


async def kill(client: ClusterClient, paths: ClusterPaths, callers: list[Caller], task: Task) -> float:
    """Kill a task on w1, and return the milliseconds until no caller's virtual address leads to it."""
    (virtual_ip,) = (await client.get_service(task.service_id)).service.virtual_ips
    pid = int((paths.state("w1") / "containers" / task.id / "pid").read_text())
    with RemovalWatch(callers, virtual_ip.address) as watch:
        began_s = time.monotonic()
        os.kill(pid, signal.SIGKILL)
        watch.wait()
        return (time.monotonic() - began_s) * 1000
