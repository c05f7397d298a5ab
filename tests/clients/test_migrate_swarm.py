"""`covey migrate` with a real Docker Swarm: Debian's daemons, as the benchmarks run them.

No host has a registry, so all images are saved. The kernel may lack IPVS, so services have no virtual addresses.
"""

import os
import signal
from pathlib import Path

import pytest

from cli.migration.io.secret_reader import LIFETIME_S
from devcluster import cluster_config, nodes
from devcluster.paths import address_of
from tests.bench.docker_packages import unpacked
from tests.bench.swarm import IMAGE, Swarm
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.migration import Migration, files_of, write_odd_files
from tests.support.data.source_swarm import CONFIG, PASSWORD, docker, load_postgres, real_swarm, source_of
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

STACK = f"""
version: "3.8"
services:
  db:
    image: local/postgres:1
    environment: {{POSTGRES_PASSWORD_FILE: /run/secrets/password}}
    secrets: [password]
    volumes: ["data:/var/lib/postgresql/data"]
    stop_signal: SIGINT
    healthcheck: {{test: pg_isready -h 127.0.0.1 -U postgres, interval: 1s, start_period: 5m}}
    deploy:
      endpoint_mode: dnsrr
      placement: {{constraints: [node.labels.disk==ssd]}}
  web:
    image: {IMAGE}
    entrypoint: [sleep, "100000"]
    stop_signal: SIGKILL
    configs: [{{source: site, target: /site.conf}}]
    networks: [default, front]
    volumes: ["files:/files"]
    depends_on: [db]
    deploy:
      mode: global
      endpoint_mode: dnsrr
      placement: {{constraints: [node.role==manager]}}
volumes: {{data: {{}}, files: {{}}}}
networks:
  front: {{ipam: {{config: [{{subnet: 10.44.7.0/24}}]}}}}
secrets: {{password: {{external: true}}}}
configs: {{site: {{file: site.conf}}}}
"""
ROWS = "SELECT count(*), md5(string_agg(note, '' ORDER BY id)) FROM orders"


def deploy_shop(swarm: Swarm, folder: Path, node: str) -> Path:
    """Deploy the stack, with a database that has rows, on a node that alone has its image."""
    load_postgres(swarm, folder, node)
    docker(swarm, "node", "update", "--label-add", "disk=ssd", node)
    docker(swarm, "secret", "create", "password", "-", given=PASSWORD)
    (folder / "site.conf").write_bytes(CONFIG)
    (folder / "stack.yml").write_text(STACK)
    docker(swarm, "stack", "deploy", "--resolve-image", "never", "-c", str(folder / "stack.yml"), "shop")
    rows = (
        "CREATE TABLE orders AS SELECT id, md5(random()::text) AS note FROM generate_series(1, 50000) AS id"
    )
    query_swarm(swarm, node, rows)
    wait_until("web", lambda: swarm.tasks("shop_web"), 120)
    write_odd_files(source_of(swarm, "m1", "shop_files"))
    return folder / "stack.yml"


def query_swarm(swarm: Swarm, node: str, statement: str) -> str:
    (task,) = wait_until("the database", lambda: swarm.tasks("shop_db"), 120)
    container = task["Status"]["ContainerStatus"]["ContainerID"]
    return docker(swarm, "exec", container, "psql", "-U", "postgres", "-Atc", statement, node=node)


def query_covey(dev: DevCluster, statement: str) -> str:
    """Ask from the database's own task, with the password that has moved."""
    script = 'PGPASSWORD=$(cat /run/secrets/password) psql -h db -U postgres -Atc "$0"'
    return dev.covey("exec", "shop_db", "sh", "-c", script, statement).strip()


def copy_of(dev: DevCluster, node: str, volume: str) -> Path:
    return dev.paths.state(node) / "volumes" / volume / "data"


def state_of(swarm: Swarm) -> list[object]:
    kinds = ("services", "secrets", "configs", "nodes")
    return [{each["ID"]: each["Spec"] for each in swarm.get(f"/{kind}")} for kind in kinds]


def export_options(swarm: Swarm) -> tuple[str, ...]:
    return "--from", f"unix://{swarm.socket_of('m1')}", "--with-secrets", "--secrets-image", IMAGE


