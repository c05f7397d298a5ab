"""Prometheus' view of a cluster: every node's page, while a service is deployed and while a process hangs."""

import pytest

from devcluster import nodes
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.faults.prober import inside
from tests.support.monitoring.metrics_pages import scrape, whole_page

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]


def up(dev: DevCluster, node: str) -> set[str]:
    """The processes of a node that answer."""
    return {
        labels[0].removeprefix("process=")
        for (name, *labels), value in scrape(dev, node).items()
        if name == "covey_process_up" and value
    }


def test_every_node_has_a_page(dev: DevCluster) -> None:
    node_processes = {"coveyd", "gateway", "agent", "dns"}
    dev.until("all of m1's metrics", lambda: up(dev, "m1") == {*node_processes, "manager"})
    for node in ("w1", "w2"):
        dev.until(f"all of {node}'s metrics", lambda node=node: up(dev, node) == node_processes)

    dev.create("web", "--replicas", "3", "--replicas-max-per-node", "1", dev.tools)
    desired = ("covey_service_tasks_desired", "process=manager", "service=web")
    running = ("covey_service_tasks_running", "process=manager", "service=web")
    dev.until("the metrics to show the service", lambda: scrape(dev, "m1").get(running) == 3)
    seen = whole_page(dev, "m1")
    assert seen[desired] == 3
    assert seen["swarm_manager_nodes", "process=manager", "state=ready"] == 3
    assert seen["swarm_manager_leader", "process=manager"] == 1
    assert seen["covey_node_info", "node=m1", "process=coveyd"] == 1
    free, size = (seen[f"covey_node_disk_{what}_bytes", "process=coveyd"] for what in ("free", "size"))
    assert 0 < free < size

    assert seen["covey_task_start_seconds_count", "process=manager", "state=running"] >= 3
    assert seen["covey_raft_disk_write_seconds_count", "process=manager"] > 0

    assert inside(next(iter(traces.containers(dev.paths, "w1").values())), "nslookup", "web")
    found = whole_page(dev, "w1")
    assert found["covey_agent_connected", "process=agent"] == 1
    assert sum(value for (name, *_), value in found.items() if name == "covey_dns_answers_total") > 0
    (task,) = {labels[-1] for (name, *labels) in found if name.startswith("covey_task_cpu_seconds")}
    for name in ("cpu_seconds_total", "memory_bytes", "network_received_bytes_total", "connections"):
        assert (f"covey_task_{name}", "process=agent", "service=web", task) in found

    nodes.pause(dev.paths, "w1", "dns")
    try:
        dev.until("the frozen process to show", lambda: up(dev, "w1") == node_processes - {"dns"})
    finally:
        nodes.resume(dev.paths, "w1")
    dev.until("it to be back", lambda: up(dev, "w1") == node_processes)
