"""`covey node add` and `covey cluster upgrade` with real nodes, whose ssh, apt and systemd are fakes."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from covey.io.encrypted_file import is_encrypted
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths, address_of
from tests.fakes.fake_hosts import FakeHosts, build_package
from tests.support.clusters.dev_cluster import DevCluster, boot_hosts, remove_cluster
from tests.support.clusters.locked_managers import key_in
from tests.support.clusters.managers import SeveralManagers
from tests.support.releases.released import RESTART, ROOT
from tests.support.waiting import TIMEOUT_S

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]


def test_an_upgrade_takes_the_leader_last_and_names_what_it_skips(dev: DevCluster, tmp_path: Path) -> None:
    hosts = FakeHosts(tmp_path)
    for name in dev.config.nodes:
        hosts.add_installed(name, dev.paths.socket(name))
    hosts.set("w2", unit="{ path=/usr/local/bin/coveyd }")
    upgrade = (
        "-H",
        f"unix://{dev.paths.socket('m1')}",
        "cluster",
        "upgrade",
        "--package",
        build_package(tmp_path),
    )
    told = hosts.covey(*upgrade, "m1", "w1", "w2", code=1)
    assert "w2 was not installed from the package" in told
    assert hosts.installations() == ["w1", "m1"], told
    assert not list(tmp_path.glob("covey-backup-*"))
    backup = dev.paths.state("m1") / "upgrade.backup"
    assert (str(backup) in told, backup.stat().st_mode & 0o777) == (True, 0o600)
    backup.unlink()

    hosts.add_installed("m1", dev.paths.socket("m1"))
    local = (*upgrade, "--backup-dir", tmp_path, "--skip", "w2", "m1", "w1")
    assert "--unencrypted" in hosts.covey(*local, code=2)
    hosts.covey(*local, "--unencrypted")
    assert (len(list(tmp_path.glob("covey-backup-*"))), backup.exists()) == (1, False)


@pytest.mark.campaign
def test_blank_hosts_become_a_locked_cluster_that_is_upgraded(tmp_path: Path) -> None:
    paths, config = ClusterPaths(f"add{os.getpid()}"), DevClusterConfig(managers=3, workers=1)
    hosts, dev = FakeHosts(tmp_path), SeveralManagers(paths, config)
    try:
        boot_hosts(paths, config)
        key = add_all(hosts, dev)
        upgrade_all(hosts, dev)
        assert key not in hosts.calls
        assert "COVEY-1-" not in hosts.calls
    finally:
        remove_cluster(paths)


@pytest.mark.campaign
def test_adding_a_host_again_or_twice_at_once_gives_no_false_advice(tmp_path: Path) -> None:
    paths, hosts = ClusterPaths(f"twice{os.getpid()}"), FakeHosts(tmp_path)
    for name in ("m1", "w1"):
        hosts.add_blank(name, paths.socket(name))
    add = ("-H", "ssh://m1", "node", "add", "--package")
    first = (*add, build_package(tmp_path), "--init", "--advertise-addr", address_of("m1"), "m1")
    try:
        boot_hosts(paths, DevClusterConfig(workers=1))
        hosts.covey(*first, "--risky-changes", "refuse")
        assert "Warning" not in hosts.covey(*first, "--risky-changes", "refuse")
        hosts.covey("-H", "ssh://m1", "cluster", "update", "--autolock")  # the restart ends the tunnel
        assert "were not applied" in hosts.covey(*first, "--risky-changes", "warn")
        token = hosts.covey("-H", "ssh://m1", "join-token", "-q", "worker").strip()
        hosts.set("w1", postinst=f"covey join --token {token} {address_of('m1')}:2377")
        assert "w1 would get Covey 0.7.0" in hosts.covey(*add, build_package(tmp_path, "0.7.0"), "w1", code=1)
        told = hosts.covey(*add, build_package(tmp_path, "0.8.0"), "w1")
        assert "w1 is a worker of this cluster already" in told
        assert told.index("w1 gets Covey 0.8.0, but m1 runs") < told.index("Installing")
    finally:
        remove_cluster(paths)


def add_all(hosts: FakeHosts, dev: SeveralManagers) -> str:
    """Returns the unlock key."""
    for name in dev.config.nodes:
        hosts.add_blank(name, dev.paths.socket(name))
    add = ("-H", "ssh://m1", "node", "add", "--package", build_package(hosts.folder))
    assert "use --init" in hosts.covey(*add, "m2", code=1)
    key = key_in(hosts.covey(*add, "--init", "--autolock", "--advertise-addr", address_of("m1"), "m1"))
    assert "Nothing was changed" in hosts.covey(*add, "--init", "m1")
    assert "were not applied" in hosts.covey(*add, "--init", "--plain-networks", "m1")
    assert "were not applied" in hosts.covey(*add, "--init", "--advertise-addr", address_of("m2"), "m1")
    for name in ("m2", "m3"):
        assert "as a manager" in hosts.covey(*add, "--role", "manager", name)
    assert "covey node demote" in hosts.covey(*add, "--role", "worker", "m2", code=1)

    dev.covey("init", node="w1")
    hosts.add_installed("w1", dev.paths.socket("w1"))
    assert "is a node of another cluster" in hosts.covey(*add, "w1", code=1)
    assert hosts.installations() == ["m1", "m2", "m3"]
    dev.covey("leave", "--force", node="w1")
    assert "as a worker" in hosts.covey(*add, "w1")
    assert "already" in hosts.covey(*add, "w1")
    assert hosts.installations() == ["m1", "m2", "m3", "w1"]
    return key


def upgrade_all(hosts: FakeHosts, dev: SeveralManagers) -> None:
    (hosts.folder / "restart.py").write_text(RESTART)
    for name in dev.config.nodes:
        hosts.add_installed(name, dev.paths.socket(name))
        script = f"PYTHONPATH={ROOT} {sys.executable} {hosts.folder}/restart.py {dev.paths.name} {name}"
        hosts.set(name, postinst=script)
    upgrade = (
        "-H",
        "ssh://m1",
        "cluster",
        "upgrade",
        "--package",
        build_package(hosts.folder),
        "m1",
        "m2",
        "w1",
    )
    assert "there is no login for m3" in hosts.covey(*upgrade, code=1)

    subprocess.run(
        ["sh", hosts.folder / "m3/postinst"], check=True, timeout=2 * TIMEOUT_S
    )  # now it is locked
    dev.until("m3 to be unreachable", lambda: "Unreachable" in dev.covey("node", "ls", node="m1"))
    assert "another manager is unreachable (m3)" in hosts.covey(*upgrade, "--skip", "m3", code=1)
    leader, earlier = dev.leader(), len(hosts.installations())
    assert earlier == 4, "a refusal installs nothing"

    told = hosts.covey(*upgrade, "m3")
    assert hosts.installations()[earlier:] == ["m3", "w1", "m2" if leader == "m1" else "m1", leader], told
    assert hosts.covey(*upgrade, "m3").count("is up to date") == 4
    kept = {name: dev.paths.state(name) / "upgrade.backup" for name in dev.config.nodes}
    assert [name for name, file in kept.items() if file.exists() and is_encrypted(file)] == ["m1", "m2"]
    dev.covey("node", "demote", "m2", node="m1")
    dev.until("a worker without the cluster's keys", lambda: not kept["m2"].exists())
