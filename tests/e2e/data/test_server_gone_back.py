"""A host is started from an earlier image of its disk. That of a single server also has the log."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from devcluster import nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.data.backups import PASSWORD

pytestmark = [pytest.mark.root, pytest.mark.timeout(600), pytest.mark.usefixtures("quick_commands")]


def copy_disk(dev: DevCluster, source: Path, target: Path, node: str = "m1") -> None:
    nodes.power_loss(dev.paths, node)
    if target.exists():
        shutil.rmtree(target)
    subprocess.run(["cp", "-a", source, target], check=True)
    dev.power_on()


def save(dev: DevCluster, row: str) -> str:
    dev.until("the task", lambda: dev.covey("exec", "app", "sh", "-c", f"echo {row} | tee -a /data/rows"))
    return dev.covey("backup", "run", "app").strip()


def problems(dev: DevCluster) -> list[dict[str, str]]:
    listed = json.loads(dev.covey("cluster", "status", "--format", "json"))[0]["problems"]
    return [each for each in listed if each["kind"].startswith(("backup", "volume"))]


def create_app(dev: DevCluster, folder: Path, node: str) -> None:
    (folder / "secret").write_text(f"RESTIC_REPOSITORY={folder}/root\nRESTIC_PASSWORD={PASSWORD}\n")
    dev.decline_default_backups()
    dev.covey("secret", "create", "backups", str(folder / "secret"))
    dev.covey("backup", "destination", "backups")
    saved = ("--mount=source=data,target=/data", "--backup=@yearly keep-last=1")
    dev.create("app", *saved, f"--constraint=node.hostname=={node}", dev.tools)


def test_a_single_server_s_later_backups_are_kept_and_named(tmp_path: Path) -> None:
    with several_managers("back", managers=1, workers=0) as dev:
        create_app(dev, tmp_path, "m1")
        save(dev, "first")
        copy_disk(dev, dev.paths.state("m1"), tmp_path / "image")
        later = save(dev, "later")
        assert problems(dev) == [], "a power cut is no old disk"

        copy_disk(dev, tmp_path / "image", dev.paths.state("m1"))
        save(dev, "other")
        newest = save(dev, "again")
        (series,) = dev.rows("backup", "ls")
        assert [f"{series['name']}:{each['id']}" for each in series["backups"]] == [later, newest]
        (problem,) = problems(dev)
        assert problem["kind"] == "backup-newer"

        dev.covey(*problem["remedy"].partition("back: covey ")[2].partition(";")[0].split(), timeout_s=300)
        assert (dev.covey("exec", "app", "cat", "/data/rows").split(), problems(dev)) == (
            ["first", "later"],
            [],
        )


@pytest.mark.campaign
def test_a_worker_s_old_disk_is_neither_served_nor_saved(tmp_path: Path) -> None:
    with several_managers("back", managers=1, workers=1) as dev:
        create_app(dev, tmp_path, "w1")
        copy_disk(dev, dev.paths.state("w1"), tmp_path / "image", "w1")
        later = save(dev, "later")
        copy_disk(dev, tmp_path / "image", dev.paths.state("w1"), "w1")
        assert "older" in dev.refused("backup", "run", "app")
        dev.until(
            "the problem", lambda: [each for each in problems(dev) if each["kind"] == "volume-gone-back"]
        )
        dev.until_none("tasks", lambda: dev.running("app"))
        assert dev.covey("backup", "restore", "--force", "app").strip() == later
        assert dev.until("the task", lambda: dev.covey("exec", "app", "cat", "/data/rows")) == "later\n"
