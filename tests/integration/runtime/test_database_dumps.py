"""The real PostgreSQL, MariaDB, Redis and SQLite are dumped and loaded, in images that imitate the official ones."""

import asyncio
import sqlite3
from contextlib import aclosing, closing

import pytest

from covey import limits
from covey.errors import FailedPrecondition
from covey.io.waiting import cancel_and_wait
from covey.v1.backups_pb2 import SavedBackup
from devcluster.images import oci_layout
from tests.support.agents.container_bed import ContainerBed
from tests.support.data import database_image
from tests.support.data.database_bed import DatabaseBed, filled
from tests.support.data.sample_databases import MARIADB, PASSWORD, POSTGRES, REDIS, SAMPLES, SQLITE
from tests.support.runs.campaign import in_campaign

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]
SLOW_START = {"FIRST_START_S": "1"}


async def comes_back_under_writes(db: DatabaseBed) -> None:
    await db.start_empty()
    rows = await filled(db)
    assert len(rows.splitlines()) > 4000
    async with db.running(db.sample.writer):
        await db.until(lambda: ticks_at_least(db, 1))
        dump = await db.dump()
    assert await db.leftovers() == []
    assert db.saved == SavedBackup(), "an ordinary server has nothing to warn of"

    await db.start_empty(env=SLOW_START)
    assert await db.load(dump) == []
    assert await db.is_healthy()
    assert await db.leftovers() == []
    await db.kill_and_start()
    assert await db.ask(db.sample.rows) == rows
    assert await db.ticks() > 0


async def ticks_at_least(db: DatabaseBed, wanted: int) -> bool:
    return int((await db.ask(db.sample.ticks)).split()[0]) >= wanted


@pytest.mark.parametrize("name", [in_campaign("postgres"), in_campaign("mariadb"), "redis", "sqlite"])
def test_a_dump_under_writes_replaces_the_rows_of_a_first_start(bed: ContainerBed, name: str) -> None:
    db = DatabaseBed(bed, SAMPLES[name])
    db.play(lambda: comes_back_under_writes(db))


@pytest.mark.campaign
def test_postgres_loads_a_staging_copy_beside_its_clients(bed: ContainerBed) -> None:
    db = DatabaseBed(bed, POSTGRES)
    bed.add_layer(oci_layout.text("etc/user", "The Owner\n"))
    staging = {
        "POSTGRES_PASSWORD": "another",
        "POSTGRES_INITDB_ARGS": "--auth=scram-sha-256",
        "PGHOST": "original.invalid",
    }
    pools = "for db in postgres template1 shop; do while sleep 0.2; do psql -c 'SELECT pg_sleep(600)' $db; done & done"

    async def steps() -> None:
        await db.start_empty(env=SLOW_START)
        assert b"only_at_first" in await db.dump(), "it has waited for the real server"
        rows = await filled(db)
        dump = await db.dump()
        assert b"GRANTED BY" not in dump
        await db.ask("CREATE TABLE large AS SELECT md5(n::text) FROM generate_series(1, 100000) n")
        checkpointer = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"
        before = await db.ask(checkpointer)
        async with aclosing(db.pieces()) as pieces:
            while b"COPY public.large" not in await anext(pieces):
                pass
        await db.dump()
        assert await db.ask(checkpointer) == before, "the server takes a killed dump for no crash of its own"

        await db.start_empty(env=staging)
        await db.until_healthy()
        async with db.running(
            f'export PGUSER="$POSTGRES_USER" PGPASSWORD=another PGHOST=; {pools} 2>&-; wait'
        ):
            assert await db.load(dump) == []
        await db.kill_and_start()
        assert await db.ask(POSTGRES.rows) == rows, "it has kept the password that its task needs"

        noise = b"".join(
            b"CREATE ROLE \"The Owner\";\nDO $$BEGIN RAISE WARNING 'noise'; END$$;\n" for _ in range(99)
        )
        early = dump.replace(
            b"CREATE ROLE clerk;", b"ALTER ROLE nobody PASSWORD 'secret';\n" + noise + b"CREATE ROLE clerk;"
        )
        assert await db.load(early) == ['ERROR: role "nobody" does not exist']
        await db.ask("ALTER ROLE CURRENT_USER PASSWORD 'changed'")
        with pytest.raises(FailedPrecondition, match="refuses the login; set POSTGRES_USER"):
            await db.dump()

        bed.add_layer(oci_layout.symlink("bin/sh", "busybox"))  # as in Alpine's image
        # In the dump, this user is an ordinary one.
        await db.start_empty(env={"POSTGRES_USER": "clerk", "POSTGRES_DB": "other"})
        assert await db.load(dump) == []
        assert await db.ask("SELECT count(*) FROM orders") == "5001\n"
        await db.start_empty(
            env={"POSTGRES_USER": "", "POSTGRES_USER_FILE": "/etc/user", "PGPORT": ""}, init=True
        )
        assert await db.load(dump) == []
        await db.dump()

    db.play(steps)


