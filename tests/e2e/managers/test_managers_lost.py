"""When a majority of managers is lost: the errors, what keeps running, and the recovery."""

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from copy import deepcopy

import pytest

from covey.client.host import Host
from covey.model.states import NodeRole
from devcluster import members, nodes, queries
from devcluster.paths import address_of
from tests.support.clusters import traces
from tests.support.clusters.managers import MANAGERS, SeveralManagers, several_managers
from tests.support.faults.ledger import Writer, numbers

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

REPLICAS = 4


@pytest.fixture
def dev() -> Iterator[SeveralManagers]:
    """A cluster of its own for each test: none of them leaves it as it was."""
    with several_managers("q") as made:
        made.create("web", "--replicas", str(REPLICAS), f"{made.web}:1")
        yield made


def test_one_of_two_is_lost_and_the_other_forces_a_new_cluster() -> None:
    with several_managers("q", managers=2, workers=0) as dev:
        dev.create("web", "--constraint", "node.hostname==m1", f"{dev.web}:1")
        (process,) = dev.processes("web").values()
        nodes.power_loss(dev.paths, "m2")
        dev.until("the loss to be noticed", lambda: not dev.status("m1")["has_quorum"])
        assert "only manager" in dev.covey("init", "--force-new-cluster", timeout_s=120)
        dev.covey("service", "scale", "web=2")
        assert process.lives


@pytest.mark.campaign
@pytest.mark.usefixtures("quick_commands")
def test_two_of_three_are_lost_and_the_third_forces_a_new_cluster(dev: SeveralManagers) -> None:
    survivor = dev.followers()[0]
    lost = [node for node in MANAGERS if node != survivor]
    there = {id: process for id, process in dev.processes("web").items() if _node_of(dev, id) not in lost}
    for node in lost:
        nodes.power_loss(dev.paths, node)

    dev.until("the loss to be noticed", lambda: not dev.status(survivor)["has_quorum"])
    said = dev.refused("service", "scale", "-d", "web=6", node=survivor)
    assert "covey cluster status" in said
    assert "covey cluster status" in dev.refused("node", "ls", node=survivor)
    assert "web" in dev.covey("service", "ls", "--stale", node=survivor)
    advice = " ".join(map(str, dev.status(survivor)["advice"]))  # type: ignore[call-overload]
    assert all(node in advice for node in lost), advice
    assert "--force-new-cluster" in advice
    assert "no quorum" in dev.refused("leave", node=survivor)
    assert all(process.lives for process in there.values()), "containers run on"

    said = dev.covey("init", "--force-new-cluster", node=survivor, timeout_s=120)
    assert "only manager" in said
    told = dev.status(survivor)
    assert told["has_quorum"]
    assert told["epoch"] > 1, told  # type: ignore[operator]
    assert queries.services(dev.paths, survivor) == {"web"}
    dev.until("agents to follow", lambda: queries.ready(dev.paths, survivor) >= {survivor, "w1"})
    dev.until("tasks elsewhere", lambda: set(dev.spread("web")) == {survivor, "w1"} and _all_run(dev))
    assert all(process.lives for process in there.values()), "and still run on"
    dev.covey("service", "scale", "web=6", node=survivor)

    assert "only manager" in dev.refused("leave", node=survivor)
    assert "last" in dev.refused("node", "demote", survivor, node=survivor)

    for node in lost:
        nodes.boot(dev.paths, node)
    early, late = lost
    with _coveyd_frozen(dev, early):
        dev.until(f"{early} to be ready", lambda: early in queries.ready(dev.paths, survivor))
        dev.covey("node", "promote", "--detach", early, node=survivor)
    dev.until_these_vote({survivor, early})
    dev.until("all nodes", lambda: queries.ready(dev.paths, survivor) == set(dev.config.nodes))
    assert dev.roles()[late] is NodeRole.WORKER
    dev.until(f"{late} to have no state", lambda: not (dev.paths.state(late) / "manager").exists())
    dev.covey("node", "promote", late, node=survivor, timeout_s=240)
    dev.until_these_vote(set(MANAGERS))
    assert queries.services(dev.paths, lost[0]) == {"web"}
    assert dev.writes()