def test_a_swarm_of_two_nodes_moves_though_the_import_is_killed(dev: DevCluster, tmp_path: Path) -> None:
    migration, to = Migration(tmp_path, dev.paths.socket("m1")), ("--to", "w1=w2")
    migration.program("docker", f'exec {unpacked()}/usr/bin/docker "$@"')
    with real_swarm(workers=1) as swarm:
        migration.local_ssh(swarm.socket_of("w1"))
        docker(swarm, "volume", "create", "shop_data")  # a stale copy, on the wrong node
        stack_file = deploy_shop(swarm, tmp_path, "w1")
        before = state_of(swarm)
        said = migration.run("export", *export_options(swarm))
        assert "2 services, 2 networks, 1 secret, 1 config, 2 images, 2 nodes" in said
        assert "volume shop_data on m1: its tasks have the copy on w1" in said
        assert PASSWORD.encode() not in migration.file.read_bytes()

        assert "create service shop_db, stopped" in migration.run("import", "--plan", *to)
        assert not dev.rows("service", "ls") + dev.rows("secret", "ls") + dev.rows("config", "ls")
        with migration.start("import", *to) as killed:
            dev.until("the first objects", lambda: dev.rows("secret", "ls"))
            killed.kill()
        first = migration.run("import", *to, code=1)
        assert "volume shop_data is not copied: shop_db still writes to it in the swarm" in first
        assert not dev.running("shop_db") + dev.running("shop_web") + dev.rows("volume", "ls")
        assert state_of(swarm) == before
        live = migration.run("import", "--plan", "--copy-live", "--start-anyway", *to)
        assert "copy volume shop_data" in live
        assert "start service shop_db" in live

        query_swarm(swarm, "w1", "INSERT INTO orders VALUES (0, 'after the export')")
        rows = query_swarm(swarm, "w1", ROWS)
        migration.follow(first, "To stop these services in the swarm:")
        wait_until(
            "the end of all tasks", lambda: not any(docker(swarm, "ps", "-q", node=n) for n in ("m1", "w1"))
        )
        (source_of(swarm, "m1", "shop_data") / "new").touch()
        assert "since the export, it was written on m1" in migration.run("import", "--plan", *to)
        to += ("--volume", "shop_data=w1")
        migration.program("tar", f'/bin/tar "$@" | head -c 9000000; touch {tmp_path}/halfway; exec sleep 5')
        with migration.start("import", *to) as killed:
            wait_until("half of the volume", (tmp_path / "halfway").exists)
            killed.kill()
        (tmp_path / "bin" / "tar").unlink()
        assert not dev.running("shop_db")
        assert not (copy_of(dev, "w2", "shop_data") / "PG_VERSION").exists()

        done = migration.run("import", *to)
        assert query_covey(dev, ROWS) == rows
        assert rows.startswith("50001|")
        assert [task.node for task in dev.running("shop_db")] == ["w2"]
        assert files_of(copy_of(dev, "m1", "shop_files")) == files_of(source_of(swarm, "m1", "shop_files"))
        assert dev.covey("exec", "shop_web", "xxd", "-p", "/site.conf").strip() == CONFIG.hex()
        assert "copy volume" not in migration.run("import", *to)
        diff = dev.covey("stack", "diff", "-c", str(stack_file), "shop")
        assert diff.splitlines()[:4] == [
            "update service shop_web",
            "    depends-on shop_db: service_started (new)",  # Swarm ignores it
            "    1 task would stay as it is.",
            "Unchanged: network shop_default, network shop_front, config shop_site, service shop_db",
        ]

        query_covey(dev, "INSERT INTO orders VALUES (-1, 'in Covey')")
        rows = query_covey(dev, ROWS)
        migration.follow(done, "To roll back:")
        assert query_swarm(swarm, "w1", ROWS) == rows


def test_the_service_that_reads_secrets_ends_by_itself(tmp_path: Path) -> None:
    migration = Migration(tmp_path, tmp_path / "no cluster")
    with real_swarm(workers=0) as swarm:
        docker(swarm, "secret", "create", "password", "-", given=PASSWORD)
        before = state_of(swarm)
        # The export never sees that its container runs a command: the connection stalls there.
        (tmp_path / "stall.py").write_text(_STALL)
        migration.program(
            "ssh", f"exec python3 {tmp_path}/stall.py {swarm.socket_of('m1')} {tmp_path}/stalled"
        )
        with migration.start("export", *export_options(swarm), "--from", "ssh://m1") as killed:
            wait_until("the export to read", (tmp_path / "stalled").exists)
            killed.kill()
        (container,) = swarm.get("/containers/json")
        found = swarm.get(f"/containers/{container['Id']}/json")
        assert (found["NetworkSettings"]["Networks"], found["HostConfig"]["LogConfig"]["Type"]) == (
            {},
            "none",
        )
        assert not migration.file.exists()
        wait_until(
            "its end",
            lambda: [t["Status"]["State"] for t in swarm.get("/tasks")] == ["complete"],
            2 * LIFETIME_S,
        )
        assert not swarm.get("/containers/json")

        assert "secret password: the export was made without" in migration.run(
            "export", *export_options(swarm)[:2]
        )
        assert state_of(swarm) == before


_STALL = """
import os, pathlib, select, socket, sys
daemon = socket.socket(socket.AF_UNIX)
daemon.connect(sys.argv[1])
while True:
    if daemon in select.select([0, daemon], [], [])[0]:
        sys.stdout.buffer.write(daemon.recv(65536))
        sys.stdout.flush()
    elif b"/exec" in (data := os.read(0, 65536)):
        pathlib.Path(sys.argv[2]).touch()
        sys.exit(bool(sys.stdin.read()))
    else:
        daemon.sendall(data or sys.exit())
"""


def test_a_swarm_of_one_host_moves_on_that_host(tmp_path: Path) -> None:
    with real_swarm(workers=0) as swarm:
        paths, dev = swarm.paths, DevCluster(swarm.paths, swarm.config)
        migration = Migration(tmp_path, paths.socket("m1"))
        deploy_shop(swarm, tmp_path, "m1")
        rows = query_swarm(swarm, "m1", ROWS)
        migration.run("export", *export_options(swarm))

        for pid in (pid for pid, command in swarm.processes().items() if command == "dockerd"):
            os.kill(pid, signal.SIGTERM)
        wait_until("the end of dockerd", lambda: "dockerd" not in swarm.processes().values(), 120)
        nodes.power_loss(paths, "m1")
        cluster_config.save(paths, swarm.config)
        nodes.boot(paths, "m1")
        nodes.wait_for_answer(paths, "m1")
        dev.covey("init", "--advertise-addr", address_of("m1"))
        dev.until_agents_answer()

        assert "systemctl enable --now docker.socket docker" in migration.run("import")
        assert query_covey(dev, ROWS) == rows
        assert files_of(copy_of(dev, "m1", "shop_files")) == files_of(source_of(swarm, "m1", "shop_files"))
