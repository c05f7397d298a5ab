"""What the usage history costs a node, and how soon the dashboard shows a week of it."""

import time
from pathlib import Path

import pytest

from devcluster import members
from devcluster.cluster_config import DevClusterConfig
from tests.bench import costs
from tests.bench.bench_cluster import dev_cluster
from tests.bench.figures import QUICK, REPEATS, Benchmark
from tests.bench.swarm import Swarm, covey_swarm, wait_idle
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.monitoring.dashboard import Dashboard, run_dashboard
from tests.support.monitoring.usage_week import give_history, history_file, write_week

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]

CLUSTER = DevClusterConfig(managers=1, workers=2)
SERVICES = [f"application_service-{number:03}" for number in range(10 if QUICK else 100)]
WINDOW_S = 60  # the length of a measurement: four samples, and one write
_SETTLE_S = 10  # for work after the start of an agent that is too little for `wait_idle` to notice


def add_rest(table: Benchmark, dev: DevCluster, swarm: Swarm, row: str) -> None:
    """Measure both workers at the same time, and then with their settings swapped."""
    for off, on in (("w1", "w2"), ("w2", "w1")):
        with dev.having(off, usage_history="0"):
            dev.kill(on, "agent")  # so that both agents are equally old
            dev.until_agents_answer()
            wait_idle([swarm])
            time.sleep(_SETTLE_S)
            before_s = {node: swarm.cpu_s(node) for node in (on, off)}
            time.sleep(WINDOW_S)
            for node, column in ((on, "with history"), (off, "without")):
                used_ms = (swarm.cpu_s(node) - before_s[node]) * 1000
                table.add(f"{row}: CPU time of the node in a minute", column, "ms", used_ms)
                table.add(f"{row}: memory of the agent", column, "MB", agent_mb(dev, node))


def agent_mb(dev: DevCluster, node: str) -> float:
    return sum(map(costs.pss_mb, members.processes_of_module(dev.paths, node, "agent")))


def add_page(table: Benchmark, dev: DevCluster, dashboard: Dashboard, row: str, path: str) -> None:
    def cpu_s() -> float:
        pids = (
            pid
            for node in CLUSTER.nodes
            for module in ("agent", "manager")
            for pid in members.processes_of_module(dev.paths, node, module)
        )
        return sum(map(costs.process_cpu_s, (dashboard.process.pid, *pids)))

    before_s, began_s = cpu_s(), time.monotonic()
    page = dev.until("the plots", lambda: text if "CPU: mean" in (text := dashboard.request(path)[1]) else "")
    table.add(row, "with history", "s", time.monotonic() - began_s)
    table.add(f"{row}: CPU time of dashboard, manager and agents", "with history", "s", cpu_s() - before_s)
    assert "o usage history from" not in page


def test_usage_history(table: Benchmark, tmp_path: Path) -> None:
    table.workload = (
        f"One manager and two workers, first without tasks, then with {len(SERVICES)} global services that sleep. One "
        "worker has its history off, and then the other. The week is made up: each service is busy on each node all "
        "the time, with all metrics. A page is loaded by a new dashboard, which has nothing cached."
    )
    with dev_cluster(CLUSTER) as paths:
        dev, swarm = DevCluster(paths, CLUSTER), covey_swarm(paths, CLUSTER)
        dev.until_gateways_answer()
        add_rest(table, dev, swarm, "No tasks")
        dev.covey("network", "create", "--subnet", "10.200.0.0/22", "bench")
        for name in SERVICES:
            swarm.request("POST", "/services/create", swarm.spec(1) | {"Name": name, "Mode": {"Global": {}}})
        tasks = len(SERVICES) * len(CLUSTER.nodes)
        dev.until(
            "all tasks",
            lambda: sum(t["Status"]["State"] == "running" for t in swarm.get("/tasks")) == tasks,
            900,
        )
        add_rest(table, dev, swarm, f"{len(SERVICES)} tasks")
        write_week(tmp_path / "week.db", SERVICES, int(time.time()))
        for node in CLUSTER.nodes:
            give_history(dev, node, tmp_path / "week.db")
        wait_idle([swarm])
        w1, before_mb = dev.call(lambda client: client.get_node("w1")).id, agent_mb(dev, "w1")
        pages = {
            "the cluster": "usage",
            "a node": f"nodes/{w1}/usage",
            "a service": f"services/{SERVICES[0]}/usage",
        }
        for _ in range(REPEATS):
            with run_dashboard(paths.socket("m1")) as dashboard:
                dashboard.request("usage?range=5m")  # compiles the templates
                for name, path in pages.items():
                    add_page(table, dev, dashboard, f"A week of {name}", f"{path}?range=7d")
        table.add("Growth of an agent by these pages", "with history", "MB", agent_mb(dev, "w1") - before_mb)
        files = history_file(dev, "w1").parent.glob("usage.db*")
        table.add(
            "A week on a node's disk", "with history", "MB", sum(each.stat().st_size for each in files) / 1e6
        )
