"""`covey migrate import` of exports that the tests write, from a host whose dockerd is off.

`tests/clients/test_migrate_swarm.py` does it with a real swarm.
"""

import base64
import re
import shlex
import socket
from pathlib import Path
from typing import Any

import pytest

from cli.migration.exported import (
    MountedVolume,
    SwarmExport,
    SwarmFile,
    SwarmNode,
    SwarmService,
    SwarmVolume,
)
from cli.migration.io.export_file import write_export
from covey.model.states import FileKind
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.migration import PASSPHRASE, Migration, files_of, write_odd_files

pytestmark = [pytest.mark.root, pytest.mark.usefixtures("quick_commands")]

ROOT = "docker's $(root)"  # it must stay text in commands


def service(dev: DevCluster, name: str, mode: str = "Replicated", **container: Any) -> dict[str, Any]:
    given = {"Image": dev.tools, "Command": ["sleep", "1000"], "StopSignal": "SIGKILL", **container}
    return {"Name": name, "Mode": {mode: {}}, "TaskTemplate": {"ContainerSpec": given}}


def with_volume(dev: DevCluster, name: str, mode: str = "Replicated", **container: Any) -> SwarmService:
    mounts = [{"Type": "volume", "Source": "data", "Target": "/data"}]
    spec = service(dev, name, mode, Mounts=mounts, **container)
    return SwarmService(spec, ("old",), (MountedVolume("data", "/data", ("old",)),))


def exported(dev: DevCluster, folder: Path, *services: SwarmService) -> tuple[Migration, Path]:
    """Write the export of a swarm of one host, and return it with the folder of its volume."""
    migration, data = Migration(folder, dev.paths.socket("m1")), folder / ROOT / "volumes" / "data" / "_data"
    write_odd_files(data)
    (folder / ROOT / "containers").mkdir()
    migration.local_ssh()
    export = SwarmExport(
        "swarm1",
        f"unix://{folder}/docker.sock",
        socket.gethostname(),
        nodes=(SwarmNode("id1", "old", "ssh://root@old", str(folder / ROOT), {"disk": "ssd"}),),
        services=services,
        files=(
            SwarmFile(FileKind.SECRET, {"Name": "key", "Data": base64.b64encode(b"no line end").decode()}),
        ),
        volumes=(SwarmVolume("data", "old", str(data)),),
    )
    with migration.file.open("wb") as file:
        write_export(file, PASSPHRASE, export, ())
    return migration, data


def placed(dev: DevCluster, *services: str) -> list[str]:
    """The tasks that were ever given a node."""
    return [task.id for name in services for task in dev.tasks(name) if task.node]


def copy_on(dev: DevCluster, node: str) -> Path:
    return dev.paths.state(node) / "volumes" / "data" / "data"


def test_a_service_starts_once_its_volume_has_moved(dev: DevCluster, tmp_path: Path) -> None:
    key = {
        "SecretID": "x",
        "SecretName": "key",
        "File": {"Name": "key", "UID": "0", "GID": "0", "Mode": 0o400},
    }
    migration, data = exported(dev, tmp_path, with_volume(dev, "db", Secrets=[key]))
    assert "the cluster has no node old; join that host, or use --to old=NODE" in migration.run(
        "import", code=1
    )
    assert not dev.tasks("db")

    assert "The import is complete" in migration.run("import", "--to", "old=w2")
    assert [task.node for task in dev.running("db")] == ["w2"]
    assert files_of(copy_on(dev, "w2")) == files_of(data)
    assert dev.covey("exec", "db", "cat", "/run/secrets/key") == "no line end"


