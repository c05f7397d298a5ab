"""PostgreSQL, restic and an S3 server: nodes and disks are destroyed, and agent, leader and server killed."""

import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from covey.client.backups import BackupClient
from covey.model.objects import BackupSeries
from devcluster import nodes
from tests.support.clusters.managers import MANAGERS, SeveralManagers, several_managers
from tests.support.data import postgres_image
from tests.support.data.backups import restic_frozen
from tests.support.data.s3_server import S3Server, find_weed

pytestmark = [
    pytest.mark.root,
    pytest.mark.campaign,
    pytest.mark.timeout(1800),
    pytest.mark.usefixtures("quick_commands"),
]
ROWS = 50_000
COUNT = "SELECT 'rows=' || count(*) || ' sum=' || sum(n) FROM orders"
ALL = f"rows={ROWS} sum={ROWS * (ROWS + 1) // 2}"
# It prints what it is answered, and nothing while it gets no connection.
CLIENT = f"""trap 'exit 0' TERM
while :; do
    PGPASSWORD=$(cat /run/secrets/db) timeout 2 psql -h dumped -U postgres -Atc "{COUNT}" 2>&1 | grep -E 'rows=|ERROR'
    usleep 300000
done"""


@pytest.fixture
def dev() -> Iterator[SeveralManagers]:
    find_weed()
    with several_managers("disks") as made:
        made.until_agents_answer()
        yield made


@pytest.fixture
def s3(dev: SeveralManagers, tmp_path: Path) -> Iterator[S3Server]:
    server = S3Server(dev, tmp_path / "s3")
    try:
        server.start()
        (tmp_path / "secret").write_text(server.secret)
        dev.decline_default_backups()
        dev.covey("secret", "create", "backups", str(tmp_path / "secret"))
        dev.until("the destination", lambda: dev.covey("backup", "destination", "backups"), 120)
        yield server
    finally:
        server.kill()


def query(dev: SeveralManagers, service: str, statement: str) -> str:
    return dev.covey("exec", service, "psql", "-U", "postgres", "-Atc", statement).strip()


def series(dev: SeveralManagers, service: str) -> BackupSeries:
    found = dev.call(lambda client: BackupClient(client.channel).series())
    return next(each for each in found if each.source.service == service)


def create_databases(dev: SeveralManagers, folder: Path, *names: str) -> str:
    """Start them on the worker, with their rows. Returns the image."""
    image = postgres_image.push(dev.paths)
    (folder / "db").write_text("a-password\n")
    dev.covey("secret", "create", "db", str(folder / "db"))
    dev.covey("network", "create", "backend")
    for manager in MANAGERS:
        dev.covey("node", "update", "--availability", "pause", manager)
    for name in names:
        dev.create(
            *(
                name,
                "--network",
                "backend",
                "--secret",
                "db",
                "--env",
                "POSTGRES_PASSWORD_FILE=/run/secrets/db",
            ),
            *("--mount", f"source={name},target=/var/lib/postgresql/data", "--stop-signal", "SIGINT"),
            *("--health-cmd", "pg_isready -h 127.0.0.1 -U postgres", "--health-interval", "1s"),
            *("--health-start-period", "5m", "--backup", "@yearly keep-last=9", image),
        )
        query(dev, name, f"CREATE TABLE orders AS SELECT generate_series(1, {ROWS}) AS n; CHECKPOINT")
    for manager in MANAGERS:
        dev.covey("node", "update", "--availability", "active", manager)
    return image


def test_all_rows_are_back_from_a_volume_and_from_a_dump(
    dev: SeveralManagers, s3: S3Server, tmp_path: Path
) -> None:
    image = create_databases(dev, tmp_path, "copied", "dumped")
    query(
        dev, "copied", "ALTER SYSTEM SET work_mem = '5MB'"
    )  # no dump brings this back, so its files are saved
    dev.covey("service", "update", "--detach", "--backup-command", "pg_dumpall -U postgres", "dumped")
    dev.covey("backup", "run", "copied", "dumped", timeout_s=300)
    query(dev, "dumped", "INSERT INTO orders VALUES (0)")  # after the last backup

    nodes.power_loss(dev.paths, "w1")
    shutil.rmtree(dev.paths.state("w1") / "volumes")
    dev.until(
        "both to wait",
        lambda: dev.covey("service", "ps", "copied", "dumped", "--no-trunc").count("is on node w1") >= 2,
    )
    dev.create("client", "--network", "backend", "--secret", "db", image, "sh", "-c", CLIENT)
    dev.covey("backup", "restore", "copied", timeout_s=300)
    dev.covey("backup", "restore", "dumped", "--command", "sleep 4; psql -q -U postgres", timeout_s=300)
    assert dev.until("the copied rows", lambda: query(dev, "copied", COUNT), 120) == ALL
    seen = dev.until(
        "the client's rows", lambda: dev.covey("service", "logs", "--raw", "client").splitlines()
    )
    assert set(seen) == {ALL}, "no client saw the database before it was loaded"

    dev.covey("node", "rm", "--force", "w1")
    dev.covey("backup", "run", "copied", "dumped", timeout_s=300)
    saved = {each["name"].rpartition(".")[0]: len(each["backups"]) for each in dev.rows("backup", "ls")}
    assert (saved["copied.1.copied"], saved["dumped.1.dump"]) == (2, 2), "both series go on"


def test_a_backup_in_which_something_dies_is_not_listed_and_is_made_again(
    dev: SeveralManagers, s3: S3Server
) -> None:
    mount = ("--mount", "source=files,target=/data", "--constraint", "node.hostname==w1")
    dev.create("app", *mount, "--backup", "@yearly keep-last=9 time-limit=30s", dev.tools)
    tasks, large = dev.running("app"), dev.paths.state("w1") / "volumes/files/data/large"
    made = [dev.covey("backup", "run", "app", timeout_s=300).strip().partition(":")[2]]
    killers: list[Callable[[], None]] = [
        lambda: dev.kill("w1", "agent"),
        lambda: dev.kill_manager(dev.leader()),
        s3.kill,
    ]
    for kill in killers:
        large.write_bytes(os.urandom(96 << 20))
        before = series(dev, "app")
        dev.covey("backup", "run", "--detach", "app")
        with restic_frozen(dev, "w1") as pid:
            kill()
        now = until_finished(dev, before, pid)
        print(f"attempts: {now.attempts - before.attempts}, error: {now.error!r}")
        if kill == s3.kill:
            s3.start()
        if now.failures:
            assert now.good_id == before.good_id
            dev.until("a good one", lambda: dev.covey("backup", "run", "app", timeout_s=300), 300)
        made.append(series(dev, "app").good_id)
        assert [each["id"] for each in dev.rows("backup", "ls")[0]["backups"]] == made
    assert dev.running("app") == tasks
    dev.covey("backup", "restore", "app", "--node", "m1", timeout_s=300)
    assert (dev.paths.state("m1") / "volumes/files/data/large").read_bytes() == large.read_bytes()


def is_running(pid: int) -> bool:
    try:
        return bool(Path(f"/proc/{pid}/cmdline").read_bytes())
    except (FileNotFoundError, ProcessLookupError):
        return False


def until_finished(dev: SeveralManagers, before: BackupSeries, restic: int) -> BackupSeries:
    dev.until("the end of restic", lambda: not is_running(restic), 120)
    dev.until("the end of an attempt", lambda: series(dev, "app").finished > before.finished, 180)
    return series(dev, "app")