@pytest.mark.campaign
def test_mariadb_loads_a_staging_copy_beside_its_clients(bed: ContainerBed) -> None:
    db = DatabaseBed(bed, MARIADB)
    bed.add_layer(oci_layout.text("etc/root", "another\n"))
    staging = {"MARIADB_ROOT_PASSWORD": "", "MYSQL_ROOT_PASSWORD_FILE": "/etc/root", **SLOW_START}

    async def steps() -> None:
        await db.start_empty(env={"MARIADB_ROOT_PASSWORD": "", "MARIADB_ALLOW_EMPTY_ROOT_PASSWORD": "1"})
        await db.shell(": >/etc/root")
        rows = await filled(db)
        await db.shell(f"mkdir -m 700 {MARIADB.data}/lost+found")
        dump = await db.dump()
        assert b"lost+found" not in dump

        await db.start_empty(env=staging, init=True)
        await db.shell("cd /usr/bin; mv mariadb-dump mysqldump")
        assert b"only_at_first" in await db.dump(), "it has waited for the real server"
        holding = "BEGIN; INSERT INTO orders VALUES (0, ''); DO GET_LOCK('held', 0); DO sleep(600);"
        async with db.running(MARIADB.asking(holding)):
            await db.until(lambda: is_held(db))
            assert await db.load(dump) == []
        assert await db.ask(MARIADB.rows) == rows
        assert await db.is_healthy()

        await db.ask("SET PASSWORD = PASSWORD('changed')")
        with pytest.raises(FailedPrecondition, match="refuses the login; set MARIADB_ROOT_PASSWORD"):
            await db.dump()
        await db.shell("rm /etc/root")
        with pytest.raises(FailedPrecondition, match="_FILE variable names cannot be read"):
            await db.dump()

    db.play(steps)


async def is_held(db: DatabaseBed) -> bool:
    return await db.ask("SELECT IS_FREE_LOCK('held')") == "0\n"


@pytest.mark.campaign
def test_mariadb_with_a_random_root_password_is_dumped_by_its_user(bed: ContainerBed) -> None:
    env = {**MARIADB.env, "MARIADB_ROOT_PASSWORD": "", "MARIADB_RANDOM_ROOT_PASSWORD": "1"}
    db = DatabaseBed(
        bed, MARIADB._replace(env=env, client="MYSQL_PWD=$MARIADB_PASSWORD mariadb -u app -BN shop")
    )

    async def steps() -> None:
        await db.start_empty()
        await db.until_healthy()
        await db.ask("DROP TABLE only_at_first; CREATE VIEW one AS SELECT 1; UPDATE orders SET note = x'00'")
        dump = await db.dump()
        assert not db.saved.warnings, "the user can read all that there is"
        more = "CREATE DATABASE `a-b`; CREATE TABLE `a-b`.t (n INT); GRANT ALL ON `a-b`.* TO app;"
        more += "CREATE DATABASE other; CREATE TABLE other.t (n INT);"
        await db.start_empty(env={"FIRST_START": f"{env['FIRST_START']} {more}"})
        await db.dump()
        (warning,) = db.saved.warnings
        assert warning.endswith("grant app these databases: other")
        first = f"{env['FIRST_START']} CREATE VIEW of_root AS SELECT 1;"
        await db.start_empty(env={"FIRST_START": first, "MARIADB_ROOT_PASSWORD": "the image ignores it"})
        with pytest.raises(FailedPrecondition, match=r"set MARIADB_ROOT_PASSWORD.*\nit said: of_root"):
            await db.dump()
        assert await db.load(dump) == []
        assert (await db.ask("SHOW TABLES; SELECT hex(note) FROM orders")).split() == [
            "one",
            "orders",
            "ticks",
            "00",
        ]

    db.play(steps)


