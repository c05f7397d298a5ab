"""On real Btrfs, neither a recovery nor a standby waits for something that would not help."""

import os
import shutil
from pathlib import Path

import pytest

from covey.model.names import node_name
from devcluster import nodes
from devcluster.fabric import Fabric
from tests.support.clusters import traces
from tests.support.clusters.btrfs_cluster import btrfs_cluster
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands.outputs import output_of
from tests.support.data.backups import PASSWORD
from tests.support.data.row_writer import WRITER, rows, until_writing
from tests.support.data.standbys import until_sent

pytestmark = [pytest.mark.root, pytest.mark.timeout(900), pytest.mark.usefixtures("quick_commands")]
MOUNTS = ("--mount", "source=rows,target=/rows", "--mount", "source=files,target=/files")


def only(dev: DevCluster, *active: str) -> None:
    for node in dev.config.nodes:
        dev.covey("node", "update", "--availability", "active" if node in active else "pause", node)


def until_status(dev: DevCluster, text: str) -> None:
    dev.until(repr(text), lambda: text in dev.covey("cluster", "status"))


def keepers(dev: DevCluster) -> set[str]:
    names = {each.id: node_name(each) for each in dev.call(lambda client: client.nodes())}
    return {names.get(each.node_id, "") for each in dev.call(lambda client: client.list_standbys())}


def test_a_switch_among_silent_workers_stops_the_old_task_and_a_removal_keeps_the_last_row(
    btrfs_dev: DevCluster,
) -> None:
    dev = btrfs_dev
    only(dev, "w1")
    dev.covey("network", "create", "net")
    options = (
        "--standby",
        "1s",
        "--drain-time",
        "10m",
        "--network",
        "net",
        "--env",
        "NODE={{.Node.Hostname}}",
    )
    server = f"nc -ll -p 7 -e sh -c 'touch /files/connected; cat' & {WRITER}"
    dev.create("db", *options, *MOUNTS, dev.tools, "sh", "-c", server)
    client = "until nc db 7 -e sleep 1000; do sleep 0.2; done"
    dev.create(
        "client", "--network", "net", "--constraint", "node.hostname==w1", dev.tools, "sh", "-c", client
    )
    dev.until("a connection", (dev.paths.volumes("w1") / "files/data/connected").exists)
    old = traces.containers(dev.paths, "w1")[dev.running("db")[0].id]
    only(dev, "w1", "m1")
    until_sent(dev)

    nodes.power_loss(dev.paths, "w2")
    Fabric(dev.paths).cut("w1")
    until_status(dev, "not replaced for now: w1, w2")
    assert "db.1 may still run on w1" in output_of(dev, "node", "recover", "w1")
    until_writing(dev, "m1")
    assert old.lives
    Fabric(dev.paths).heal("w1")
    dev.until("the end of the old task, long before its drain time", lambda: not old.lives)

    dev.covey("service", "rm", "client")
    until_sent(dev)
    dev.covey("service", "update", "--standby", "1h", "--drain-time", "0s", "db")
    dev.covey("service", "rm", "db")
    dev.until_none("a standby", lambda: dev.call(lambda client: client.list_standbys()))
    written = rows(dev, "m1")
    assert written[-1][3:] == ["last"]

    def trashed() -> list[list[list[str]]]:
        found = (each for each in dev.paths.volumes("w1").glob(".trash/**/all"))
        return [[line.split() for line in each.read_text().splitlines()] for each in found]

    dev.until("all rows in the trash of w1", lambda: written in trashed())


@pytest.mark.campaign
def test_an_empty_standby_a_full_disk_and_the_node_of_a_restore(tmp_path: Path) -> None:
    with btrfs_cluster(workers=3, btrfs=("w1:1g", "w2:1g", "w3:1g")) as dev:
        (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD={PASSWORD}\n")
        dev.decline_default_backups()
        dev.covey("secret", "create", "backups", str(tmp_path / "secret"))
        dev.covey("backup", "destination", "backups")
        snapshots = dev.paths.volumes("w2") / ".standby"
        shutil.rmtree(snapshots, ignore_errors=True)
        snapshots.touch()  # no copy can arrive there
        only(dev, "w1")
        options = ("--standby", "1s", "--backup", "@yearly keep-last=1", "--env", "NODE={{.Node.Hostname}}")
        dev.create("db", *options, *MOUNTS, dev.tools, "sh", "-c", WRITER)
        only(dev, "w1", "w2")
        until_status(dev, "to node w2 has failed")
        only(dev, *dev.config.nodes)
        nodes.power_loss(dev.paths, "w2")
        until_sent(dev)
        assert keepers(dev) == {"w3"}

        disk = os.statvfs(dev.paths.volumes("w1"))
        with (dev.paths.volumes("w1") / ".filler").open("wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, (disk.f_bavail - disk.f_blocks // 14) * disk.f_frsize)
        until_status(dev, "a switch to node w3 would lose")
        standbys = dev.call(lambda client: client.list_standbys())
        assert all(each.is_late and each.lag_ns < 60 * 10**9 for each in standbys), (
            "its lag alone would not count"
        )
        assert "free some space" in dev.covey("cluster", "status")

        dev.covey("backup", "run", "db", timeout_s=300)
        dev.create("other", "--constraint", "node.hostname==w3", dev.tools)  # m1 is the least loaded node now
        nodes.power_loss(dev.paths, "w1")
        until_status(dev, "db (backup from")
        dev.covey("node", "recover", "w1", timeout_s=300)
        until_writing(dev, "w3")
