"""A volume that is gone from its node, although nobody has removed it through Covey."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from covey.client.stored_volumes import volumes_named
from devcluster import nodes
from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(600), pytest.mark.usefixtures("quick_commands")]
ON_W1 = ("--constraint", "node.hostname==w1")


def until_waiting(dev: DevCluster, name: str) -> None:
    dev.until(
        f"{name} to wait", lambda: "have vanished from node w1" in dev.covey("service", "why", name), 120
    )


def test_its_task_waits_until_it_is_started_empty(dev: DevCluster) -> None:
    dev.create("db", "--mount=source=gone,target=/data", *ON_W1, dev.tools)
    shutil.rmtree(dev.paths.state("w1") / "volumes/gone")
    dev.covey("service", "restart", "--detach", "db")
    until_waiting(dev, "db")
    assert not (dev.paths.state("w1") / "volumes/gone").exists()
    dev.covey("service", "start", "--empty", "db")
    assert (dev.paths.state("w1") / "volumes/gone/data").exists()


def test_an_older_disk_is_noticed_before_a_task_starts_or_a_backup_is_made(
    dev: DevCluster, tmp_path: Path
) -> None:
    def stamp() -> int:
        return max(each.stamp for each in dev.call(lambda cluster: volumes_named(cluster, "aged")))

    def copy(source: Path, target: Path) -> None:
        subprocess.run(["cp", "-a", source, target], check=True, timeout=60)

    def boot_on(name: str, keep_as: str) -> None:
        nodes.power_loss(dev.paths, "w1")
        copy(top, tmp_path / keep_as)
        shutil.rmtree(top)
        copy(tmp_path / name, top)
        dev.power_on()

    dev.create("aged", "--mount=source=aged,target=/data", *ON_W1, dev.tools)
    top = dev.paths.state("w1") / "volumes/aged"
    dev.covey("exec", "aged", "touch", "/data/old")
    copy(top, tmp_path / "old")
    dev.covey("exec", "aged", "touch", "/data/new")
    dev.covey("service", "restart", "aged")
    copied = json.loads((tmp_path / "old/volume.json").read_text())["mark"].get("stamp", 0)
    dev.until("a higher stamp", lambda: stamp() > copied)
    boot_on("old", keep_as="new")
    dev.until("it to wait", lambda: "older" in dev.covey("service", "why", "aged"), 120)
    assert not dev.running("aged")
    assert "older files" in dev.refused("volume", "backup", "-o", str(tmp_path / "archive"), "aged")
    boot_on("new", keep_as="refused")
    dev.until_ready("aged")
    assert dev.covey("exec", "aged", "ls", "/data").split() == ["new", "old"]


@pytest.mark.campaign
def test_each_way_ends_the_wait_after_a_boot_without_the_volumes(dev: DevCluster, tmp_path: Path) -> None:
    flags = {
        "back": (),
        "copied": (),
        "restored": (),
        "removed": (),
        "each": ("--mode=global",),
        "cache": ("--data-wait=3s",),
    }
    for name, own in flags.items():
        dev.create(name, f"--mount=source={name},target=/data", *ON_W1, *own, dev.tools)
    dev.covey(
        "run",
        "-d",
        "--name=single",
        "--restart=always",
        "--mount=source=single,target=/data",
        *ON_W1,
        dev.tools,
    )
    top, archive = dev.paths.state("w1") / "volumes", str(tmp_path / "archive")
    for name in (*flags, "single"):
        (top / name / "data/rows").touch()
    dev.covey("volume", "backup", "-o", archive, "restored")
    nodes.power_loss(dev.paths, "w1")
    away = top.rename(top.with_name("away"))
    dev.power_on()
    for name in ("back", "copied", "restored", "removed", "each", "single"):
        until_waiting(dev, name)
    assert "so new tasks wait for them" in dev.covey("cluster", "status")
    refusal = dev.refused("volume", "backup", "-o", f"{archive}2", "back")
    assert "have vanished" in refusal
    assert "covey volume use back --node w1" in refusal
    assert "has no files" in dev.refused("volume", "use", "copied", "--node", "w1")
    shutil.copytree(away / "copied", top / "copied")
    listed = dev.covey("volume", "ls", "--filter", "name=copied")
    assert "data of copied.1" in listed
    assert "directory was replaced" in listed
    assert "is now the active copy" in dev.covey("volume", "use", "copied", "--node", "w1")
    (away / "back").rename(top / "back")
    dev.covey("volume", "restore", "restored", archive)
    dev.covey("volume", "rm", "--force", "--node", "w1", "removed")
    dev.covey("service", "start", "--empty", "each", "single")
    for name in (*flags, "single"):
        dev.until(f"{name} to run", lambda name=name: "runs on w1" in dev.covey("service", "why", name))
        assert dev.covey("exec", name, "ls", "/data").split() == ["rows"] * (
            name in ("back", "copied", "restored")
        )
