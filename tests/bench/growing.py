"""The leader's processor time while a cluster grows, apart from sessions with agents. The log is in memory.

    python -m tests.bench.growing NODES

There are as many services of ten tasks as nodes, and one global service. Nodes join and services are created one by one,
each after the planners have finished with the one before: so nothing is saved by batching.
"""

import argparse
import asyncio
import logging
import resource
import time
from collections.abc import Iterator
from contextlib import contextmanager

from covey.model.objects import Node, Task
from covey.model.states import TaskState
from covey.v1 import control_pb2 as pb
from covey.wire.services import ControlService
from manager.gc_tuning import freeze_survivors
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog
from tests.support.planners.growing_cluster import (
    SERVICES_PER_NETWORK,
    global_spec,
    growing_cluster,
    service_spec,
)


async def grow(nodes: int) -> dict[str, float]:
    """Return the processor seconds of each step."""
    cpu_s: dict[str, float] = {}

    @contextmanager
    def step(name: str) -> Iterator[None]:
        began_s = time.process_time()
        yield
        cpu_s[name] = time.process_time() - began_s

    async with growing_cluster() as cluster:
        store = cluster.store
        await cluster.create_service(global_spec("monitor"))
        requests = [cluster.join_request() for _ in range(nodes)]
        with step("nodes join"):
            for request in requests:
                await cluster.join(request)
        with step("networks are created"):
            for n in range(0, nodes, SERVICES_PER_NETWORK):
                await cluster.create_network(f"w{n // SERVICES_PER_NETWORK}")
        with step("services are created"):
            for n in range(nodes):
                await cluster.create_service(service_spec(n))
        with step("all tasks start"):
            await cluster.run_all()
        assert all(task.status.state is TaskState.RUNNING for task in store.all(Task))
        with step("a follower applies the log"):
            await (await Store.start(FakeLog(cluster.disk, leads=False))).close()
        with step("a new leader's first pass"):
            await cluster.elect()
        with step("nodes are listed"):
            await cluster.read(ControlService.list_nodes, pb.ListNodesRequest())
        with step("services are listed"):
            await cluster.read(ControlService.list_services, pb.ListServicesRequest())
        with step("a tenth of the nodes die"):
            await cluster.lose(list(store.all(Node))[::10])
    return cpu_s


def main() -> None:
    parser = argparse.ArgumentParser(description="Measure what a growing cluster costs its leader.")
    parser.add_argument("nodes", type=int)
    nodes = parser.parse_args().nodes
    logging.disable()  # it would name each node that dies
    freeze_survivors()
    for name, seconds in asyncio.run(grow(nodes)).items():
        print(f"{name:28} {seconds:8.3f} s")
    print(f"{'memory at most':28} {resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10:8} MiB")


if __name__ == "__main__":
    main()
