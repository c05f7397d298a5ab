"""A cluster as Docker's clients see it, and how long their requests take. The same code measures Covey and Docker."""

import asyncio
import itertools
import json
import subprocess
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import quote

import aiohttp

from covey.errors import Unavailable
from devcluster import cgroups, nodes
from devcluster.cluster_config import DevClusterConfig
from devcluster.fabric import Fabric
from devcluster.paths import ClusterPaths
from tests.bench import costs
from tests.bench.figures import COVEY, QUICK, Benchmark
from tests.bench.timing import TIMEOUT_S, pause_s, poll_until
from tests.support.docker_api.unix_http import ask
from tests.support.waiting import wait_until

IMAGE = "demo/web:1"  # the smallest sample; its busybox has `sleep`
_API = "/v1.41"
REST_S = 1 if QUICK else 30  # long enough for all frequent periodic work, which a short window hits or misses
_SETTLE_S = 0 if QUICK else 6  # for what follows a start and is too little for `wait_idle` to notice
_IDLE_WINDOW_S = 0.5
_numbers = itertools.count()

Json = dict[str, Any]


@dataclass(frozen=True)
class Cost:
    """Seconds, and the CPU seconds of everything on the nodes."""

    wall_s: float
    cpu_s: float


@dataclass
class Swarm:
    """One cluster. Requests go to the manager `asked`.

    The time at which a task began to run is taken from its status, so it does not depend on how often that is polled.
    """

    name: str
    paths: ClusterPaths
    config: DevClusterConfig
    socket_of: Callable[[str], Path]
    boot: Callable[[str], None]
    image: str = IMAGE
    asked: str = "m1"

    # --- requests ---

    def request(self, method: str, url: str, given: object = None) -> Any:
        response, body = ask(self.socket_of(self.asked), _API + url, method, given=given)
        if response.status >= 500:
            raise Unavailable(f"{self.name}: {method} {url}: {body.decode()}")
        assert response.status < 300, f"{self.name}: {method} {url}: {body.decode()}"
        return json.loads(body) if body.strip() else None

    def get(self, url: str, **filters: str) -> Any:
        text = json.dumps({key: [value] for key, value in filters.items()})
        return self.request("GET", f"{url}?filters={quote(text)}" if filters else url)

    def update(self, url: str, change: Callable[[Json], object]) -> None:
        """Change the spec of a service or a node."""
        found = self.get(url)
        change(found["Spec"])
        self.request("POST", f"{url}/update?version={found['Version']['Index']}", found["Spec"])

    def nodes(self) -> dict[str, Json]:
        """Return the nodes by their host names."""
        return {each["Description"].get("Hostname", ""): each for each in self.get("/nodes")}

    def leaders(self) -> list[str]:
        """Return the host name of the leader, or none during an election."""
        return [name for name, node in self.nodes().items() if node.get("ManagerStatus", {}).get("Leader")]

    def tasks(self, service: str) -> list[Json]:
        """Return the tasks that run and are meant to."""
        found = self.get("/tasks", service=service)
        return [each for each in found if each["DesiredState"] == each["Status"]["State"] == "running"]

    def tasks_on(self, node: str, service: str) -> set[str]:
        node_id = self.nodes()[node]["ID"]
        return {task["ID"] for task in self.tasks(service) if task["NodeID"] == node_id}

    def spec(self, replicas: int, node: str = "") -> Json:
        """Return a service with a new name. With `node`, its tasks run only there."""
        return {
            "Name": f"bench{next(_numbers)}",
            "TaskTemplate": {
                "ContainerSpec": {
                    "Image": self.image,
                    "Command": ["sleep", "1000000"],
                    "StopSignal": "SIGKILL",  # `sleep` as a container's first process ignores SIGTERM
                },
                "RestartPolicy": {"Condition": "any", "Delay": 0},
                "Networks": [{"Target": "bench"}],
                "Placement": {"Constraints": [f"node.hostname=={node}"] if node else []},
            },
            "Mode": {"Replicated": {"Replicas": replicas}},
            "EndpointSpec": {"Mode": "dnsrr"},  # Docker has no virtual addresses on kernels without IPVS
        }

    # --- what is measured ---

    def create(self, replicas: int, node: str = "") -> tuple[str, Cost]:
        """Create a service, and wait until its last task runs."""
        stop = self.stopwatch()
        service = self.request("POST", "/services/create", self.spec(replicas, node))["ID"]
        return service, stop(self.wait_running(service, replicas))

    def remove(self, service: str) -> Cost:
        """Remove the only service, and wait until no container has a process."""
        stop = self.stopwatch()
        self.request("DELETE", f"/services/{service}")
        return stop(self.wait_containers(0))

    def run(self, *command: str) -> Cost:
        """Run a client of this cluster."""
        stop = self.stopwatch()
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False)
        assert done.returncode == 0, done.stderr
        return stop(time.time())

    def stopwatch(self) -> Callable[[float], Cost]:
        """Start a measurement. The function that is returned ends it, at the time that it is given."""
        used_s, began_s = self.cpu_s(), time.time()
        return lambda ended_s: Cost(ended_s - began_s, self.cpu_s() - used_s)

    def wait_running(self, service: str, replicas: int, besides: Collection[str] = ()) -> float:
        """Wait until so many tasks run besides those named, and return when the last one began to."""

        def last_start_s() -> float:
            tasks = [task for task in self.tasks(service) if task["ID"] not in besides]
            starts = [datetime.fromisoformat(task["Status"]["Timestamp"]).timestamp() for task in tasks]
            return max(starts) if len(starts) == replicas else 0.0

        return wait_until(f"{replicas} running tasks on {self.name}", last_start_s, TIMEOUT_S)

    def wait_containers(self, count: int) -> float:
        """Wait until so many containers have a process, and return the time."""
        poll_until(f"{count} containers on {self.name}", lambda: len(self.containers()) == count)
        return time.time()

    async def first_accepted_write(self) -> float:
        """Try to create services without replicas, and return the time at which the first one was accepted."""
        connector = aiohttp.UnixConnector(str(self.socket_of(self.asked)), limit=0)
        return await first_accepted(connector, f"http://docker{_API}/services/create", partial(self.spec, 0))

    # --- the nodes ---

    def processes(self, *nodes: str) -> dict[int, str]:
        """Return the command of each process, on some nodes or on all."""
        groups = map(self.paths.cgroup, nodes or self.config.nodes)
        return {pid: costs.command(pid) for group in groups for pid in cgroups.processes(group)}

    def containers(self, *nodes: str) -> list[int]:
        """Return the process ids of the containers."""
        return [pid for pid, command in self.processes(*nodes).items() if command == "sleep"]

    def cpu_s(self, *nodes: str) -> float:
        return sum(costs.cgroup_cpu_s(self.paths.cgroup(node)) for node in nodes or self.config.nodes)

    def memory_mb(self, *nodes: str) -> float:
        """Return the PSS of all processes but the containers' own."""
        return sum(costs.pss_mb(pid) for pid, command in self.processes(*nodes).items() if command != "sleep")

    @contextmanager
    def power_loss(self, node: str) -> Iterator[float]:
        """Cut a node's power, and yield the time. It is silent at once; its processes are killed in the background."""
        Fabric(self.paths).cut(node)
        cut_s = time.time()
        with ThreadPoolExecutor(1) as pool:
            killing = pool.submit(nodes.power_loss, self.paths, node)
            yield cut_s
            killing.result()

    def prepare(self) -> None:
        """Create the network, and start a task on each node, because a node's first one takes longer."""
        self.request("POST", "/networks/create", {"Name": "bench", "Driver": "overlay"})
        self.create(len(self.config.nodes))

    def reset(self) -> None:
        """Boot the nodes that are off, and remove all services."""
        for node in self.config.nodes:
            if not self.processes(node):
                self.boot(node)
        for node in self.config.nodes:
            wait_until(f"{node} of {self.name} to be ready", partial(self.is_ready, node), TIMEOUT_S)
        for service in self.get("/services"):
            self.request("DELETE", f"/services/{service['ID']}")
        wait_until(f"no containers on {self.name}", lambda: not self.containers(), TIMEOUT_S)

    def is_ready(self, node: str) -> bool:
        """Return whether a node is ready. A manager must say so itself, so that it has caught up with the others."""
        manager = node in self.config.manager_nodes
        response, body = ask(self.socket_of(node if manager else self.asked), f"{_API}/nodes")
        return response.status == 200 and any(
            each["Description"].get("Hostname") == node
            and each["Status"]["State"] == "ready"
            and (not manager or each.get("ManagerStatus", {}).get("Reachability") == "reachable")
            for each in json.loads(body)
        )


