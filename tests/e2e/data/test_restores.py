"""While a restore runs, or after it was interrupted, neither clients nor the service see partial data."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from devcluster import nodes
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data import database_image
from tests.support.data.backups import PASSWORD, is_reading_backup, stalled
from tests.support.data.sample_databases import POSTGRES, SQLITE

pytestmark = [pytest.mark.root, pytest.mark.timeout(900), pytest.mark.usefixtures("quick_commands")]
# The cluster remembers the folders and backups that earlier tests gave these names.
SAVED = (
    "--constraint=node.hostname==w1",
    "--backup=@yearly keep-last=9",
    "--stop-grace-period=2s",
    "--accept-risk",
)


@pytest.fixture(autouse=True)
def root(dev: DevCluster, tmp_path: Path) -> Iterator[Path]:
    (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD={PASSWORD}\n")
    dev.decline_default_backups()
    dev.covey("secret", "create", "backups", str(tmp_path / "secret"))
    dev.covey("backup", "destination", "backups")
    yield tmp_path / "root"
    dev.power_on()
    dev.sweep()
    dev.covey("backup", "destination", "--rm")
    dev.covey("secret", "rm", "backups")


@contextmanager
def restoring(dev: DevCluster, *arguments: str) -> Iterator["subprocess.Popen[str]"]:
    argv = [sys.executable, "-m", "cli", "backup", "restore", "--force", *arguments]
    env = os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}
    with subprocess.Popen(
        argv, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as running:
        try:
            yield running
        finally:
            running.kill()


def ended(running: "subprocess.Popen[str]", code: int = 0) -> str:
    said = running.communicate(timeout=300)[0]
    assert running.returncode == code, said
    return said


def shell(dev: DevCluster, name: str, script: str) -> str:
    return dev.covey("exec", name, "sh", "-c", script).strip()


def files(dev: DevCluster, volume: str) -> Path:
    return dev.paths.state("w1") / f"volumes/{volume}/data"


def follow(dev: DevCluster, text: str, purpose: str) -> None:
    """Run the commands that a message names for a purpose."""
    assert purpose in text, text
    for command in text.partition(purpose)[2].split("`")[1].split(" && "):
        dev.covey(*command.split()[1:], timeout_s=300)


def test_a_running_task_is_closed_and_not_checked_while_it_loads(dev: DevCluster, tmp_path: Path) -> None:
    (data := tmp_path / "data").mkdir()
    (data / "index.html").write_text("rows")
    dev.create(
        *(
            "app",
            *SAVED,
            f"--mount=type=bind,source={data},target=/data",
            "--backup-command=cat /data/index.html",
        ),
        *("--health-cmd=test -e /data/index.html", "--health-interval=200ms", "--health-retries=1"),
        *("--publish=mode=host,published=8461,target=80", dev.tools, "httpd", "-f", "-h", "/data"),
    )
    ask = (OUTSIDE, "curl", "-s", "--max-time", "5", f"http://{address_of('w1')}:8461/probe")
    (data / "probe").write_text("open")
    dev.until("an answer", lambda: dev.exec(*ask) == "open")
    tasks = dev.running("app")
    dev.covey("backup", "run", "app", timeout_s=300)
    load = (
        "cd /data; rm index.html; sleep 1; touch begun; until [ -e go ]; do sleep 0.1; done; cat >index.html"
    )
    with restoring(dev, "app", "--command", load) as running:
        dev.until("the load", (data / "begun").exists, 120)
        assert dev.exec(*ask) == ""
        assert shell(dev, "app", "wget -qO- http://127.0.0.1/probe") == "open"
        (data / "go").touch()
        said = ended(running)
    assert said.index(f"{data}, which is not kept; this cannot be undone") < said.index("loading the dump")
    dev.until("an answer", lambda: dev.exec(*ask) == "open")
    assert dev.running("app") == tasks
    (data / "index.html").unlink()
    dev.until("the check to fail", lambda: dev.running("app") != tasks)


@pytest.mark.campaign
def test_a_restore_over_a_volume_with_options_warns_first(dev: DevCluster, tmp_path: Path) -> None:
    (data := tmp_path / "data").mkdir()
    (data / "rows").write_text("old")
    options = f"volume-opt=type=none,volume-opt=o=bind,volume-opt=device={data}"
    dev.create("app", *SAVED, f"--mount=source=app,target=/data,{options}", dev.tools)
    dev.covey("backup", "run", "app", timeout_s=300)
    dev.covey("service", "stop", "app")
    for node in ("w1", "w2"):  # the second has the directory, but no volume yet
        with restoring(dev, "app", "--node", node) as running:
            said = ended(running)
        assert said.index("this cannot be undone") < said.index("restoring volume")


def create_with_sqlite(dev: DevCluster, path: str, setup: str = "true") -> None:
    """Its program is not root, counts its starts, and deletes its upload if it finds no database."""
    script = f"""[ -e /data/key ] || {{ chown 999:999 /data; {setup}; touch /data/key; }}
    [ -e {path} ] || rm -f /data/upload
    /usr/bin/setpriv --reuid 999 sqlite3 {path} 'PRAGMA journal_mode = WAL;
        CREATE TABLE IF NOT EXISTS starts (n); INSERT INTO starts VALUES (1);' && touch /dev/shm/up && exec sleep 9999"""
    dev.create(
        *("app", *SAVED, "--mount=source=app,target=/data", f"--backup-database=sqlite:{path}", "--init"),
        *(
            "--health-cmd=test -e /dev/shm/up",
            "--health-interval=500ms",
            "--health-start-period=1m",
            "--entrypoint=sh",
        ),
        *(database_image.push(dev.paths, "test/sqlite", SQLITE.image()), "-c", script),
    )
    (files(dev, "app") / "upload").write_text("photo")
    dev.covey("backup", "run", "app", timeout_s=300)
    shell(dev, "app", f"sqlite3 {path} 'DELETE FROM starts'")
    dev.covey("service", "stop", "app")


