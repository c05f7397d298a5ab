"""Under `covey compose`, data lasts as it does in Compose, and clients end before their servers."""

import asyncio
import os
import pty
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from covey.client.image_loads import load_images
from covey.feature_level import FEATURE_LEVEL
from devcluster import nodes, queries
from devcluster.images import oci_layout
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.data import postgres_image
from tests.support.images.loaded_images import manager_host, remove_name
from tests.support.releases.released import V0_3, Release
from tests.support.stacks.compose_folder import ComposeFolder

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]

_COVEY = (sys.executable, "-m", "cli")
_QUICK = "deploy: {update_config: {monitor: 100ms}}"
_POSTGRES = """
  db:
    image: {image}
    environment: {{POSTGRES_PASSWORD_FILE: /etc/group, NOTE: '{note}'}}
    healthcheck: {{test: pg_isready -h 127.0.0.1, interval: 10s, start_period: 2m, start_interval: 200ms}}
    stop_signal: SIGINT
    {quick}
"""
# It needs a second to end, and then the database.
_WORKER = """
  worker:
    image: {image}
    command:
      - sh
      - -c
      - >-
        trap 'sleep 1; psql -h db -qc "INSERT INTO goodbyes DEFAULT VALUES" && echo >>/notes/goodbyes; exit 0' TERM;
        echo worker is up; while :; do sleep 1 & wait; done
    environment: {{PGPASSWORD: 'root:x:0:', PGCONNECT_TIMEOUT: '3'}}
    volumes: ['{notes}:/notes']
    depends_on: {{db: {{condition: service_healthy}}}}
    {quick}
"""


class Shop(ComposeFolder):
    """A project whose PostgreSQL has no volume but that of its image."""

    def __init__(self, dev: DevCluster, parent: Path) -> None:
        super().__init__(dev, parent)
        self.image = postgres_image.push(dev.paths)
        self.notes = parent / "notes"
        self.notes.mkdir()
        self.notes.chmod(0o777)

    def describe(self, *parts: str, note: str = "") -> None:
        text = "".join(parts).format(image=self.image, note=note, quick=_QUICK, notes=self.notes)
        (self.path / "compose.yaml").write_text(f"services:{text}")

    def sql(self, statement: str) -> str:
        return self.covey("compose", "exec", "db", "psql", "-qAtc", statement).stdout.strip()

    def fill(self) -> None:
        self.sql("CREATE TABLE orders AS SELECT generate_series(1, 1000); CREATE TABLE goodbyes ()")

    def rows(self, table: str = "orders") -> int:
        return int(self.sql(f"SELECT count(*) FROM {table}"))

    def is_empty(self) -> bool:
        return not self.sql("SELECT to_regclass('orders')")

    @contextmanager
    def attached(self) -> Iterator[subprocess.Popen[str]]:
        """Run `up` until the block ends, which begins once the worker is up."""
        command = [*_COVEY, "compose", "up"]
        with subprocess.Popen(
            command, cwd=self.path, env=self.variables, stdout=subprocess.PIPE, text=True
        ) as up:
            try:
                assert any("worker is up" in line for line in up.stdout or ())
                yield up
            finally:
                up.kill()


def test_the_volumes_of_an_image_outlive_their_tasks(dev: DevCluster, tmp_path: Path) -> None:
    config: dict[str, object] = {"Cmd": ["sleep", "600"], "Env": ["PATH=/bin"], "Volumes": {"/data": {}}}
    oci_layout.write(
        oci_layout.Image((oci_layout.busybox_layer(),), config), tmp_path / "image", compression=0
    )
    asyncio.run(load_images(manager_host(dev), tmp_path / "image", names=["keeper"]))
    shop = ComposeFolder(dev, tmp_path)
    service = f"services: {{db: {{image: keeper, stop_signal: SIGKILL, {_QUICK}}}}}"
    (shop.path / "compose.yaml").write_text(service)
    try:
        assert "shop_db stays on its node" in shop.compose("up", "-d")
        shop.compose("exec", "db", "sh", "-c", "echo kept >/data/file")
        shop.compose("stop")
        shop.compose("up", "-d")
        assert shop.compose("exec", "db", "cat", "/data/file") == "kept\n"
        shop.compose("run", "db", "true")
        removed = shop.compose("down", "-v", "--yes")
        assert "Removing volume shop_db-data-" in removed
        assert removed.count("Removing volume ") == 2, "also that of the run"
    finally:
        shop.compose("down")
        remove_name(dev, "keeper")


@pytest.mark.campaign
def test_a_database_without_a_named_volume_keeps_its_rows(dev: DevCluster, tmp_path: Path) -> None:
    shop = Shop(dev, tmp_path)
    shop.describe(_POSTGRES, _WORKER)
    shop.compose("up", "-d")
    shop.fill()
    node, goodbyes = dev.running("shop_db")[0].node, 0

    def check() -> None:
        assert (shop.rows(), shop.rows("goodbyes")) == (1000, goodbyes)
        assert dev.running("shop_db")[0].node == node

    shop.compose("stop")
    goodbyes += 1
    for number in (signal.SIGINT, signal.SIGTERM):
        with shop.attached() as up:
            check()
            up.send_signal(number)
            assert up.wait(90) == 130
        goodbyes += 1
        assert not dev.running("shop_db")
    shop.compose("start")
    check()
    shop.compose("restart")
    goodbyes += 1
    check()
    shop.describe(_POSTGRES, _WORKER, note="changed")
    before = dev.running("shop_db")
    shop.compose("up", "-d")
    assert dev.running("shop_db") != before
    check()
    shop.compose("down")
    assert (shop.notes / "goodbyes").read_text().count("\n") == goodbyes + 1