def covey_swarm(paths: ClusterPaths, config: DevClusterConfig) -> Swarm:
    """Return a dev cluster as a `Swarm`."""
    boot = partial(nodes.boot, paths)
    return Swarm(COVEY, paths, config, paths.docker_socket, boot, f"{paths.registry}/{IMAGE}")


async def first_accepted(connector: aiohttp.BaseConnector, url: str, new_body: Callable[[], Json]) -> float:
    """Post again and again, and return the time at which the first request was accepted.

    An attempt does not wait for those before it, because one that was passed on to a dead leader can hang.
    """
    accepted: list[float] = []

    async def attempt(session: aiohttp.ClientSession) -> None:
        async with session.post(url, json=new_body()) as response:
            assert response.ok or response.status >= 500, await response.text()
            if response.ok:
                accepted.append(time.time())

    async with (
        asyncio.timeout(TIMEOUT_S),
        aiohttp.ClientSession(connector=connector) as session,
        asyncio.TaskGroup() as group,
    ):
        began_s, attempts = time.monotonic(), []
        while not accepted:
            attempts.append(group.create_task(attempt(session)))
            await asyncio.sleep(max(0.05, pause_s(time.monotonic() - began_s)))
        for each in attempts:
            each.cancel()
    return accepted[0]


def in_turn(swarms: Sequence[Swarm], times: int = 1) -> Iterator[Swarm]:
    """Yield one cluster after the other, so many times each, without services and when all are idle."""
    for swarm in [*swarms] * times:
        swarm.reset()
        wait_idle(swarms)
        yield swarm


