"""The single containers of release 0.4.0 keep the files that they have at the upgrade."""

from contextlib import ExitStack
from pathlib import Path

import pytest

from covey.feature_level import FEATURE_LEVEL
from tests.support.clusters.managers import SeveralManagers, several_managers
from tests.support.releases.released import V0_4, Release

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(400)]

COUNTS_RUNS = (
    "sh",
    "-c",
    "echo x >>/runs; echo x >>/data/runs; echo $(cat /runs /data/runs | wc -l); exec idle",
)


def until_log(dev: SeveralManagers, name: str, *lines: str) -> None:
    dev.until(f"{lines} in the log of {name}", lambda: tuple(dev.covey("logs", name).split()) == lines)


def test_running_and_stopped_ones_keep_their_files(tmp_path: Path) -> None:
    release = Release(tmp_path / "released", V0_4)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("k", managers=1, workers=0))
        with release.as_command():
            for name in ("running", "stopped"):
                dev.covey("run", "-d", f"--name={name}", "-v", "/data", dev.tools, *COUNTS_RUNS)
                until_log(dev, name, "2")
            dev.covey("stop", "-t", "0", "stopped")

        release.folder.rename(tmp_path / "gone")  # from now on, Python finds the checkout
        dev.kill("m1", "manager")
        dev.kill("m1", "agent")
        dev.until_agents_answer()
        dev.until("the level", lambda: dev.call(lambda it: it.cluster()).feature_level == FEATURE_LEVEL)
        dev.covey("exec", "running", "sh", "-c", "echo x >>/runs; echo x >>/data/runs")
        dev.covey("stop", "-t", "0", "running")
        dev.covey("start", "running", "stopped")
        until_log(dev, "running", "2", "6")
        until_log(dev, "stopped", "2", "4")
        dev.until_audit_is_clean()


def test_a_volume_that_was_moved_away_from_a_stopped_one_can_move_back(tmp_path: Path) -> None:
    release = Release(tmp_path / "released", V0_4)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("v", managers=1, workers=1))
        with release.as_command():
            dev.allow_slow_restarts("30s")
            dev.covey("node", "update", "--availability", "pause", "m1")
            dev.covey("run", "-d", "--name=box", "-v", "rows:/data", dev.tools, *COUNTS_RUNS)
            until_log(dev, "box", "2")
            dev.covey("stop", "-t", "0", "box")
            dev.covey("node", "update", "--availability", "active", "m1")
            dev.covey("volume", "move", "rows", "--to", "m1")

        release.folder.rename(tmp_path / "gone")
        for node, process in (("m1", "manager"), ("m1", "agent"), ("w1", "agent")):
            dev.kill(node, process)
        dev.until_agents_answer()
        dev.until("the level", lambda: dev.call(lambda it: it.cluster()).feature_level == FEATURE_LEVEL)
        assert "`covey start box`" in dev.covey("service", "why", "box")
        dev.covey("volume", "rm", "--force", "--node", "w1", "rows")
        dev.covey("volume", "move", "rows", "--to", "w1")
        dev.covey("start", "box")
        until_log(dev, "box", "2", "4")
