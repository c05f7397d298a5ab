"""What a real server has either comes back from its dump, or is named: by a warning of the backup, or as a failure."""

import pytest

from covey.errors import FailedPrecondition
from covey.model.specs import Mount
from covey.model.states import MountKind
from devcluster.images import oci_layout
from tests.support.agents.container_bed import ContainerBed
from tests.support.data.database_bed import DatabaseBed, filled
from tests.support.data.sample_databases import MARIADB, POSTGRES, REDIS

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

BLOG = r"""CREATE DATABASE blog;
\connect blog
CREATE TABLE posts AS SELECT 'DROP DATABASE postgres; it''s' AS body, 7 AS n;
CREATE FUNCTION n() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM public.posts';
CREATE MATERIALIZED VIEW stats AS SELECT n();
CREATE OR REPLACE FUNCTION n() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM posts';
CREATE SCHEMA own; ALTER ROLE reader SET search_path = own, public; SET search_path = public, own;
CREATE FUNCTION own.twice(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 2 * $1';
CREATE FUNCTION price(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT twice($1)';
CREATE TABLE prices (n int, gross int GENERATED ALWAYS AS (price(n)) STORED); INSERT INTO prices VALUES (21);
GRANT pg_read_all_data TO reader; ALTER DATABASE blog SET role = reader;
"""
# The rows of every catalog and table. Catalogs that describe only the physical state are left out.
CENSUS = r"""SELECT format('SELECT %L, count(*) FROM %s', relname, oid::regclass) FROM pg_class
    WHERE relkind IN ('r', 'm') AND relname !~ '^pg_statistic(_ext_data)?$' ORDER BY relname \gexec
    SELECT setconfig FROM pg_db_role_setting ORDER BY 1; SELECT md5(data) FROM pg_largeobject;"""
OF_EVERY_KIND = """CREATE TABLESPACE fast LOCATION '/fast/a b'; CREATE TABLE quick TABLESPACE fast AS SELECT 1 AS n;
    CREATE UNLOGGED TABLE unlogged AS SELECT 1; CREATE TABLE bare (); INSERT INTO bare DEFAULT VALUES;
    SELECT lo_from_bytea(0, 'large'); CREATE TYPE mood AS ENUM ('ok'); CREATE DOMAIN positive int CHECK (VALUE > 0);
    CREATE TABLE parted (n int) PARTITION BY LIST (n); CREATE TABLE part PARTITION OF parted DEFAULT;
    INSERT INTO parted VALUES (1); CREATE POLICY nobody ON quick USING (false);
    ALTER TABLE quick ENABLE ROW LEVEL SECURITY;
    CREATE PUBLICATION news FOR TABLE quick; CREATE STATISTICS pairs ON id, note FROM orders;
    COMMENT ON ROLE clerk IS 'a';
    CREATE FOREIGN DATA WRAPPER far; CREATE SERVER away FOREIGN DATA WRAPPER far;
    CREATE USER MAPPING FOR clerk SERVER away;
    CREATE TEXT SEARCH CONFIGURATION words (COPY = simple); CREATE CAST (mood AS int) WITH INOUT;
    ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO reader; GRANT SET ON PARAMETER log_statement TO clerk;
    ALTER ROLE clerk IN DATABASE shop SET work_mem = '6MB'; ALTER ROLE ALL SET search_path = public, "a b";
    ALTER SYSTEM SET max_connections = 300; ALTER SYSTEM SET primary_conninfo = 'host=/none password=hunter2';"""


def named(db: DatabaseBed) -> list[str]:
    return sorted(name for each in db.saved.warnings for name in each.rpartition(": ")[2].split(", "))


