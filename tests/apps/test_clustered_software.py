"""The samples of etcd and Redis Cluster under writes, along docs/how-to/run-clustered-software.md."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from devcluster import nodes
from tests.apps.app_cluster import DevAppCluster
from tests.apps.sample import traffic
from tests.apps.stores import Etcd, Redis

pytestmark = [pytest.mark.root, pytest.mark.timeout(2400)]
PATCH_S = 180  # longer than other replicas wait for their data


Stores = tuple[Etcd, Redis]


@pytest.fixture
def stores(dev: DevAppCluster, tmp_path: Path) -> Stores:
    dev.covey("network", "create", "backend")
    made = Etcd(dev, "etcd", tmp_path, "etcd", 2379), Redis(dev, "redis-cluster", tmp_path, "redis", 6379)
    for each in made:
        each.deploy()
    return made


@contextmanager
def writes(stores: Stores, what: str, *, keeps_quorum: bool = False) -> Iterator[None]:
    """Write before, during and after a block. Then all members must serve, and have each acknowledged write."""
    print(f"\n=== {what}")
    etcd, redis = stores
    with traffic({redis.write: 0.3}, may_lose=True), etcd.writers(may_lose=not keeps_quorum):
        for each in stores:
            each.until_written()
        yield
        for each in stores:
            each.dev.until_ready(each.service)
            each.until_written()
    for each in stores:
        each.check_data()


def test_all_nodes_are_drained_and_rebooted_in_turn(dev: DevAppCluster, stores: Stores) -> None:
    """By hand, so that only their being members makes them wait. `tests/hosts` has `covey cluster patch`."""
    etcd, update = stores[0], ("node", "update", "--availability")
    with writes(stores, "maintenance", keeps_quorum=True):
        for node in dev.config.nodes:
            assert "quorum" not in etcd.covey(*update, "drain", "--drain-deadline", "10m", node)
            dev.until("the drain to end", lambda: "Draining" not in dev.covey("node", "ls"))
            dev.entry = "w1" if node == "m1" else "m1"
            etcd.until_written()
            nodes.power_loss(dev.paths, node)
            time.sleep(PATCH_S)
            nodes.boot(dev.paths, node)
            dev.until("the node to be active", lambda node=node: dev.covey(*update, "active", node))
            for each in stores:
                dev.until_ready(each.service)


def test_both_return_from_outages_by_themselves(dev: DevAppCluster, stores: Stores) -> None:
    etcd, redis = stores
    addresses = redis.on_each("hostname", "-i")
    with writes(stores, "stop and start"):
        etcd.covey("service", "stop", etcd.service, redis.service)
        etcd.covey("service", "start", etcd.service, redis.service)
    with writes(stores, "power loss"):
        for node in dev.config.nodes:
            nodes.power_loss(dev.paths, node)
        dev.power_on()
    with writes(stores, "remove and deploy"):
        for each in stores:
            each.covey("stack", "rm", each.name)
            each.deploy()
    assert redis.on_each("hostname", "-i") == addresses


def test_updates_keep_the_quorum(stores: Stores) -> None:
    for order in ("stop-first", "start-first"):
        with writes(stores, order, keeps_quorum=True):
            for each in stores:
                # With the limit, the old task would have to stop first for lack of room.
                room = ("--replicas-max-per-node", "0") * (order == "start-first")
                each.covey("service", "update", "--force", "--update-order", order, *room, each.service)
    with writes(stores, "stop and start, with the addresses that start-first has brought"):
        for verb in ("stop", "start"):
            stores[1].covey("service", verb, stores[1].service)


def test_etcd_regains_a_lost_quorum_without_a_restart(dev: DevAppCluster, stores: Stores) -> None:
    def task_on(node: str) -> str:
        (found,) = (task.id for task in dev.running(etcd.service) if task.node == node)
        return found

    etcd = stores[0]
    tasks = {node: task_on(node) for node in ("m1", "w1")}
    drain = ("node", "update", "--availability", "drain")
    with writes(stores, "a second drain is cancelled", keeps_quorum=True):
        etcd.covey(*drain, "w2")
        assert "etcd_etcd with 1 of 3" in etcd.covey(*drain, "--detach", "--drain-deadline", "10m", "w1")
        dev.until(
            "the wait", lambda: "all other replicas are ready" in etcd.covey("service", "why", etcd.service)
        )
        etcd.until_written()
        for node in ("w1", "w2"):
            etcd.covey("node", "update", "--availability", "active", node)
    assert task_on("w1") == tasks["w1"]
    with writes(stores, "two members are lost"):
        for node in ("w1", "w2"):
            nodes.power_loss(dev.paths, node)
        dev.until(
            "the last one to fail",
            lambda: any("unhealthy" in task.error for task in dev.tasks(etcd.service)),
            300,
        )
        dev.power_on()
    assert task_on("m1") == tasks["m1"]