@pytest.mark.campaign
def test_a_repeat_copies_what_has_changed_but_never_over_what_a_task_has_used(
    dev: DevCluster, tmp_path: Path
) -> None:
    bound = tmp_path / "bound"
    db = with_volume(dev, "db")
    db.spec["TaskTemplate"]["ContainerSpec"]["Mounts"].append(
        {"Type": "bind", "Source": str(bound), "Target": "/b"}
    )
    everywhere = service(
        dev, "agent", "Global", Mounts=[{"Type": "bind", "Source": str(bound), "Target": "/b"}]
    )
    job = service(dev, "job", "ReplicatedJob")
    migration, data = exported(dev, tmp_path, db, SwarmService(everywhere), SwarmService(job))
    to = ("--to", "old=w1")

    plan = migration.run("import", "--plan", *to)
    assert "copy volume data" in plan
    assert not dev.rows("service", "ls") + dev.rows("config", "ls") + dev.rows("volume", "ls")
    assert f"service db is stopped: {bound} is missing on w1" in migration.run("import", *to, code=1)
    assert not placed(dev, "db", "agent", "job")
    assert "copy volume" not in migration.run("import", *to, code=1)

    (data / "owned").write_text("more\n")
    assert "copy volume" in migration.run("import", *to, code=1)
    assert files_of(copy_on(dev, "w1")) == files_of(data)

    dev.covey(
        "run", "--rm", "--constraint", "node.hostname==w1", "-v", "data:/d", dev.tools, "touch", "/d/new"
    )
    (data / "owned").write_text("even more\n")
    said = migration.run("import", *to, code=1)
    assert f"two copies that differ: {data} on the swarm's node old, and that on Covey's node w1" in said
    assert (copy_on(dev, "w1") / "new").exists()

    dev.until("its removal", lambda: dev.covey("volume", "rm", "--force", "--node", "w1", "data"))
    bound.mkdir()
    done = migration.run("import", *to)
    assert (len(dev.running("db")), len(dev.running("agent")), placed(dev, "job")) == (1, 3, [])
    dev.covey("service", "start", "--detach", "job")
    dev.until("the job", lambda: placed(dev, "job"))
    assert files_of(copy_on(dev, "w1")) == files_of(data)

    dev.covey("exec", "db", "touch", "/data/written")
    migration.program("systemctl", "true")
    migration.program("docker", "true")
    assert f"First make sure that old has the newest files of {bound}" in done
    migration.follow(done, "To roll back:")
    assert files_of(data) == files_of(copy_on(dev, "w1"))
    assert (data / "written").exists()
    (data / "newer").touch()
    migration.follow(done, "To roll back:")
    assert (data / "newer").exists(), "a repeat leaves what the swarm has written since"
    assert "two copies that differ" in migration.run("import", *to, code=1)
    assert "start service" not in migration.run("import", "--use-existing", "data", *to), (
        "its owner stopped it"
    )


@pytest.mark.campaign
def test_bad_input_changes_nothing(dev: DevCluster, tmp_path: Path) -> None:
    migration, _ = exported(dev, tmp_path, with_volume(dev, "db"))
    (tmp_path / "key").write_text("another")
    dev.covey("secret", "create", "key", str(tmp_path / "key"))
    dev.covey("volume", "create", "--node", "w1", "data")
    dev.until("its report", lambda: dev.call(lambda client: client.list_volume_locations("data")))
    said = migration.run("import", "--to", "old=w1", code=1)
    assert "the cluster has a secret key that this import did not create" in said
    assert "the cluster has a volume data that this import did not create" in said
    assert "the export has no stack shop" in migration.run("import", "shop", code=1)
    assert "the export has no node other" in migration.run("import", "--to", "other=w1", code=1)
    assert "no such node is up" in migration.run("import", "--to", "old=w9", code=1)
    assert not dev.rows("service", "ls") + dev.rows("config", "ls")

    dev.covey("volume", "rm", "data")
    dev.until_none("its report", lambda: dev.call(lambda client: client.list_volume_locations("data")))
    migration.program("ssh", "echo 'sudo: a password is required' >&2; exit 1")
    said = migration.run("import", "--to", "old=w1", "--use-existing", "key", code=1)
    assert "sudo: a password is required; that needs root, or sudo without a password" in said
    assert "it may still run in the swarm" in said
    assert not dev.tasks("db")


@pytest.mark.campaign
def test_a_volume_whose_writer_runs_is_copied_only_on_request(dev: DevCluster, tmp_path: Path) -> None:
    migration, data = exported(dev, tmp_path, with_volume(dev, "db"))
    dev.create("writer", "--mount", f"type=bind,source={data},target=/data", dev.tools)
    assert "a container on old still writes to it" in migration.run("import", "--to", "old=w1", code=1)
    assert not placed(dev, "db")
    migration.run("import", "--to", "old=w1", "--copy-live")
    assert files_of(copy_on(dev, "w1")) == files_of(data)


@pytest.mark.campaign
def test_the_remedies_of_a_stopped_service_start_it_with_its_data(dev: DevCluster, tmp_path: Path) -> None:
    db, to = with_volume(dev, "db", "Global"), ("--to", "old=w1", "--use-existing", "data")
    ignored = {"DriverConfig": {"Options": {"type": "none", "o": "bind", "device": str(tmp_path / "bin")}}}
    db.spec["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["VolumeOptions"] = ignored
    gone = service(dev, "gone", Image=f"{dev.tools}@sha256:{'1' * 64}")
    huge = service(dev, "huge")
    huge["TaskTemplate"]["Resources"] = {"Reservations": {"MemoryBytes": 2**50}}
    migration, data = exported(dev, tmp_path, db, SwarmService(gone), SwarmService(huge, ("old",)))
    assert "service gone is stopped: cannot pull its image" in migration.run("import", "--plan", *to)
    said = migration.run("import", *to, code=1)
    assert not placed(dev, "db", "gone")
    assert "service huge is stopped: no node can run its tasks" in said
    remedies = re.findall("`covey (service update --\\w+-add [^`]*)`", said)
    assert [each.split()[2] for each in remedies] == ["--mount-add", "--constraint-add"]
    for remedy in remedies:
        dev.covey(*shlex.split(remedy))
    migration.run("import", *to, code=1)
    assert [task.node for task in dev.running("db")] == ["w1"]
    assert dev.covey("exec", "db", "cat", "/data/owned") == (data / "owned").read_text()