def test_postgres_loads_all_but_what_fails(bed: ContainerBed) -> None:
    db = DatabaseBed(bed, POSTGRES)

    async def steps() -> None:
        await db.start_empty()
        await filled(db)
        await db.ask(BLOG)
        rows, dump = await db.ask(POSTGRES.rows), await db.dump()
        assert await db.load(dump) == []
        assert await db.ask("\\c blog\nSELECT * FROM stats, prices") == "1|21|42\n"

        dump = dump.replace(b"    body text,", b"    body missing,").replace(b"\n42\n", b"\nno number\n")
        loaded = await db.loaded(
            dump.replace(b'odd" WITH TEMPLATE = template0', b'odd" WITH TEMPLATE = missing')
        )
        assert loaded.failure_count == len(loaded.failures)
        assert list(dict.fromkeys(each.partition(":")[0] for each in loaded.failures)) == [
            "database blog, table posts",
            "database blog, materialized view stats",
            "database it's=odd",
            "database postgres, table kept",
        ]
        assert loaded.failures[-1].endswith("no rows of this table were loaded")
        assert await db.ask("\\c blog\nSELECT * FROM prices") == "21|42\n"
        assert await db.ask(POSTGRES.rows) == rows.replace("it's=odd|f\n", "").replace("\n42\n", "\n")

    db.play(steps)


@pytest.mark.campaign
def test_postgres_saves_each_kind_of_object_or_warns(bed: ContainerBed) -> None:
    db, fast = DatabaseBed(bed, POSTGRES), bed.directory / "fast"
    (fast / "a b").mkdir(parents=True)
    mounts = [Mount(MountKind.BIND, str(fast), "/fast")]
    bed.add_layer(oci_layout.symlink("bin/sh", "busybox"))

    async def steps() -> None:
        await db.start_empty("postgres", "-c", "max_prepared_transactions=1", more_mounts=mounts)
        await filled(db)
        await db.shell("chown 999 /fast/*")
        await db.ask(OF_EVERY_KIND)
        census, dump = await db.ask(CENSUS), await db.dump()
        (own,) = fast.glob("*/PG_*")
        assert (named(db), db.saved.covered_paths) == ([], [f"/fast/a b/{own.name}"])

        await db.ask("""CREATE DATABASE closed ALLOW_CONNECTIONS false;
            SELECT pg_create_physical_replication_slot('slot');
            CREATE TABLE information_schema.hidden (n int); CREATE TABLE member (n int);
            ALTER EXTENSION plpgsql ADD TABLE member; INSERT INTO member VALUES (1);
            CREATE SUBSCRIPTION feed CONNECTION 'host=/none' PUBLICATION news WITH (connect = false);
            BEGIN; PREPARE TRANSACTION 'prepared';""")
        await db.shell("cd $PGDATA; echo >>pg_hba.conf; echo >server.key")
        await db.dump()
        files = [f"{POSTGRES.data}/{each}" for each in ("pg_hba.conf", "server.key")]
        assert named(db) == [*files, "closed", "feed", "hidden", "prepared", "public.member", "slot"]
        (failure,) = (await db.loaded(dump)).failures
        assert failure.startswith("database shop: "), "it cannot be dropped now"
        assert await db.ask("SELECT count(*) FROM quick") == "1\n"

        for restored in ((), ("/fast",)):
            (own / "old").touch()
            await db.start_empty(more_mounts=mounts)
            loaded = await db.loaded(dump, restored=restored)
            assert not loaded.failures
            assert (
                (own / "old").exists()
                == ("files of another server" in str(loaded.warnings))
                == (not restored)
            )
            assert await db.ask(CENSUS) == census
        assert [each.rpartition(": ")[2] for each in loaded.notes] == [
            "max_connections = '300'",
            "primary_conninfo = 'host=/none password=***",
        ]
        assert "max_connections" not in (db.data / "postgresql.auto.conf").read_text()

    db.play(steps)


