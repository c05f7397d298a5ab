"""Nodes that lose their power or their link: their tasks move, and the cluster recovers."""

import time
from functools import partial

import pytest

from devcluster import nodes, queries
from devcluster.fabric import Fabric
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import ANSWER, DevCluster
from tests.support.clusters.traces import Process
from tests.support.faults.prober import addresses_of, asked_by_name, web_and_clients
from tests.support.traffic.load import Load
from tests.support.traffic.load_generator import Settings
from tests.support.traffic.service_under_load import PORT as LOADED_PORT
from tests.support.traffic.service_under_load import ServiceUnderLoad

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

PORT = 8080
REPLICAS = 6


def create_web(dev: DevCluster) -> None:
    web_and_clients(dev, REPLICAS, PORT)


def client(dev: DevCluster, node: str) -> Process | None:
    """The client's container on a node, if it has come up."""
    there = traces.containers(dev.paths, node)
    return next((there[t.id] for t in dev.running("client") if t.node == node and t.id in there), None)


def live_containers(dev: DevCluster) -> int:
    """How many of the service's containers live on all nodes, according to the kernel."""
    ours = {task.id for task in dev.tasks("web")}
    return len(ours & traces.all_containers(dev.paths, dev.config.nodes).keys())


def all_tasks_answer_by_name(dev: DevCluster, node: str) -> bool:
    """Whether a container on the node finds all of the service's tasks, and each answers."""
    asking = client(dev, node)
    if asking is None:
        return False
    found = addresses_of(asking, "tasks.web")
    return len(found) == REPLICAS and all(
        ANSWER.search(asked_by_name(asking, f"http://{address}/")) for address in found
    )


def until_recovered(dev: DevCluster) -> None:
    dev.until("the nodes", lambda: queries.ready(dev.paths) == set(dev.config.nodes))
    dev.until(f"{REPLICAS} tasks", lambda: len(dev.running("web")) == REPLICAS == live_containers(dev))
    for node in dev.config.nodes:
        dev.until(f"the port of {node}", partial(dev.answers, node, PORT))
        dev.until(f"names on {node}", partial(all_tasks_answer_by_name, dev, node))


def moved_from(dev: DevCluster, *lost: str) -> bool:
    spread = dev.spread("web")
    return sum(spread.values()) == REPLICAS and not set(lost) & spread.keys()


@pytest.mark.campaign
def test_a_worker_whose_link_is_cut_and_healed(dev: DevCluster) -> None:
    create_web(dev)
    Fabric(dev.paths).cut("w1")
    cut_off = traces.containers(dev.paths, "w1")
    dev.until("tasks elsewhere", lambda: moved_from(dev, "w1"))
    dev.until("the names of the running tasks", lambda: all_tasks_answer_by_name(dev, "m1"))
    assert all(process.lives for process in cut_off.values()), "what is cut off goes on"
    Fabric(dev.paths).heal("w1")
    replaced = [cut_off.pop(task.id) for task in dev.tasks("web") if task.id in cut_off]
    dev.until("the end of what was replaced", lambda: not any(p.lives for p in replaced))
    until_recovered(dev)
    assert [process.lives for process in cut_off.values()] == [True], "the task of the global service goes on"


@pytest.mark.campaign
def test_a_manager_whose_link_is_cut_for_long(dev: DevCluster) -> None:
    create_web(dev)
    Fabric(dev.paths).cut("m1")
    dev.until("tasks on m1, after the hold", lambda: moved_from(dev, "w1", "w2"), 180)
    Fabric(dev.paths).heal("m1")
    until_recovered(dev)


