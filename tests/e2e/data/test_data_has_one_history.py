"""Data on real nodes, where features meet: jobs and one-off tasks, rebalancing, and restores of the cluster."""

import asyncio
from contextlib import ExitStack
from pathlib import Path

import pytest

from covey.client.image_loads import load_images
from devcluster.images import oci_layout
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.locked_managers import restart
from tests.support.clusters.managers import several_managers
from tests.support.data.backups import restore_cluster
from tests.support.docker_api.docker_command import docker
from tests.support.images.loaded_images import manager_host, remove_name
from tests.support.releases.released import V0_3, Release

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]
MOUNT = ("--mount", "source=rows,target=/data")
APPEND = "echo row >> /data/rows"


def rows(dev: DevCluster) -> dict[str, int]:
    """Count the rows in each node's copy of the volume."""
    files = {each: dev.paths.state(each) / "volumes/rows/data/rows" for each in dev.config.nodes}
    return {node: len(file.read_text().splitlines()) for node, file in files.items() if file.exists()}


def test_a_one_off_task_elsewhere_leaves_a_job_its_data(dev: DevCluster) -> None:
    dev.covey(
        "service",
        "create",
        "--name",
        "report",
        "--mode",
        "replicated-job",
        *MOUNT,
        dev.tools,
        "sh",
        "-c",
        APPEND,
    )
    (home,) = rows(dev)
    other = "w2" if home != "w2" else "w1"
    elsewhere = ("--constraint", f"node.hostname=={other}")
    said = dev.refused("run", "--rm", *elsewhere, "-v", "rows:/data", dev.tools, "cat", "/data/rows")
    assert ("volume rows" in said, f"node {home}" in said) == (True, True)
    listing = dev.covey("volume", "ls")
    assert ("data of report." in listing, "old copy" in listing) == (True, False)
    dev.covey("service", "restart", "report")
    assert rows(dev) == {home: 2}


@pytest.mark.campaign
def test_docker_run_says_where_the_data_is(dev: DevCluster) -> None:
    job = ("--name", "report", "--mode", "replicated-job", "--constraint", "node.hostname==w2")
    dev.covey("service", "create", *job, *MOUNT, dev.tools, "sh", "-c", APPEND)
    done = docker(dev.paths.docker_socket("m1"), "run", "--rm", "-v", "rows:/data", dev.tools, "ls", "/data")
    assert (done.returncode, done.stdout) == (0, "")
    assert "its data on node w2, and this container gets other files" in done.stderr
    assert rows(dev) == {"w2": 1}


@pytest.mark.campaign
def test_a_scheduled_job_keeps_every_row_beside_one_off_tasks_and_through_a_drain(dev: DevCluster) -> None:
    job = ("--detach", "--name", "report", "--mode", "replicated-job", "--schedule", "0 0 1 1 *")
    dev.covey("service", "create", *job, *MOUNT, dev.tools, "sh", "-c", APPEND)
    dev.covey("service", "restart", "report")
    (home,) = rows(dev)
    other = min({"m1", "w1", "w2"} - {home})
    dev.create("web", "--constraint", f"node.hostname=={other}", dev.tools, "idle")
    dev.refused("run", "--rm", "--like", "web", "-v", "rows:/data", "ls", "/data")
    dev.covey("service", "restart", "report")
    assert rows(dev) == {home: 2}
    try:
        dev.covey("node", "update", "--availability", "drain", "--move-volumes", home)
        dev.covey("service", "restart", "report")
    finally:
        dev.covey("node", "update", "--availability", "active", home)
    dev.until("the old copy to go", lambda: home not in rows(dev))
    assert list(rows(dev).values()) == [3]


@pytest.mark.campaign
def test_rebalancing_leaves_tasks_whose_image_declares_a_volume(dev: DevCluster, tmp_path: Path) -> None:
    command = ["sh", "-c", f"trap exit TERM; {APPEND}; sleep 3600 & wait"]
    config: dict[str, object] = {"Cmd": command, "Env": ["PATH=/bin"], "Volumes": {"/data": {}}}
    oci_layout.write(oci_layout.Image((oci_layout.busybox_layer(),), config), tmp_path, compression=0)
    asyncio.run(load_images(manager_host(dev), tmp_path, names=["keeper"]))
    dev.covey("node", "update", "--availability", "pause", "w2")
    try:
        dev.create("keeper", "--replicas", "3", "keeper")
        dev.create("web", "--replicas", "3", f"{dev.web}:1")
    finally:
        dev.covey("node", "update", "--availability", "active", "w2")
    try:
        before = dev.spread("keeper")
        for slot in "123":
            dev.covey("exec", f"keeper.{slot}", "sh", "-c", APPEND)
        assert "keeper: its image declares a volume" in dev.covey("cluster", "rebalance")
        assert (dev.spread("keeper"), dev.spread("web")["w2"] > 0) == (before, True)
        assert [dev.covey("exec", f"keeper.{slot}", "cat", "/data/rows") for slot in "123"] == [
            "row\nrow\n"
        ] * 3
    finally:
        dev.covey("service", "rm", "keeper")
        remove_name(dev, "keeper")


