"""Old managers that come back while a forced new cluster runs, and cannot hear of it at first."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator

import pytest

from covey.model.states import NodeRole
from devcluster import nodes, queries
from devcluster.fabric import Fabric
from tests.support.clusters.managers import SeveralManagers, several_managers

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(600)]


@pytest.fixture
def dev() -> Iterator[SeveralManagers]:
    with several_managers("lb") as made:
        made.create("web", "--replicas", "2", f"{made.web}:1")
        yield made


def has_quorum(dev: SeveralManagers, node: str) -> bool:
    return bool(dev.status(node)["has_quorum"])


def test_the_old_group_ends_once_it_hears_of_the_new_cluster(dev: SeveralManagers) -> None:
    alone, old = "m1", ("m2", "m3")
    assert "the cluster has a quorum" in dev.refused("init", "--force-new-cluster", node=alone)
    assert dev.status(alone)["epoch"] == 1
    for node in old:
        nodes.power_loss(dev.paths, node)
    dev.covey("init", "--force-new-cluster", node=alone, timeout_s=120)
    epoch = dev.status(alone)["epoch"]
    dev.until("the worker to follow", lambda: "w1" in queries.ready(dev.paths, alone))

    # The old managers are a majority of the old group, and nothing tells them that it is over.
    Fabric(dev.paths).cut(alone)
    for node in old:
        nodes.boot(dev.paths, node)
    dev.until("the old group to form", lambda: has_quorum(dev, old[0]))
    assert dev.status(old[0])["epoch"] == 1
    dev.covey("service", "create", "-d", "--name", "theirs", "--replicas", "1", f"{dev.web}:1", node=old[0])

    Fabric(dev.paths).heal(alone)
    dev.until("the old managers to be workers", lambda: set(queries.managing(dev.paths)) == {alone})
    dev.until("all nodes", lambda: queries.ready(dev.paths, alone) == set(dev.config.nodes))
    assert {node: dev.roles()[node] for node in old} == dict.fromkeys(old, NodeRole.WORKER)
    told = dev.status(alone)
    assert (told["epoch"], told["has_quorum"]) == (epoch, True)
    assert queries.services(dev.paths, alone) == {"web"}, (
        "what the old group was told meanwhile is not the cluster's"
    )
    dev.until("its tasks", lambda: sum(dev.spread("web").values()) == 2)
    folders = [dev.paths.state(node) / "manager" for node in old]
    dev.until("the old state to be removed", lambda: not any(folder.exists() for folder in folders))

    dev.covey("node", "promote", *old, node=alone, timeout_s=240)
    dev.until_these_vote({alone, *old})


def test_forcing_a_new_cluster_completes_despite_kills(dev: SeveralManagers) -> None:
    alone, order = "m1", dev.paths.state("m1") / "manager" / "recovery.msgpack"
    for node in ("m2", "m3"):
        nodes.power_loss(dev.paths, node)
    dev.until("the loss to be noticed", lambda: not has_quorum(dev, alone))
    environment = os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket(alone)}"}
    argv = [sys.executable, "-m", "cli", "init", "--force-new-cluster"]
    with subprocess.Popen(
        argv, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    ) as asking:
        for pause_s in (0.2, 0.5, 0.9):
            time.sleep(pause_s)
            dev.kill_manager(alone)
        nodes.power_loss(dev.paths, alone)
        asking.wait(60)
    nodes.boot(dev.paths, alone)
    dev.until("it to answer", lambda: dev.status(alone))
    if not order.exists() and not has_quorum(dev, alone):  # it was killed before it had stored the order
        dev.covey("init", "--force-new-cluster", node=alone, timeout_s=120)
    dev.until("it to go on alone", lambda: has_quorum(dev, alone) and not order.exists())
    epoch = dev.status(alone)["epoch"]
    assert epoch != 1
    assert set(queries.managing(dev.paths)) == {alone}
    dev.kill_manager(alone)
    dev.until("it to start again", lambda: has_quorum(dev, alone))
    assert dev.status(alone)["epoch"] == epoch, "it rose once"
    assert queries.services(dev.paths, alone) == {"web"}
