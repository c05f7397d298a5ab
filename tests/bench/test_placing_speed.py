"""How long a leader takes to place tasks."""

from tests.bench.figures import QUICK, REPEATS, Benchmark
from tests.bench.placing import REPLICAS, SERVICES_PER_NETWORK, placing_cpu_s
from tests.support.runs.bench_workloads import PLACING_SIZES

LARGEST = (10, 1_000) if QUICK else (1_000, 100_000)  # measured once
COLUMNS = {"real": "Services as deployed", "bare": "One bare service"}


def test_placing(table: Benchmark) -> None:
    table.workload = (
        "The leader's CPU time from the commit of the services until the last task has its node. The log is in memory, "
        f"and the nodes exist only in the store. *As deployed*: services of {REPLICAS} tasks with a memory reservation "
        f"and no published port, {SERVICES_PER_NETWORK} services on each overlay network. *Bare*: all tasks in one "
        "service without a network, port or reservation, as in SwarmKit's scheduler benchmark."
    )
    for nodes, tasks in (*PLACING_SIZES * REPEATS, LARGEST):
        for workload, column in COLUMNS.items():
            table.add(
                f"{tasks:,} tasks on {nodes:,} nodes", column, "s", placing_cpu_s(workload, nodes, tasks)
            )
