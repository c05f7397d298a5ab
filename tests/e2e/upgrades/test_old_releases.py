"""Hosts and commands older than the last release are refused, keep their containers, and can be upgraded together."""

import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

import pytest

from covey import limits
from covey.client.cluster import ClusterClient
from covey.feature_level import FEATURE_LEVEL, OLDEST_LEVEL
from devcluster import nodes
from tests.fakes.fake_hosts import FakeHosts, build_package
from tests.support.clusters import traces
from tests.support.clusters.locked_managers import restart
from tests.support.clusters.managers import SeveralManagers, several_managers
from tests.support.releases.released import EACH_OLD_RELEASE, RESTART, ROOT, V0_7, Release

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


def level(dev: SeveralManagers) -> int:
    return dev.call(ClusterClient.cluster).feature_level


def problems(dev: SeveralManagers, node: str) -> str:
    return " ".join(each["cause"] for each in dev.status(node)["problems"])


def start_web(dev: SeveralManagers, release: Release, replicas: int) -> dict[str, traces.Process]:
    with release.as_command():
        dev.covey(
            "service", "create", "-d", "--name=web", f"--replicas={replicas}", "-p8080:80", f"{dev.web}:1"
        )
    dev.until_ready("web")
    assert dev.spread("web").keys() == set(dev.config.nodes)
    return dev.processes("web")


def assert_manages(dev: SeveralManagers, containers: dict[str, traces.Process]) -> None:
    """The cluster has the containers from before, and takes changes."""
    dev.until_agents_answer()
    dev.until("the new level", lambda: level(dev) == FEATURE_LEVEL)
    assert dev.processes("web") == containers
    dev.scale("web", 2 * len(containers))
    for node in dev.config.nodes:
        dev.until(f"the port on {node}", lambda node=node: dev.answers(node, 8080))
    assert "too old" not in dev.covey("cluster", "status")


@pytest.mark.parametrize("commit", EACH_OLD_RELEASE)
def test_an_old_worker_is_refused_and_keeps_its_containers(tmp_path: Path, commit: str) -> None:
    release = Release(tmp_path / "released", commit)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("o", managers=1))
        containers, old = start_web(dev, release, 2), f"0.{release.level}.0"
        assert f"m1 ({old}), w1 ({old}). Nothing was changed" in dev.refused("service", "scale", "web=3")
        dev.covey("cluster", "backup", "--unencrypted", str(tmp_path / "backup"))

        restart(dev, "m1")
        dev.until("the refusal", lambda: f"w1 runs Covey {old}" in problems(dev, "m1"))
        dev.until("its log to say so", lambda: "upgrade that host" in dev.paths.log("w1").read_text())
        if release.level >= 4:  # earlier ones tell no level
            with release.as_command():
                assert f"this command is Covey {old}" in dev.refused(
                    "service", "update", "-d", "--label-add=a=b", "web"
                )
        dev.kill_manager("m1")
        dev.until_managers_answer()
        # Nothing marks the time after which a node without a session would be down.
        time.sleep(1.5 * limits.agent_restart_grace_ms / 1000)
        assert dev.covey("node", "ls", "-f", "name=w1", "--format", "{{.Status}}").strip() == "Unknown"
        assert {task.id for task in dev.tasks("web")} == containers.keys()
        assert traces.all_containers(dev.paths, dev.config.nodes) == containers
        assert all(dev.answers(node, 8080) for node in dev.config.nodes for _ in range(4))

        dev.allow_slow_restarts()
        restart(dev, "w1")
        assert_manages(dev, containers)


@pytest.mark.campaign
def test_an_old_manager_holds_the_others_back_until_all_are_upgraded_together(tmp_path: Path) -> None:
    release, hosts = Release(tmp_path / "released", V0_7), FakeHosts(tmp_path)
    (tmp_path / "restart.py").write_text(RESTART)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("t"))
        containers = start_web(dev, release, 4)
        with release.as_command():
            dev.allow_slow_restarts()
        for name in dev.config.nodes:
            hosts.add_installed(name, dev.paths.socket(name))
            script = f"PYTHONPATH={ROOT} {sys.executable} {tmp_path}/restart.py {dev.paths.name} {name}"
            hosts.set(name, postinst=script)
        upgrade = (
            "-H",
            "ssh://m1",
            "cluster",
            "upgrade",
            "--package",
            build_package(tmp_path),
            "m1",
            "m2",
            "w1",
        )
        assert "--together" in hosts.covey(*upgrade, "m3", code=1)
        assert "beside m3 (0.7.0)" in hosts.covey(*upgrade, "--together", "--skip=m3", code=1)
        assert not hosts.installations()

        for name in ("m1", "m2"):  # as with plain apt
            subprocess.run(["sh", tmp_path / name / "postinst"], check=True, timeout=120)
            dev.until_managers_answer()
        for name in ("m1", "m2"):
            dev.until("its name", lambda name=name: "m3 (0.7.0)" in problems(dev, name))
            with release.as_command():
                assert "m3 (0.7.0)" in dev.refused("network", "create", "net1", node=name)

        told = hosts.covey(*upgrade, "m3", "--together")
        assert hosts.installations()[-1] == "w1", told
        assert_manages(dev, containers)


@pytest.mark.campaign
def test_an_old_manager_that_is_down_holds_nobody_back(tmp_path: Path) -> None:
    release = Release(tmp_path / "released", V0_7)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("x", workers=0))
        nodes.power_loss(dev.paths, "m3")
        for name in ("m1", "m2"):
            restart(dev, name)
        dev.until("the oldest supported level", lambda: level(dev) == OLDEST_LEVEL)
        dev.create("web", f"{dev.web}:1")
        dev.power_on()
        dev.until("the new level", lambda: level(dev) == FEATURE_LEVEL)
