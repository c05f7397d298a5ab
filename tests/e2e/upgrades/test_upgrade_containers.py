"""The single containers of release 0.4.0 keep the files that they have at the upgrade."""

import os
from contextlib import ExitStack
from pathlib import Path

import pytest

from covey.feature_level import FEATURE_LEVEL
from tests.support.clusters.managers import several_managers
from tests.support.commands import warm_covey
from tests.support.releases.released import V0_4, Release

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(400)]

COUNTS_RUNS = (
    "sh",
    "-c",
    "echo x >>/runs; echo x >>/data/runs; echo $(cat /runs /data/runs | wc -l); exec idle",
)


def test_running_and_stopped_ones_keep_their_files(tmp_path: Path) -> None:
    def until_log(name: str, *lines: str) -> None:
        dev.until(f"{lines} in the log of {name}", lambda: tuple(dev.covey("logs", name).split()) == lines)

    release = Release(tmp_path / "released", V0_4)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("k", managers=1, workers=0))
        for name in ("running", "stopped"):
            dev.covey("run", "-d", f"--name={name}", "-v", "/data", dev.tools, *COUNTS_RUNS)
            until_log(name, "2")
        dev.covey("stop", "-t", "0", "stopped")
        variables = os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}
        assert "begin anew" in warm_covey.run(("start", "stopped"), variables, 60).stderr
        until_log("stopped", "2")
        dev.covey("stop", "-t", "0", "stopped")
        for change in (("pause", "running"), ("rename", "running", "other")):
            assert "upgrade" in dev.refused(*change)

        release.folder.rename(tmp_path / "gone")  # from now on, Python finds the checkout
        dev.kill("m1", "manager")
        dev.kill("m1", "agent")
        dev.until_agents_answer()
        dev.until("the level", lambda: dev.call(lambda it: it.cluster()).feature_level == FEATURE_LEVEL)
        dev.covey("exec", "running", "sh", "-c", "echo x >>/runs; echo x >>/data/runs")
        dev.covey("stop", "-t", "0", "running")
        dev.covey("start", "running", "stopped")
        until_log("running", "2", "6")
        until_log("stopped", "2", "2", "4")
        dev.until_audit_is_clean()