@pytest.mark.campaign
def test_only_down_and_renewing_give_new_volumes(dev: DevCluster, tmp_path: Path) -> None:
    shop = Shop(dev, tmp_path)
    shop.describe(_POSTGRES)
    shop.compose("up", "-d")
    shop.fill()
    shop.compose("scale", "db=0")
    dev.until(
        "no container to have the volume", lambda: "shop_db.1" not in dev.covey("service", "ps", "shop_db")
    )
    dev.covey("volume", "prune", "--all", "--force")
    shop.compose("up", "-d", "--force-recreate", "--scale", "db=2")
    assert shop.covey("compose", "exec", "--index", "1", "db", "psql", "-qAtc", "TABLE orders").stdout
    shop.compose("exec", "--index", "2", "db", "psql", "-qAtc", "TABLE orders", code=1)
    assert len(shop.volumes()) == 2
    shop.compose("down")
    assert len(shop.volumes()) == 2
    shop.compose("up", "-d")
    assert shop.is_empty()
    shop.fill()
    shop.compose("up", "-d", "-V")
    assert shop.is_empty()
    shop.fill()
    shop.compose("up", "-d")
    assert shop.rows() == 1000
    shop.compose("down", "-v", "--yes")
    assert not shop.volumes()
    assert "as in Swarm" not in shop.covey("stack", "deploy", "-c", "compose.yaml", "other").stderr
    assert [each.startswith("other_db-") for each in shop.volumes()] == [True], "a database keeps its volume"


@pytest.mark.campaign
def test_services_stay_with_folders_and_shared_volumes(dev: DevCluster, tmp_path: Path) -> None:
    shop = ComposeFolder(dev, tmp_path)
    mounts = {
        "app": "'static:/s'",
        "certs": "'certs:/c'",
        "proxy": "'static:/s', 'certs:/c'",
        "db": "'./pg:/pg'",
    }
    lines = (
        f"  {key}: {{image: '{dev.tools}', volumes: [{each}], {_QUICK}}}\n" for key, each in mounts.items()
    )
    (shop.path / "compose.yaml").write_text(f"services:\n{''.join(lines)}volumes: {{static: , certs: }}\n")
    shop.compose("up", "-d")
    shop.compose("exec", "db", "touch", "/pg/rows")
    assert len({dev.running(f"shop_{key}")[0].node for key in ("app", "certs", "proxy")}) == 1
    node = dev.running("shop_db")[0].node
    dev.create("crowd", "--replicas", "4", "--constraint", f"node.hostname=={node}", dev.tools)
    shop.compose("restart", "db")
    assert dev.running("shop_db")[0].node == node
    shop.compose("run", "--name", "guest", "db", "true")
    assert f" {node} " in dev.covey("service", "ps", "guest")
    assert sorted(shop.volumes()) == ["shop_certs", "shop_static"]
    dev.until_audit_is_clean()


@pytest.mark.campaign
def test_a_project_of_an_old_release_loses_nothing_unasked(tmp_path: Path) -> None:
    release = Release(tmp_path / "released", V0_3)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("cd", managers=1, workers=1))
        shop = Shop(dev, tmp_path)
        on_worker = _POSTGRES.replace(
            "{quick}", "deploy: {{placement: {{constraints: [node.hostname==w1]}}}}"
        )
        parts = (on_worker, "    volumes: ['./html:/x']\n")
        shop.describe(*parts)
        old = ("-m", "covey.cli", "compose", "-f", str(shop.path / "compose.yaml"), "up", "-d")
        release.run(*old, COVEY_HOST=shop.variables["COVEY_HOST"])
        shop.fill()
        tasks = dev.running("shop_db")
        _upgrade_together(dev)

        said = shop.compose("up", "-d")
        assert "covey cp shop_db.1:/var/lib/postgresql/data FOLDER" in said
        shop.describe(*parts, note="changed")
        for words in (("up", "-d"), ("stop",), ("restart",)):
            assert "Continue and delete these files?" in _declined(shop, *words)
        assert (dev.running("shop_db"), shop.rows()) == (tasks, 1000)
        shop.covey("cp", "shop_db.1:/var/lib/postgresql/data", str(tmp_path / "saved"))
        assert (tmp_path / "saved/PG_VERSION").exists()

        assert "this command deletes them" in shop.compose("up", "-d", "--accept-risk")
        assert shop.is_empty()
        shop.fill()
        assert "Warning" not in shop.compose("restart")
        assert shop.rows() == 1000


def _upgrade_together(dev: DevCluster) -> None:
    for node in dev.config.nodes:
        dev.kill(node, "node", signal.SIGTERM)
        dev.until(f"the end of {node}'s coveyd", lambda node=node: not nodes.coveyd_runs(dev.paths, node))
        nodes.boot(dev.paths, node)
        nodes.wait_for_answer(dev.paths, node)
    dev.until("all nodes to be ready", lambda: queries.ready(dev.paths) >= set(dev.config.nodes))
    dev.until(
        "the new level", lambda: dev.call(lambda client: client.cluster()).feature_level == FEATURE_LEVEL
    )
    dev.until_agents_answer()


def _declined(shop: ComposeFolder, *words: str) -> str:
    """Run a command on a terminal at which somebody answers no; return what it says."""
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, b"n\n")
        done = subprocess.run(
            [*_COVEY, "compose", *words],
            cwd=shop.path,
            env=shop.variables,
            stdin=terminal,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
    finally:
        os.close(keyboard)
        os.close(terminal)
    assert done.returncode == 1, done.stderr
    return done.stderr
