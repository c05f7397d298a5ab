"""The guide's steps with a real swarm of two hosts, through the real ssh: one host is freed, and later goes back."""

import os
import signal
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path

import pytest

from devcluster import cluster_config, nodes
from devcluster.paths import address_of
from tests.bench.docker_packages import unpacked
from tests.bench.swarm import IMAGE, Swarm
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.migration import Migration
from tests.support.data.source_swarm import PASSWORD, docker, load_postgres, real_swarm, source_of
from tests.support.hosts.real_sshd import RealSshd
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

STOP, BACK = "To stop these services in the swarm:", "To roll back:"
CREATE = ("service", "create", "--detach", "--no-resolve-image", "--endpoint-mode", "dnsrr", "--name")
SLEEPING = ("--stop-signal", "SIGKILL", "--entrypoint", "sleep")
ON_W1 = "node.hostname==w1"


def deploy(swarm: Swarm, folder: Path) -> None:
    """A database on w1 that may run anywhere, a seed that has ended there, and on m1 a web server and an agent."""
    load_postgres(swarm, folder, "m1", "w1")
    docker(swarm, "secret", "create", "password", "-", given=PASSWORD)
    docker(
        swarm,
        *(*CREATE, "db", "--constraint", ON_W1, "--secret", "password", "--stop-signal", "SIGINT"),
        *(
            "--env",
            "POSTGRES_PASSWORD_FILE=/run/secrets/password",
            "--mount",
            "source=data,target=/var/lib/postgresql/data",
        ),
        *(
            "--health-cmd",
            "pg_isready -h 127.0.0.1 -U postgres",
            "--health-interval",
            "1s",
            "--health-start-period",
            "5m",
        ),
        "local/postgres:1",
    )
    seed = (
        "--mount",
        "source=files,target=/files",
        "--entrypoint",
        "sh",
        IMAGE,
        "-c",
        "echo sample >/files/rows",
    )
    docker(swarm, *CREATE, "seed", "--constraint", ON_W1, "--restart-condition", "none", *seed)
    docker(swarm, "tag", IMAGE, "web:1")
    docker(
        swarm,
        *CREATE,
        "web",
        "--constraint",
        "node.role==manager",
        "--replicas",
        "2",
        *SLEEPING,
        "web:1",
        "1000",
    )
    several = (
        "--env",
        "B=1",
        "--env",
        "A=2",
        "--mount",
        "type=tmpfs,target=/z",
        "--mount",
        "type=tmpfs,target=/a",
    )
    docker(swarm, *CREATE, "agent", "--mode", "global", *several, *SLEEPING, IMAGE, "1000")
    wait_until("the database", lambda: swarm.tasks("db"), 180)
    swarm.update("/services/db", lambda spec: spec["TaskTemplate"]["Placement"].pop("Constraints"))
    wait_until(
        "the seed",
        lambda: [each["Status"]["State"] for each in swarm.get("/tasks", service="seed")] == ["complete"],
    )
    (source_of(swarm, "w1", "files") / "rows").write_text("orders\n")


def query_swarm(swarm: Swarm, statement: str) -> str:
    (task,) = swarm.tasks_on("w1", "db")
    return docker(swarm, "exec", f"db.1.{task}", "psql", "-U", "postgres", "-Atc", statement, node="w1")


@contextmanager
def writing(swarm: Swarm) -> Iterator[list[int]]:
    """Insert rows for as long as the database takes them, and yield those that it has confirmed."""
    confirmed, done = list[int](), threading.Event()

    def write() -> None:
        for id in count():
            with suppress(AssertionError, ValueError):  # it has been stopped
                query_swarm(swarm, f"INSERT INTO orders VALUES ({id})")
                confirmed.append(id)
            if done.wait(0.2):
                return

    query_swarm(swarm, "CREATE TABLE orders (id int)")
    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            wait_until("a row", lambda: confirmed)
            yield confirmed
        finally:
            done.set()
            writer.result()


def free(swarm: Swarm) -> DevCluster:
    """Drain w1, end its Docker, and begin a cluster there."""
    docker(swarm, "node", "update", "--availability", "drain", "w1")
    wait_until("the drain", lambda: not docker(swarm, "ps", "-q", node="w1"))
    for pid in (pid for pid, command in swarm.processes("w1").items() if command == "dockerd"):
        os.kill(pid, signal.SIGTERM)
    wait_until("the end of dockerd", lambda: "dockerd" not in swarm.processes("w1").values(), 120)
    paths, dev = swarm.paths, DevCluster(swarm.paths, swarm.config)
    nodes.power_loss(paths, "w1")
    cluster_config.save(paths, swarm.config)
    nodes.boot(paths, "w1")
    nodes.wait_for_answer(paths, "w1")
    dev.covey("init", "--advertise-addr", address_of("w1"), node="w1")
    wait_until("w1 to be down", lambda: swarm.nodes()["w1"]["Status"]["State"] == "down", 120)
    wait_until("its agent", lambda: "Ready" in dev.covey("node", "ls"))
    return dev


