"""Disks that cannot be written, on workers and managers. The remedies are those of docs/how-to/manage-hosts.md."""

import itertools
import os
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from covey.model.states import TaskState
from devcluster import cluster, members, queries
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths
from tests.support.clusters.dev_cluster import SHORT_DELAYS, DevCluster, remove_cluster
from tests.support.clusters.managers import several_managers
from tests.support.docker_api.docker_command import shown
from tests.support.faults.small_disk import empty, fill, immutable, small_disk

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(900)]

KINDS = pytest.mark.parametrize("kind", ["tmpfs", "ext4"])


@pytest.fixture
def dev() -> Iterator[DevCluster]:
    """One manager and one worker, for one test: a manager that returns to its own disk has lost changes."""
    paths, config = ClusterPaths(f"disks{os.getpid()}"), DevClusterConfig(managers=1, workers=1)
    try:
        cluster.up(paths, config, lambda _step: None)
        yield DevCluster(paths, config)
    finally:
        remove_cluster(paths)


def start_filler(dev: DevCluster, node: str, name: str = "filler") -> None:
    """Start a container that fills the disk, and takes whatever becomes free."""
    loop = "trap exit TERM; while :; do cat /dev/zero >> /much 2> /dev/null; done"
    dev.create(name, "--constraint", f"node.hostname=={node}", dev.tools, "sh", "-c", loop)
    until_condition(dev, node, "disk-full")


def until_condition(dev: DevCluster, node: str, kind: str) -> None:
    def is_shown() -> bool:
        return any(f" {node} " in line and kind in line for line in dev.covey("node", "ls").splitlines())

    dev.until(f"{node} to report {kind}", is_shown)


def advice(dev: DevCluster, node: str = "m1") -> str:
    return " ".join(queries.status(dev.paths, node).advice)


def until_well(dev: DevCluster) -> None:
    dev.until_none("advice", lambda: advice(dev))
    dev.until_audit_is_clean()


def restart(dev: DevCluster, node: str, module: str, number: int) -> None:
    before = set(members.processes_of_module(dev.paths, node, module))
    dev.kill(node, module, number)
    dev.until(
        f"the next {module}", lambda: set(members.processes_of_module(dev.paths, node, module)) - before
    )
    dev.until_agents_answer()


@KINDS
def test_a_container_that_fills_the_disk_of_the_only_manager_can_be_removed(
    dev: DevCluster, kind: str
) -> None:
    with small_disk(dev, "m1", "192m", kind) as state:
        dev.create("web", "--constraint", "node.hostname==m1", f"{dev.web}:1")
        start_filler(dev, "m1")
        until_condition(dev, "m1", "log-disk-full")
        assert "no space left" in advice(dev)
        assert "electing" not in advice(dev)
        assert "log.db" in dev.refused("service", "create", "-d", "--name", "more", f"{dev.web}:1")
        for module in ("manager", "agent"):
            for number in (signal.SIGKILL, signal.SIGTERM):
                restart(dev, "m1", module, number)
        assert "filler" in dev.covey("service", "ls")
        assert "m1" in dev.covey("system", "df")

        dev.covey("service", "update", "--constraint-rm", "node.hostname==m1", "--replicas", "3", "web")
        assert dev.spread("web") == {"m1": 1, "w1": 2}, "the cluster goes on"
        dev.covey("service", "rm", "filler")
        until_well(dev)
        assert shutil.disk_usage(state).free > 16 << 20
        dev.create("more", "--constraint", "node.hostname==m1", f"{dev.web}:1")