def test_an_sqlite_database_is_in_place_before_the_first_start(dev: DevCluster) -> None:
    create_with_sqlite(dev, "/data/app.db")
    with restoring(dev, "app") as running:
        assert "starts before its database is loaded" not in ended(running)
    assert (
        shell(dev, "app", "sqlite3 /data/app.db 'SELECT count(*) FROM starts'; cat /data/upload")
        == "2\nphoto"
    )


@pytest.mark.campaign
def test_an_sqlite_database_behind_a_link_is_loaded_by_its_task(dev: DevCluster) -> None:
    create_with_sqlite(dev, "/data/now/app.db", "mkdir -m 777 /data/v1; ln -s /data/v1 /data/now")
    with restoring(dev, "app") as running:
        assert "starts before its database is loaded" in ended(running)
    assert shell(dev, "app", "sqlite3 /data/now/app.db 'SELECT count(*) FROM starts'") == "2"


@pytest.mark.campaign
def test_a_damaged_sqlite_dump_changes_nothing(dev: DevCluster, root: Path) -> None:
    create_with_sqlite(dev, "/data/app.db")
    for pack in root.glob("app.1.dump.*/data/*/*"):
        pack.write_bytes(b"garbage" + pack.read_bytes()[7:])
    with restoring(dev, "app") as running:
        assert "`covey backup ls app.1.dump." in ended(running, 1)
    dev.covey("service", "start", "app")
    assert shell(dev, "app", "sqlite3 /data/app.db 'SELECT count(*) FROM starts'") == "1"


