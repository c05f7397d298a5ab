"""An upgrade with no option set says what changes, keeps its backup on the manager, and makes the cluster safe."""

import json
import shlex
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from covey.client.cluster import ClusterClient
from covey.feature_level import FEATURE_LEVEL
from covey.io.encrypted_file import is_encrypted
from covey.model.nodes.node_config import UPGRADE_BACKUP
from tests.fakes.fake_hosts import FakeHosts, build_package
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.locked_managers import key_in, restart
from tests.support.clusters.managers import several_managers
from tests.support.releases.released import RESTART, ROOT, V0_3, V0_8, Release

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(600)]


@pytest.fixture
def release(tmp_path: Path) -> Release:
    return Release(tmp_path / "release", V0_8)


@pytest.fixture
def dev(release: Release, tmp_path: Path) -> Iterator[DevCluster]:
    """One node of 0.8.0, whose cluster 0.3.0 has created: it knew neither `--ingress` nor `--confinement`."""
    with ExitStack() as stack:
        with Release(tmp_path / "first", V0_3).for_new_nodes():
            dev = stack.enter_context(several_managers("f", managers=1, workers=0))
        with release.for_new_nodes():
            restart(dev, "m1")
        until_level(dev, release.level)
        dev.create(
            "web",
            "--publish",
            "8080:80",
            "--drain-time",
            "0s",
            "--mount",
            "source=data,target=/data",
            dev.tools,
        )
        dev.covey("exec", "web", "touch", "/data/kept")
        yield dev


def until_level(dev: DevCluster, level: int) -> None:
    dev.until("the manager", dev.paths.run("m1").joinpath("manager.sock").exists)
    dev.until("the level", lambda: dev.call(ClusterClient.cluster).feature_level == level)
    dev.until_agents_answer()


def upgrade(dev: DevCluster, folder: Path) -> str:
    hosts = FakeHosts(folder)
    hosts.add_installed("m1", dev.paths.socket("m1"))
    (folder / "restart.py").write_text(RESTART)
    hosts.set("m1", postinst=f"PYTHONPATH={ROOT} {sys.executable} {folder}/restart.py {dev.paths.name} m1")
    told = hosts.covey("-H", "ssh://m1", "cluster", "upgrade", "--package", build_package(folder), "m1")
    until_level(dev, FEATURE_LEVEL)
    assert not list(folder.glob("covey-backup-*"))
    return told


def is_strict(dev: DevCluster) -> bool:
    dev.until_ready("web")
    return "not permitted" in dev.covey("exec", "web", "sh", "-c", "unshare -U true 2>&1; true")


def test_the_cluster_becomes_closed_and_its_services_strict(dev: DevCluster, tmp_path: Path) -> None:
    told = upgrade(dev, tmp_path)
    assert told.index("--ingress open") < told.index("--confinement legacy") < told.index("m1: upgrading")
    dev.until("the closed network", lambda: "covey_bridges" in dev.exec("m1", "nft", "list", "tables"))
    dev.covey("service", "restart", "web")
    assert not is_strict(dev)
    dev.covey("service", "update", "--env-add", "NEW=1", "web")
    assert is_strict(dev)
    dev.covey("service", "rollback", "web")
    assert not is_strict(dev)

    backup = dev.paths.state("m1") / UPGRADE_BACKUP
    assert (backup.stat().st_uid, backup.stat().st_mode & 0o777, is_encrypted(backup)) == (0, 0o600, False)
    restore(dev, told, "restore web --from")
    until_level(dev, FEATURE_LEVEL)
    dev.until("the closed network", lambda: dev.call(ClusterClient.cluster).spec.closed_ingress)
    assert not is_strict(dev)
    dev.covey("cluster", "update", "--autolock")
    assert not backup.exists(), "it would open the cluster without the unlock key"


def test_what_was_chosen_stays_and_the_release_restores_the_locked_backup(
    dev: DevCluster, release: Release, tmp_path: Path
) -> None:
    choose = (
        "-m",
        "covey.cli",
        "cluster",
        "update",
        "--ingress",
        "open",
        "--confinement",
        "legacy",
        "--autolock",
    )
    key = key_in(release.run(*choose, COVEY_HOST=f"unix://{dev.paths.socket('m1')}"))
    told = upgrade(dev, tmp_path)
    assert [each for each in ("--ingress", "--confinement", key) if each in told] == []
    dev.covey("service", "update", "--env-add", "NEW=1", "web")
    assert not is_strict(dev)
    assert dev.call(ClusterClient.cluster).spec.closed_ingress is False

    assert is_encrypted(dev.paths.state("m1") / UPGRADE_BACKUP)
    (tmp_path / "key").write_text(key)
    with release.for_new_nodes():
        restart(dev, "m1")
    restore(dev, told, "volume use data --node", "--passphrase-file", str(tmp_path / "key"))
    until_level(dev, release.level)
    assert "NEW=1" not in dev.covey("exec", "web", "env")


def node_id(dev: DevCluster) -> str:
    return str(json.loads((dev.paths.run("m1") / "node.json").read_text())["node_id"])


def restore(dev: DevCluster, told: str, choice: str, *options: str) -> None:
    """Do what the upgrade has printed. The cluster must then advise the command `choice`, for the new node."""
    former = node_id(dev)
    (line,) = (each for each in told.splitlines() if "covey cluster restore" in each)
    dev.covey("leave", "--force", node="m1")
    dev.covey(*shlex.split(line)[1:], *options, node="m1")
    advice = f"{choice} {node_id(dev)}"
    dev.until("the advice", lambda: f"covey {advice}" in dev.covey("cluster", "status"))
    dev.covey(*advice.split())
    dev.until("the former node to be down", lambda: "Down" in dev.covey("node", "ls"))
    dev.covey("node", "rm", former)
    dev.until_ready("web")
    assert dev.covey("exec", "web", "ls", "/data") == "kept\n"
