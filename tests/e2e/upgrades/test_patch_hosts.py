"""`covey cluster patch` with real nodes, whose ssh, apt and systemd are fakes. `tests/hosts` has real ones."""

import json
import shlex
import subprocess
import sys
from functools import partial
from itertools import groupby
from pathlib import Path

import pytest

from covey.client.stored_volumes import volumes_named
from tests.fakes.fake_hosts import FakeHosts
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.standbys import until_sent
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
nodes.power_loss(ClusterPaths(sys.argv[1]), sys.argv[2])
nodes.boot(ClusterPaths(sys.argv[1]), sys.argv[2])
"""
INHIBITED = "echo 'Operation inhibited' >&2; exit 1"
# It notes its starts and stops. A file in its volume makes it fail on a node, and another delays its stop.
NOTES = """[ ! -e /data/not-$NODE ] || exit 1
trap 'while [ -e /data/hold ]; do sleep 0.1; done; echo stop >> /data/log; exit' TERM
echo $NODE >> /data/log; while sleep 0.2; do :; done"""


def fake_hosts(dev: DevCluster, folder: Path) -> FakeHosts:
    hosts = FakeHosts(folder)
    for name, script in PROGRAMS.items():
        hosts.add_program(name, script)
    for name in dev.config.nodes:
        hosts.add_installed(name, dev.paths.socket(name))
        hosts.set(name, boot_id="first")
    return hosts


def reboot_script(dev: DevCluster, folder: Path, node: str) -> str:
    (folder / "reboot.py").write_text(REBOOT)
    return f"PYTHONPATH={ROOT} {sys.executable} {folder}/reboot.py {dev.paths.name} {node}"


def test_a_host_is_rebooted_and_its_data_is_waited_for(dev: DevCluster, tmp_path: Path) -> None:
    hosts = fake_hosts(dev, tmp_path)
    patch = ("-H", f"unix://{dev.paths.socket('m1')}", "cluster", "patch", "m1", "w1", "--skip", "w2")
    for name in ("m1", "w2"):
        dev.covey("node", "update", "--availability", "pause", name)
    dev.create("files", "--mount", "source=patched,target=/data", "--data-wait", "0s", dev.tools, "idle")
    dev.covey("exec", "files", "touch", "/data/kept")
    dev.until("its data", lambda: any(e.is_written for e in dev.call(lambda c: volumes_named(c, "patched"))))
    dev.covey("node", "update", "--availability", "active", "w2")
    dev.covey("node", "update", "--availability", "pause", "w1")
    hosts.set("w1", offered="", reboot=INHIBITED)

    told = hosts.covey(*patch, "--plan")
    assert "w1: install 1 package (linux-image)" in told
    assert "files would have no running task" in told
    assert hosts.installations() == []

    assert "does not reboot: Operation inhibited" in hosts.covey(*patch, code=1)
    assert "has begun to reboot w1" in dev.covey("cluster", "status")
    assert dev.running("files") == []

    hosts.set("w1", reboot=reboot_script(dev, tmp_path, "w1"))
    assert "w1: continuing its reboot" in hosts.covey(*patch)
    assert hosts.installations() == ["w1"]
    assert [task.node for task in dev.running("files")] == ["w1"]
    assert json.loads(dev.covey("node", "inspect", "w1"))[0]["spec"]["availability"] == "pause"
    assert "reboot" not in dev.covey("cluster", "status")


def with_standbys(dev: DevCluster, *names: str) -> None:
    """Start services on w1, with their standbys on w2. Then pause w1."""
    dev.covey("node", "update", "--availability", "pause", "w2")
    for name in names:
        dev.create(
            *(
                name,
                "--standby",
                "1s",
                "--constraint",
                "node.role==worker",
                "--env",
                "NODE={{.Node.Hostname}}",
            ),
            *("--mount", f"source={name},target=/data", dev.tools, "sh", "-c", NOTES),
        )
    dev.covey("node", "update", "--availability", "active", "w2")
    dev.until("the standbys", lambda: len(until_sent(dev)) == len(names))
    dev.covey("node", "update", "--availability", "pause", "w1")


def starts(dev: DevCluster, node: str, volume: str) -> list[str]:
    """List the nodes on which a service has started, and check that no move has lost its last write."""
    words = (dev.paths.volumes(node) / volume / "data/log").read_text().split()
    assert set(words[1::2]) == {"stop"}
    return words[::2]


def run_as_printed(hosts: FakeHosts, told: str) -> None:
    for line in told.partition("To move them back")[2].splitlines():
        if line.startswith("  covey "):
            hosts.covey(*shlex.split(line)[1:])


@pytest.mark.campaign
def test_services_move_back_also_in_a_second_run_unless_they_fail_there(
    btrfs_dev: DevCluster, tmp_path: Path
) -> None:
    dev, hosts = btrfs_dev, fake_hosts(btrfs_dev, tmp_path)
    patch = ("-H", f"unix://{dev.paths.socket('m1')}", "cluster", "patch", "--move-back", "m1", "w1", "w2")
    with_standbys(dev, "db", "picky")
    hosts.set("w1", offered="", reboot=INHIBITED)
    assert "after the reboot, move db back to w1, with a second pause" in hosts.covey(*patch, "--plan")

    told = hosts.covey(*patch, code=1)
    assert ("db: now on w2, moved from w1" in told, "volume move" in told) == (True, False), told
    assert "move db back to w1" in hosts.covey(*patch, "--plan")

    obstacle = dev.paths.volumes("w2") / "picky/data/not-w1"
    obstacle.touch()
    hosts.set("w1", reboot=reboot_script(dev, tmp_path, "w1"))
    print(told := hosts.covey(*patch, code=1))
    assert "picky does not start on w1" in told
    assert "Patched 3 of 3 nodes" in told
    assert ("picky: now on w2" in told, "db: now on" in told) == (True, False)
    assert starts(dev, "w1", "db")[-3:] == ["w1", "w2", "w1"]
    assert [task.node for task in dev.running("picky")] == ["w2"]

    obstacle.unlink()
    run_as_printed(hosts, told)
    assert [task.node for name in ("db", "picky") for task in dev.running(name)] == ["w1", "w1"]
    assert json.loads(dev.covey("node", "inspect", "w1"))[0]["spec"]["availability"] == "pause"


@pytest.mark.campaign
def test_a_service_moves_back_although_the_command_is_killed_in_both_moves(
    btrfs_dev: DevCluster, tmp_path: Path
) -> None:
    dev, hosts = btrfs_dev, fake_hosts(btrfs_dev, tmp_path)
    patch = ("-H", f"unix://{dev.paths.socket('m1')}", "cluster", "patch", "--move-back", "m1", "w1", "w2")
    with_standbys(dev, "db")
    holds = {node: dev.paths.volumes(node) / "db/data/hold" for node in ("w1", "w2")}
    holds["w1"].touch()
    hosts.set("w1", offered="", reboot=f"touch {holds['w2']}\n{reboot_script(dev, tmp_path, 'w1')}")

    ids = {node: json.loads(dev.covey("node", "inspect", node))[0]["id"] for node in holds}

    def is_moving_to(node: str) -> bool:
        found = dev.call(lambda client: client.list_volume_locations())
        return any(each.move and each.move.to_node_id == ids[node] for each in found)

    for source, target in (("w1", "w2"), ("w2", "w1")):
        argv = [sys.executable, "-m", "cli", *patch]
        with subprocess.Popen(argv, env=hosts.environment(), cwd=tmp_path) as command:
            try:
                dev.until(f"the move to {target}", partial(is_moving_to, target), 240)
            finally:
                command.kill()
        holds[source].unlink()
        assert "reboot w1" in dev.covey("cluster", "status")
    assert "move db back to w1" in hosts.covey(*patch, "--plan")
    print(told := hosts.covey(*patch))
    assert ("moving db back to w1" in told, "db: now on" in told) == (True, False)
    assert [task.node for task in dev.running("db")] == ["w1"]
    assert [node for node, _ in groupby(starts(dev, "w1", "db"))] == ["w1", "w2", "w1"]
    assert json.loads(dev.covey("node", "inspect", "w1"))[0]["spec"]["availability"] == "pause"


@pytest.mark.campaign
def test_the_result_names_the_services_that_are_not_on_their_first_node(
    btrfs_dev: DevCluster, tmp_path: Path
) -> None:
    """Both workers reboot. So db leaves w1 and returns, and only wiki ends on another node."""
    dev, hosts = btrfs_dev, fake_hosts(btrfs_dev, tmp_path)
    patch = ("-H", f"unix://{dev.paths.socket('m1')}", "cluster", "patch", "m1", "w1", "w2")
    with_standbys(dev, "db", "wiki")
    dev.covey("node", "update", "--availability", "active", "w1")
    dev.covey("volume", "move", "wiki", "--to", "w2")
    until_sent(dev)
    for node in ("w1", "w2"):
        hosts.set(node, offered="", reboot=reboot_script(dev, tmp_path, node))
    plan = hosts.covey(*patch, "--plan")
    assert ("if it has come here" in plan, "second pause" in plan) == (True, False)
    plan = hosts.covey(*patch, "--plan", "--move-back")
    assert ("if it has come here" in plan, plan.count("second pause")) == (False, 2)

    print(told := hosts.covey(*patch))
    assert ("wiki: now on w1, moved from w2" in told, "db: now on" in told) == (True, False)
    run_as_printed(hosts, told)
    assert [task.node for name in ("db", "wiki") for task in dev.running(name)] == ["w1", "w2"]
    assert starts(dev, "w1", "db")[-3:] == ["w1", "w2", "w1"]


@pytest.mark.campaign
def test_a_service_keeps_serving_if_its_standby_cannot_catch_up(
    btrfs_dev: DevCluster, tmp_path: Path
) -> None:
    """During the reboot, db writes more than the disk of w1 has room for."""
    dev, hosts = btrfs_dev, fake_hosts(btrfs_dev, tmp_path)
    patch = ("-H", f"unix://{dev.paths.socket('m1')}", "cluster", "patch", "--move-back", "m1", "w1", "w2")
    with_standbys(dev, "db")
    filler, written = dev.paths.volumes("w1") / ".filler", dev.paths.volumes("w2") / "db/data/large"
    fill = f"""
        fallocate -l $(($(df -m --output=avail {filler.parent} | tail -n 1) - 40))M {filler}
        head -c 64M /dev/urandom >{written}
    """
    hosts.set("w1", offered="", reboot=fill + reboot_script(dev, tmp_path, "w1"))
    print(told := hosts.covey(*patch, code=1))
    assert "cannot move db back to w1" in told
    assert starts(dev, "w2", "db")[-2:] == ["w1", "w2"]

    filler.unlink()
    until_sent(dev)  # Btrfs frees the space only after a while
    run_as_printed(hosts, told)
    assert [task.node for task in dev.running("db")] == ["w1"]
    assert (dev.paths.volumes("w1") / "db/data/large").stat().st_size == 64 * 2**20
