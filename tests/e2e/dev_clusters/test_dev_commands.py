"""`covey dev` itself: one cluster beside another, and no trace of it afterwards."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from covey.io.unix_socket import is_served
from devcluster import cgroups, cluster, mounts
from devcluster.paths import ClusterPaths
from tests.support.clusters import crashes
from tests.support.waiting import TIMEOUT_S, wait_until

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(600)]


def dev(*arguments: str) -> subprocess.CompletedProcess[str]:
    argv = [sys.executable, "-m", "cli", "dev", *arguments]
    return subprocess.run(argv, capture_output=True, text=True, timeout=4 * TIMEOUT_S, check=False)


def done(*arguments: str) -> str:
    ended = dev(*arguments)
    assert ended.returncode == 0, ended.stderr
    return ended.stdout


@pytest.fixture
def name() -> Iterator[str]:
    name = f"d{os.getpid()}"
    yield name
    crashes.release(ClusterPaths(name).root)
    dev("down", "--name", name)


def test_a_cluster_is_created_extended_and_removed(name: str) -> None:
    paths = ClusterPaths(name)
    done("up", "--name", name, "--workers", "1")
    shown = {row["name"]: row["state"] for row in json.loads(done("ls", "--name", name, "--format", "json"))}
    assert shown == {"m1": "running", "w1": "running", "registry": "running", "outside": "running"}

    exports = done("env", "--name", name)
    script = f"{exports}\n{sys.executable} -m cli node ls -q | wc -l; echo $COVEY_DEV_REGISTRY"
    assert subprocess.check_output(["bash", "-c", script], text=True).split() == ["2", "10.77.0.2:5000"]
    assert "10.77.2.1" in done("exec", "--name", name, "w1", "--", "ip", "address", "show", "eth0")
    assert dev("exec", "--name", name, "w1", "--", "sh", "-c", "exit 7").returncode == 7

    done("up", "--name", name, "--workers", "2")  # it grows
    done("kill", "w2", "--name", name)
    states = {row["name"]: row["state"] for row in json.loads(done("ls", "--name", name, "--format", "json"))}
    assert states["w2"] == "off"
    done("start", "w2", "--name", name)
    assert is_served(paths.docker_socket("w2"))
    done("cut", "w1", "--name", name)
    done("heal", "w1", "--name", name)
    refused = dev("up", "--name", name, "--workers", "1")
    assert refused.returncode == 1
    assert "You can only add nodes" in refused.stderr

    crashes.release(paths.root)
    done("down", "--name", name)
    assert not paths.root.exists()
    assert not cgroups.exists(paths.cluster_cgroup)
    assert not mounts.mounted_under(paths.root)
    assert not [pid for pid in Path("/proc").glob("[0-9]*/cmdline") if str(paths.root) in _text(pid)]


def _text(path: Path) -> str:
    try:
        return path.read_text()
    except OSError:
        return ""


def test_volumes_on_btrfs_outlast_a_power_loss_and_leave_no_loop_device(name: str) -> None:
    paths, up = ClusterPaths(name), ("up", "--name", name, "--workers", "1", "--no-localhost")

    def output(*argv: str | Path) -> str:
        return subprocess.check_output(argv, text=True, timeout=TIMEOUT_S).strip()

    for wrong, said in (("1m", "too small"), ("much", "not a size"), ("w7:1g", "no node 'w7'")):
        assert said in dev(*up, "--btrfs", wrong).stderr
    done(*up, "--btrfs", "w1:300m")
    assert paths.volume_disk("w1").stat().st_blocks * 512 >= 300 << 20
    assert not paths.volume_disk("m1").exists()
    assert "was made with --btrfs w1:300m" in dev(*up).stderr
    cluster.covey(paths, "m1", "volume", "create", "--node", "w1", "kept")
    done("kill", "w1", "--name", name)
    assert not list(paths.volumes("w1").iterdir())
    done("start", "w1", "--name", name)
    assert output("stat", "-f", "-c", "%T", paths.volumes("w1") / "kept") == "btrfs"

    crashes.release(paths.root)
    done("down", "--name", name)
    wait_until("its loop device to end", lambda: paths.tag not in output("losetup", "--list"))
