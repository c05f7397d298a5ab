"""A node never runs two real PostgreSQL servers on the same files, and holds up no tool that only mounts them."""

import os
import re
from pathlib import Path

import pytest

from devcluster import cluster, nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data import database_image, postgres_image

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

DATA = "/var/lib/postgresql/data"
ON_NODE = ("--constraint", "node.hostname==w1", "--env", "POSTGRES_PASSWORD=secret")
VOLUME = ("--mount", f"source=rows,target={DATA}")
TOOL = ("-c", "trap 'exit 0' TERM; while :; do pg_dump -h postgres -U postgres postgres; sleep 1; done")


@pytest.fixture
def image(dev: DevCluster) -> str:
    """An image that has no lock of its own, like the official one, and whose name tells nothing."""
    return database_image.push(dev.paths, "test/shop-db", postgres_image.like_official())


def sql(dev: DevCluster, service: str, statement: str) -> str:
    return dev.covey("exec", service, "psql", "-U", "postgres", "-Atc", statement).strip()


def until_it_answers(dev: DevCluster, service: str) -> None:
    dev.until_ready(service)
    probe = ("exec", service, "sh", "-c", "pg_isready -h 127.0.0.1 || :")
    dev.until(f"{service} to answer", lambda: "accepting" in dev.covey(*probe), 120)


def add_rows(dev: DevCluster, service: str) -> None:
    sql(dev, service, "CREATE TABLE IF NOT EXISTS t (n int); INSERT INTO t SELECT generate_series(1, 20)")


def rows(dev: DevCluster, service: str) -> int:
    until_it_answers(dev, service)
    return int(sql(dev, service, "SELECT count(*) FROM t"))


def until_it_waits(dev: DevCluster, service: str, holder: str) -> None:
    dev.until(
        f"{service} to wait for {holder}",
        lambda: f"task {holder}." in (why := dev.covey("service", "why", service)) and "already runs" in why,
        120,
    )


def test_a_renamed_service_waits_for_the_old_one_and_keeps_its_rows(
    dev: DevCluster, image: str, tmp_path: Path
) -> None:
    def up(name: str, *options: str) -> tuple[str, ...]:
        (tmp_path / "compose.yml").write_text(
            f"services:\n  {name}:\n    image: {image}\n    environment: [POSTGRES_PASSWORD=secret]\n"
            f"    volumes: ['data:{DATA}']\nvolumes:\n  data:\n"
        )
        return ("compose", "-p", "shop", "-f", str(tmp_path / "compose.yml"), "up", "-d", *options)

    dev.covey(*up("db"), timeout_s=180)
    until_it_answers(dev, "shop_db")
    add_rows(dev, "shop_db")
    done = cluster.run_command(
        up("postgres"), os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}, 180
    )
    assert done.returncode == 1
    assert re.search(
        r"task shop_db\.1\.\w+ already runs the database in volume shop_data", done.stdout + done.stderr
    )
    until_it_waits(dev, "shop_postgres", "shop_db")
    add_rows(dev, "shop_db")
    dev.covey(*up("postgres", "--remove-orphans"), timeout_s=180)
    assert rows(dev, "shop_postgres") == 40


@pytest.mark.campaign
def test_start_first_stops_first_on_a_bind_mount(dev: DevCluster, image: str, tmp_path: Path) -> None:
    (tmp_path / "db").mkdir()
    (tmp_path / "link").symlink_to("db")

    def mount(source: str, target: str) -> str:
        return f"type=bind,source={tmp_path / source},target={target}"

    dev.create("db", *ON_NODE, "--update-order=start-first", "--mount", mount("db", DATA), image)
    until_it_answers(dev, "db")
    moved = ("--mount-rm", DATA, "--mount-add", mount("link", "/db"), "--env-add", "PGDATA=/db")
    for count, change in enumerate((("--force",), moved, ("--force",), ("--rollback",)), 1):
        add_rows(dev, "db")
        dev.covey("service", "update", "--accept-risk", *change, "db", timeout_s=180)
        assert rows(dev, "db") == 20 * count
    log = dev.covey("service", "logs", "db")
    assert "was shut down at" in log
    assert "not properly shut down" not in log


