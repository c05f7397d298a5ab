"""`covey cluster patch` with real nodes, whose ssh, apt and systemd are fakes. `tests/hosts` has real ones."""

import json
import sys
from pathlib import Path

import pytest

from tests.fakes.fake_hosts import FakeHosts
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.releases.released import ROOT

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

# The file `kernel` is a kernel that was installed since the boot.
PROGRAMS = {
    "cat": 'case $1 in */boot_id) [ ! -e "$HOST/boot_id" ] || set -- "$HOST/boot_id" ;; esac\nexec /bin/cat "$@"',
    "find": '[ "$1" != /boot ] || [ ! -e "$HOST/kernel" ] || echo /boot/vmlinuz-7',
    "apt-cache": 'echo "  Candidate: $(cat "$HOST/version")"',
    "apt-get": """
[ -e "$HOST/offered" ] || exit 0
case "$*" in
    *--simulate*) echo "Inst linux-image [6] (7 Debian)" ;;
    *upgrade) echo "install ${HOST##*/}" >>"$HOSTS/calls"; mv "$HOST/offered" "$HOST/kernel" ;;
esac
""",
    "systemctl": """
case "$*" in
    *ActiveState*) echo active ;;
    *reboot) sh -e "$HOST/reboot" && rm "$HOST/kernel" && echo second >"$HOST/boot_id" ;;
esac
""",
}
REBOOT = """
import sys
from devcluster import nodes
from devcluster.paths import ClusterPaths
nodes.power_loss(ClusterPaths(sys.argv[1]), "w1")
nodes.boot(ClusterPaths(sys.argv[1]), "w1")
"""


def fake_hosts(dev: DevCluster, folder: Path) -> FakeHosts:
    hosts = FakeHosts(folder)
    for name, script in PROGRAMS.items():
        hosts.add_program(name, script)
    for name in dev.config.nodes:
        hosts.add_installed(name, dev.paths.socket(name))
        hosts.set(name, boot_id="first")
    return hosts


def test_a_host_is_rebooted_and_its_data_is_waited_for(dev: DevCluster, tmp_path: Path) -> None:
    hosts = fake_hosts(dev, tmp_path)
    patch = ("-H", f"unix://{dev.paths.socket('m1')}", "cluster", "patch", "m1", "w1", "--skip", "w2")
    for name in ("m1", "w2"):
        dev.covey("node", "update", "--availability", "pause", name)
    dev.create("files", "--mount", "source=patched,target=/data", "--data-wait", "0s", dev.tools, "idle")
    dev.covey("node", "update", "--availability", "active", "w2")
    dev.covey("node", "update", "--availability", "pause", "w1")
    hosts.set("w1", offered="", reboot="echo 'Operation inhibited' >&2; exit 1")

    told = hosts.covey(*patch, "--plan")
    assert "w1: install 1 package (linux-image)" in told
    assert "files would have no running task" in told
    assert hosts.installations() == []

    assert "does not reboot: Operation inhibited" in hosts.covey(*patch, code=1)
    assert "has begun to reboot w1" in dev.covey("cluster", "status")
    assert dev.running("files") == []

    (tmp_path / "reboot.py").write_text(REBOOT)
    hosts.set("w1", reboot=f"PYTHONPATH={ROOT} {sys.executable} {tmp_path}/reboot.py {dev.paths.name}")
    assert "w1: continuing its reboot" in hosts.covey(*patch)
    assert hosts.installations() == ["w1"]
    assert [task.node for task in dev.running("files")] == ["w1"]
    assert json.loads(dev.covey("node", "inspect", "w1"))[0]["spec"]["availability"] == "pause"
    assert "reboot" not in dev.covey("cluster", "status")
