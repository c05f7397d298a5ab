"""The single containers of release 0.4.0 keep the files that they have at the upgrade."""

import os
from contextlib import ExitStack
from pathlib import Path

import pytest

from covey.feature_level import FEATURE_LEVEL
from tests.support.clusters.managers import SeveralManagers, several_managers
from tests.support.commands import warm_covey
from tests.support.releases.released import V0_4, Release

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(400)]

COUNTS_RUNS = (
    "sh",
    "-c",
    "echo x >>/runs; echo x >>/data/runs; echo $(cat /runs /data/runs | wc -l); exec idle",
)
# A sitecustomize.py. Once for each folder that the agent sets aside, it kills the agent before its next step.
KILLS_AFTER_SETTING_ASIDE = """
import os, pathlib, sys
due = []
def hook(event, arguments):
    if due and event in ("os.mkdir", "os.rename") and not os.path.exists(due[0]):
        pathlib.Path(__file__).with_name(os.path.basename(due[0]) + ".killed").touch()
        os.kill(os.getpid(), 9)
    if event == "os.rename" and pathlib.Path(arguments[1]).match("trash/*/files"):
        due.append(arguments[0])
sys.addaudithook(hook)
"""


def until_log(dev: SeveralManagers, name: str, *lines: str) -> None:
    dev.until(f"{lines} in the log of {name}", lambda: tuple(dev.covey("logs", name).split()) == lines)


def test_running_and_stopped_ones_keep_their_files(tmp_path: Path) -> None:
    release = Release(tmp_path / "released", V0_4)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("k", managers=1, workers=0))
        for name in ("running", "stopped"):
            dev.covey("run", "-d", f"--name={name}", "-v", "/data", dev.tools, *COUNTS_RUNS)
            until_log(dev, name, "2")
        dev.covey("stop", "-t", "0", "stopped")
        variables = os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}
        assert "will lose all files" in warm_covey.run(("start", "stopped"), variables, 60).stderr
        until_log(dev, "stopped", "2")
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
        until_log(dev, "running", "2", "6")
        until_log(dev, "stopped", "2", "2", "4")
        dev.until_audit_is_clean()


@pytest.mark.may_crash(r"agent \(\d+\) was killed by SIGKILL")
def test_a_worker_goes_back_and_is_upgraded_again_under_an_old_manager(tmp_path: Path) -> None:
    def run_agent(*, released: bool, killed: bool = False) -> None:
        if released:
            (tmp_path / "gone").rename(release.folder)
        else:
            release.folder.rename(tmp_path / "gone")
        if killed:
            release.folder.mkdir()
            (release.folder / "sitecustomize.py").write_text(KILLS_AFTER_SETTING_ASIDE)
        dev.kill("w1", "agent")
        if killed:
            dev.until(
                "a kill after the volume, and one after the layer",
                lambda: {each.stem for each in release.folder.glob("*.killed")} == {"data", "upper"},
            )
        dev.until(
            "the agent's version", lambda: ("0.4.0" in dev.covey("node", "ls", "-f", "name=w1")) == released
        )
        dev.until_agents_answer()

    def restart_and_write(word: str) -> list[str]:
        dev.covey("stop", "-t", "0", "box")
        dev.covey("start", "box")
        script = f"echo {word} >>/words; echo {word} >>/data/words; cat /words /data/words"
        return dev.covey("exec", "box", "sh", "-c", script).split()

    release = Release(tmp_path / "released", V0_4)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("b", managers=1, workers=1))
        dev.covey("cluster", "update", "--dispatcher-heartbeat", "30s")
        dev.covey(
            "run", "-d", "--name=box", "--constraint=node.role==worker", "-v", "/data", dev.tools, "idle"
        )
        assert "upgrade m1 first" in dev.refused("rename", "box", "other")
        run_agent(released=False)
        for command in ("pause", "diff"):
            assert "upgrade all managers" in dev.refused(command, "box")
        assert restart_and_write("first") == ["first"] * 2
        run_agent(released=True)
        assert restart_and_write("second") == ["second"] * 2
        run_agent(released=False, killed=True)
        assert restart_and_write("third") == ["second", "third"] * 2
        left = dev.paths.state("w1").glob("trash/*/files/words")
        assert [each.read_text() for each in left] == ["first\n"] * 2


def test_a_volume_that_was_moved_away_from_a_stopped_one_can_move_back(tmp_path: Path) -> None:
    release = Release(tmp_path / "released", V0_4)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("v", managers=1, workers=1))
        dev.covey("cluster", "update", "--dispatcher-heartbeat", "30s")
        dev.covey("node", "update", "--availability", "pause", "m1")
        dev.covey("run", "-d", "--name=box", "-v", "rows:/data", dev.tools, *COUNTS_RUNS)
        until_log(dev, "box", "2")
        dev.covey("stop", "-t", "0", "box")
        dev.covey("node", "update", "--availability", "active", "m1")
        dev.covey("volume", "move", "rows", "--to", "m1")

        release.folder.rename(tmp_path / "gone")
        for node, process in (("w1", "agent"), ("m1", "manager"), ("m1", "agent")):
            dev.kill(node, process)
        dev.until_agents_answer()
        dev.until("the level", lambda: dev.call(lambda it: it.cluster()).feature_level == FEATURE_LEVEL)
        assert "`covey start box`" in dev.covey("service", "why", "box")
        dev.covey("volume", "rm", "--force", "--node", "w1", "rows")
        dev.covey("volume", "move", "rows", "--to", "w1")
        dev.covey("start", "box")
        until_log(dev, "box", "2", "4")
