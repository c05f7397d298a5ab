"""Routes in a cluster that is being upgraded from a release without them."""

from contextlib import ExitStack
from pathlib import Path

import pytest

from covey.feature_level import ROUTES
from tests.e2e.test_upgrade import _restart
from tests.support.managers import MANAGERS, several_managers
from tests.support.released import V0_2, Release

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(500)]


def test_routes_wait_for_all_managers_and_reach_tasks_on_older_nodes(tmp_path: Path) -> None:
    release = Release(tmp_path / "released", V0_2)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("r", workers=1))
        routed = ("--route", "http://web.localhost", "--constraint", "node.hostname==w1", f"{dev.web}:1")

        def refusal(node: str) -> str:
            return dev.refused("service", "create", "-d", "--name", "early", *routed, node=node)

        assert "has no routes, so early got none" in refusal("m1")
        dev.covey("service", "rm", "early")
        _restart(dev, "m1")
        assert "upgrade" in refusal("m1")
        assert not dev.rows("service", "ls")
        for node in MANAGERS[1:]:
            _restart(dev, node)
        dev.until(
            "the new level", lambda: dev.call(lambda cluster: cluster.cluster()).feature_level >= ROUTES.level
        )
        dev.create("web", *routed)
        assert "node=w1" in dev.exec("m2", "curl", "-sS", "http://web.localhost/")
        assert "routes do not answer on w1: " in dev.covey("service", "why", "web")