@pytest.mark.campaign
def test_workers_that_are_cut_off_from_the_managers_restart_nothing_and_lose_no_request(
    dev: DevCluster,
) -> None:
    workers = ["w1", "w2"]
    service = ServiceUnderLoad(dev, 4)
    service.begin("--constraint", "node.role==worker")
    before = traces.all_containers(dev.paths, dev.config.nodes)
    ports = Settings([f"{address_of(node)}:{LOADED_PORT}" for node in workers], 4, pause_ms=50)
    names = Settings(["web:80", "tasks.web:80"], 2, pause_ms=50)
    sources = {
        "outside": (dev.paths.netns(OUTSIDE), ports),
        **{n: (service.client(n), names) for n in workers},
    }

    with Load(sources) as load, load.phase("the managers are cut off"):
        Fabric(dev.paths).cut("m1")
        dev.until("both workers to be down", lambda: queries.ready(dev.paths) == {"m1"})
        status = dev.call(lambda client: client.status())
        time.sleep(7)  # the length of the cut, not a wait for something
        Fabric(dev.paths).heal("m1")
        dev.power_on()
        dev.until_ready("web")

    assert "not replaced for now: w1, w2" in " ".join(status.advice)
    service.lose_nothing(load)
    assert traces.all_containers(dev.paths, dev.config.nodes).keys() == before.keys()
    assert len(dev.tasks("web")) == 4


def test_a_worker_loses_power_and_boots(dev: DevCluster) -> None:
    create_web(dev)
    lost = {task.id for task in dev.running("web") if task.node == "w1"}
    nodes.power_loss(dev.paths, "w1")
    dev.until("tasks elsewhere", lambda: moved_from(dev, "w1"))
    nodes.boot(dev.paths, "w1")
    dev.until("the nodes", lambda: queries.ready(dev.paths) == set(dev.config.nodes))
    until_recovered(dev)
    remains = "\n".join(each for each in traces.remains(dev.paths, "w1") if not each.startswith("file"))
    assert not [id for id in lost if id in remains], "what was replaced is gone"
    dev.scale("web", REPLICAS + 3)
    assert dev.spread("web")["w1"] == 3


@pytest.mark.campaign
def test_a_manager_loses_power_and_boots(dev: DevCluster) -> None:
    create_web(dev)
    dev.covey("service", "create", "-d", "--name", "last", "--replicas", "0", f"{dev.web}:1")
    before = traces.all_containers(dev.paths, ["w1", "w2"])
    assert before
    nodes.power_loss(dev.paths, "m1")
    time.sleep(4)  # longer than the heartbeat timeout
    nodes.boot(dev.paths, "m1")
    nodes.wait_for_answer(dev.paths, "m1")
    dev.until("the nodes", lambda: queries.ready(dev.paths) == set(dev.config.nodes))
    assert queries.services(dev.paths) == {"web", "client", "last"}
    until_recovered(dev)
    assert all(process.lives for process in before.values()), "the workers' containers kept running"


def running_since(dev: DevCluster, service: str) -> str:
    """When the only running task of a service became ready to serve, as a date."""
    statuses = [row["task"]["status"] for row in dev.rows("service", "ps", service)]  # type: ignore[index]
    (since,) = [status["at"] for status in statuses if status["state"] == "running"]
    return str(since)


@pytest.mark.campaign
def test_the_whole_cluster_without_power(dev: DevCluster) -> None:
    """Everything runs again, and in order: the database takes longer, and what depends on it waits for it."""
    create_web(dev)
    check = ("--health-cmd", "sleep 2", "--health-interval", "300ms", "--health-timeout", "10s")
    on, quick = (
        (("--constraint", f"node.hostname=={node}") for node in ("w2", "m1")),
        ("--restart-delay", "0s"),
    )
    dev.covey("service", "create", "-d", "--name", "db", *next(on), *check, dev.tools)
    after_db = ("--depends-on", "db:service_healthy")
    dev.create("app", *next(on), *quick, *after_db, dev.tools)

    def running() -> set[str]:
        return {task.id for service in ("db", "app") for task in dev.running(service)}

    before = running()
    for node in dev.config.nodes:
        nodes.power_loss(dev.paths, node)
    dev.power_on()
    until_recovered(dev)
    dev.until("new tasks of db and app", lambda: len(running() - before) == 2)
    assert running_since(dev, "db") < running_since(dev, "app")
