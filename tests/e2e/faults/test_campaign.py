"""All faults at random, for minutes; only `make faults` runs this.

Each round injects several faults that overlap, while a client changes services and records the answers. Then all nodes
are started and connected again, and the cluster must recover.
"""

import os
import signal
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from random import Random

import pytest

from covey.client.host import Host
from devcluster import nodes, queries
from devcluster.fabric import Fabric
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import ANSWER, DevCluster
from tests.support.faults.ledger import Writer, numbers
from tests.support.faults.prober import addresses_of, asked_by_name, web_and_clients
from tests.support.runs.campaign import SEED, length_of_search

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.faults, pytest.mark.timeout(7200)]

ROUNDS = length_of_search(30)
FAULTS = 6
REPLICAS = 5
PORT = 8080
RECOVERY_TIMEOUT_S = 90


def stop(dev: DevCluster, node: str) -> None:
    dev.kill(node, "node", signal.SIGTERM)
    dev.until("the end of coveyd", lambda: not nodes.coveyd_runs(dev.paths, node))


def kill_a_container(dev: DevCluster, node: str, rng: Random) -> None:
    there = traces.containers(dev.paths, node)
    if there:
        with suppress(ProcessLookupError):
            os.kill(there[rng.choice(sorted(there))].pid, signal.SIGKILL)


def flap(dev: DevCluster, node: str, rng: Random) -> None:
    Fabric(dev.paths).cut(node)
    time.sleep(rng.uniform(0, 6))
    Fabric(dev.paths).heal(node)


def faults(dev: DevCluster, node: str, rng: Random) -> dict[str, Callable[[], None]]:
    """The faults of a node, by name."""
    return {
        "agent": partial(dev.kill, node, "agent"),
        "dns": partial(dev.kill, node, "agent.dns"),
        "manager": partial(dev.kill, "m1", "manager"),
        "coveyd": partial(dev.kill, node, "node"),
        "stop": partial(stop, dev, node),
        "boot": partial(nodes.boot, dev.paths, node),
        "power": partial(nodes.power_loss, dev.paths, node),
        "flap": partial(flap, dev, node, rng),
        "cut": partial(Fabric(dev.paths).cut, node),
        "container": partial(kill_a_container, dev, node, rng),
    }


def odd_task(dev: DevCluster, id: str, process: traces.Process | None) -> str:
    """All that is known of a task that runs without a container, or has one and should not."""
    command = b"no container"
    with suppress(OSError):
        command = Path(f"/proc/{process.pid}/cmdline").read_bytes() if process else command
    known = [task for name in queries.services(dev.paths) for task in queries.tasks(dev.paths, name)]
    logs = [(node, dev.paths.log(node).read_text(errors="replace")) for node in dev.config.nodes]
    return "\n".join(
        [
            f"task {id}: {command!r}, {next((each for each in known if each.id == id), 'of no service')}",
            *(f"{node}: {line}" for node, log in logs for line in log.splitlines() if id in line),
        ]
    )


def problem(dev: DevCluster) -> str:
    """The first thing that has not recovered yet, if any."""
    services = queries.services(dev.paths)
    wanted = {task.id for service in services for task in dev.running(service)}
    desired = sum(int(str(row["desired"])) for row in dev.rows("service", "ls"))
    there = traces.all_containers(dev.paths, dev.config.nodes)
    if len(wanted) != desired:
        return f"{len(wanted)} tasks run, and {desired} should"
    if wanted != there.keys():
        return "; ".join(odd_task(dev, id, there.get(id)) for id in sorted(wanted ^ there.keys()))
    clients = {task.node: there[task.id] for task in dev.running("client")}
    for node, client in clients.items():
        found = addresses_of(client, "tasks.web")
        if len(found) != REPLICAS:
            return f"{node} knows {found}"
        for address in found:
            if not ANSWER.search(answer := asked_by_name(client, f"http://{address}/")):
                return f"{node} asked {address}: {answer}"
        if not ANSWER.search(answer := asked_by_name(client)):
            return f"{node} asked by name: {answer}"
    return "".join(f"no port on {node}" for node in dev.config.nodes if not dev.answers(node, PORT))


def test_the_cluster_recovers_from_random_faults(dev: DevCluster) -> None:
    rng, host = Random(SEED), Host(dev.paths.socket("m1"))
    web_and_clients(dev, REPLICAS, PORT)
    with Writer(host, f"{dev.web}:1", SEED) as writer:
        for number in range(ROUNDS):
            for _ in range(rng.randint(1, FAULTS)):
                node = rng.choice(dev.config.nodes)
                name, inject = rng.choice(sorted(faults(dev, node, rng).items()))
                print(f"{time.strftime('%H:%M:%S')} round {number}: {name} of {node}", flush=True)
                inject()
                time.sleep(rng.choice((0, 0.3, 1, 4)))
            with writer.pause():
                dev.power_on()
                dev.until_none("problem", partial(problem, dev), RECOVERY_TIMEOUT_S)
                assert not writer.ledger.differences(numbers(host))
    print(f"{writer.ledger.acknowledged} requests acknowledged, {writer.ledger.unanswered} not answered")