@pytest.mark.parametrize(
    ("faults", "purpose", "result"),
    [
        (["command"], "To undo it", "new new"),
        pytest.param(["manager"], "To finish it", "old old", marks=pytest.mark.campaign),
        pytest.param(["agent", "power"], "To undo it", "new new", marks=pytest.mark.campaign),
    ],
)
def test_an_interrupted_restore_keeps_the_service_stopped(
    dev: DevCluster, root: Path, faults: list[str], purpose: str, result: str
) -> None:
    dev.create("app", *SAVED, "--mount=source=aa,target=/a", "--mount=source=bb,target=/b", dev.tools)
    shell(dev, "app", "echo old | tee /a/rows /b/rows; head -c 99999 /dev/urandom >/b/large")
    dev.covey("backup", "run", "app", timeout_s=300)
    shell(dev, "app", "echo new | tee /a/rows /b/rows")
    dev.covey("service", "stop", "app")
    for fault in faults:
        with stalled(next(root.glob("app.1.bb.*"))), restoring(dev, "app") as running:
            assert any("restoring volume bb" in line for line in running.stdout)
            dev.until("the node to read it", lambda: is_reading_backup(dev, "w1"))
            if fault == "command":
                running.send_signal(signal.SIGINT)
            elif fault == "power":
                nodes.power_loss(dev.paths, "w1")
            else:
                dev.kill("m1" if fault == "manager" else "w1", fault)
            assert running.wait(120) != 0
        dev.power_on()
        dev.until_agents_answer()
        assert [(files(dev, each) / "rows").read_text() for each in ("aa", "bb")] == ["old\n", "new\n"]
        assert "was interrupted" in dev.refused("service", "start", "app")
    follow(dev, dev.covey("service", "why", "app"), purpose)
    dev.covey("service", "start", "app")
    assert shell(dev, "app", "cat /a/rows /b/rows").split() == result.split()


# The view is refreshed at the end of its database's load, which then waits for a divisor.
GATE = """CREATE FUNCTION gate() RETURNS int LANGUAGE plpgsql AS $$ BEGIN
        COPY (SELECT 1) TO '/var/lib/postgresql/data/at-gate';
        WHILE coalesce(pg_read_file('divisor', 0, 9, true), '') = '' LOOP PERFORM pg_sleep(0.2); END LOOP;
        RETURN 1 / pg_read_file('divisor')::int; END $$;
    CREATE MATERIALIZED VIEW gated AS SELECT gate(); CREATE TABLE hits (way text);"""
WAYS = ("db 8544", "10.55.0.2 8544", "fd00:55::a37:2 8544", f"{address_of('w1')} 8463")


def create_postgres(dev: DevCluster, *options: str) -> str:
    image = database_image.push(dev.paths, "test/postgres", POSTGRES.image())
    dev.create(
        *("db", *SAVED, f"--mount=source=db,target={POSTGRES.data}", "--backup-database=postgres", *options),
        *(f"--env={key}={value}" for key, value in {**POSTGRES.env, "PGPORT": "8544"}.items()),
        image,
    )
    dev.until("the server", lambda: shell(dev, "db", POSTGRES.health), 180)
    (files(dev, "db") / "divisor").write_text("1")
    shell(dev, "db", POSTGRES.asking(GATE))
    dev.covey("backup", "run", "db", timeout_s=300)
    (files(dev, "db") / "at-gate").unlink()
    return image


