"""PostgreSQL, restic and an S3 server: all hosts and disks are destroyed, and one secret brings all back."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from devcluster import cluster, nodes
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.managers import SeveralManagers, several_managers
from tests.support.data import postgres_image
from tests.support.data.backups import PASSWORD
from tests.support.data.s3_server import S3Server, find_weed

pytestmark = [
    pytest.mark.root,
    pytest.mark.campaign,
    pytest.mark.timeout(1800),
    pytest.mark.usefixtures("quick_commands"),
]
ROWS = 50_000
COUNT = "SELECT count(*) || ' ' || sum(n) FROM orders"
ALL = f"{ROWS} {ROWS * (ROWS + 1) // 2}"
IMAGE, NEW_PASSWORD = "shop-postgres:1", "a-password-that-the-saved-state-lacks"
RARELY = ("--backup", "@yearly keep-last=9")
LONG_S = 300


@pytest.fixture
def dev() -> Iterator[SeveralManagers]:
    find_weed()
    with several_managers("lost", managers=1) as made:
        made.until_agents_answer()
        yield made


@pytest.fixture
def secret(dev: SeveralManagers, tmp_path: Path) -> Iterator[Path]:
    """The file of the cluster's destination."""
    server, file = S3Server(dev, tmp_path / "s3"), tmp_path / "restic.env"
    try:
        server.start()
        file.write_text(server.secret)
        dev.decline_default_backups()
        dev.covey("secret", "create", "backups", str(file))
        dev.until("the destination", lambda: dev.covey("backup", "destination", "backups"), 120)
        yield file
    finally:
        server.kill()


def query(dev: SeveralManagers, service: str, statement: str) -> str:
    return dev.covey("exec", service, "psql", "-U", "postgres", "-Atc", statement).strip()


def backups(dev: SeveralManagers) -> dict[str, int]:
    """Count by series, but for the incomplete dumps of `copied`."""
    listed = (each for each in dev.rows("backup", "ls") if not each["name"].startswith("copied.1.dump."))
    return {each["name"].rpartition(".")[0]: len(each["backups"]) for each in listed}


def fill(dev: SeveralManagers, folder: Path) -> None:
    """Start two databases with their rows, of an image that only the cluster has."""
    source, archive = f"docker://{postgres_image.push(dev.paths)}", folder / "image.tar"
    dev.exec(
        OUTSIDE, "skopeo", "copy", "-q", "--src-tls-verify=false", source, f"docker-archive:{archive}:{IMAGE}"
    )
    dev.covey("image", "load", "-i", str(archive), timeout_s=LONG_S)
    archive.unlink()
    (folder / "db").write_text("a-password\n")
    dev.covey("secret", "create", "db", str(folder / "db"))
    for name, options in (
        ("copied", ("--data-wait", "0s")),
        ("dumped", ("--backup-command", "pg_dumpall -U postgres")),
    ):
        dev.create(
            *(
                name,
                "--secret",
                "db",
                "--env",
                "POSTGRES_PASSWORD_FILE=/run/secrets/db",
                "--stop-signal",
                "SIGINT",
            ),
            *("--mount", f"source={name},target=/var/lib/postgresql/data", *RARELY, *options),
            *("--health-cmd", "pg_isready -h 127.0.0.1 -U postgres", "--health-interval", "1s"),
            *("--health-start-period", "5m", IMAGE),
        )
        query(dev, name, f"CREATE TABLE orders AS SELECT generate_series(1, {ROWS}) AS n; CHECKPOINT")
    query(
        dev, "copied", "ALTER SYSTEM SET work_mem = '5MB'"
    )  # no dump brings this back, so its files are saved


def destroy(dev: SeveralManagers) -> None:
    """Replace all hosts by blank ones."""
    for node in dev.config.nodes:
        nodes.power_loss(dev.paths, node)
    for node in dev.config.nodes:
        shutil.rmtree(dev.paths.state(node))
        nodes.boot(dev.paths, node)
        nodes.wait_for_answer(dev.paths, node)


def restore_state(dev: SeveralManagers, secret: Path) -> str:
    """Run the command on the host, which reaches the S3 server."""
    command = ["cluster", "recover", "--advertise-addr", address_of("m1"), str(secret)]
    argv, variables = cluster.inside(
        dev.paths, "m1", [str(Path(sys.executable).with_name("covey")), *command]
    )
    done = subprocess.run(
        argv, capture_output=True, text=True, timeout=LONG_S, check=False, env=os.environ | variables
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_all_rows_are_back_on_blank_hosts(dev: SeveralManagers, secret: Path, tmp_path: Path) -> None:
    fill(dev, tmp_path)
    dev.covey("cluster", "update", *RARELY)
    dev.covey("backup", "run", "--cluster", timeout_s=LONG_S)
    dev.covey("backup", "run", "--cluster", "copied", "dumped", timeout_s=LONG_S)
    query(dev, "dumped", "INSERT INTO orders VALUES (0)")  # after the last backup
    (tmp_path / "password").write_text(NEW_PASSWORD)
    dev.covey("backup", "password", str(tmp_path / "password"), timeout_s=LONG_S)
    secret.write_text(secret.read_text().replace(PASSWORD, NEW_PASSWORD))

    destroy(dev)
    assert "backups are paused" in restore_state(dev, secret)
    dev.covey("node", "rm", "--force", *dev.covey("node", "ls", "-q", "--filter", "role=worker").split())
    token = dev.covey("join-token", "-q", "worker").strip()
    dev.covey("join", "--token", token, "--advertise-addr", address_of("w1"), address_of("m1"), node="w1")
    assert dev.covey("backup", "restore", "cluster.images", timeout_s=LONG_S) == f"{IMAGE}\n"
    dev.until(
        "both to wait",
        lambda: all(
            f"covey restore {each}" in dev.covey("service", "why", each) for each in ("copied", "dumped")
        ),
    )
    assert dev.running("copied") == dev.running("dumped") == []
    saved = {"cluster.images": 2, "cluster.state": 2, "copied.1.copied": 1, "dumped.1.dump": 1}
    assert backups(dev) == saved

    dev.covey("backup", "restore", "copied", timeout_s=LONG_S)
    dev.covey("backup", "restore", "dumped", "--command", "psql -q -U postgres", timeout_s=LONG_S)
    assert dev.until("the copied rows", lambda: query(dev, "copied", COUNT), 120) == ALL
    assert query(dev, "dumped", COUNT) == ALL
    assert dev.covey("exec", "dumped", "cat", "/run/secrets/db") == "a-password\n"

    for command in (
        ("run", "copied"),
        ("run", "--cluster"),
        ("rm", "any"),
        ("password", str(tmp_path / "password")),
    ):
        assert "covey cluster resume" in dev.refused("backup", *command)
    assert "covey cluster recover" in dev.refused("backup", "restore", "cluster.state", "--command", "cat")
    dev.covey("cluster", "resume")
    dev.covey("backup", "run", "copied", "dumped", timeout_s=LONG_S)
    after = backups(dev)
    assert after.keys() == saved.keys()
    assert min(after["copied.1.copied"], after["dumped.1.dump"]) >= 2, "the series go on"
