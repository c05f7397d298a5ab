"""A cluster that refuses risky changes does so for every client, and says how to go on."""

import tarfile
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands.outputs import RISK_REFUSAL, command_in, warnings
from tests.support.docker_api.docker_command import docker

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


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
    assert (risk in said, RISK_REFUSAL in said, "--accept-risk" in said) == (True, True, True)
    done = docker(dev.paths.docker_socket("m1"), *rename[:2], "--detach", *rename[2:])
    assert (done.returncode, risk in done.stderr, RISK_REFUSAL in done.stderr) == (1, True, True)
    assert risk in warnings(dev, *rename, "--plan")
    assert len(dev.rows("service", "history", "notes")) == len(revisions)
    assert f"Note: accepted: {risk}" in warnings(dev, *rename, "--accept-risk")
    assert "earlier data" not in dev.covey("cluster", "status")
    dev.covey("cluster", "update", "--risky-changes", "warn")
    warnings(dev, "service", "update", "--mount-add", "source=third,target=/data", "notes")
    assert "notes has left its earlier data in volume second" in dev.covey("cluster", "status")
    dev.covey("service", "update", "--accept-risk", "notes")
    assert "earlier data" not in dev.covey("cluster", "status")


def test_scaling_neither_splits_nor_leaves_uploads_unnoticed(
    dev: DevCluster, quick_commands, tmp_path: Path
) -> None:
    dev.covey("cluster", "update", "--risky-changes", "refuse")
    mount, name = "source=uploads,target=/up", "N={{.Task.Slot}}"
    dev.create("wiki", "--mount", mount, "-e", name, dev.tools, "sh", "-c", "touch /up/$N; exec idle")
    said = dev.refused("service", "scale", "wiki=2")
    assert (said.count("separate copies of volume uploads"), RISK_REFUSAL in said) == (1, True)
    dev.covey("service", "scale", "--accept-risk", "wiki=2")
    dev.until("the upload", lambda: dev.covey("exec", "wiki.2", "ls", "/up").split() == ["2"])
    assert "scaling down leaves" in dev.refused("service", "scale", "wiki=1")
    dev.covey("service", "scale", "--accept-risk", "wiki=1")

    status = " ".join(dev.covey("cluster", "status").split())
    assert "no task mounts what replicas of wiki wrote" in status
    dev.covey(*command_in(status, "volume backup"), "--output", str(tmp_path / "left.tar"))
    with tarfile.open(tmp_path / "left.tar") as archive:
        assert [Path(each.name).name for each in archive if each.isfile()] == ["2"]
    dev.covey(*command_in(status, "volume rm"))
    dev.until("the end of the problem", lambda: "wiki" not in dev.covey("cluster", "status"))
    dev.covey("service", "update", "--volume-sharing", "shared", "--replicas", "2", "wiki")
    dev.until("both uploads", lambda: dev.covey("exec", "wiki.2", "ls", "/up").split() == ["1", "2"])
