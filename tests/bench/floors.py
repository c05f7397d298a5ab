"""The lower bound for starting containers: the OCI runtime without a cluster."""

import asyncio
import os
import time
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path
from tempfile import TemporaryDirectory

from covey.io import netns
from devcluster import cgroups
from tests.bench import costs
from tests.bench.swarm import Cost
from tests.support.agents.container_bed import ContainerBed, container_bed


def runtime_alone(count: int) -> Cost:
    """Create and start sleeping containers by the OCI runtime alone, in namespaces that already exist.

    This runs in its own process and cgroup, because conmon and most of runc stay in the cgroup of their parent.
    """
    group = f"covey-bench-{os.getpid()}"
    cgroups.create(group)
    try:
        with ProcessPoolExecutor(1, get_context("spawn"), cgroups.join, (group,)) as process:
            return process.submit(_runtime, count, group).result()
    finally:
        cgroups.remove(group)


def _runtime(count: int, group: str) -> Cost:
    with (
        TemporaryDirectory(prefix="covey-bench-", dir="/var/lib") as folder,  # overlayfs needs a real disk
        container_bed(Path(folder) / "bed", f"{group}/bed") as bed,
    ):
        paths = [Path(folder) / "netns" / f"c{number}" for number in range(count)]
        for path in paths:
            netns.create(path)
        try:
            return asyncio.run(_run_containers(bed, paths, group))
        finally:
            for path in paths:
                netns.delete(path)


async def _run_containers(bed: ContainerBed, paths: list[Path], group: str) -> Cost:
    await bed.runtime.open()

    async def one(path: Path) -> None:
        await bed.runtime.create(bed.container(path.name, "sleep", "1000000", netns=str(path)))
        await bed.runtime.start(path.name)

    began, before = time.monotonic(), costs.cgroup_cpu_s(group)
    async with asyncio.TaskGroup() as starts:  # the runtime itself limits how many start at once
        for path in paths:
            starts.create_task(one(path))
    wall_s, cpu_s = time.monotonic() - began, costs.cgroup_cpu_s(group) - before
    for path in paths:
        await bed.runtime.remove(path.name)
    await bed.runtime.close()
    return Cost(wall_s, cpu_s)