@pytest.mark.campaign
def test_a_canary_waits_beside_the_server_of_its_folder(dev: DevCluster, image: str, tmp_path: Path) -> None:
    (tmp_path / "db").mkdir()
    mount = ("--mount", f"type=bind,source={tmp_path / 'db'},target={DATA}")
    dev.create("db", "--env", "POSTGRES_PASSWORD=secret", "--update-canary", "1", *mount, image)
    until_it_answers(dev, "db")
    add_rows(dev, "db")
    said = dev.refused("service", "update", "--env-add", "A=1", "db")
    assert "already runs" in said
    dev.covey("service", "rollback", "db", timeout_s=180)
    assert rows(dev, "db") == 20


@pytest.mark.campaign
def test_other_names_of_the_files_restarts_and_tools(dev: DevCluster, image: str, tmp_path: Path) -> None:
    folder = tmp_path / "all" / "one"
    folder.mkdir(parents=True)
    folder.with_name("two").mkdir()
    folder.parent.chmod(0o755)
    bind = ("--mount", f"type=bind,source={folder},target={DATA}")
    outer = ("--mount", f"type=bind,source={folder.parent},target=/all")
    alias = f"source=alias,target={DATA},volume-opt=type=none,volume-opt=o=bind,volume-opt=device={folder}"
    dev.create("earlier-tool", *ON_NODE, *bind, "--entrypoint", "sh", image, *TOOL)
    dev.create("db", *ON_NODE, *bind, image)
    until_it_answers(dev, "db")
    add_rows(dev, "db")
    dev.create("later-tool", *ON_NODE, *bind, "--entrypoint", "sh", image, *TOOL)
    dev.create("neighbour", *ON_NODE, *outer, "--env", "PGDATA=/all/two", image)
    until_it_answers(dev, "neighbour")
    create = ("service", "create", "--detach", *ON_NODE, "--name")
    dev.covey(*create, "nested", *outer, "--env", "PGDATA=/all/one", image)
    dev.covey(*create, "alias", "--mount", alias, image)
    dev.covey(*create, "job", "--mode", "replicated-job", *bind, image)
    dev.covey(*create, "unknown", "--volume-sharing", "exclusive", *bind, dev.tools)
    for options in (("--detach",), ("--rm",), ()):
        assert "task db.1." in dev.refused("run", *options, *ON_NODE, *bind, image)
    dev.kill("w1", "agent")
    dev.until_agents_answer()
    dev.covey(*create, "late", *bind, image)
    for name in ("late", "nested", "alias", "job", "unknown"):
        until_it_waits(dev, name, "db")
    dev.covey("service", "rm", "late", "nested", "job", "unknown", "neighbour")
    add_rows(dev, "db")
    dev.covey("service", "rm", "db")
    assert rows(dev, "alias") == 40


@pytest.mark.campaign
def test_of_two_replicas_on_empty_files_one_runs_also_after_a_reboot(dev: DevCluster, image: str) -> None:
    create = ("service", "create", "--name", "db", "--replicas", "2", *ON_NODE, *VOLUME)
    assert "2 replicas cannot share volume rows" in dev.refused(*create, image)
    error = dev.refused(*create, "--accept-risk", image)
    assert "already runs the database in its volume" in error
    (before,) = dev.running("db")
    probe = ("exec", "db", "sh", "-c", "pg_isready -h 127.0.0.1 || :")
    dev.until("the server to answer", lambda: "accepting" in dev.covey(*probe), 120)
    add_rows(dev, "db")
    nodes.power_loss(dev.paths, "w1")
    dev.power_on()
    dev.until("another server", lambda: [each for each in dev.running("db") if each.id != before.id], 120)
    until_it_waits(dev, "db", "db")
    assert len(dev.running("db")) == 1
    dev.scale("db", 1)
    assert rows(dev, "db") == 20


@pytest.mark.campaign
def test_servers_that_share_files_unnoticed_are_listed(dev: DevCluster, image: str) -> None:
    dev.create("db", *ON_NODE, *VOLUME, image)
    until_it_answers(dev, "db")
    dev.create("hidden", *ON_NODE, *VOLUME, "--env", "P=postgres", image, "sh", "-c", "exec entry-point $P")

    def listed() -> bool:
        return "servers-share-files" in dev.covey("cluster", "status", "--format", "json")

    dev.until("the problem", listed)
    dev.covey("service", "rm", "hidden")
    dev.until("its end", lambda: not listed())