def test_the_guide_moves_every_row_in_the_last_release_and_back(tmp_path: Path) -> None:
    with real_swarm(workers=1) as swarm:
        migration = Migration(tmp_path, swarm.paths.socket("w1"))
        sshd = RealSshd(
            tmp_path / "sshd",
            f"export PATH={tmp_path}/bin:$PATH DOCKER_HOST=unix://{swarm.socket_of('w1')}\n"
            f'[ "$1" != m1 ] || DOCKER_HOST=unix://{swarm.socket_of("m1")}\n'
            'exec sh -c "$SSH_ORIGINAL_COMMAND"',
        )
        migration.program("ssh", sshd.ssh)
        migration.program("docker", f'exec {unpacked()}/usr/bin/docker "$@"')
        export = ("export", "--from", "ssh://root@m1", "--with-secrets", "--secrets-image", IMAGE)
        deploy(swarm, tmp_path)
        with writing(swarm) as confirmed:
            said = migration.run(*export)
            assert sshd.take_connections() == [address_of("w1"), "m1"]
            migration.follow(
                said,
                "A drain of w1 would start these elsewhere, without their data: db (data). To stop them first:",
            )
        dev = free(swarm)
        assert not source_of(swarm, "m1", "data").exists()

        docker(swarm, "tag", IMAGE, "web:2")
        docker(
            swarm,
            "service",
            "update",
            "--no-resolve-image",
            "--image",
            "web:2",
            "--env-add",
            "SCHEMA=2",
            "web",
        )
        sshd.take_connections()
        said = migration.run("import", code=1)
        assert sshd.take_connections() == [address_of("w1"), "m1"]
        assert "it has changed in the swarm since the export (Env, Image); export again" in said
        assert "service seed stays stopped: it has ended" in said
        assert f"the earlier file is kept as {migration.file}.1" in migration.run(*export)
        said = migration.run("import", code=1)
        assert "create service web again, stopped" in said
        migration.follow(said, STOP)
        wait_until("the end of all tasks", lambda: not docker(swarm, "ps", "-q"))
        migration.run(*export)
        done = migration.run("import")

        def query(statement: str) -> str:
            return dev.covey("exec", "db", "psql", "-U", "postgres", "-Atc", statement)

        assert set(map(int, query("SELECT id FROM orders").split())) >= set(confirmed)
        assert [len(dev.running(each)) for each in ("db", "web", "agent")] == [1, 2, 1]
        assert dev.covey("exec", "web.1", "sh", "-c", "echo $SCHEMA").strip() == "2"
        assert "web:2" in dev.covey("service", "ls")
        assert not dev.tasks("seed")
        assert (dev.paths.state("w1") / "volumes/files/data/rows").read_text() == "orders\n"
        query("INSERT INTO orders VALUES (-1)")
        rows = query("SELECT id FROM orders ORDER BY id").split()
        go_back(swarm, migration, done)
        assert query_swarm(swarm, "SELECT id FROM orders ORDER BY id").split() == rows
        assert (len(swarm.tasks("web")), (source_of(swarm, "w1", "files") / "rows").read_text()) == (
            2,
            "orders\n",
        )
        wait_until("the agent on both hosts", lambda: len(swarm.tasks("agent")) == 2)
        assert not source_of(swarm, "m1", "data").exists()


def go_back(swarm: Swarm, migration: Migration, said: str) -> None:
    """The first attempt breaks off in the copy. The test does what systemd would."""
    migration.program("tar", 'head -c 1000000 | /bin/tar "$@"')
    with pytest.raises(subprocess.CalledProcessError):
        migration.follow(said, BACK)
    assert (source_of(swarm, "w1", "data") / "PG_VERSION").exists()
    assert not swarm.tasks("web")
    (migration.folder / "bin" / "tar").unlink()
    migration.program("coveyd", "true")
    migration.program("systemctl", f'[ "$1" != enable ] || touch {migration.folder}/revived')
    with ThreadPoolExecutor(1) as pool:
        following = pool.submit(migration.follow, said, BACK)
        wait_until(
            "the start of Docker", lambda: (migration.folder / "revived").exists() or following.done(), 120
        )
        nodes.power_loss(swarm.paths, "w1")
        swarm.boot("w1")
        following.result()