def test_prune_and_docker_rm_work_on_the_full_disk_of_the_only_manager(dev: DevCluster) -> None:
    with small_disk(dev, "m1", "192m") as state:
        dev.until_gateways_answer()
        dev.create("old", "--constraint", "node.hostname==m1", f"{dev.web}:2")
        dev.covey("service", "rm", "old")
        dev.until_none("containers", lambda: list((state / "containers").iterdir()))
        fill(state)
        until_condition(dev, "m1", "disk-full")
        dev.covey("system", "prune", "-a", "-f")
        assert not shown(dev.paths.docker_socket("m1"), "images", "-q")
        empty(state)
        until_well(dev)
        start_filler(dev, "m1")
        socket = dev.paths.docker_socket("m1")
        (container,) = shown(socket, "ps", "-q")
        shown(socket, "rm", "-f", container)
        assert container not in shown(socket, "ps", "-aq")
        dev.covey("service", "rm", "filler")
        until_well(dev)


@KINDS
def test_tasks_go_elsewhere_when_the_disk_of_a_worker_is_full(dev: DevCluster, kind: str) -> None:
    with small_disk(dev, "w1", "192m", kind) as state:
        dev.create("web", "--replicas", "2", f"{dev.web}:1")
        fill(state)
        dev.scale("web", 4)  # before the node has noticed
        assert dev.spread("web") == {"m1": 3, "w1": 1}
        assert all(task.state is not TaskState.REJECTED for task in dev.tasks("web"))
        until_condition(dev, "w1", "disk-full")
        here = ("--constraint", "node.hostname==w1")
        dev.covey("service", "create", "-d", "--name", "here", *SHORT_DELAYS, *here, f"{dev.web}:2")
        dev.until("the reason", lambda: "no space left on the disk" in dev.covey("service", "why", "here"))
        dev.until("what takes the space", lambda: "Largest: other files" in advice(dev))
        assert "disk-full" in dev.refused("system", "audit")
        empty(state)
        dev.until_ready("here")
        until_well(dev)


def test_a_worker_whose_disk_refuses_all_writes(dev: DevCluster) -> None:
    with small_disk(dev, "w1", "192m", "ext4") as state:
        dev.create("web", "--replicas", "2", f"{dev.web}:1")
        with immutable(state / "containers", state / "agent", *state.glob("agent/tasks.db*")):
            until_condition(dev, "w1", "disk-unwritable")
            dev.scale("web", 4)
            assert dev.spread("web") == {"m1": 3, "w1": 1}
        until_well(dev)


def log_files(state: Path) -> list[Path]:
    return [state / "manager", *state.glob("manager/log.db*")]


def test_the_only_manager_says_that_it_cannot_write_and_goes_on_by_itself(dev: DevCluster) -> None:
    with small_disk(dev, "m1", "192m", "ext4") as state:
        dev.create("web", f"{dev.web}:1")
        with immutable(*log_files(state)):
            dev.refused("service", "scale", "-d", "web=2")
            assert "cannot write its log" in advice(dev)
            assert "electing" not in advice(dev)
            assert "web" in dev.covey("service", "ls")
        until_well(dev)
        dev.scale("web", 3)


def test_a_manager_with_a_full_disk_does_not_stop_the_others(tmp_path: Path) -> None:
    with several_managers("disks") as dev, small_disk(dev, "m2", "192m", "ext4") as state:
        while (leader := dev.leader()) != "m2":  # the test's timeout is the bound
            restart(dev, leader, "manager", signal.SIGTERM)
        start_filler(dev, "m2")
        (much := tmp_path / "much").write_bytes(bytes(450_000))
        names = (f"c{number}" for number in itertools.count())
        for _ in range(50):  # more than it has reserved; a change is repeated if it meets the handover
            dev.until("a change", lambda: dev.covey("config", "create", next(names), str(much), node="m1"))
        dev.covey("service", "create", "-d", "--name", "last", "--replicas", "0", f"{dev.web}:1", node="m1")
        assert dev.leader() != "m2"
        assert "cannot write its log" in advice(dev, "m2")
        assert "m2: no space left" in advice(dev, "m1")
        dev.covey("service", "rm", "filler", node="m1")
        dev.until("the space", lambda: shutil.disk_usage(state).free > 16 << 20)
        dev.until("m2 to catch up", lambda: "last" in queries.services(dev.paths, "m2"))
        until_well(dev)
