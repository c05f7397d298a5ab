"""Sends requests to a service during faults, by name from containers and to its published port."""

import subprocess
import threading
import time
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import cycle
from typing import Self

from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import ANSWER, DevCluster
from tests.support.clusters.traces import Process

_TIMEOUT_S = 60.0


def inside(process: Process, *program: str) -> str:
    """What a program of the container's own image prints in it; its error if it fails."""
    enter = ["nsenter", "-t", str(process.pid), "-m", "-n", "-u", "-r", "-w", "--"]
    done = subprocess.run([*enter, *program], capture_output=True, text=True, timeout=_TIMEOUT_S, check=False)
    return (
        done.stdout.strip() if done.returncode == 0 else f"exit code {done.returncode}: {done.stderr.strip()}"
    )


def asked_by_name(client: Process, url: str = "http://web/") -> str:
    """The answer of a service to curl in a container."""
    return inside(client, "curl", "-s", "-S", "--max-time", "3", url)


def addresses_of(client: Process, name: str) -> list[str]:
    """What a name resolves to in a container."""
    lines = inside(client, "nslookup", "-type=a", name).splitlines()
    return sorted(line.split()[-1] for line in lines if line.startswith("Address") and ":53" not in line)


def web_and_clients(dev: DevCluster, replicas: int, port: int) -> None:
    """Create the services `web` and `client` (one on each node) on a new network; wait until each task answers."""
    dev.covey("network", "create", "net1")
    dev.create(
        "web", "--replicas", str(replicas), "--network", "net1", "--publish", f"{port}:80", f"{dev.web}:1"
    )
    dev.create("client", "--mode", "global", "--network", "net1", dev.tools)
    task = dev.running("client")[0]
    client = traces.containers(dev.paths, task.node)[task.id]
    for address in dev.until("the addresses of the tasks", partial(addresses_of, client, "tasks.web")):
        dev.until(
            f"{address} to answer", lambda at=address: ANSWER.search(asked_by_name(client, f"http://{at}/"))
        )
    for node in dev.config.nodes:
        dev.until(f"the port of {node}", partial(dev.answers, node, port))


class Prober:
    """Sends requests while it is entered; `failures` has the time and error of each that failed.

    `clients` are containers by their node; the service is `web`, on port 80 by name and `port` on all nodes.
    """

    def __init__(self, dev: DevCluster, clients: Mapping[str, Process], port: int) -> None:
        self.answers = 0
        self.failures: list[str] = []
        self._dev = dev
        self._clients = clients
        self._port = port
        self._stopping = threading.Event()
        self._pool = ThreadPoolExecutor(max_workers=1, thread_name_prefix="prober")

    def __enter__(self) -> Self:
        self._asking = self._pool.submit(self._ask)
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        self._asking.result(2 * _TIMEOUT_S)
        self._pool.shutdown()

    def _ask(self) -> None:
        for node in cycle(self._dev.config.nodes):
            if self._stopping.is_set():
                return
            self._note(f"by name on {node}", asked_by_name(self._clients[node]))
            self._note(f"port {self._port} of {node}", self._dev.curl(node, self._port))

    def _note(self, how: str, answer: str) -> None:
        if ANSWER.search(answer):
            self.answers += 1
        else:
            self.failures.append(f"{time.strftime('%H:%M:%S')} {how}: {answer or 'no answer'}")
