"""PostgreSQL goes from 17 to 18 by the steps that the refusal prints, and back. Forcing 18 on the old files is undone."""

import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.apps import images, postgres_versions
from tests.apps.app_cluster import DevAppCluster, own_cluster
from tests.support.commands.pages import BLOCK, ROOT

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(1800)]

_FILE = """
services:
  db:
    image: postgres:{major}
    environment: {{POSTGRES_PASSWORD: secret}}
    volumes: ["{volume}:{target}"]
    healthcheck: {{test: pg_isready -h 127.0.0.1 -U postgres, interval: 1s, start_period: 5m, start_interval: 1s}}
    deploy: {{restart_policy: {{delay: 1m}}}}
  app:
    image: postgres:17
    entrypoint: [sleep, "86400"]
    init: true
    depends_on: [db]
volumes:
  {volume}:
"""
_DATA = "/var/lib/postgresql/data"


@pytest.fixture
def dev() -> Iterator[DevAppCluster]:
    """One node."""
    with own_cluster(workers=0) as made:
        yield made


def recipe() -> list[list[str]]:
    page = (ROOT / "docs/how-to/recipes.md").read_text()
    (text,) = (each["text"] for each in BLOCK.finditer(page) if Path(__file__).name in each["info"])
    return [shlex.split(each, comments=True)[1:] for each in text.replace("\\\n", "").splitlines()]


def test_the_printed_steps_lead_to_18_and_back(dev: DevAppCluster, tmp_path: Path) -> None:
    def run(*arguments: str, code: int = 0) -> str:
        done = dev.attempt(arguments, dev.variables(), tmp_path)
        print("$ covey", *arguments, f"\n{done.stdout}{done.stderr}")
        assert done.returncode == code
        return done.stdout + done.stderr

    def deploy(major: int, *options: str, volume: str = "data", target: str = _DATA, code: int = 0) -> str:
        (tmp_path / "stack.yml").write_text(_FILE.format(major=major, volume=volume, target=target))
        return run("stack", "deploy", "-c", "stack.yml", *options, "shop", code=code)

    def sql(text: str) -> str:
        return dev.covey("exec", "shop_db", "psql", "-U", "postgres", "-Atc", text).strip()

    def state() -> str:
        return sql("SELECT current_setting('server_version_num')::int / 10000, count(*) FROM t")

    for major in (17, 18):
        images.load(dev, f"postgres:{major}", postgres_versions.like_official(major))
    (tmp_path / "restic.env").write_text(f"{dev.backup_storage(tmp_path)}RESTIC_PASSWORD=password\n")
    run("secret", "create", "backups", "restic.env")
    deploy(17)
    sql("CREATE TABLE t AS SELECT generate_series(1, 1000)")

    assert "covey stack rollback shop" in deploy(18, "--accept-risk", code=1)
    run("stack", "rollback", "shop")
    assert state() == "17|1000"

    refusal = deploy(18, code=1)
    lines = [
        each.strip() for each in refusal.replace("SECRET", "backups").splitlines() if each.startswith("  ")
    ]
    steps = [shlex.split(each, comments=True)[1:] for each in lines if each.startswith("covey ")]
    assert steps[:2] == [["backup", "destination", "backups"], ["service", "stop", "shop_app"]]
    assert steps[1:] == recipe()
    for step in steps:
        run(*step)
    assert state() == "18|1000"
    assert "the volume db-pg18:/var/lib/postgresql," in refusal
    deploy(18, volume="db-pg18", target="/var/lib/postgresql")
    sql("INSERT INTO t VALUES (0)")
    assert (state(), len(dev.running("shop_app"))) == ("18|1001", 1)

    run(*shlex.split(lines[-1].partition(": covey ")[2]))
    assert state() == "17|1000"
