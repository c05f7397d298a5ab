"""What Docker's clients cost the gateway in a large cluster."""

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

from covey.model.objects import Revision, Service, Task, TaskStatus
from covey.model.specs import ContainerSpec, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import TaskState
from manager.store.draft import Draft
from tests.bench.costs import process_cpu_s
from tests.bench.figures import QUICK, Benchmark
from tests.support.commands.fake_cluster import NODES, FakeCluster
from tests.support.docker_api.gateway_process import ROOT, gateway
from tests.support.runs.leftovers import prefix

SERVICES = 100 if QUICK else 1_000
TASKS_EACH, PER_COMMIT = 10, 100
SECONDS = 1 if QUICK else 3
REQUESTS = (
    ("`GET /services`, one client", 1, "/services"),
    ("`GET /tasks`, one client", 1, "/tasks"),
    ("`GET /nodes`, 16 clients", 16, "/nodes"),
    ("50 clients that poll as `docker service create` does", 50, "wait"),
)


def add_services(number: int) -> Callable[[Draft], None]:
    """Return a change that adds running services, from this number on."""

    def act(draft: Draft) -> None:
        for n in range(number, number + PER_COMMIT):
            id, revision_id = f"s{n:04}".ljust(25, "0"), f"r{n:04}".ljust(25, "0")
            spec = ServiceSpec(
                f"web-{n}", {"a": "b"}, TaskSpec(ContainerSpec("nginx:1")), ServiceMode(replicas=TASKS_EACH)
            )
            draft.put(Revision(revision_id, service_id=id, number=1, spec=spec, restart_generation=1))
            draft.put(Service(id, name=spec.name, revision_id=revision_id))
            for slot in range(1, TASKS_EACH + 1):
                draft.put(
                    Task(
                        f"t{n:04}{slot:02}".ljust(25, "0"),
                        service_id=id,
                        revision_id=revision_id,
                        slot=slot,
                        node_id=NODES[slot % 2].ljust(25, "0"),
                        desired_state=TaskState.RUNNING,
                        status=TaskStatus(TaskState.RUNNING, at_ns=1),
                    )
                )

    return act


def test_requests(table: Benchmark) -> None:
    table.workload = (
        f"The gateway and a manager with {SERVICES:,} services of {TASKS_EACH} tasks each, without networks or ports, "
        f"which exist only in the store. Each row takes {SECONDS} s."
    )
    with (
        TemporaryDirectory(prefix=f"{prefix()}-speed-") as folder,
        FakeCluster(Path(folder)) as cluster,
        gateway(cluster) as (api, pid),
    ):
        for number in range(0, SERVICES, PER_COMMIT):
            cluster.change(add_services(number))
        for row, clients, path in REQUESTS:
            before_s = process_cpu_s(pid)
            arguments = (str(api), str(clients), str(SECONDS), path)
            done = subprocess.run(
                [sys.executable, "-m", "tests.bench.docker_clients", *arguments],
                stdout=subprocess.PIPE, text=True, check=True, cwd=ROOT,
            )  # fmt: skip
            rate, p50_ms, p99_ms = map(float, done.stdout.split())
            each_ms = (process_cpu_s(pid) - before_s) / (rate * SECONDS) * 1000
            table.add(row, "Requests per second", "", rate)
            table.add(row, "p50", "ms", p50_ms)
            table.add(row, "p99", "ms", p99_ms)
            table.add(row, "The gateway's CPU time of each", "ms", each_ms)
