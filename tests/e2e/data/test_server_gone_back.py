"""A single server is started from an earlier image of its disk, so its log has gone back together with its volumes."""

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


def copy_disk(dev: DevCluster, source: Path, target: Path) -> None:
    nodes.power_loss(dev.paths, "m1")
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


def test_its_later_backups_are_kept_and_named(tmp_path: Path) -> None:
    with several_managers("back", managers=1, workers=0) as dev:
        (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD={PASSWORD}\n")
        dev.covey("secret", "create", "backups", str(tmp_path / "secret"))
        dev.covey("backup", "destination", "backups")
        dev.create("app", "--mount=source=data,target=/data", "--backup=@yearly keep-last=1", dev.tools)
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

        dev.covey("service", "stop", "app")
        dev.covey(*problem["remedy"].partition("run: covey ")[2].partition(";")[0].split())
        dev.covey("service", "start", "app")
        assert (dev.covey("exec", "app", "cat", "/data/rows").split(), problems(dev)) == (
            ["first", "later"],
            [],
        )
