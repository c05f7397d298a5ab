"""A switch after a loss works with managers of release 0.7.0, and with the command of that release."""

from contextlib import ExitStack
from pathlib import Path

import pytest

from covey.feature_level import FEATURE_LEVEL
from devcluster import nodes
from tests.e2e.data.test_switches import WRITER, run, until_writing
from tests.support.clusters.btrfs_cluster import btrfs_cluster
from tests.support.data.standbys import until_sent
from tests.support.releases.released import V0_7, Release

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(900)]


def test_a_switch_after_a_loss_works_with_an_older_manager_or_command(tmp_path: Path) -> None:
    release = Release(tmp_path / "release", V0_7)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(btrfs_cluster(btrfs=("w1:1g", "w2:1g")))
        dev.covey("node", "update", "--availability", "pause", "w2")
        dev.create(
            *(
                "db",
                "--standby",
                "1s",
                "--constraint",
                "node.role==worker",
                "--env",
                "NODE={{.Node.Hostname}}",
            ),
            *("--mount", "source=rows,target=/rows", "--mount", "source=files,target=/files"),
            *(dev.tools, "sh", "-c", WRITER),
        )
        dev.covey("node", "update", "--availability", "active", "w2")

        def lose(node: str) -> None:
            until_writing(dev, node)
            until_sent(dev)
            nodes.power_loss(dev.paths, node)
            dev.until("a plan", lambda: "gives up" in dev.covey("node", "recover", "--plan", node))

        lose("w1")
        said = run(dev, "node", "recover", "w1")
        assert ("and gave up what was written" in said, "Ctrl-C" in said) == (True, False)

        nodes.power_loss(dev.paths, "m1")
        dev.power_on()
        dev.until("the new level", lambda: dev.call(lambda e: e.cluster()).feature_level == FEATURE_LEVEL)
        lose("w2")
        release.run("-m", "covey.cli", "node", "recover", "w2", COVEY_HOST=f"unix://{dev.paths.socket('m1')}")
        until_writing(dev, "w1")