@pytest.mark.campaign
def test_redis_without_an_append_only_file_keeps_a_load_and_outlives_a_failed_one(bed: ContainerBed) -> None:
    client = f"{REDIS.client} -p 7000"
    db = DatabaseBed(bed, REDIS._replace(client=client, health=f"{client} ping | grep -q PONG"))
    plain = ("redis-server", "--port", "7000", "--save", "", "--repl-diskless-sync", "no")
    bed.add_layer(
        *database_image.dash(),
        oci_layout.text("etc/password", f"{PASSWORD}\n"),
        oci_layout.text(
            "etc/redis.conf",
            f"requirepass {PASSWORD.encode()!r}\n".replace(" b'", " '").replace("\\\\", "\\"),
        ),
    )
    by_file = (
        plain[0],
        "/etc/redis.conf",
        *plain[1:],
        "--masterauth",
        "kept",
        "--repl-diskless-load",
        "swapdb",
    )

    async def steps() -> None:
        await db.start_empty(*by_file)
        rows = await filled(db)
        with pytest.raises(FailedPrecondition, match="refuses the login; set REDIS_PASSWORD"):
            await db.dump()
        await db.start_empty(*by_file, env={"REDIS_PASSWORD_FILE": "/etc/password"}, read_only=True)
        await filled(db)
        dump = await db.dump()
        await db.ask("flushall")
        assert await db.load(dump) == []
        await db.kill_and_start()
        assert await db.ask(REDIS.rows) == rows

        for bad, why in (
            (dump[:-20], "not a complete dump of Redis"),
            (dump[:999] + dump[1999:], "not loaded the whole"),
        ):
            with pytest.raises(FailedPrecondition, match=why):
                await db.load(bad)
            assert (await db.ask(REDIS.rows), await db.leftovers()) == (rows, [])

        await db.shell("mkdir /data/.covey-load")  # as a killed agent leaves it
        assert await db.load(dump) == []
        assert (await db.ask(REDIS.rows), await db.leftovers()) == (rows, [])

        await db.start_empty(*plain, "--masteruser", "nobody", env={"REDISCLI_AUTH": "not needed"})
        loading = asyncio.create_task(db.load(dump))  # with that user, the keys never arrive
        await db.until(lambda: is_replica(db))
        await cancel_and_wait(loading)
        assert (await is_replica(db), await db.leftovers()) == (False, [])
        await db.ask('config set masteruser ""')
        assert await db.load(dump) == []
        await db.ask("replicaof 127.0.0.1 1")
        with pytest.raises(FailedPrecondition, match="only as a primary"):
            await db.load(dump)
        with pytest.raises(FailedPrecondition, match="dump of Redis failed"):
            await db.dump()

    db.play(steps)


async def is_replica(db: DatabaseBed) -> bool:
    return "role:slave" in await db.ask("info replication")


