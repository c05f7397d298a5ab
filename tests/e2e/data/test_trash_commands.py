"""Data that `covey` and `docker` have removed comes back from the trash."""

import os
import shlex

import pytest

from devcluster import cluster
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey
from tests.support.docker_api.docker_command import shown

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]
ON_W2 = "--constraint=node.hostname==w2"


def undo_of(dev: DevCluster, *arguments: str) -> list[str]:
    """Run a removing command, and return the arguments of the command that it names on stderr."""
    done = warm_covey.run(arguments, os.environ | cluster.exports(dev.paths, "m1"), 120)
    assert done.returncode == 0, done.stderr
    assert done.stderr.count("to get them back: covey ") == 1, done.stderr
    return shlex.split(done.stderr.partition("to get them back: covey ")[2].splitlines()[0])


def until_trash(dev: DevCluster, *names: str) -> None:
    dev.until(
        f"{names} in the trash", lambda: sorted(str(e["name"]) for e in dev.rows("trash", "ls")) == [*names]
    )


def test_a_service_finds_its_restored_volume(dev: DevCluster) -> None:
    volumes, mount = (
        dev.paths.state("w2") / "volumes",
        "--mount=source=data,target=/data,volume-label=tier=db",
    )
    dev.create("db", ON_W2, mount, "--mount=target=/own", dev.tools)
    dev.covey("exec", "db", "sh", "-c", "echo named >/data/rows; echo own >/own/rows")
    undo_service = undo_of(dev, "service", "rm", "db")
    dev.until("its end", lambda: dev.rows("volume", "ls", "--filter", "dangling=true"))
    undo_volume = undo_of(dev, "volume", "rm", "data")
    until_trash(dev, "data", "db:/own")
    assert "TRASH" in dev.covey("system", "df")
    assert "task-removed" in dev.covey("trash", "ls")
    assert dev.covey("trash", "ls", "-f", "kind=volume", "--format={{.Node}} {{.Cause}}").split() == [
        "w2",
        "remove",
    ]
    assert shown(dev.paths.docker_socket("w2"), "volume", "ls", "-q") == []
    dev.covey(*undo_volume)
    assert [each["labels"] for each in dev.rows("volume", "ls")] == [{"tier": "db"}]
    dev.create("db", mount, dev.tools)
    assert dev.covey("exec", "db", "cat", "/data/rows").split() == ["named"]
    assert "in use by task db.1" in dev.refused("trash", "restore", "db:/own", "--into", "data")
    dev.covey(*undo_service)
    assert (volumes / "VOLUME/data/rows").read_text() == "own\n"
    assert "Total reclaimed space: 0B" in dev.covey("volume", "prune", "--all", "--force")
    dev.covey("trash", "rm", "VOLUME")
    assert not list(dev.paths.state("w2").glob("trash/*"))


def test_the_files_of_removed_containers_come_back(dev: DevCluster) -> None:
    api, writes = (
        dev.paths.docker_socket("m1"),
        ("-v", "/own", dev.tools, "sh", "-c", "echo x | tee /rows /own/rows"),
    )
    shown(api, "run", "--rm", *writes)
    shown(api, "run", "--name=first", *writes)
    shown(api, "rm", "-v", "first")
    dev.covey("run", "--name=second", ON_W2, *writes)
    dev.covey("rename", "second", "third")
    undo = undo_of(dev, "rm", "third")
    until_trash(dev, "first", "first:/own", "third")
    dev.covey(*undo)
    assert (dev.paths.state("w2") / "volumes/VOLUME/data/rows").read_text() == "x\n"
