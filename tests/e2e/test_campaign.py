"""All faults at random, for minutes: only with COVEY_E2E_LONG=1 (and COVEY_E2E_SEED=n to repeat a run).

In each round a handful of faults strike, one on top of the other, while one client changes services and keeps
book. Then everything is switched on again, and everything must come right.
"""

import os
import signal
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from random import Random

import pytest

from covey.client.host import Host
from covey.errors import CoveyError
from devcluster import members, nodes, queries
from devcluster.fabric import Fabric
from tests.support import traces
from tests.support.dev_cluster import ANSWER, DevCluster
from tests.support.ledger import Writer, numbers
from tests.support.prober import addresses_of, asked_by_name, web_and_clients

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(7200)]

ROUNDS = 30
FAULTS = 6
REPLICAS = 5
PORT = 8080
COMES_RIGHT_S = 90


def kill(dev: DevCluster, node: str, module: str, number: int = signal.SIGKILL) -> None:
    for pid in members.processes_of_module(dev.paths, node, module):
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def stop(dev: DevCluster, node: str) -> None:
    kill(dev, node, "node", signal.SIGTERM)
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
    """What can strike a node, by name."""
    return {
        "agent": partial(kill, dev, node, "agent"),
        "dns": partial(kill, dev, node, "agent.dns"),
        "manager": partial(kill, dev, "m1", "manager"),
        "coveyd": partial(kill, dev, node, "node"),
        "stop": partial(stop, dev, node),
        "boot": partial(nodes.boot, dev.paths, node),
        "power": partial(nodes.power_loss, dev.paths, node),
        "flap": partial(flap, dev, node, rng),
        "cut": partial(Fabric(dev.paths).cut, node),
        "container": partial(kill_a_container, dev, node, rng),
    }


def right(dev: DevCluster) -> str:
    """What is not right yet; nothing if all is."""
    try:
        return _right(dev)
    except CoveyError as error:
        return str(error)


def _right(dev: DevCluster) -> str:
    services = queries.services(dev.paths)
    wanted = {task.id for service in services for task in dev.running(service)}
    desired = sum(int(str(row["desired"])) for row in dev.rows("service", "ls"))
    there = traces.all_containers(dev.paths, dev.config.nodes)
    if len(wanted) != desired:
        return f"{len(wanted)} tasks run, and {desired} should"
    if wanted != there.keys():
        return f"{wanted - there.keys()} have no container, {there.keys() - wanted} no task"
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


def come_right(dev: DevCluster) -> None:
    began = time.monotonic()
    while wrong := right(dev):
        if time.monotonic() > began + COMES_RIGHT_S:
            pytest.fail(f"not right after {COMES_RIGHT_S} s: {wrong}\n{dev.log_tails()}")
        time.sleep(0.3)
    print(f"right after {time.monotonic() - began:.1f} s")


def test_everything_at_random(dev: DevCluster) -> None:
    seed = int(os.environ.get("COVEY_E2E_SEED", time.time_ns() % 1_000_000))
    print(f"COVEY_E2E_SEED={seed}")
    rng, host = Random(seed), Host(dev.paths.socket("m1"))
    web_and_clients(dev, REPLICAS, PORT)
    with Writer(host, f"{dev.web}:1", seed) as writer:
        for number in range(ROUNDS):
            for _ in range(rng.randint(1, FAULTS)):
                node = rng.choice(dev.config.nodes)
                name, strike = rng.choice(sorted(faults(dev, node, rng).items()))
                print(f"{time.strftime('%H:%M:%S')} round {number}: {name} of {node}", flush=True)
                strike()
                time.sleep(rng.choice((0, 0.3, 1, 4)))
            with writer.pause():
                dev.power_on()
                come_right(dev)
                assert not writer.book.differences(numbers(host))
    print(f"{writer.book.acknowledged} requests acknowledged, {writer.book.unanswered} not answered")