@pytest.mark.campaign
def test_sqlite_with_a_rollback_journal_an_odd_name_and_no_tmp(bed: ContainerBed) -> None:
    path = '/data/it\'s $(a) "file" {0}?.db'
    env = {"FILE": path, "FIRST_START": SQLITE.env["FIRST_START"].replace("WAL", "DELETE")}
    db = DatabaseBed(bed, SQLITE._replace(setting=f"sqlite:{path}", env=env, args=(path,)))
    bed.add_layer(*database_image.dash())

    async def steps() -> None:
        await comes_back_under_writes(db)
        dump = await db.dump()
        wal = {"FIRST_START": f"PRAGMA page_size = 8192; {SQLITE.env['FIRST_START']}"}
        await db.start_empty(env=wal, read_only=True)
        assert await db.load(dump) == []
        assert await db.ask("SELECT count(*) FROM orders") == "4286\n"
        await db.dump()
        assert {each.stat().st_uid for each in db.data.iterdir()} == {database_image.USER}

    db.play(steps)


def test_sqlite_fails_without_its_file_or_its_program_and_leaves_nothing(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    db = DatabaseBed(bed, SQLITE)

    async def steps() -> None:
        await db.start_empty()
        await filled(db)
        dump, files = await db.dump(), set(db.data.iterdir())
        monkeypatch.setattr(limits, "backup_database_ready_s", 0)
        with pytest.raises(FailedPrecondition, match=r"no database at /data/ap\.db; .* fix the path"):
            await db.dump("sqlite:/data/ap.db")
        with pytest.raises(FailedPrecondition, match="no database at"):
            await db.load(dump, "sqlite:/dta/app.db")
        with pytest.raises(FailedPrecondition, match="not a complete dump of SQLite"):
            await db.load(dump[:-4096])
        assert set(db.data.iterdir()) == files
        async with aclosing(db.pieces()) as pieces:  # as when the destination fails
            await anext(pieces)
            assert await db.leftovers()
        assert set(db.data.iterdir()) == files

        assert await db.load(dump, "sqlite:/data/new.db") == []
        assert (db.data / "new.db").stat().st_uid == database_image.USER
        with closing(sqlite3.connect(db.data / "new.db", isolation_level=None)) as other:
            other.executescript("PRAGMA journal_mode = DELETE; BEGIN EXCLUSIVE")
            with pytest.raises(FailedPrecondition, match=r"failed with code.*\n.*locked"):
                await db.dump("sqlite:/data/new.db")
            other.execute("COMMIT")
            other.create_collation("own", lambda _a, _b: 0)
            other.executescript("CREATE TABLE odd (name text COLLATE own UNIQUE); INSERT INTO odd VALUES (1)")
        await db.dump("sqlite:/data/new.db")
        (db.data / "new.db").write_bytes(dump[:40960] + bytes(40960) + dump[81920:])
        with pytest.raises(FailedPrecondition, match="is damaged"):
            await db.dump("sqlite:/data/new.db")
        assert await db.leftovers() == []

        await db.shell("ln -s app.db /data/link.db")
        with pytest.raises(FailedPrecondition, match="is a symbolic link"):
            await db.dump("sqlite:/data/link.db")
        await db.shell("rm /data/link.db /usr/bin/sqlite3")
        with pytest.raises(FailedPrecondition, match="lacks the program sqlite3; add it"):
            await db.dump()
        await db.shell("rm /bin/sh")
        with pytest.raises(FailedPrecondition, match="needs /bin/sh"):
            await db.dump()

    db.play(steps)


def test_the_wait_for_a_server_ends_and_a_missing_program_is_named(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    db = DatabaseBed(bed, REDIS)
    monkeypatch.setattr(limits, "backup_database_ready_s", 1)

    async def steps() -> None:
        await db.start_empty(env={"FIRST_START_S": "600"})
        async with asyncio.timeout(60):
            with pytest.raises(FailedPrecondition, match=r"not become ready in 1 s.*\n.*Connection refused"):
                await db.dump()
        for other in ("postgres", "mariadb"):
            with pytest.raises(FailedPrecondition, match=r"the image lacks .* --backup-command"):
                await db.dump(other)

    db.play(steps)
