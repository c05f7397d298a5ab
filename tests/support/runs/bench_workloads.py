"""The clusters and the work that several benchmarks measure, so that their figures can be compared."""

import os
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from devcluster import namespaces
from devcluster.cluster_config import DevClusterConfig
from tests.bench.aged_node import LOGGER, covey_command
from tests.bench.docker_packages import client
from tests.bench.figures import COVEY, QUICK
from tests.bench.swarm import Swarm, wait_idle

ONE_NODE = DevClusterConfig(managers=1, workers=0)
MANY = 5 if QUICK else 100


THREE_NODES = DevClusterConfig(managers=1, workers=2)
FEW, MANY_ON_THREE = (3, 6) if QUICK else (15, 45)
WORKER = "w1"


def replaced_after_s(swarm: Swarm, swarms: Sequence[Swarm]) -> float:
    service, _ = swarm.create(FEW)
    lost = swarm.tasks_on(WORKER, service)
    assert len(lost) == FEW // 3, f"{swarm.name} has {len(lost)} tasks on {WORKER}"
    wait_idle(swarms)
    with swarm.power_loss(WORKER) as cut_s:
        return swarm.wait_running(service, FEW, besides=lost) - cut_s


THREE_MANAGERS = DevClusterConfig(managers=3, workers=0)
WRITES = 20 if QUICK else 100


def writes_per_s(swarm: Swarm, clients: int) -> float:
    specs, began_s = [swarm.spec(0) for _ in range(WRITES)], time.monotonic()
    with ThreadPoolExecutor(clients) as pool:
        list(pool.map(partial(swarm.request, "POST", "/services/create"), specs))
    return WRITES / (time.monotonic() - began_s)


def ask_a_follower(swarm: Swarm) -> str:
    """Send all further requests to a manager that is not the leader, and return the leader."""
    (leader,) = swarm.leaders()
    swarm.asked = next(node for node in THREE_MANAGERS.nodes if node != leader)
    return leader


PLACING_SIZES = ((10, 100),) if QUICK else ((100, 1_000), (1_000, 10_000))  # nodes and tasks


def python_cpu_ms(arguments: list[str], host: str, **variables: str) -> float:
    """Run Python with arguments; return the CPU time that it took."""
    program = [sys.executable, *arguments]
    nowhere = [(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)]
    pid = os.posix_spawn(
        program[0], program, {**os.environ, **variables, "COVEY_HOST": host}, file_actions=nowhere
    )
    _, status, used = os.wait4(pid, 0)
    assert status == 0, arguments
    return (used.ru_utime + used.ru_stime) * 1000


BATCH_CPU_S, BATCH_MAX = 0.15, 8  # cheap requests are repeated, and their mean is taken
DOCKER_COMMANDS = (
    "run --rm IMAGE true", "inspect NAME", "exec NAME true", "ps", "info", "logs --since 1s NAME",
    "logs --tail 100 NAME", "image inspect IMAGE", "service ps SERVICE", "node ls", "volume ls",
    "ps --all", "images", "service ls", "network ls", "system df",
)  # fmt: skip
RUN = f"`docker {DOCKER_COMMANDS[0]}`"
COVEY_COMMANDS = ("ps", "service ls", "image ls", "route ls", "cluster status")


def poll_like_traefik(swarm: Swarm) -> None:
    services = swarm.get("/services")
    swarm.get("/version")
    swarm.get("/networks", scope="swarm")
    for service in services:
        swarm.get("/tasks", service=service["ID"], **{"desired-state": "running"})


def everyday_work(swarm: Swarm, folder: Path) -> Iterator[tuple[str, Callable[[], object]]]:
    docker = client(swarm.socket_of("m1"), folder)
    values = {"IMAGE": swarm.image, "NAME": LOGGER, "SERVICE": "stack0-job0"}
    for command in DOCKER_COMMANDS:
        words = [values.get(each, each) for each in command.replace("--rm", "--rm --entrypoint=").split()]
        yield f"`docker {command}`", partial(swarm.run, *docker, *words)
    yield "Traefik's poll", partial(poll_like_traefik, swarm)
    if swarm.name == COVEY:
        scrape = ("curl", "--silent", "--fail", "--noproxy", "*", "http://127.0.0.1:9323/metrics")
        yield "a scrape of metrics", partial(namespaces.run, swarm.paths.netns("m1"), scrape)
        for command in COVEY_COMMANDS:
            yield f"`covey {command}`", partial(swarm.run, *covey_command(swarm), *command.split())


def node_cpu_ms(swarm: Swarm, work: Callable[[], object]) -> float:
    before_s, count = swarm.cpu_s(), 0
    while (used_s := swarm.cpu_s() - before_s) < BATCH_CPU_S and count < BATCH_MAX:
        work()
        count += 1
    return used_s / count * 1000
