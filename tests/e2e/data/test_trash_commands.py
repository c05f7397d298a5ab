"""Data that `covey` and `docker` have removed comes back from the trash."""

import os
import shlex
import shutil
import subprocess
import tarfile
import time
from collections.abc import AsyncIterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from covey.client.cluster import ClusterClient
from covey.client.trash import TrashRemoval, list_trash, remove_trash, restore_trash
from covey.client.volume_removal import RemovedVolume, prune_volumes, remove_volumes
from covey.client.volume_restores import restore_volume, revert_volume
from covey.errors import FailedPrecondition, NotFound
from devcluster import cluster, nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.commands import warm_covey
from tests.support.data.backups import restore_cluster
from tests.support.docker_api.docker_command import shown
from tests.support.faults import small_disk
from tests.support.releases.released import V0_5, Release

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]
ON_W2 = "--constraint=node.hostname==w2"


def undo_of(dev: DevCluster, *arguments: str) -> list[str]:
    """Run a removing command, and return the arguments of the command that it names on stderr."""
    done = warm_covey.run(arguments, os.environ | cluster.exports(dev.paths, "m1"), 120)
    assert done.returncode == 0, done.stderr
    assert done.stderr.count("to get them back: covey ") == 1, done.stderr
    return shlex.split(done.stderr.partition("to get them back: covey ")[2].splitlines()[0])


def until_trash(dev: DevCluster, *names: str) -> None:
    dev.until(
        f"{names} in the trash", lambda: sorted(str(e["name"]) for e in dev.rows("trash", "ls")) == [*names]
    )


def test_a_service_finds_its_restored_volume(dev: DevCluster) -> None:
    volumes, mount = (
        dev.paths.state("w2") / "volumes",
        "--mount=source=data,target=/data,volume-label=tier=db",
    )
    dev.create("db", ON_W2, mount, "--mount=target=/own", dev.tools)
    dev.covey("exec", "db", "sh", "-c", "echo named >/data/rows; echo own >/own/rows")
    undo_service = undo_of(dev, "service", "rm", "db")
    dev.until("its end", lambda: dev.rows("volume", "ls", "--filter", "dangling=true"))
    undo_volume = undo_of(dev, "volume", "rm", "data")
    until_trash(dev, "data", "db:/own")
    assert "TRASH" in dev.covey("system", "df")
    assert "task-removed" in dev.covey("trash", "ls")
    assert dev.covey("trash", "ls", "-f", "kind=volume", "--format={{.Node}} {{.Cause}}").split() == [
        "w2",
        "remove",
    ]
    assert shown(dev.paths.docker_socket("w2"), "volume", "ls", "-q") == []
    dev.covey(*undo_volume)
    assert [each["labels"] for each in dev.rows("volume", "ls")] == [{"tier": "db"}]
    dev.create("db", mount, dev.tools)
    assert dev.covey("exec", "db", "cat", "/data/rows").split() == ["named"]
    assert "in use by task db.1" in dev.refused("trash", "restore", "db:/own", "--into", "data")
    dev.covey(*undo_service)
    assert (volumes / "VOLUME/data/rows").read_text() == "own\n"
    assert "Total reclaimed space: 0B" in dev.covey("volume", "prune", "--all", "--force")
    dev.covey("trash", "rm", "VOLUME")
    assert not list(dev.paths.state("w2").glob("trash/*"))


def test_an_archive_is_restored_for_a_service_whose_volume_has_vanished(
    dev: DevCluster, tmp_path: Path
) -> None:
    dev.create("db", "--mount=source=data,target=/data", dev.tools)
    (home,) = (each.node for each in dev.running("db"))
    other = "w1" if home == "w2" else "w2"
    dev.covey("exec", "db", "sh", "-c", "echo saved >/data/rows")
    dev.covey("volume", "backup", "-o", archive := str(tmp_path / "data.tar"), "data")
    dev.covey("service", "stop", "db")
    shutil.rmtree(dev.paths.state(home) / "volumes/data/data")
    dev.covey("service", "start", "--detach", "db")
    dev.until("its wait", lambda: "vanished" in dev.covey("cluster", "status"))
    dev.covey("volume", "restore", "--node", other, "data", archive)
    dev.until("its task", lambda: [each.node for each in dev.running("db")] == [other])
    assert dev.covey("exec", "db", "cat", "/data/rows").split() == ["saved"]


