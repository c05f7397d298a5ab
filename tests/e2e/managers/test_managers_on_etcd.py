"""Managers whose state is kept in etcd: the cluster survives the death of a manager, and that of etcd."""

import os
import shutil
import signal
import stat
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from covey.model.states import NodeRole
from devcluster import members, nodes, queries
from tests.support.clusters import traces
from tests.support.clusters.expiry import boot, off_for_100_days, root_of
from tests.support.clusters.locked_managers import files_with, key_in, restart, unlock
from tests.support.clusters.managers_on_etcd import ENDPOINT, ManagersOnEtcd, first_host, form_cluster
from tests.support.docker_api.docker_command import docker

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def dev() -> Iterator[ManagersOnEtcd]:
    with first_host("et") as dev:
        refused = dev.refused("init", "--store", f"etcd://{ENDPOINT}", node="m1")
        assert "etcd" in refused
        assert "does not answer" in refused
        form_cluster(dev)
        dev.until_these_vote({"m1", "m2"})
        dev.create("web", "--replicas", "2", f"{dev.web}:1")
        yield dev


def test_managers_share_a_state_in_etcd(dev: ManagersOnEtcd) -> None:
    for node in ("m1", "m2"):
        told = dev.status(node)
        assert told["store"] == "etcd"
        assert told["has_quorum"]
        kept = dev.paths.state(node) / "manager" / "store.msgpack"
        assert stat.S_IMODE(kept.stat().st_mode) == 0o600
        assert not (dev.paths.state(node) / "manager" / "log.db").exists()
    assert not (dev.paths.state("w1") / "manager").exists()
    assert dev.covey("service", "ls", "-q", node="m1") == dev.covey("service", "ls", "-q", node="m2")


@pytest.mark.campaign
def test_managers_renew_their_expired_certificates(dev: ManagersOnEtcd, tmp_path: Path) -> None:
    off_for_100_days(dev, root_of(dev, tmp_path), "m1", "m2")
    boot(dev, "m1", "m2")
    dev.until("all agents", lambda: queries.answering(dev.paths) == {"m1", "m2", "w1"})


def test_the_other_one_leads_once_the_leader_is_dead(dev: ManagersOnEtcd) -> None:
    before = dev.leader()
    other = {"m1": "m2", "m2": "m1"}[before]
    began = time.monotonic()
    nodes.power_loss(dev.paths, before)
    dev.until("the other one to lead", lambda: queries.leader(dev.paths, other) == other)
    dev.until("a write", lambda: bool(dev.covey("service", "scale", "--detach", "web=3", node=other)))
    print(f"leader dead to next write: {time.monotonic() - began:.1f} s")
    nodes.boot(dev.paths, before)
    dev.until("it to be back", lambda: before in queries.ready(dev.paths, other))
    dev.scale("web", 3)


@pytest.mark.campaign
def test_a_paused_leader_is_deposed_and_comes_back_as_a_follower(dev: ManagersOnEtcd) -> None:
    before = dev.leader()
    other = {"m1": "m2", "m2": "m1"}[before]
    pids = members.processes_of_module(dev.paths, before, "manager")
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        dev.until("the other one to lead", lambda: queries.leader(dev.paths, other) == other)
        dev.covey("service", "scale", "--detach", "web=4", node=other)
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)
    dev.until("both to agree", lambda: queries.leader(dev.paths, before) == other)
    dev.until("4 tasks", lambda: len(dev.running("web")) == 4)


@pytest.mark.campaign
def test_a_worker_is_promoted_and_the_leader_demoted(dev: ManagersOnEtcd) -> None:
    assert "w1 is now a manager" in dev.covey("node", "promote", "w1", timeout_s=120)
    dev.until("three managers", lambda: dev.voters() == {"m1", "m2", "w1"})
    dev.until("its store", lambda: (dev.paths.state("w1") / "manager" / "store.msgpack").exists())
    leader = dev.leader()
    assert f"{leader} is now a worker" in dev.covey("node", "demote", leader, timeout_s=120)
    dev.until("it to forget", lambda: not (dev.paths.state(leader) / "manager").exists())
    dev.until("another leader", lambda: queries.leader(dev.paths) not in ("", leader))
    assert queries.roles(dev.paths)[leader] is NodeRole.WORKER
    dev.scale("web", 2)
    dev.covey("node", "promote", leader, timeout_s=120)
    dev.until("it to be back", lambda: leader in dev.voters())


@pytest.mark.campaign
def test_without_etcd_nothing_changes_and_with_it_all_goes_on(dev: ManagersOnEtcd) -> None:
    node = dev.leader()
    running = dev.processes("web")
    dev.kill_etcd()
    assert "etcd" in dev.refused("node", "ls", node=node)
    assert "web" in dev.covey("service", "ls", "--stale", node=node)
    dev.refused("service", "scale", "--detach", "web=5", node=node)
    dev.start_etcd()
    dev.until_managers_answer()
    assert dev.processes("web") == running
    dev.covey("service", "scale", "--detach", "web=1")
    dev.until_ready("web")


@pytest.mark.campaign
def test_nodes_keep_their_tasks_after_a_restore_of_etcd(dev: ManagersOnEtcd, tmp_path: Path) -> None:
    data = dev.etcd_data()
    dev.kill_etcd()
    shutil.copytree(data, tmp_path / "old")
    dev.start_etcd()
    dev.until("a write", dev.writes)
    dev.until_agents_answer()
    dev.create("lost", "--mode", "global", f"{dev.web}:1")
    lost = dev.processes("lost").keys()
    dev.kill_etcd()
    shutil.rmtree(data)
    shutil.copytree(tmp_path / "old", data)
    for node in dev.config.nodes:
        dev.kill_manager(node)
    dev.start_etcd()
    dev.until_managers_answer()
    dev.until("all to be ahead", lambda: "m1, m2, w1 have seen" in str(dev.status("m1")["warnings"]))
    assert lost <= traces.all_containers(dev.paths, dev.config.nodes).keys()
    dev.covey("cluster", "accept-loss")
    dev.until_none("lost tasks", lambda: lost & traces.all_containers(dev.paths, dev.config.nodes).keys())
    dev.until_agents_answer()
    assert "lost" not in docker(dev.paths.docker_socket("m1"), "service", "ls").stdout


@pytest.mark.campaign
def test_autolock_encrypts_the_access_to_etcd(dev: ManagersOnEtcd) -> None:
    assert files_with(dev, "m1", ENDPOINT) == ["manager/store.msgpack"]
    key = key_in(dev.covey("cluster", "update", "--autolock", node="m1"))
    dev.covey("node", "promote", "w1", timeout_s=120)
    for node in ("m1", "w1"):
        assert restart(dev, node)
        assert files_with(dev, node, ENDPOINT, "PRIVATE KEY") == []
        assert not unlock(dev, node, key)
        dev.until("a change", lambda node=node: dev.writes(node))
    dev.covey("cluster", "update", "--autolock=false", node="m1")
    assert files_with(dev, "m1", ENDPOINT) == ["manager/store.msgpack"]
