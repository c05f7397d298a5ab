"""Volumes over the whole cluster, by `covey`, by the real `docker` command and by docker-py."""

from pathlib import Path

import docker
import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import docker as docker_command
from tests.support.docker_api.docker_command import shown

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]
TMPFS = ("-o", "type=tmpfs", "-o", "device=tmpfs", "-o", "o=size=1m")


def places(dev: DevCluster) -> set[tuple[object, object]]:
    """The node and the name of each volume."""
    return {(row["node"], row["name"]) for row in dev.rows("volume", "ls")}


def test_a_volume_has_its_options_and_is_kept_while_tasks_use_it(dev: DevCluster, tmp_path: Path) -> None:
    archive = str(tmp_path / "data.tar")
    dev.covey("volume", "create", "--node", "w1", "--label", "tier=db", "data")
    dev.covey("volume", "create", *TMPFS, "cache")
    assert places(dev) == {("w1", "data"), ("m1", "cache"), ("w1", "cache"), ("w2", "cache")}
    dev.covey(
        *("service", "create", "--detach", "--name", "db", "--constraint", "node.hostname==w1"),
        *("--mount", "source=data,target=/data", "--mount", "source=cache,target=/cache"),
        *(dev.tools, "sh", "-c", "df /cache; echo written; exec idle"),
    )
    dev.until("its output", lambda: "written" in dev.covey("service", "logs", "db"))
    assert "tmpfs" in dev.covey("service", "logs", "db")
    (used,) = dev.rows("volume", "ls", "--filter", "label=tier=db")
    assert str(used["used_by"]).startswith("['db.1.")
    dev.covey("volume", "backup", "data", "-o", archive)
    for refused in (("rm", "data"), ("restore", "data", archive)):
        assert "volume data is in use by task db.1." in dev.refused("volume", *refused)
    dev.covey("volume", "create", "--node", "w1", "unused")
    dev.covey("volume", "prune", "--force", "--all")
    assert places(dev) == {("w1", "data"), ("m1", "cache"), ("w1", "cache"), ("w2", "cache")}
    dev.covey("volume", "restore", "--node", "w2", "data", archive)
    assert [row["claimed_by"] for row in dev.rows("volume", "ls", "--filter", "name=data")] == [["db.1"], []]
    assert "in use by task db.1." in dev.refused("volume", "restore", "data", archive), "the copy that counts"
    dev.covey("service", "rm", "db")
    dev.until("its end", lambda: not any(row["used_by"] for row in dev.rows("volume", "ls")))
    dev.covey("volume", "rm", "--force", "data", "cache")
    assert places(dev) == set()


def test_a_restore_is_undone(dev: DevCluster, tmp_path: Path) -> None:
    archive = str(tmp_path / "empty.tar")
    dev.covey("volume", "create", "--node", "w1", "data")
    dev.covey("volume", "backup", "data", "-o", archive)
    file = dev.paths.state("w1") / "volumes/data/data/rows"
    file.write_text("precious")
    dev.covey("volume", "restore", "data", archive)
    assert not file.exists()
    assert "ago (restore, " in dev.covey("volume", "ls", "--size")
    assert "SET ASIDE" in dev.covey("system", "df")
    dev.covey("volume", "revert", "data")
    assert file.read_text() == "precious"
    assert "no files of volume data are set aside" in dev.refused("volume", "revert", "data")
    dev.covey("volume", "restore", "--no-keep", "data", archive)
    assert [row["set_aside"] for row in dev.rows("volume", "ls")] == [[]]
    dev.covey("volume", "rm", "data")


def test_docker_clients_manage_the_volumes_of_their_node(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("w1")
    assert shown(api, "volume", "create", "--label", "a=b", *TMPFS, "cache") == ["cache"]
    (random,) = shown(api, "volume", "create")
    assert places(dev) == {("w1", "cache"), ("w1", random)}
    assert shown(api, "volume", "ls", "-q", "--filter", "name=ca", "--filter", "label=a=b") == ["cache"]
    assert shown(api, "volume", "ls", "-q", "--filter", "dangling=false") == []
    form = "{{.Driver}} {{.Scope}} {{.Labels.a}} {{.Options.o}}"
    assert shown(api, "volume", "inspect", "-f", form, "cache") == ["local local b size=1m"]
    assert random in shown(api, "volume", "prune", "-f")
    assert "no such volume" in docker_command(api, "volume", "rm", "none").stderr.lower()

    client = docker.DockerClient(base_url=f"unix://{api}", timeout=60)
    dev.covey(
        *("service", "create", "--name", "db", "--constraint", "node.hostname==w1"),
        *("--mount", "source=data,target=/data,volume-label=c=d", dev.tools),
    )
    dev.until("its volume", lambda: client.volumes.list(filters={"label": "c=d"}))
    volume = client.volumes.get("data")
    with pytest.raises(docker.errors.APIError, match="in use by task db") as refused:
        volume.remove()
    assert refused.value.status_code == 409
    dev.covey("service", "rm", "db")
    dev.until("its end", lambda: client.volumes.list(filters={"dangling": True, "name": "data"}))
    volume.remove()
    assert client.volumes.prune(filters={"all": True})["VolumesDeleted"] == ["cache"]
    assert client.volumes.list() == []


def test_replicas_share_one_copy_and_a_database_has_one_server(dev: DevCluster) -> None:
    server = "mkdir /d/lock || exit 9; touch /d/PG_VERSION; trap 'rmdir /d/lock; exit' TERM; sleep 999 & wait"
    first = ("--update-order=start-first", "--update-monitor=1s")
    dev.create("db", *first, "--mount=source=rows,target=/d", dev.tools, "sh", "-c", server)
    shared = ("--volume-sharing=shared", "--replicas=2", "--mount=source=files,target=/d")
    dev.create("app", *shared, dev.tools, "idle")
    assert list(dev.spread("app").values()) == [2]
    dev.covey("service", "update", "--force", "db")
    assert sorted(task.state.name for task in dev.tasks("db")) == ["RUNNING", "SHUTDOWN"]
    assert "old tasks stop first" in dev.covey("service", "update", "--force", "--plan", "db")
