"""Replicas with a volume of their own keep their addresses, and a drain waits for a missing one."""

import os

import pytest

from devcluster import cluster
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]


def drain(dev: DevCluster, *arguments: str) -> str:
    command = ("node", "update", "--availability", "drain", *arguments)
    done = warm_covey.run(command, os.environ | cluster.exports(dev.paths, "m1"), 120)
    assert done.returncode == 0, done.stderr
    return done.stderr


def test_members_keep_their_addresses_and_a_second_drain_waits(dev: DevCluster) -> None:
    dev.covey("network", "create", "peers")
    dev.create(
        *("db", "--replicas", "2", "--network", "peers", "--hostname", "db-{{.Task.Slot}}"),
        *("--mount", "source=db-{{.Task.Slot}},target=/data", dev.tools),
        *("sh", "-c", "touch /data/rows; exec idle"),  # no member waits for an unwritten volume
    )
    addresses = [dev.covey("exec", f"db.{slot}", "hostname", "-i").strip() for slot in (1, 2)]
    dev.covey("service", "update", "--force", "--update-parallelism", "0", "db")
    first, second = dev.running("db")

    assert "quorum" not in drain(dev, first.node)
    for option in ("--plan", "--detach"):
        assert "leaves db with 0 of 2 replicas" in drain(dev, option, "--drain-deadline", "10m", second.node)
    assert "stops when all other replicas are ready" in dev.covey("service", "why", "db")
    dev.covey("node", "update", "--availability", "active", second.node)
    assert [task.id for task in dev.running("db")] == [second.id]
    moved = drain(dev, "--move-volumes", "--detach", "--drain-deadline", "1s", second.node)
    assert "waiting up to 1s for the missing replicas" in moved

    dev.covey("node", "update", "--availability", "active", first.node)
    dev.until_ready("db")
    for slot, address in enumerate(addresses, 1):
        assert f"from {address}:" in dev.covey("exec", f"db.{3 - slot}", "ping", "-nc1", f"db-{slot}")
