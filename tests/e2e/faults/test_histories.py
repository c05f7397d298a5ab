"""Many clients use all managers at once, while managers are killed, cut off and frozen. The answers are linearizable.

`make faults` injects the faults, from a new seed.
"""

import asyncio
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from copy import deepcopy
from functools import partial
from itertools import pairwise
from random import Random

import pytest

from covey.client.host import Host, Staleness
from covey.errors import FailedPrecondition
from devcluster import nodes
from devcluster.fabric import Fabric
from tests.support.clusters.managers import MANAGERS, SeveralManagers, several_managers
from tests.support.faults.histories import NOTHING_YET, Client, Clients, History
from tests.support.faults.linearizability import NotLinearizable
from tests.support.runs.campaign import SEED, length_of_search

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(5400)]

ROUNDS = length_of_search(240)
REGISTERS = ("a", "b", "c")
Fault = tuple[Callable[[], None], Callable[[], None]]


@pytest.fixture(scope="module")
def module_cluster() -> Iterator[SeveralManagers]:
    with several_managers("hi", workers=0) as dev:
        yield dev


@pytest.fixture
def dev(module_cluster: SeveralManagers) -> Iterator[SeveralManagers]:
    yield module_cluster
    module_cluster.reset()


def host_of(dev: SeveralManagers, node: str, stale: Staleness | None = None) -> Host:
    return Host(dev.paths.socket(node), stale)


def create_registers(dev: SeveralManagers, client: Client) -> None:
    for register in REGISTERS:
        asyncio.run(client.create(register, f"{dev.web}:1"))


def nothing() -> None:
    """coveyd starts the manager again by itself."""


def faults(dev: SeveralManagers, node: str, other: str) -> dict[str, Fault]:
    """The faults of a manager by name: how each begins, and how it ends."""
    place, fabric = dev.paths, Fabric(dev.paths)
    return {
        "kill -9": (partial(dev.kill_manager, node), nothing),
        "cut": (partial(fabric.cut, node), partial(fabric.heal, node)),
        "blocked from one": (partial(fabric.block, other, node), fabric.unblock),
        "stall": (partial(nodes.pause, place, node, "manager"), partial(nodes.resume, place, node)),
        "power": (partial(nodes.power_loss, place, node), partial(nodes.boot, place, node)),
    }


def inject(dev: SeveralManagers, rng: Random, number: int) -> None:
    """Let one fault happen, or two on different managers, for a while; the leader is a likely victim."""
    leader = dev.leader()
    rest = [node for node in MANAGERS if node != leader]
    rng.shuffle(rest)
    order = [leader, *rest] if rng.random() < 0.6 else [*rest, leader]
    ends = []
    for node, other in list(pairwise(order))[: rng.choice((1, 1, 2))]:
        name, (begin, end) = rng.choice(sorted(faults(dev, node, other).items()))
        is_leader = " (the leader)" * (node == leader)
        print(f"{time.strftime('%H:%M:%S')} round {number}: {name} of {node}{is_leader}", flush=True)
        with suppress(FailedPrecondition):  # a fault before this one has left nothing to stall
            begin()
        ends.append(end)
        time.sleep(rng.choice((0, 0.2, 1)))
    time.sleep(rng.uniform(0.2, 4))
    for end in ends:
        end()
    time.sleep(rng.uniform(0, 2))


@pytest.mark.faults
def test_three_managers_are_linearizable_under_faults(dev: SeveralManagers) -> None:
    rng = Random(SEED)
    hosts = {node: host_of(dev, node) for node in MANAGERS}
    create_registers(dev, Client("maker", hosts[MANAGERS[0]], History()))
    with Clients(hosts, REGISTERS, SEED) as clients:
        for number in range(ROUNDS):
            inject(dev, rng, number)
    dev.power_on()
    dev.until_these_vote(set(MANAGERS))
    dev.until_managers_answer()
    for node in MANAGERS:  # whatever was lost, or came back, is seen now
        for register in REGISTERS:
            last = Client(f"{node}.last", host_of(dev, node), clients.history)
            assert asyncio.run(last.read(register)) is not None
    print(clients.history)
    assert clients.history.count("swap") > ROUNDS, "or the faults hid whatever there was to see"
    assert clients.history.count("read") > ROUNDS
    clients.history.check()


def test_the_checker_finds_stale_reads_of_a_manager_that_is_cut_off(dev: SeveralManagers) -> None:
    """Only a client that asks for stale reads gets them."""
    history = History()
    victim = dev.followers()[0]
    other = next(node for node in MANAGERS if node != victim)
    writer = Client("writer", host_of(dev, other), history)
    create_registers(dev, writer)
    dev.until("the victim to know", lambda: asyncio.run(Client("v", host_of(dev, victim), history).read("a")))
    Fabric(dev.paths).cut(victim)
    dev.until("a change without it", lambda: asyncio.run(writer.change("a", f"new {time.monotonic()}")))
    strict = Client("strict", host_of(dev, victim), history)
    assert asyncio.run(strict.read("a")) is None, "cut off, it cannot know, and says so"
    history.check()

    with_stale_read = deepcopy(history)
    stale = Client("stale", host_of(dev, victim, Staleness()), with_stale_read)
    assert asyncio.run(stale.read("a")) == NOTHING_YET
    with pytest.raises(NotLinearizable, match="stale read"):
        with_stale_read.check()
