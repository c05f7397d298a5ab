"""Names and traffic while tasks stop, and while no manager is there."""

import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from covey.io import netns
from devcluster import nodes, queries
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.traces import Process
from tests.support.faults.holders import addresses
from tests.support.networks.echoes import connects, resolved
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

PORT = 8090
NO_MANAGER_S = 12.0  # longer than an agent's timeout for its manager


def containers(dev: DevCluster, service: str) -> list[Path]:
    """The network namespaces of a service's tasks."""
    return [dev.paths.run(task.node) / "netns" / task.id for task in dev.running(service)]


def create(dev: DevCluster, name: str, *options: str) -> None:
    dev.covey(
        "service", "create", "-d", "--name", name, "--network", "shop", "--stop-grace-period", "5s", *options
    )


def test_a_task_leaves_dns_before_it_stops(dev: DevCluster) -> None:
    dev.covey("network", "create", "shop")
    create(dev, "web", "--replicas", "6", "--drain-time", "3s", f"{dev.web}:1")
    create(dev, "rr", "--replicas", "6", "--drain-time", "3s", "--endpoint-mode", "dnsrr", f"{dev.web}:1")
    create(dev, "client", "--mode", "global", dev.tools)
    names = ("tasks.web", "rr", "tasks.rr")
    dev.until("the clients", lambda: set(dev.spread("client")) == set(dev.config.nodes))
    clients = containers(dev, "client")
    dev.until("all names", lambda: all(len(resolved(each, name)) == 6 for each in clients for name in names))
    processes = traces.all_containers(dev.paths, dev.config.nodes)
    tasks = {task.id: processes[task.id] for service in ("web", "rr") for task in dev.running(service)}
    dev.until(
        "all servers",
        lambda: all(connects(clients[0], at, 80) for name in names for at in resolved(clients[0], name)),
    )
    known = {each for name in names for each in resolved(clients[0], name)}
    address = {
        path.name: (addresses(path) & known).pop()
        for service in ("web", "rr")
        for path in containers(dev, service)
    }

    with ThreadPoolExecutor(len(clients)) as pool, ExitStack() as connections:
        for each in address.values():  # a task without connections would stop at once
            opened = connections.enter_context(
                netns.socket_inside(clients[0], socket.AF_INET, socket.SOCK_STREAM)
            )
            opened.connect((each, 80))
        asking = [pool.submit(resolve_until_they_ended, each, names, tasks, address) for each in clients]
        dev.covey("service", "scale", "-d", "web=1", "rr=1")
        for each in asking:
            stale, early = each.result(120)
            assert not stale, "a name of a task that had ended"
            assert early == 10, "all names were gone while their tasks lived"


def resolve_until_they_ended(
    client: Path, names: tuple[str, ...], tasks: dict[str, Process], address: dict[str, str]
) -> tuple[list[str], int]:
    """Resolve until ten of `tasks` have ended. Returns those that resolved afterwards, and how many ceased to before."""
    stale, early = list[str](), set[str]()

    def sample() -> bool:
        ended = {id for id, process in tasks.items() if not process.lives}
        told = {each for name in names for each in resolved(client, name)}
        stale.extend(id for id in ended if address[id] in told)
        early.update(id for id in tasks if address[id] not in told and tasks[id].lives)
        return len(ended) == 10

    wait_until("ten tasks to end", sample)
    return stale, len(early)


def test_a_node_without_managers_keeps_its_traffic(dev: DevCluster) -> None:
    """Also while its agent and its DNS server restart: all they need is on the node."""
    dev.covey("network", "create", "shop")
    workers = ["--constraint", "node.role==worker", "--mode", "global"]
    create(dev, "web", *workers, "--publish", f"{PORT}:80", f"{dev.web}:1")
    create(dev, "rr", *workers, "--endpoint-mode", "dnsrr", f"{dev.web}:1")
    create(dev, "client", *workers, dev.tools)
    for service in ("web", "rr", "client"):
        dev.until(f"{service}", lambda service=service: set(dev.spread(service)) == {"w1", "w2"})  # type: ignore[misc]
    clients = containers(dev, "client")
    names = {"web": 1, "tasks.web": 2, "rr": 2}

    def traffic() -> list[str]:
        """What does not get through, by name from each container, and by port on each node."""
        lost = [
            f"{address} ({name}) from {client.name}"
            for client in clients
            for name, number in names.items()
            for found in [resolved(client, name)]
            for address in (found if len(found) == number else {f"{len(found)} addresses"})
            if not connects(client, address, 80)
        ]
        origins = [dev.paths.netns(OUTSIDE), *clients]
        lost += [
            f"port of {node} from {origin.name}"
            for node in ("w1", "w2")
            for origin in origins
            if not connects(origin, address_of(node), PORT)
        ]
        return lost

    dev.until_none("lost traffic", traffic)
    nodes.power_loss(dev.paths, "m1")
    over, rounds = time.monotonic() + NO_MANAGER_S, 0
    while time.monotonic() < over:
        assert not traffic()
        rounds += 1
        if rounds % 50 == 1:
            dev.kill("w1", "agent")
        time.sleep(0.1)
    dev.kill("w1", "agent.dns")

    dev.until_none("lost traffic", traffic)
    nodes.boot(dev.paths, "m1")
    dev.until("all nodes ready", lambda: queries.ready(dev.paths) == set(dev.config.nodes))
    assert not traffic()
