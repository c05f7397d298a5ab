"""How long many services take to run again after the loss of their node."""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from covey.model.quantity import counted
from devcluster import nodes
from tests.bench.figures import Benchmark
from tests.support.clusters.btrfs_cluster import btrfs_cluster
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.standbys import until_sent

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

MANY = 20


@pytest.fixture(scope="module")
def dev() -> Iterator[DevCluster]:
    with btrfs_cluster(btrfs=("w1:4g", "w2:4g")) as made:
        yield made


def marks(dev: DevCluster, names: list[str], node: str) -> list[Path]:
    """The files that the programs of these services make when they start on a node."""
    return [dev.paths.volumes(node) / name / "data" / node for name in names]


def have_written(dev: DevCluster, names: list[str], node: str) -> bool:
    return all(each.exists() for each in marks(dev, names, node))


def plain_start_s(dev: DevCluster, names: list[str]) -> float:
    """Stop services on w2. Returns the seconds from `covey service start` until the last one writes."""
    dev.covey("service", "stop", *names)
    for each in marks(dev, names, "w2"):
        each.unlink()
    begun_s = time.time()
    dev.covey("service", "start", "--detach", *names)
    dev.until("the services to write", lambda: have_written(dev, names, "w2"))
    return max(each.stat().st_mtime for each in marks(dev, names, "w2")) - begun_s


def recovery_s(dev: DevCluster, table: Benchmark, count: int) -> float:
    """Lose the node of some services. Returns the seconds from the start of the command until the last one writes."""
    names = [f"of{count}-{number}" for number in range(count)]

    dev.covey("node", "update", "--availability", "pause", "w2")
    for name in names:
        dev.covey(
            *("service", "create", "--detach", "--name", name, "--standby", "on"),
            *("--constraint", "node.role==worker", "--env", "NODE={{.Node.Hostname}}"),
            *(
                "--mount",
                f"source={name},target=/data",
                dev.tools,
                "sh",
                "-c",
                "touch /data/$NODE; exec idle",
            ),
        )
    dev.until("the services to write", lambda: have_written(dev, names, "w1"), 600)
    dev.covey("node", "update", "--availability", "active", "w2")
    dev.until("all standbys", lambda: len(until_sent(dev, 600)) == count, 600)
    nodes.power_loss(dev.paths, "w1")
    dev.until("a plan", lambda: dev.covey("node", "recover", "--plan", "w1"))
    begun_s = time.time()
    dev.covey("node", "recover", "w1", timeout_s=600)
    dev.until("the services to write again", lambda: have_written(dev, names, "w2"))
    last_s = max(each.stat().st_mtime for each in marks(dev, names, "w2"))
    column = counted(count, "service")
    table.add("until the last program runs", column, "s", last_s - begun_s)
    table.add("a start after `covey service stop`, to compare", column, "s", plain_start_s(dev, names))
    return last_s - begun_s


def test_twenty_services_lose_their_node(dev: DevCluster, table: Benchmark) -> None:
    table.workload = (
        f"One service, and then {MANY}, each with a small volume and a standby, lose their node. The time is from the "
        "start of `covey node recover` until the program of the last one runs on the other node."
    )
    found = dict[int, float]()
    for count in (1, MANY):
        dev.power_on()
        dev.sweep()
        dev.covey("image", "pull", dev.tools)
        found[count] = recovery_s(dev, table, count)
    table.add("as a multiple of one service", counted(MANY, "service"), "", found[MANY] / found[1])
