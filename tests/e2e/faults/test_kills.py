"""Processes killed at random moments, again and again, while services are made, used and removed.

`make faults` kills twenty times as often, from a new seed, which is in each test's name.
"""

import os
import signal
import time
from collections.abc import Callable, Iterator
from random import Random

import pytest

from covey import limits
from covey.client.host import Host
from covey.errors import CoveyError
from devcluster import members, nodes, queries
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import ANSWER, DevCluster
from tests.support.clusters.traces import Process
from tests.support.faults.ledger import Writer, numbers
from tests.support.faults.prober import Prober, addresses_of, asked_by_name, web_and_clients
from tests.support.runs.campaign import LONG, SEED, in_campaign, length_of_search

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

KILLS = length_of_search(60) if LONG else 3
PORT = 8080


@pytest.fixture(autouse=True)
def _long_heartbeat(dev: DevCluster) -> Iterator[None]:
    dev.allow_slow_restarts()
    yield
    dev.covey("cluster", "update", "--dispatcher-heartbeat", f"{limits.heartbeat_period_ms}ms")


def create_web(dev: DevCluster) -> None:
    web_and_clients(dev, replicas=3, port=PORT)


def of_service(dev: DevCluster, service: str) -> dict[str, Process]:
    """The containers of a service, by their tasks."""
    there = traces.all_containers(dev.paths, dev.config.nodes)
    found = {task.id: there[task.id] for task in dev.running(service)}
    assert found
    return found


def clients(dev: DevCluster) -> dict[str, Process]:
    there = traces.all_containers(dev.paths, dev.config.nodes)
    return {task.node: there[task.id] for task in dev.running("client")}


def exactly_what_should_run(dev: DevCluster) -> bool:
    """Whether on all nodes together just the containers live that are meant to."""
    wanted = {task.id for service in queries.services(dev.paths) for task in dev.running(service)}
    desired = sum(int(str(row["desired"])) for row in dev.rows("service", "ls"))
    return len(wanted) == desired and wanted == set(traces.all_containers(dev.paths, dev.config.nodes))


@pytest.mark.faults
@pytest.mark.parametrize("seed", [SEED])
def test_managers_die_while_services_are_made_and_removed(dev: DevCluster, seed: int) -> None:
    rng, host = Random(seed), Host(dev.paths.socket("m1"))
    create_web(dev)
    before = of_service(dev, "web") | of_service(dev, "client")
    with Writer(host, f"{dev.web}:1", seed) as writer:
        for _ in range(KILLS):
            time.sleep(rng.uniform(0.2, 2.0))
            dev.kill("m1", "manager")
            wanted = writer.ledger.acknowledged + 2
            dev.until(
                "the next manager to accept changes",
                lambda wanted=wanted: writer.ledger.acknowledged >= wanted,
            )
    assert not writer.ledger.differences(numbers(host)), "what was acknowledged is there, and nothing else"
    dev.until("the nodes", lambda: queries.ready(dev.paths) == set(dev.config.nodes))
    dev.until("just what should run", lambda: exactly_what_should_run(dev))
    assert of_service(dev, "web") | of_service(dev, "client") == before, "the same processes"


@pytest.mark.faults
@pytest.mark.parametrize("seed", [SEED])
def test_agents_die_while_a_service_comes_and_goes(dev: DevCluster, seed: int) -> None:
    rng = Random(seed)
    create_web(dev)
    before = of_service(dev, "web") | of_service(dev, "client")

    def change() -> None:
        if "churn" not in queries.services(dev.paths):
            replicas = str(rng.randint(1, 5))
            dev.covey(
                "service", "create", "-d", "--name", "churn", "--network", "net1", "--replicas", replicas, dev.tools
            )  # fmt: skip
        elif rng.random() < 0.5:
            dev.covey("service", "scale", "-d", f"churn={rng.randint(0, 6)}")
        else:
            dev.covey("service", "rm", "churn")

    with Prober(dev, clients(dev), PORT) as prober:
        for number in range(1, 2 * KILLS + 1):
            if number % 10 == 0:  # a node whose agents are all killed while they start is rightly given up
                dev.until_agents_answer()
            attempt(change)
            time.sleep(rng.uniform(0, 0.8))
            dev.kill(rng.choice(dev.config.nodes), "agent")
            attempt(change)
            time.sleep(rng.uniform(0, 1.5))
        dev.until_agents_answer()
    assert not prober.failures
    assert prober.answers > KILLS
    dev.until("just what should run", lambda: exactly_what_should_run(dev))
    assert of_service(dev, "web") | of_service(dev, "client") == before, "the same processes"


def attempt(change: Callable[[], None]) -> None:
    try:
        change()
    except CoveyError as error:  # a service that is being removed cannot be changed
        print(error)


@pytest.mark.campaign
def test_an_exit_without_an_agent_is_reported_by_the_next_agent(dev: DevCluster) -> None:
    create_web(dev)
    victim = next(task for task in dev.running("web") if task.node == "w1")
    process = traces.containers(dev.paths, "w1")[victim.id]
    nodes.kill_process(dev.paths, "w1", "agent")
    os.kill(process.pid, signal.SIGKILL)

    def reported() -> bool:
        return any(task.id == victim.id and "exit code 137" in task.error for task in dev.tasks("web"))

    dev.until("the end's report", reported)
    dev.until("another task", lambda: len(dev.running("web")) == 3)


@pytest.mark.longer
def test_names_resolve_again_after_the_dns_server_died(dev: DevCluster) -> None:
    create_web(dev)
    client = clients(dev)["w1"]
    known = addresses_of(client, "tasks.web")
    assert len(known) == 3
    for _ in range(3 if LONG else 1):
        dev.kill("w1", "agent.dns")
        dev.until("names", lambda: ANSWER.search(asked_by_name(client)))
        dev.until("all addresses", lambda: addresses_of(client, "tasks.web") == known)


@pytest.mark.longer
@pytest.mark.parametrize("number", [signal.SIGKILL, in_campaign(signal.SIGTERM)])
def test_containers_go_on_without_coveyd(dev: DevCluster, number: signal.Signals) -> None:
    create_web(dev)
    before, asking = of_service(dev, "web") | of_service(dev, "client"), clients(dev)
    for node in dev.config.nodes if LONG else ["m1"]:
        dev.kill(node, "node", number)
        dev.until(f"the end of {node}'s coveyd", lambda node=node: not nodes.coveyd_runs(dev.paths, node))  # type: ignore[misc]
        assert all(process.lives for process in before.values())
        assert dev.answers(node, PORT)
        assert ANSWER.search(asked_by_name(asking[node]))  # the DNS server stays with its containers
        if number is signal.SIGTERM:  # of a dead coveyd, the others run on as well
            modules = ("node", "agent", "manager")
            assert not [each for each in modules if members.processes_of_module(dev.paths, node, each)]
        nodes.boot(dev.paths, node)
        nodes.wait_for_answer(dev.paths, node)
        dev.until("the nodes", lambda: queries.ready(dev.paths) == set(dev.config.nodes))
        dev.until("names", lambda node=node: ANSWER.search(asked_by_name(asking[node])))  # type: ignore[misc]
        assert dev.answers(node, PORT)
    assert of_service(dev, "web") | of_service(dev, "client") == before
