"""What a thousand nodes cost the managers, through real connections."""

import pytest

from tests.bench import dashboard_speed
from tests.bench.figures import QUICK, Benchmark
from tests.bench.large_cluster import Cost, large_cluster
from tests.bench.placing import REPLICAS, SERVICES_PER_NETWORK

pytestmark = pytest.mark.timeout(1_800)

SMALL, LARGE = (10, 100) if QUICK else (100, 1_000)
TASKS_PER_NODE = 10
TIME, CPU, MESSAGES = "Time", "Managers' CPU time", "Messages"


def add(table: Benchmark, row: str, cost: Cost) -> None:
    table.add(row, TIME, "s", cost.seconds)
    table.add(row, CPU, "s", cost.cpu_s)
    table.add(row, MESSAGES, "", cost.messages)


def test_ten_times_the_cluster(table: Benchmark) -> None:
    table.workload = (
        "One manager, and stand-ins for agents in one other process. Each has its own certificate and connection and "
        "the agent's own session, but starts no containers. They join from many addresses, within the usual rate "
        f"limits. Services have {REPLICAS} tasks, {SERVICES_PER_NETWORK} share an overlay network, and every tenth "
        "publishes a port. Messages are those of all sessions in both directions, without heartbeats."
    )
    cpu_s = {}
    for nodes in (SMALL, LARGE):
        tasks = nodes * TASKS_PER_NODE
        with large_cluster() as large:
            costs = {
                f"{nodes:,} nodes join": large.join(nodes),
                f"... {tasks:,} tasks start on them": large.deploy(tasks),
                f"... a published service is updated, at {nodes:,} nodes": large.update_published_service(),
            }
            for row, cost in costs.items():
                add(table, row, cost)
            cpu_s[nodes] = sum(cost.cpu_s for cost in costs.values())
            rest = large.rest()
            table.add(f"... at rest, at {nodes:,} nodes", CPU, "% of a core", 100 * rest.cpu_s / rest.seconds)
            table.add(f"... at rest, at {nodes:,} nodes", "Leader's memory", "MB", rest.leader_mb)
            large.autoscale(nodes // 10)
            rest = large.rest()
            row = f"... at rest, with {nodes // 10} autoscaled services"
            table.add(row, CPU, "% of a core", 100 * rest.cpu_s / rest.seconds)
            assert not large.marked_down()
    table.add("the three steps, large cluster against small", CPU, "times", cpu_s[LARGE] / cpu_s[SMALL])


def test_faults(table: Benchmark) -> None:
    table.workload = (
        f"Three managers with the same {LARGE:,} stand-ins and {LARGE * TASKS_PER_NODE:,} tasks, which all share the "
        "machine. Meanwhile `covey node ls` runs once a second on a manager that did not lead; its time includes the "
        "start of the command."
    )
    for store, etcd in (("Raft", False), ("etcd", True)):
        with large_cluster(managers=3, etcd=etcd) as large:
            large.join(LARGE)
            large.deploy(LARGE * TASKS_PER_NODE)
            faults = {
                f"{store}: the leader loses power, until all are back": large.kill_leader,
                f"{store}: {LARGE // 10} nodes fall silent, until their tasks run": lambda: large.kill_nodes(
                    LARGE // 10
                ),
            }
            for row, fault in faults.items():
                with large.listing_nodes(large.follower) as seconds:
                    add(table, row, fault())
                table.add(row, "Slowest `node ls`", "s", max(seconds))
            assert len(large.marked_down()) == LARGE // 10


def test_the_dashboard(table: Benchmark) -> None:
    table.workload = (
        f"`covey dashboard` and Chromium, with {LARGE:,} nodes and {LARGE * TASKS_PER_NODE:,} tasks of {LARGE:,} "
        "services, which exist only in a manager's store. That manager reports no problems. "
        "A page is loaded with its style sheet and script, without a "
        "cache. The change is a node that goes down; it counts from before its commit until the open page has it."
    )
    dashboard_speed.measure(table, LARGE, TASKS_PER_NODE)
