"""How many requests are lost while tasks are replaced, moved and removed."""

import pytest

from devcluster.cluster_config import DevClusterConfig
from tests.bench.bench_cluster import dev_cluster
from tests.bench.figures import COVEY, QUICK, Benchmark
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.traffic.service_under_load import ServiceUnderLoad

pytestmark = pytest.mark.root

CLUSTER = DevClusterConfig(managers=1, workers=2)
REPLICAS = 4 if QUICK else 10
CLIENTS = 8 if QUICK else 50
PAUSE_MS = 30


def test_requests_lost(table: Benchmark) -> None:
    table.workload = (
        f"One manager and two workers; one service with {REPLICAS} tasks, a health check, an overlay network and a "
        f"published port. It is updated (stop-first), rolled back, updated (start-first), scaled to half and back, moved "
        f"off a drained node, and restarted. Meanwhile {CLIENTS} clients send HTTP requests without "
        f"retries, with a pause of {PAUSE_MS} ms: half on new connections and half on reused ones; half from outside to "
        "each node's published port, and half from containers to the virtual address and to `tasks.NAME`."
    )
    with dev_cluster(CLUSTER) as paths:
        service = ServiceUnderLoad(DevCluster(paths, CLUSTER), REPLICAS)
        service.begin()
        with service.load(PAUSE_MS, CLIENTS) as load:
            for name, change in service.changes.items():
                with load.phase(name):
                    change()
    phases = load.phases()
    requests = sum(phase.requests for phase in phases)
    table.add("requests lost", COVEY, f"of {requests:,}", sum(phase.failed for phase in phases))
    table.add("the slowest answer", COVEY, "ms", max(phase.worst_ms for phase in phases))
    print(load.table())
    for source, failure in load.failures()[:20]:
        print(f"lost, sent from {source}: {failure}")