def wait_idle(swarms: Sequence[Swarm]) -> None:
    """Wait until no cluster works on earlier requests. Docker does so for seconds after a removal."""
    cores_max = 0.15 + 0.05 * sum(len(swarm.config.nodes) for swarm in swarms)
    wait_until("idle clusters", lambda: cores_in_use(swarms, _IDLE_WINDOW_S) < cores_max, TIMEOUT_S)


def cores_in_use(swarms: Sequence[Swarm], window_s: float) -> float:
    began_s, used_s = time.monotonic(), sum(swarm.cpu_s() for swarm in swarms)
    time.sleep(window_s)
    return (sum(swarm.cpu_s() for swarm in swarms) - used_s) / (time.monotonic() - began_s)


def cores_at_rest(swarms: Sequence[Swarm], times: int = 1, *nodes: str) -> Iterator[tuple[Swarm, float]]:
    """Yield the cores that each cluster, or some of its nodes, use in the same `REST_S`, once all have come to rest."""
    wait_idle(swarms)
    time.sleep(_SETTLE_S)
    for _ in range(times):
        began_s, before_s = time.monotonic(), [swarm.cpu_s(*nodes) for swarm in swarms]
        time.sleep(REST_S)
        taken_s, after_s = time.monotonic() - began_s, [swarm.cpu_s(*nodes) for swarm in swarms]
        for swarm, first_s, last_s in zip(swarms, before_s, after_s, strict=True):
            yield swarm, (last_s - first_s) / taken_s


def add_cost(table: Benchmark, row: str, swarm: Swarm, cost: Cost) -> None:
    table.add(row, swarm.name, "s", cost.wall_s)
    table.add(row, f"{swarm.name}: CPU time", "s", cost.cpu_s)