def test_the_python_client_removes_and_restores_as_the_commands_do(dev: DevCluster) -> None:
    async def archive() -> AsyncIterator[bytes]:
        yield tarfile.TarInfo("other").tobuf() + bytes(1024)

    async def work(client: ClusterClient) -> None:
        refused = await remove_volumes(client, ["data", "typo"])
        assert [type(error) for _, error in refused.errors] == [FailedPrecondition, NotFound]
        assert not refused.removed

        on_w2 = [await client.get_node("w2")]
        done = await remove_volumes(client, ["data"], on_w2)
        assert (done.removed, done.errors, done.warnings) == ((RemovedVolume("w2", "data"),), (), [])
        (item,) = (await list_trash(client)).items
        assert [item.id] == [each.id for each in done.files]
        assert (await restore_trash(client, item)).volume.node == "w2"
        assert [each.used for each in await client.list_volume_locations("data", item.node_id)] == [True]

        assert "covey volume revert" in (await restore_volume(client, "data", archive(), on_w2)).notes[0]
        assert not rows.exists()
        await revert_volume(client, "data", on_w2)
        assert rows.read_text() == "precious"

        assert [each.node for each in (await prune_volumes(client, named=True)).removed] == ["w1", "w2"]
        (item,) = (await list_trash(client)).items
        assert await remove_trash(client, [item]) == TrashRemoval((item.id,))
        assert not (await list_trash(client)).items

    dev.covey("volume", "create", "--node=w1", "--node=w2", "data")
    (rows := dev.paths.state("w2") / "volumes/data/data/rows").write_text("precious")
    dev.call(work)
    anonymous = dev.covey("volume", "create", "--node=w1")
    assert f"Deleted Volumes:\nw1: {anonymous}" in dev.covey("system", "prune", "--force", "--volumes")


def test_the_anonymous_volume_of_a_replaced_task_comes_back(dev: DevCluster) -> None:
    dev.create("db", ON_W2, "--mount=target=/own", dev.tools)
    dev.covey("exec", "db", "sh", "-c", "echo old >/own/rows")
    assert not dev.rows("trash", "ls")
    dev.covey("service", "update", "--force", "db")
    until_trash(dev, "db:/own")
    assert "ran until" in dev.covey("trash", "ls")
    dev.covey("trash", "restore", "db:/own", "--into", "rescued")
    assert (dev.paths.state("w2") / "volumes/rescued/data/rows").read_text() == "old\n"
    assert not dev.rows("trash", "ls")


def test_the_files_of_removed_containers_come_back(dev: DevCluster) -> None:
    api, writes = (
        dev.paths.docker_socket("m1"),
        ("-v", "/own", dev.tools, "sh", "-c", "echo x | tee /rows /own/rows"),
    )
    shown(api, "run", "--rm", *writes)
    shown(api, "run", "--name=first", *writes)
    shown(api, "rm", "-v", "first")
    dev.covey("run", "--name=second", ON_W2, *writes)
    dev.covey("rename", "second", "third")
    undo = undo_of(dev, "rm", "third")
    until_trash(dev, "first", "first:/own", "third")
    assert undo[2] in dev.covey("trash", "ls", "-q").split(), "a name may be used again"
    dev.covey(*undo)
    assert (dev.paths.state("w2") / "volumes/VOLUME/data/rows").read_text() == "x\n"


@pytest.mark.campaign
def test_a_container_that_a_restored_cluster_forgets_is_kept_through_a_restart_of_the_agent(
    tmp_path: Path,
) -> None:
    with several_managers("t", managers=1, workers=1) as dev:
        dev.restart_with("w1", (dev.paths.home("w1") / "coveyd.toml").read_text() + 'trash-retention = "0"\n')
        dev.covey("cluster", "backup", "--unencrypted", str(tmp_path / "backup"))
        script = "trap 'echo x >/stopping' TERM; echo x >/ready; while true; do sleep 1; done"
        run = ("run", "--constraint=node.hostname==w1")
        dev.covey(*run, "--name=removed", dev.tools, "touch", "/rows")
        dev.covey("rm", "removed")
        dev.covey(*run, "-d", "--name=db", "--stop-timeout=20", dev.tools, "sh", "-c", script)
        kept = dev.paths.state("w1") / "kept"
        dev.until("its start", lambda: list(kept.glob("*/upper/ready")))
        restore_cluster(dev, tmp_path / "backup")
        dev.until("its stop to begin", lambda: list(kept.glob("*/upper/stopping")))
        dev.kill("w1", "agent")
        (entry,) = dev.until("its files", lambda: dev.rows("trash", "ls", "--node=w1"))
        assert (entry["name"], entry["cause"]) == ("db", "cluster-restore")
        assert Path(str(entry["path"]), "ready").exists()


