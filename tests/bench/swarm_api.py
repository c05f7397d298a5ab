"""A swarm as Docker's clients see it, and how long what they ask for takes: the same code measures Covey and Docker."""

import json
import re
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import quote

from devcluster import cgroups
from tests.bench import costs
from tests.support.unix_http import ask

IMAGE = "demo/tools:1"
TIMEOUT_S = 180.0
_POLL_S = 0.05
_REST_S = 0.5
_REST_CORES = 0.2  # daemons that wait for work, with a few containers
_FRACTION = re.compile(r"\.(\d{1,6})\d*Z$")


@dataclass(frozen=True)
class Took:
    """Seconds, and processor seconds of all that belongs to the swarm."""

    wall_s: float
    cpu_s: float


@dataclass(frozen=True)
class SwarmApi:
    """A swarm by its manager's socket. `groups` are the control groups of its nodes, with daemons and containers."""

    name: str
    socket: Path
    groups: tuple[str, ...]
    registry: str = ""

    def get(self, url: str, **filters: str) -> Any:
        text = json.dumps({key: [value] for key, value in filters.items()})
        return self._ask("GET", f"{url}?filters={quote(text)}" if filters else url)

    def prepare(self) -> None:
        """Make the network, and have each node start a task on it once: the first one takes longer."""
        self._ask("POST", "/networks/create", {"Name": "bench", "Driver": "overlay"})
        self.remove(self.create("first", len(self.groups))[0])

    def create(self, name: str, replicas: int, order: str = "stop-first") -> tuple[str, Took]:
        """Create a service; until its last task runs."""
        spec = {
            "Name": name,
            "TaskTemplate": {
                "ContainerSpec": {
                    "Image": f"{self.registry}{IMAGE}",
                    "Command": ["sleep", "1000000"],
                    "StopSignal": "SIGKILL",  # `sleep` as a container's first process ignores SIGTERM
                },
                "RestartPolicy": {"Condition": "any", "Delay": 0},
                "Networks": [{"Target": "bench"}],
            },
            "Mode": {"Replicated": {"Replicas": replicas}},
            "EndpointSpec": {"Mode": "dnsrr"},  # kernels without IPVS have no virtual addresses by Docker
            "UpdateConfig": {"Parallelism": 5, "Order": order},
        }
        made: list[str] = []

        def call() -> None:
            made.append(self._ask("POST", "/services/create", spec)["ID"])

        took = self._measure(call, lambda: self._running(made[0], replicas))
        return made[0], took

    def remove(self, service: str) -> Took:
        """Remove a service; until no process of any container is left."""
        return self._measure(
            partial(self._ask, "DELETE", f"/services/{service}"), partial(self._processes, 0)
        )

    def scale(self, service: str, replicas: int) -> Took:
        """Until so many tasks run, and no other process does."""

        def change(spec: dict[str, Any]) -> None:
            spec["Mode"]["Replicated"]["Replicas"] = replicas

        def done() -> float | None:
            return self._running(service, replicas) and self._processes(replicas)

        return self._measure(partial(self._update, service, change), done)

    def renew(self, service: str, replicas: int) -> Took:
        """Until all running tasks are new ones."""
        old = {task["ID"] for task in self._tasks(service)}

        def change(spec: dict[str, Any]) -> None:
            spec["TaskTemplate"]["ForceUpdate"] = spec["TaskTemplate"].get("ForceUpdate", 0) + 1

        return self._measure(
            partial(self._update, service, change), lambda: self._running(service, replicas, old)
        )

    def _ask(self, method: str, url: str, given: object = None) -> Any:
        response, body = ask(self.socket, f"/v1.41{url}", method, given=given)
        assert response.status < 300, f"{self.name}: {method} {url}: {body.decode()}"
        return json.loads(body) if body.strip() else None

    def _update(self, service: str, change: Callable[[dict[str, Any]], None]) -> None:
        found = self.get(f"/services/{service}")
        change(found["Spec"])
        version = found["Version"]["Index"]
        self._ask("POST", f"/services/{service}/update?version={version}", found["Spec"])

    def _tasks(self, service: str) -> list[dict[str, Any]]:
        found: list[dict[str, Any]] = self.get("/tasks", service=service)
        return [each for each in found if each["DesiredState"] == each["Status"]["State"] == "running"]

    def _running(self, service: str, replicas: int, old: Sequence[str] | set[str] = ()) -> float | None:
        """When the last of so many tasks began to run, by its node; None if fewer or more do."""
        times = [
            _seconds(task["Status"]["Timestamp"]) for task in self._tasks(service) if task["ID"] not in old
        ]
        return max(times) if len(times) == replicas else None

    def _processes(self, expected: int) -> float | None:
        """The time, if so many containers have a process."""
        commands = [_command(pid) for group in self.groups for pid in cgroups.processes(group)]
        return time.time() if commands.count("sleep") == expected else None

    def _measure(self, begin: Callable[[], object], done: Callable[[], float | None]) -> Took:
        began, used = time.time(), self._cpu_s()
        begin()
        deadline = time.monotonic() + TIMEOUT_S
        while (ended := done()) is None:
            assert time.monotonic() < deadline, f"{self.name}: not done within {TIMEOUT_S:g} s"
            time.sleep(_POLL_S)
        return Took(ended - began, self._cpu_s() - used)

    def cores_in_use(self) -> float:
        """How many processors' worth of time all of the swarm uses now."""
        began, used = time.monotonic(), self._cpu_s()
        time.sleep(_REST_S)
        return (self._cpu_s() - used) / (time.monotonic() - began)

    def _cpu_s(self) -> float:
        return sum(map(costs.cgroup_cpu_s, self.groups))


def wait_for_rest(swarms: Sequence[SwarmApi]) -> None:
    """Wait until no swarm works on what was asked of it before: Docker does for seconds after a removal."""
    deadline = time.monotonic() + TIMEOUT_S
    while sum(swarm.cores_in_use() for swarm in swarms) > _REST_CORES:
        assert time.monotonic() < deadline, f"still busy after {TIMEOUT_S:g} s"


def _seconds(timestamp: str) -> float:
    """A time of Docker's API, which has nanoseconds or less."""
    return datetime.fromisoformat(
        _FRACTION.sub(lambda found: f".{found[1]:0<6}+00:00", timestamp)
    ).timestamp()


def _command(pid: int) -> str:
    try:
        return Path(f"/proc/{pid}/comm").read_text().strip()
    except (FileNotFoundError, ProcessLookupError):
        return ""  # it has just ended
