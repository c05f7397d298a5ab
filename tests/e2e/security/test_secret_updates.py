"""New versions of a secret on a cluster: a bad one is rolled back, and the tasks have the earlier data again."""

from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

SCRIPT = "cat /run/secrets/key; grep -q good /run/secrets/key && exec idle"


def test_a_secret_that_breaks_a_service_is_rolled_back(dev: DevCluster, tmp_path: Path) -> None:
    file = tmp_path / "key"
    file.write_text("good-1\n")
    dev.covey("secret", "create", "key", str(file))
    rules = ("--update-failure-action", "rollback", "--update-monitor", "2s", "--rollback-monitor", "1s")
    task = ("--secret", "source=key,mode=0400", "--stop-grace-period", "1s", dev.tools, "sh", "-c", SCRIPT)
    dev.create("web", "--replicas", "2", *rules, *task)

    file.write_text("bad\n")
    assert "rolled back" in dev.refused("secret", "update", "key", str(file))
    assert "- key version 1" in dev.covey("service", "inspect", "--pretty", "web")
    assert len(dev.running("web")) == 2

    file.write_text("good-2\n")
    said = dev.covey("secret", "update", "--revoke", "key", str(file))
    assert "Versions that are deleted: 1, 2\nServices that are updated: web\n" in said
    logs = [line.split() for line in dev.covey("service", "logs", "--raw", "web").splitlines()]
    assert logs[-2:] == [["good-2"], ["good-2"]]