@pytest.mark.campaign
def test_an_upgrade_takes_over_the_files_that_were_set_aside(tmp_path: Path) -> None:
    release, archive = Release(tmp_path / "released", V0_5), str(tmp_path / "empty.tar")
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("u", managers=1, workers=0))
        dev.until_agents_answer()
        with release.as_command():
            dev.covey("volume", "create", "data")
            dev.covey("volume", "backup", "data", "-o", archive)
            (rows := dev.paths.state("m1") / "volumes/data/data/rows").write_text("precious")
            dev.covey("volume", "restore", "data", archive)
            for name in ("before", "after"):
                dev.covey("run", f"--name={name}", dev.tools, "touch", "/rows")
            dev.covey("rm", "before")
        dev.until("its files to go", lambda: len(list(dev.paths.state("m1").glob("kept/[!.]*"))) == 1)
        release.folder.rename(tmp_path / "gone")
        for module in ("manager", "agent"):
            dev.kill("m1", module)
        until_trash(dev, "data")
        dev.covey("volume", "revert", "data")
        assert rows.read_text() == "precious"
        undo_of(dev, "rm", "after")
        until_trash(dev, "after")
        assert dev.rows("trash", "ls")[0]["cause"] == "remove"


@pytest.mark.campaign
def test_commands_on_a_short_disk_and_without_a_trash(tmp_path: Path) -> None:
    def stderr(*arguments: str) -> str:
        return warm_covey.run(arguments, os.environ | cluster.exports(dev.paths, "m1"), 120).stderr

    with several_managers("s", managers=1, workers=0) as dev:
        nodes.power_loss(dev.paths, "m1")
        with small_disk.mounted(tmp_path / "disk", "20m") as disk:
            (volumes := dev.paths.state("m1") / "volumes").rmdir()
            volumes.symlink_to(disk)  # a start unmounts what is below the state directory
            dev.power_on()
            dev.until_agents_answer()
            for name, size in {"db": 1, "logs": 19 << 20}.items():
                dev.covey("volume", "create", name)
                (disk / name / "data/rows").write_bytes(b"x" * size)
            assert " of 21MB" in dev.covey("system", "df")
            dev.covey("volume", "backup", "logs", "-o", archive := str(tmp_path / "logs.tar"))
            assert "files of logs are permanently deleted" in stderr("volume", "rm", "db", "logs")
            (tmp_path / "large.tar").write_bytes(Path(archive).read_bytes() * 2)
            assert "even without the trash" in stderr("volume", "restore", "new", str(tmp_path / "large.tar"))
            assert "(volume db) was deleted" in stderr("volume", "restore", "new", archive)
            settings = (dev.paths.home("m1") / "coveyd.toml").read_text()
            dev.restart_with("m1", settings + 'trash-retention = "0"\n')
            dev.until_agents_answer()
            assert "turned off; this cannot be undone" in stderr("volume", "restore", "new", archive)
            assert_that_dockers_api_reports_deletions(dev, disk)


def assert_that_dockers_api_reports_deletions(dev: DevCluster, volumes: Path) -> None:
    api, why = dev.paths.docker_socket("m1"), "the trash is turned off"
    for method, path in (("DELETE", "gone"), ("POST", 'prune?filters={"all":["true"]}')):
        dev.covey("volume", "create", "gone")
        (volumes / "gone/data/rows").touch()
        curl = ["curl", "-sSig", "--unix-socket", api, "-X", method, f"http://localhost/volumes/{path}"]
        (warning,) = (
            each for each in subprocess.check_output(curl, text=True).splitlines() if "Warning" in each
        )
        assert "gone" in warning
        assert warning.endswith(f'are permanently deleted: {why}"')
    events = (
        "events",
        "--since=1",
        f"--until={time.time()}",
        "--filter=event=destroy",
        "--filter=volume=gone",
    )
    assert " ".join(shown(api, *events)).count(f"reason={why}") == 2