def with_database(dev: DevCluster, node: str, backup: Path) -> None:
    """Start a service that adds a row at each start, with its data on this node, and back the cluster up."""
    dev.covey("volume", "create", "--node", node, "rows")
    dev.until("its report", lambda: dev.call(lambda client: client.list_volume_locations("rows")))
    dev.create("db", *MOUNT, dev.tools, "sh", "-c", f"{APPEND}; exec idle")
    dev.until("its row", lambda: rows(dev) == {node: 1})
    dev.covey("cluster", "backup", "--unencrypted", str(backup))


@pytest.mark.campaign
@pytest.mark.parametrize("removed", [False, True])
def test_a_database_that_was_moved_after_the_backup_waits_for_a_choice(tmp_path: Path, removed: bool) -> None:
    with several_managers("d", managers=1, workers=2) as dev:
        with_database(dev, "w1", tmp_path / "backup")
        dev.covey("volume", "move", "rows", "--to", "w2")
        dev.until("the second row", lambda: rows(dev) == {"w2": 2})
        if removed:
            dev.covey("volume", "rm", "--node", "w1", "rows")
        before = rows(dev)
        restore_cluster(dev, tmp_path / "backup")
        choice = "covey restore db --from w2"
        dev.until(
            "the task to wait", lambda: any(choice in t.status.err for t in dev.call(lambda c: c.tasks()))
        )
        assert choice in dev.covey("service", "why", "db")
        assert choice in dev.covey("cluster", "status")
        assert "may be newer than the backup" in dev.covey("volume", "ls")
        dev.covey("volume", "prune", "--all", "--force", "--node", "w2")
        assert rows(dev) == before
        dev.covey(*choice.split()[1:])
        dev.until("the third row", lambda: rows(dev) == {**before, "w2": 3})
        assert "may be out of date" not in dev.covey("cluster", "status")


@pytest.mark.campaign
def test_the_data_on_the_restoring_host_is_named_with_its_command(tmp_path: Path) -> None:
    with several_managers("d", managers=1, workers=1) as dev:
        with_database(dev, "m1", tmp_path / "backup")
        restore_cluster(dev, tmp_path / "backup")
        (new,) = (each.node_id for each in dev.call(lambda client: client.status()).managers)
        choice = f"covey restore db --from {new}"
        dev.until(
            "the task to wait", lambda: any(choice in t.status.err for t in dev.call(lambda c: c.tasks()))
        )
        said = dev.covey("service", "why", "db")
        assert (choice in said, "--empty" in said, "hint: start node" in said) == (True, False, False)
        dev.covey(*choice.split()[1:])
        dev.until("the second row", lambda: rows(dev) == {"m1": 2})


@pytest.mark.campaign
def test_a_job_of_an_old_release_keeps_its_data(tmp_path: Path) -> None:
    release = Release(tmp_path / "released", V0_3)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("d", managers=1, workers=2))
        with release.as_command():
            dev.covey("volume", "create", "--node", "w1", "rows")
            dev.until("its report", lambda: dev.call(lambda client: client.list_volume_locations("rows")))
            dev.covey(
                "service",
                "create",
                "--name",
                "report",
                "--mode",
                "replicated-job",
                *MOUNT,
                dev.tools,
                "sh",
                "-c",
                APPEND,
            )
            dev.covey("node", "update", "--availability", "pause", "m1")
            dev.create("web", "--replicas", "2", f"{dev.web}:1")
            dev.create("other", "--replicas", "2", "--constraint", "node.hostname==w1", f"{dev.web}:1")
        for node in dev.config.nodes:
            restart(dev, node)
        dev.until_agents_answer()
        dev.until("the claim", lambda: "data of report." in dev.covey("volume", "ls"))
        dev.refused(
            "run", "--rm", "--constraint", "node.hostname==w2", "-v", "rows:/data", dev.tools, "ls", "/data"
        )
        dev.covey("service", "restart", "report")
        assert rows(dev) == {"w1": 2}
        dev.covey("node", "update", "--availability", "active", "m1")
        assert "web: an older release started its tasks" in dev.covey("cluster", "rebalance")
        assert "m1" not in dev.spread("web")
