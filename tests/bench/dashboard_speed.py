"""How large the dashboard's pages are in a large cluster, how soon they come, and how soon they show a change."""

import time
from functools import partial
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory

from msgspec.structs import replace

from covey.model.objects import Node, NodeStatus, Revision, Service, Task, TaskStatus
from covey.model.specs import ContainerSpec, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import NodeState, TaskState
from manager.store.draft import Draft
from tests.bench.costs import process_cpu_s, pss_mb
from tests.bench.figures import REPEATS, Benchmark
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.monitoring.dashboard import open_browser, run_dashboard
from tests.support.runs.leftovers import prefix

PER_COMMIT = 100
PAGES = {"Overview": "", "Map": "map", "Nodes": "nodes", "Services": "services"}
_BYTES = "performance.getEntries().reduce((sum, each) => sum + (each.encodedBodySize ?? 0), 0)"
_WATCH = """(selector) => { window.shown = new Promise((resolve, reject) => {
    setTimeout(() => reject(new Error(`${selector} is not shown as down`)), 60_000);
    new MutationObserver(() => {
        if (document.querySelector(selector)?.textContent.includes("Down")) resolve(Date.now());
    }).observe(document.body, {subtree: true, childList: true, characterData: true});
}); }"""


def _id(kind: str, number: int) -> str:
    return f"{kind}{number:024}"


def _add_nodes(count: int, draft: Draft) -> None:
    like = draft.get(Node, "w1".ljust(25, "0"))
    for n in range(count):
        description = replace(like.description, hostname=f"s{n:04}")
        draft.put(Node(_id("n", n), spec=like.spec, description=description, status=like.status))


def _add_services(first: int, nodes: int, replicas: int, draft: Draft) -> None:
    running = TaskStatus(TaskState.RUNNING, at_ns=1)
    for n in range(first, first + PER_COMMIT):
        id, revision_id = _id("s", n), _id("r", n)
        spec = ServiceSpec(f"web-{n}", {}, TaskSpec(ContainerSpec("nginx:1")), ServiceMode(replicas=replicas))
        draft.put(Revision(revision_id, service_id=id, number=1, spec=spec, restart_generation=1))
        draft.put(Service(id, name=spec.name, revision_id=revision_id))
        for slot, number in enumerate(range(n * replicas, (n + 1) * replicas), 1):
            task = Task(_id("t", number), service_id=id, revision_id=revision_id, slot=slot, status=running)
            draft.put(replace(task, node_id=_id("n", number % nodes)))


def _mark_down(id: str, draft: Draft) -> None:
    draft.put(replace(draft.get(Node, id), status=NodeStatus(NodeState.DOWN)))


def measure(table: Benchmark, nodes: int, tasks_per_node: int) -> None:
    with TemporaryDirectory(prefix=f"{prefix()}-speed-") as folder, FakeCluster(Path(folder)) as cluster:
        cluster.change(partial(_add_nodes, nodes))
        for first in range(0, nodes, PER_COMMIT):
            cluster.change(partial(_add_services, first, nodes, tasks_per_node))
        began_s, victims = time.monotonic(), count()
        with run_dashboard(cluster.host) as dashboard:
            row, pid = "The command, until it prints its URL", dashboard.process.pid
            table.add(row, "Time", "s", time.monotonic() - began_s)
            table.add(row, "The dashboard's CPU time", "s", process_cpu_s(pid))
            for row, path in PAGES.items():
                with open_browser(dashboard.url) as page:
                    page.route("**/static/*", lambda route: route.continue_())  # which turns the cache off
                    for _ in range(REPEATS):
                        page.goto("about:blank")
                        before_s, began_s = process_cpu_s(pid), time.monotonic()
                        assert dashboard.request(path)[0] == 200
                        table.add(row, "Time", "s", time.monotonic() - began_s)
                        table.add(row, "The dashboard's CPU time", "s", process_cpu_s(pid) - before_s)
                        page.goto(path)
                        loaded_ms = page.evaluate(
                            "performance.getEntriesByType('navigation')[0].loadEventStart"
                        )
                        table.add(row, "Loaded in Chromium", "s", loaded_ms / 1000)
                        table.add(row, "Size", "kB", page.evaluate(_BYTES) / 1000)
                        if path in ("map", "nodes"):
                            n = next(victims)
                            page.evaluate(_WATCH, f"#n-{_id('n', n)}")
                            began_s = time.time()
                            cluster.change(partial(_mark_down, _id("n", n)))
                            table.add(row, "A change shows", "s", page.evaluate("shown") / 1000 - began_s)
            table.add("The dashboard's memory", "Size", "MB", pss_mb(pid))