@pytest.mark.campaign
@pytest.mark.parametrize(
    ("option", "way"),
    [
        ("--publish=mode=host,published=8462,target=8544", f"{address_of('w1')} 8462"),
        ("--network=name=lan,ip=10.77.201.54", "10.77.201.54 8544"),
    ],
    ids=["host port", "LAN"],  # no service can have both
)
def test_no_way_leads_to_postgresql_while_it_loads(dev: DevCluster, option: str, way: str) -> None:
    ways = (*WAYS, way)
    lan = ("--subnet=10.77.0.0/16", "--ip-range=10.77.200.0/24", "--internal")
    dev.covey("network", "create", "-d", "macvlan", "-o", "parent=eth0", *lan, "lan")
    dev.covey("network", "create", "--ipv6", "--subnet=10.55.0.0/24", "--subnet=fd00:55::/64", "back")
    image = create_postgres(dev, "--network=name=back,ip=10.55.0.2", "--publish=8463:8544", option)
    dev.create(
        *(
            "client",
            "--network=back",
            "--network=lan",
            "--constraint=node.hostname==w2",
            "--init",
            "--entrypoint=httpd",
        ),
        *(
            f"--env=PGPASSWORD={POSTGRES.env['POSTGRES_PASSWORD']}",
            "--env=PGCONNECT_TIMEOUT=5",
            image,
            "-f",
            "-h",
            "/etc",
        ),
    )

    def attempts() -> list[str]:
        return [shell(dev, "client", f"cat /dev/shm/{number}") for number in range(len(ways))]

    dev.covey("service", "stop", "db")
    check = f"--health-cmd={POSTGRES.client} -c 'SELECT * FROM gated'"
    dev.covey("service", "update", "-d", check, "--health-interval=1s", "--health-retries=1", "db")
    for number, target in enumerate(ways):
        insert = f"psql -q -h $1 -p $2 -U 'The Owner' shop -c 'INSERT INTO hits VALUES ({number})'"
        loop = f"for n in $(seq 2000); do [ -e /dev/shm/end ] && break; {insert} && printf + || printf -; sleep 0.3; done"
        dev.covey(
            "exec",
            "-d",
            "client",
            "sh",
            "-c",
            f"set -- {target}; {{ {loop}; printf .; }} >/dev/shm/{number} 2>/dev/null",
        )
    with restoring(dev, "db") as running:
        dev.until("the load", (files(dev, "db") / "at-gate").exists, 300)
        before = attempts()
        dev.until(
            "more attempts",
            lambda: all(len(a) > len(b) + 3 for a, b in zip(attempts(), before, strict=True)),
            120,
        )
        assert "+" not in "".join(attempts()), attempts()
        assert "root" in shell(dev, "db", "wget -qO- http://client/passwd"), "outgoing connections work"
        (files(dev, "db") / "divisor").write_text("1")
        ended(running)
    dev.until_none(
        "closed ways", lambda: [way for way, each in zip(ways, attempts(), strict=True) if "+" not in each]
    )
    shell(dev, "client", "touch /dev/shm/end")
    dev.until("the clients to end", lambda: all(each.endswith(".") for each in attempts()))
    rows = shell(dev, "db", POSTGRES.asking("SELECT count(*) FROM hits GROUP BY way ORDER BY way"))
    print("refused:", [each.count("-") for each in attempts()], "confirmed:", rows.split())
    assert rows.split() == [str(each.count("+")) for each in attempts()]
    dev.until_audit_is_clean()


@pytest.mark.campaign
@pytest.mark.parametrize(("purpose", "hits"), [("To accept", "0"), ("To go back", "1")])
def test_after_a_failed_statement_the_server_stays_closed(dev: DevCluster, purpose: str, hits: str) -> None:
    create_postgres(dev, "--publish=mode=host,published=8462,target=8544")
    shell(dev, "db", POSTGRES.asking("INSERT INTO hits VALUES ('after the backup')"))
    ask = (OUTSIDE, "pg_isready", "-h", address_of("w1"), "-p", "8462")
    dev.covey("service", "stop", "db")
    with restoring(dev, "db") as running:
        dev.until("the load", (files(dev, "db") / "at-gate").exists, 300)
        (files(dev, "db") / "divisor").write_text("0")
        print(said := ended(running, 1))
    assert "division by zero" in said
    assert "1 statement of the dump failed" in said
    assert not dev.exec(*ask)
    if purpose == "To accept":
        dev.kill("w1", "agent")
    else:
        nodes.power_loss(dev.paths, "w1")
        dev.power_on()
    dev.until("the server", lambda: shell(dev, "db", POSTGRES.health), 180)
    assert not dev.exec(*ask)
    follow(dev, said, purpose)
    dev.until("an answer", lambda: dev.exec(*ask))
    assert shell(dev, "db", POSTGRES.asking("SELECT count(*) FROM hits")) == hits
