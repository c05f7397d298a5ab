"""What the table of a large network costs a node: as a whole, and row by row."""

from statistics import median

import pytest

from tests.bench.figures import QUICK, Benchmark
from tests.bench.large_tables import BACKENDS
from tests.support.networks.large_tables_bed import measured

pytestmark = pytest.mark.root

ENDPOINTS = (300,) if QUICK else (1_000, 10_000)
TASKS = 2 if QUICK else 20


def test_tables(table: Benchmark) -> None:
    table.workload = (
        f"One node with {TASKS} tasks on an overlay network and on the ingress network. Each network has so many "
        f"endpoints on 20 other nodes, in services of {BACKENDS} with a virtual address or a published port. From the "
        "manager's message until the kernel has the change; for one row, the median of 15 changes."
    )
    for endpoints in ENDPOINTS:
        found = measured(endpoints, TASKS)
        assert found.findings == ()
        for row, taken_ms in {
            "the overlay network's whole table": found.whole,
            "... the longest stall of the agent's event loop meanwhile": found.longest_stall,
            "... one changed row": median(found.changed),
            "the ingress network's whole table": found.published,
            "... one changed row of it": median(found.published_changed),
            "an audit of the node's networks": found.audited,
        }.items():
            table.add(row, f"{endpoints:,} endpoints", "ms", taken_ms)