@pytest.mark.campaign
def test_mariadb_saves_each_kind_of_table_or_warns_and_loads_all_but_what_fails(bed: ContainerBed) -> None:
    db = DatabaseBed(bed, MARIADB)

    async def census() -> str:
        return await db.ask(
            await db.ask("""SELECT CONCAT('SELECT "', table_name, '", count(*) FROM `',
                table_schema, '`.`', table_name, '`',
                IF(table_type = 'SYSTEM VERSIONED', ' FOR SYSTEM_TIME ALL;', ';')) FROM information_schema.tables
                WHERE table_type NOT LIKE '%VIEW' AND table_schema <> 'performance_schema'
                AND table_name NOT LIKE '%_stats' ORDER BY 1""")
        )

    async def steps() -> None:
        await db.start_empty()
        await filled(db)
        await db.ask("""CREATE TABLE mysql.`-my notes` AS SELECT 1 AS n; CREATE SEQUENCE numbers;
            CREATE TABLE versions (n int) WITH SYSTEM VERSIONING; INSERT INTO versions VALUES (1);
            UPDATE versions SET n = 2;
            CREATE TABLE aria ENGINE Aria AS SELECT 1 AS n; CREATE TABLE heap ENGINE MEMORY AS SELECT 1 AS n;
            CREATE DATABASE Sys; CREATE TABLE Sys.upper AS SELECT 1 AS n; CREATE DATABASE vacant;
            CREATE DATABASE store; CREATE TABLE store.orders AS SELECT 1 AS n;""")
        before, rows, dump = await census(), await db.ask(MARIADB.rows), await db.dump()
        assert named(db) == []
        await db.ask("""CREATE TABLE sys.mine (n int); CREATE PROCEDURE mysql.chore() DO 1;
            INSERT INTO mysql.plugin VALUES ('plugged', 'none.so');""")
        await db.dump()
        assert named(db) == ["mysql.chore", "plugged", "sys.mine"]

        await db.start_empty()
        assert await db.load(dump) == []
        assert await census() == before

        failures = await db.load(dump.replace(b"EXISTS*/ `store` /*", b"EXISTS*/ `store` COLLATE missing /*"))
        assert {each.partition(":")[0] for each in failures} == {
            "database store",
            "database store, table orders",
        }
        assert await db.ask(MARIADB.rows) == rows
        (failure,) = await db.load(dump.replace(b"(4999,", b"(4999,1,"))
        assert failure.startswith("database shop, table orders: ERROR 1136")
        assert failure.endswith("rows of this table are missing")
        assert await db.ask("SELECT * FROM store.orders") == "1\n"
        with pytest.raises(FailedPrecondition, match="has not loaded the whole dump"):
            await db.load(dump.replace(b"USE `store`;", b"KILL CONNECTION_ID();"))
        await db.ask("".join(f"DROP DATABASE {each};" for each in ("Sys", "vacant", "store", "shop")))
        assert await db.load(await db.dump()) == []

    db.play(steps)


def test_redis_names_unsaved_users_and_an_anonymous_volume(bed: ContainerBed) -> None:
    db = DatabaseBed(bed, REDIS._replace(client="redis-cli", health="redis-cli ping"))
    bed.add_layer(oci_layout.directory("acl", uid=999), oci_layout.text("acl/users", ""))
    args = ("redis-server", "--aclfile", "/acl/users", "--repl-diskless-sync-delay", "0")

    async def steps() -> None:
        await db.start_empty(
            *args,
            env={"REDIS_USERNAME": "saved", "REDIS_PASSWORD": "pw"},
            mounts=(Mount(MountKind.VOLUME, "", "/data"),),
        )
        await db.until_healthy()
        await db.ask("acl setuser saved on\nacl save\nacl setuser save on")
        await db.dump()
        assert (named(db), db.saved.ephemeral_paths) == (["save"], ["/data"])

        await db.ask("acl setuser saved >pw ~* &* +@all\nacl setuser default off\nacl save")
        login = "REDISCLI_AUTH=pw redis-cli --user saved"
        await db.shell(f"{login} set a 1")
        dump = await db.dump()
        await db.shell(f"{login} set a 2")
        assert await db.load(dump) == []
        assert await db.shell(f"{login} get a") == "1\n"

    db.play(steps)


