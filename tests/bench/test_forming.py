"""`init` and `join`, side by side with Docker Swarm."""

import asyncio
import os
import time
from collections.abc import Callable
from functools import partial

import pytest

from covey import limits
from covey.client.cluster import connect
from covey.client.daemon import connect_daemon
from covey.client.host import Host
from covey.model.states import NodeRole
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths, address_of
from tests.bench import docker_swarm
from tests.bench.docker_packages import current
from tests.bench.figures import Benchmark
from tests.bench.swarm import Swarm, covey_swarm, wait_idle
from tests.bench.timing import poll_until
from tests.support.clusters.dev_cluster import boot_hosts, remove_cluster
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root

CLUSTER = DevClusterConfig(managers=1, workers=2)


def test_init_and_join(table: Benchmark) -> None:
    table.workload = (
        "Three hosts whose daemons run and are in no cluster. From each product's own API call until Docker's API on the "
        "manager lists the node as ready."
    )
    paths = ClusterPaths(f"f{os.getpid()}")
    try:
        boot_hosts(paths, CLUSTER)
        covey = covey_swarm(paths, CLUSTER)
        wait_until("Covey's gateway", covey.socket_of("m1").exists)
        with docker_swarm.docker_hosts(CLUSTER, current()) as docker:
            entries: list[tuple[Swarm, Callable[[str], None]]] = [
                (covey, lambda node: asyncio.run(enter(paths, node))),
                (docker, partial(docker_swarm.enter, docker)),
            ]
            for node in CLUSTER.nodes:
                for swarm, enter_swarm in entries:
                    wait_idle([covey, docker])
                    began_s = time.monotonic()
                    enter_swarm(node)
                    poll_until(f"{node} of {swarm.name} to be ready", partial(swarm.is_ready, node))
                    row = "`init`" if node == "m1" else "`join` of a worker"
                    table.add(row, swarm.name, "s", time.monotonic() - began_s)
    finally:
        remove_cluster(paths)


async def enter(paths: ClusterPaths, node: str) -> None:
    """Run `init` on the manager, and `join` on a worker. As with Docker, that includes asking for the token."""
    async with connect_daemon(Host(paths.socket(node))) as daemon:
        if node == "m1":
            await daemon.init(advertise_address=address_of(node), plain_networks=True)  # as the peer
            return
        async with connect(Host(paths.socket("m1"))) as client:
            token = await client.join_token(NodeRole.WORKER)
        await daemon.join(
            token, f"{address_of('m1')}:{limits.control_port}", advertise_address=address_of(node)
        )