@pytest.mark.campaign
def test_backup_while_writes_go_on_and_restore_on_another_machine(dev: SeveralManagers) -> None:
    host = Host(dev.paths.socket("m1"))
    file = dev.paths.root / "backup"
    with Writer(host, f"{dev.web}:1", seed=3, replicas_max=0) as writer:
        dev.until("some writes", lambda: writer.ledger.acknowledged > 10)
        said = dev.covey("cluster", "backup", "--unencrypted", str(file), node="m1")
        assert "keys" in said
        early = dev.paths.root / "early"
        early.write_bytes(file.read_bytes())
        with writer.pause():  # so that we know what must be in the next one
            said = dev.covey("cluster", "backup", "--unencrypted", str(file), node="m1")
            ledger = deepcopy(writer.ledger)
        assert file.read_bytes() != early.read_bytes()
    assert file.stat().st_mode & 0o777 == 0o600
    ours = {id: process for id, process in dev.processes("web").items() if _node_of(dev, id) == "w1"}
    for node in MANAGERS:
        nodes.power_loss(dev.paths, node)
    for path in dev.paths.state("m1").iterdir():  # another machine, at the address of the first
        if path.name != "images":
            dev.wipe("m1", path.name) if path.is_dir() else path.unlink()
    nodes.boot(dev.paths, "m1")
    nodes.wait_for_answer(dev.paths, "m1")

    damaged = dev.paths.root / "damaged"
    damaged.write_bytes(file.read_bytes()[:-100])
    assert "truncated or damaged" in dev.refused("cluster", "restore", str(damaged), node="m1")
    assert "cannot be read" in dev.refused("cluster", "restore", "/nowhere", node="m1")
    advertise = ("--advertise-addr", address_of("m1"))
    said = dev.covey("cluster", "restore", *advertise, str(file), node="m1", timeout_s=120)
    assert "is restored" in said
    assert dev.status("m1")["has_quorum"]
    assert dev.status("m1")["epoch"] > 1  # type: ignore[operator]
    assert queries.services(dev.paths, "m1") >= {"web"}
    assert not ledger.differences(numbers(host)), "what was so at the moment of the backup"
    dev.until("the worker to follow", lambda: "w1" in queries.ready(dev.paths, "m1"))
    dev.until("all tasks", lambda: _all_run(dev))
    there = traces.containers(dev.paths, "w1")
    assert {id: there.get(id) for id in ours} == ours, "the same processes"
    assert "already" in dev.refused("cluster", "restore", str(file), node="m1")


@pytest.mark.campaign
def test_a_new_cluster_is_forced_at_a_new_address(dev: SeveralManagers) -> None:
    survivor, new = dev.followers()[0], "10.77.1.98"
    for node in MANAGERS:
        if node != survivor:
            nodes.power_loss(dev.paths, node)
    dev.set_address(survivor, new)
    dev.covey("init", "--force-new-cluster", "--advertise-addr", new, node=survivor, timeout_s=120)
    (manager,) = dev.managers().values()
    assert manager.address == f"{new}:2377"
    dev.until("the worker to follow", lambda: "w1" in queries.ready(dev.paths, survivor))
    dev.until("it to know where", lambda: f"{new}:2377" in dev.covey("info", node="w1"))


def _all_run(dev: SeveralManagers) -> bool:
    return sum(dev.spread("web").values()) == REPLICAS


@contextmanager
def _coveyd_frozen(dev: SeveralManagers, node: str) -> Iterator[None]:
    """Halt a node's coveyd once it has started its processes, so that it does not hear that its role has changed."""
    dev.until("its agent to start", lambda: members.processes_of_module(dev.paths, node, "agent"))
    (coveyd,) = members.processes_of_module(dev.paths, node, "node")
    os.kill(coveyd, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(coveyd, signal.SIGCONT)


def _node_of(dev: SeveralManagers, task_id: str) -> str:
    return next(task.node for task in dev.tasks("web") if task.id == task_id)