def test_postgres_restores_rows_whatever_their_functions_need(bed: ContainerBed) -> None:
    db = DatabaseBed(bed, POSTGRES)
    state = """SELECT count(*) FROM "a 'b"; TABLE api.item; TABLE a_report;
        SELECT sum(relchecks) FROM pg_class; SELECT conname, contype, convalidated FROM pg_constraint ORDER BY 1;"""

    async def steps() -> None:
        await db.start_empty()
        await db.until_healthy()
        await db.ask("""CREATE TABLE zones AS SELECT generate_series(1, 100) z;
            CREATE FUNCTION known(int) RETURNS bool LANGUAGE sql AS 'SELECT $1 IN (TABLE zones)';
            CREATE DOMAIN place int CHECK (known(VALUE));
            CREATE TABLE parent (z int CHECK (known(z)), p place) PARTITION BY LIST (z);
            CREATE TABLE "a 'b" PARTITION OF parent DEFAULT;
            INSERT INTO parent SELECT z, z FROM zones; DELETE FROM zones WHERE z = 5;
            CREATE MATERIALIZED VIEW totals AS SELECT count(*) FROM zones;
            CREATE FUNCTION total() RETURNS bigint LANGUAGE sql AS 'TABLE public.totals';
            CREATE MATERIALIZED VIEW report AS SELECT total();
            CREATE FUNCTION reported() RETURNS bigint LANGUAGE sql AS 'TABLE public.report';
            CREATE MATERIALIZED VIEW a_report AS SELECT reported();
            CREATE FUNCTION rate() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 1';
            CREATE SCHEMA api; CREATE ROLE w SUPERUSER; ALTER ROLE w SET search_path = api, public;
            SET ROLE w; SET search_path = api, public;
            CREATE FUNCTION rate() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 2';
            CREATE FUNCTION price(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 * rate()';
            CREATE TABLE item (n int, p int GENERATED ALWAYS AS (price(n)) STORED); INSERT INTO item VALUES (10);""")
        before = await db.ask(state)
        assert before.startswith("100\n10|20\n99\n")
        assert (await db.load(await db.dump()), named(db)) == ([], [])
        assert await db.ask(state) == before
        for row in ("5, 1", "1, 5"):
            assert (
                "violates check" in (await db.run(POSTGRES.asking(f"INSERT INTO parent VALUES ({row})")))[1]
            )

        await db.ask("REFRESH MATERIALIZED VIEW totals WITH NO DATA")
        await db.shell(
            "cd $PGDATA; echo max_connections=222 >>postgresql.conf; echo local a w trust >>pg_hba.conf"
        )
        await db.kill_and_start()
        (failure,) = await db.load(await db.dump())
        assert 'public.report; materialized view "totals" has not been populated' in failure
        assert named(db) == [f"{POSTGRES.data}/{each}" for each in ("pg_hba.conf", "postgresql.conf")]

    db.play(steps)


def test_mariadb_restores_rows_despite_sequences_checks_and_invalid_views(bed: ContainerBed) -> None:
    db = DatabaseBed(bed, MARIADB)

    async def steps() -> None:
        await db.start_empty()
        await db.until_healthy()
        await db.ask("""CREATE SEQUENCE near NOCACHE; CREATE DATABASE z; CREATE SEQUENCE z.far START 70 NOCACHE;
            CREATE TABLE a (i int DEFAULT nextval(near), j int DEFAULT nextval(z.far)); INSERT INTO a VALUES (), ();
            CREATE TABLE checked (i int CHECK (i <> 5), old int); SET check_constraint_checks = 0;
            INSERT INTO checked SELECT seq, 0 FROM seq_1_to_1000;
            CREATE USER dev; GRANT ALL ON shop.* TO dev; CREATE DEFINER = dev FUNCTION f() RETURNS int RETURN 7;
            CREATE VIEW calling AS SELECT f();
            CREATE DEFINER = gone VIEW orphan AS SELECT i FROM checked;
            CREATE VIEW stale AS SELECT old FROM checked; ALTER TABLE checked DROP old;""")
        (db.data / "server-key.pem").touch()
        dump = await db.dump()
        assert named(db) == [f"{MARIADB.data}/server-key.pem", "shop.stale"]
        await db.ask("DROP TABLE a, checked; DROP DATABASE z; DROP USER dev")
        assert await db.load(dump) == []
        assert await db.ask("SELECT * FROM calling") == "7\n"
        rows = await db.ask("INSERT INTO a VALUES (); SELECT * FROM a; SELECT count(*) FROM checked")
        assert rows == "1\t70\n2\t71\n3\t72\n1000\n"

    db.play(steps)
