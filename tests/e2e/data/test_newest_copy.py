"""The newest copy of a volume survives an old disk, and the removal of its service and node. All is on real Btrfs."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from devcluster import cluster, nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands.outputs import output_of
from tests.support.data.backups import PASSWORD
from tests.support.data.standbys import until_sent

pytestmark = [pytest.mark.root, pytest.mark.timeout(900), pytest.mark.usefixtures("quick_commands")]
MOUNT = ("--constraint", "node.role==worker", "--mount", "source=data,target=/data")


@pytest.fixture
def dev(btrfs_dev: DevCluster) -> DevCluster:
    """The service db has the file `first` on w1, and its standby on w2."""
    btrfs_dev.covey("node", "update", "--availability", "pause", "w2")
    btrfs_dev.create("db", "--standby", "1s", *MOUNT, btrfs_dev.tools)
    btrfs_dev.covey("node", "update", "--availability", "active", "w2")
    write(btrfs_dev, "first")
    return btrfs_dev


def write(dev: DevCluster, name: str) -> None:
    dev.covey("exec", "db", "sh", "-c", f"echo > /data/{name}")
    until_sent(dev)


def files(dev: DevCluster, service: str = "db") -> list[str]:
    return dev.covey("exec", service, "ls", "/data").split()


def problems(dev: DevCluster, kind: str) -> list[str]:
    listed = json.loads(dev.covey("cluster", "status", "--format", "json"))[0]["problems"]
    return [f"{each['cause']}; {each['remedy']}" for each in listed if each["kind"] == kind]


def advised(text: str, begin: str) -> list[str]:
    """Find the command in a text that begins so."""
    return re.findall(rf"covey ({begin}[^()`&]*)", text)[0].split()


def follow(dev: DevCluster, text: str, part: str) -> None:
    """Paste into a shell the first command of a text that has this part."""
    command = next(each for each in re.findall(r"[(`](covey [^()`]*)", text) if part in each)
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    env = os.environ | cluster.exports(dev.paths, "m1") | {"PATH": path}
    subprocess.run(["bash", "-xo", "pipefail", "-c", command], env=env, check=True, timeout=300)


def set_destination(dev: DevCluster, folder: Path) -> None:
    (folder / "secret").write_text(f"RESTIC_REPOSITORY={folder}/root\nRESTIC_PASSWORD={PASSWORD}\n")
    dev.decline_default_backups()
    dev.covey("secret", "create", "backups", str(folder / "secret"))
    dev.covey("backup", "destination", "backups")


def until_on(dev: DevCluster, node: str, service: str = "db") -> None:
    dev.until(f"a task on {node}", lambda: [each.node for each in dev.running(service)] == [node])


def copy_disk(dev: DevCluster, source: Path, target: Path) -> None:
    """Cut the power of w1, copy a disk image from or to it, and boot it."""
    dev.power_off_with_disk("w1")
    subprocess.run(["cp", "--sparse=always", source, target], check=True)
    dev.until("the loss", lambda: problems(dev, "node-down"))
    dev.power_on()


def return_old_disk(dev: DevCluster, image: Path) -> str:
    copy_disk(dev, dev.paths.volume_disk("w1"), image)
    until_on(dev, "w1")
    write(dev, "newer")
    assert not problems(dev, "volume-gone-back"), "a power cut is no old disk"
    copy_disk(dev, image, dev.paths.volume_disk("w1"))
    (text,) = dev.until("the problem", lambda: problems(dev, "volume-gone-back"))
    assert not dev.running("db"), "no task starts on an old disk"
    return text


def test_an_old_disk_is_noticed_and_the_advice_leads_to_the_standby(dev: DevCluster, tmp_path: Path) -> None:
    text = return_old_disk(dev, tmp_path / "old.img")
    assert "has older files than before" in output_of(dev, "volume", "move", "data", "--to", "w2", code=1)
    output_of(dev, *advised(text, "restore db"))
    until_on(dev, "w2")
    assert files(dev) == ["first", "newer"]
    until_sent(dev)
    assert not problems(dev, "volume-gone-back")
    assert [each["cause"] for each in dev.rows("trash", "ls")] == ["unsent-writes"]
    assert "never" in dev.covey("trash", "ls")
    dev.covey("volume", "rm", "--node", "w1", "data")
    assert ("never" in dev.covey("trash", "ls"), files(dev)) == (False, ["first", "newer"])


@pytest.mark.campaign
def test_whoever_keeps_the_old_disk_finds_the_newer_files_in_the_trash(
    dev: DevCluster, tmp_path: Path
) -> None:
    output_of(dev, *advised(return_old_disk(dev, tmp_path / "old.img"), "restore db --from w1"))
    until_on(dev, "w1")
    assert files(dev) == ["first"]
    until_sent(dev)
    (text,) = dev.until("the pin", lambda: problems(dev, "data-left"))
    output_of(dev, *advised(text, "restore db --from"))
    assert files(dev) == ["first", "newer"]
    dev.until("no problem", lambda: not problems(dev, "data-left") + problems(dev, "volume-gone-back"))


@pytest.mark.campaign
def test_the_standby_of_a_removed_service_outlasts_its_node(dev: DevCluster) -> None:
    nodes.power_loss(dev.paths, "w1")
    dev.until("the loss", lambda: problems(dev, "node-down"))
    output_of(dev, "service", "rm", "db")
    output_of(dev, "node", "rm", "w1")
    dev.covey("service", "create", "--detach", "--name", "again", "--no-resolve-image", *MOUNT, dev.tools)
    (text,) = dev.until("the wait", lambda: problems(dev, "service-awaits-data"))
    follow(dev, text, "recover")
    until_on(dev, "w2", "again")
    assert files(dev, "again") == ["first"]


@pytest.mark.campaign
def test_a_renamed_service_gets_its_backup_and_a_stale_standby_only_the_rest(
    dev: DevCluster, tmp_path: Path
) -> None:
    set_destination(dev, tmp_path)
    dev.covey("service", "update", "--standby", "1h", "--backup", "@yearly keep-last=1", "db")
    dev.create("worker", "--standby", "1s", *MOUNT, "--mount", "source=scratch,target=/scratch", dev.tools)
    dev.covey("exec", "worker", "touch", "/scratch/job")
    dev.until("both standbys", lambda: len(until_sent(dev)) == 2)
    dev.covey("service", "update", "--standby", "1h", "worker")
    dev.until("a lag", lambda: all(e.lag_ns > 5 * 10**9 for e in dev.call(lambda c: c.list_standbys())))
    dev.covey("exec", "db", "touch", "/data/newer")
    dev.covey("backup", "run", "db", timeout_s=300)
    dev.create("renamed", *MOUNT, dev.tools)
    dev.covey("service", "rm", "db")
    nodes.power_loss(dev.paths, "w1")
    dev.until(
        "the advice", lambda: any("renamed (backup from" in each for each in problems(dev, "node-down"))
    )
    assert "from different moments" in output_of(dev, "node", "recover", "w1")
    until_on(dev, "w2", "worker")
    until_on(dev, "w2", "renamed")
    assert files(dev, "renamed") == files(dev, "worker") == ["first", "newer"]
    assert dev.covey("exec", "worker", "ls", "/scratch").split() == ["job"]


@pytest.mark.campaign
def test_a_loss_right_after_a_restore_brings_back_the_restored_files(dev: DevCluster, tmp_path: Path) -> None:
    set_destination(dev, tmp_path)
    dev.covey("service", "update", "--backup", "@yearly keep-last=5", "db")
    (good,) = re.findall(r"db\.1\.data\.\w+:\w+", dev.covey("backup", "run", "db", timeout_s=300))
    write(dev, "mistake")
    dev.covey("backup", "run", "db", timeout_s=300)
    dev.covey("service", "update", "--standby", "1h", "db")
    dev.until("a lag", lambda: all(e.lag_ns > 3 * 10**9 for e in dev.call(lambda c: c.list_standbys())))
    output_of(dev, "service", "stop", "db")
    output_of(dev, "backup", "restore", "--force", good)
    output_of(dev, "service", "start", "db")
    nodes.power_loss(dev.paths, "w1")
    dev.until("the loss", lambda: problems(dev, "node-down"))
    said = output_of(dev, "node", "recover", "w1")  # the standby may have the restored files by now
    assert "Warning" not in said.replace("Warning: if w1 is only cut off", "")
    until_on(dev, "w2")
    assert files(dev) == ["first"]
    assert not problems(dev, "data-left")


@pytest.mark.campaign
def test_advice_brings_back_both_volumes_of_a_task_whose_node_was_removed(dev: DevCluster) -> None:
    dev.covey("service", "update", "--mount-add", "source=logs,target=/logs", "db")
    dev.covey("exec", "db", "touch", "/logs/line")
    dev.until("both standbys", lambda: len(until_sent(dev)) == 2)
    nodes.power_loss(dev.paths, "w1")
    dev.until("the loss", lambda: problems(dev, "node-down"))
    output_of(dev, "service", "start", "--empty", "db")
    until_on(dev, "w2")
    output_of(dev, "node", "rm", "--accept-risk", "w1")
    dev.until("both pins", lambda: dev.covey("trash", "ls").count("never") == 2)
    for _ in range(2):
        if texts := problems(dev, "data-left"):
            follow(dev, texts[0], "covey restore")
            dev.until("its end", lambda texts=texts: len(problems(dev, "data-left")) < len(texts))
    assert dev.covey("exec", "db", "ls", "/data/first", "/logs/line").split() == ["/data/first", "/logs/line"]
    assert not problems(dev, "data-left")


@pytest.mark.campaign
def test_advice_brings_together_the_volumes_that_a_switch_has_parted(dev: DevCluster) -> None:
    dev.create("worker", *MOUNT, "--mount", "source=scratch,target=/scratch", dev.tools)
    dev.covey("exec", "worker", "touch", "/scratch/job")
    nodes.power_loss(dev.paths, "w1")
    dev.until("the loss", lambda: problems(dev, "node-down"))
    assert "Still to do" in output_of(dev, "node", "recover", "w1", code=1)
    dev.power_on()
    advice = dev.until(
        "the advice",
        lambda: [e for e in problems(dev, "service-awaits-data") if "volume move" in e],
    )
    follow(dev, advice[0], "volume move")
    until_on(dev, "w2", "worker")
    assert files(dev, "worker") == ["first"]
    assert dev.covey("exec", "worker", "ls", "/scratch").split() == ["job"]


@pytest.mark.campaign
def test_a_recovery_fails_while_a_volume_without_a_backup_is_awaited(dev: DevCluster, tmp_path: Path) -> None:
    """The node that is down also causes no warning in commands that do not need it."""
    set_destination(dev, tmp_path)
    dev.covey("service", "update", "--standby", "off", "--backup", "@yearly keep-last=5", "db")
    dev.covey("backup", "run", "db", timeout_s=300)
    dev.covey("service", "update", "--accept-risk", "--mount-add", "source=media,target=/data/media", "db")
    nodes.power_loss(dev.paths, "w1")
    dev.until("the loss", lambda: problems(dev, "node-down"))
    assert "covey volume copy-folder" in dev.refused("service", "recover", "db")

    dev.covey("volume", "create", "--node", "m1", "spare")
    dev.create("writer", "--constraint", "node.role==manager", "--mount", "source=spare,target=/d", dev.tools)
    dev.covey("exec", "writer", "touch", "/d/file")
    dev.covey("service", "stop", "writer")
    dev.covey("volume", "backup", "--node", "m1", "-o", str(tmp_path / "spare.tar"), "spare")
    dev.covey("volume", "restore", "--force", "--node", "m1", "spare", str(tmp_path / "spare.tar"))
    assert "w1" not in output_of(dev, "volume", "revert", "spare")
    entry = dev.covey("trash", "ls", "--quiet", "--node", "m1").split()[0]
    assert "w1" not in output_of(dev, "trash", "restore", entry)
