"""A cluster that refuses risky changes does so for every client, and says how to go on."""

import os

import pytest

from devcluster import cluster
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey
from tests.support.docker_api.docker_command import docker

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]
REFUSAL = "This cluster refuses risky changes"


def warnings(dev: DevCluster, *arguments: str) -> str:
    done = warm_covey.run(arguments, os.environ | cluster.exports(dev.paths, "m1"), 300)
    assert done.returncode == 0, done.stderr
    return done.stderr


def test_a_renamed_volume_is_refused_until_the_risk_is_accepted(dev: DevCluster, quick_commands) -> None:
    dev.covey("cluster", "update", "--risky-changes", "refuse")
    dev.create(
        "notes",
        "--mount",
        "source=first,target=/data",
        dev.tools,
        "sh",
        "-c",
        "date >> /data/rows; exec idle",
    )
    rename = ("service", "update", "--mount-add", "source=second,target=/data", "notes")
    risk = "task notes.1 will have the empty volume second at /data, instead of its data in volume first"
    revisions = dev.rows("service", "history", "notes")
    said = dev.refused(*rename)
    assert (risk in said, REFUSAL in said, "--accept-risk" in said) == (True, True, True)
    done = docker(dev.paths.docker_socket("m1"), *rename[:2], "--detach", *rename[2:])
    assert (done.returncode, risk in done.stderr, REFUSAL in done.stderr) == (1, True, True)
    assert risk in warnings(dev, *rename, "--plan")
    assert len(dev.rows("service", "history", "notes")) == len(revisions)
    assert risk in warnings(dev, *rename, "--accept-risk")
    assert "notes has left its earlier data in volume first" in dev.covey("cluster", "status")
    dev.covey("service", "update", "--accept-risk", "notes")
    assert "earlier data" not in dev.covey("cluster", "status")
