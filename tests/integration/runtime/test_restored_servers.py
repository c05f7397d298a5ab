"""A restored server serves its application, or the restore says why not."""

import re
from pathlib import Path

import pytest

from covey import limits
from covey.errors import FailedPrecondition
from devcluster.images import oci_layout
from tests.support.agents.container_bed import ContainerBed
from tests.support.data import database_image
from tests.support.data.database_bed import DatabaseBed
from tests.support.data.sample_databases import MARIADB, POSTGRES, REDIS, SampleDatabase

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]
GUIDE = Path(__file__).parents[3] / "docs/how-to/back-up-data.md"

# Each function of `public` fits better than the built-in one of its name, and fails if anything calls it.
LOOKALIKES = "".join(
    f"CREATE FUNCTION public.{head} IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RAISE 'captured'; END$$;"
    for head in (
        "format(text, text) RETURNS text",
        "format(text, text, text) RETURNS text",
        "array_append(text[], text) RETURNS text[]",
        "array_remove(text[], text) RETURNS text[]",
    )
)
DEFINITIONS = """CREATE TABLE people (name text CHECK (format('%s', name) <> ''),
        label text GENERATED ALWAYS AS (md5(name)) STORED);
    INSERT INTO people VALUES ('ann');
    CREATE VIEW greetings AS SELECT format('hi %s', name) AS text FROM people;
    CREATE FUNCTION greeting(a text) RETURNS text BEGIN ATOMIC SELECT 1; SELECT format('hi %s', a); END;
    CREATE RULE twice AS ON DELETE TO people DO ALSO (SELECT 1; SELECT format('%s', old.name));
    CREATE MATERIALIZED VIEW totals AS SELECT format('%s', name) FROM people;
    CREATE FUNCTION total() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM totals';
    CREATE MATERIALIZED VIEW a_report AS SELECT total();
    CREATE FUNCTION public.upper(varchar) RETURNS text IMMUTABLE LANGUAGE sql AS $$SELECT 'own'$$;
    CREATE FUNCTION key(varchar) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN upper($1); END';
    CREATE INDEX ON people (key(name));
    CREATE FUNCTION one() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 1';
    CREATE FUNCTION plus(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 + one()';
    CREATE TABLE sums (n int, m int GENERATED ALWAYS AS (plus(n)) STORED); INSERT INTO sums VALUES (1);
    CREATE DOMAIN small int CHECK (plus(VALUE) < 9); CREATE VIEW sizes AS SELECT '{1}'::small[];"""
RESULTS = """TABLE greetings; SELECT greeting('bo'); TABLE a_report; TABLE sums; TABLE sizes;
    SET enable_seqscan = off; SELECT name FROM people WHERE key(name) = 'own';"""
# It has the two functions of the real extension, and records what they see.
TIMESCALEDB = """CREATE TABLE calls (seen text);
CREATE FUNCTION timescaledb_pre_restore() RETURNS void LANGUAGE sql
    AS $$INSERT INTO public.calls SELECT 'pre ' || count(*) FROM pg_class WHERE relname = 'people'$$;
CREATE FUNCTION timescaledb_post_restore() RETURNS void LANGUAGE plpgsql
    AS $$BEGIN INSERT INTO public.calls SELECT 'post ' || count(*) FROM public.people; END$$;
"""


def test_postgres_keeps_lookalikes_out_of_definitions_and_checks_its_password(bed: ContainerBed) -> None:
    db = DatabaseBed(bed, POSTGRES)
    extensions = str(max(Path("/usr/share/postgresql").glob("*/extension")))[1:]
    bed.add_layer(
        oci_layout.text(f"{extensions}/timescaledb.control", "default_version = '1'\n"),
        oci_layout.text(f"{extensions}/timescaledb--1.sql", TIMESCALEDB),
    )

    async def steps() -> None:
        await db.start_empty()
        await db.until_healthy()
        await db.ask(f"CREATE EXTENSION timescaledb; {DEFINITIONS} {LOOKALIKES}")
        before = await db.ask(RESULTS)
        assert before == "hi ann\nhi bo\n1\n1|2\n{1}\nann\n"
        loaded = await db.loaded(await db.dump())
        assert ([*loaded.failures, *loaded.warnings], await db.ask(RESULTS)) == ([], before)
        assert await db.ask("TABLE calls") == "pre 0\npost 1\n"
        assert "database shop has TimescaleDB" in loaded.notes[0]
        assert "public.format(" not in await db.ask("SET search_path = ''; SELECT definition FROM pg_rules")

        await db.ask("ALTER ROLE CURRENT_USER PASSWORD 'an earlier one'")
        (warning,) = await db.load(await db.dump())
        assert warning.startswith("the password in POSTGRES_PASSWORD does not log in as The Owner")
        remedy = warning.partition("covey exec -it ")[2].partition(" ")[2]
        await db.shell(f"""printf '%s\\n' "$POSTGRES_PASSWORD" "$POSTGRES_PASSWORD" | {remedy}""")
        assert await db.load(await db.dump()) == []

    db.play(steps)


def test_the_mysql_recipe_outlasts_the_first_start_and_mariadb_checks_its_password(bed: ContainerBed) -> None:
    """MariaDB stands in for MySQL, whose entry point takes the same steps."""
    env = {name.replace("MARIADB", "MYSQL"): value for name, value in MARIADB.env.items()}
    client = MARIADB.client.replace("MARIADB", "MYSQL")
    db = DatabaseBed(bed, MARIADB._replace(env=env, client=client))
    bed.add_layer(
        oci_layout.symlink("usr/bin/mysql", "mariadb"),
        oci_layout.symlink("usr/bin/mysqldump", "mariadb-dump"),
    )
    save, load = re.findall(r"command '(MYSQL_PWD.*?)' db", GUIDE.read_text(), re.DOTALL)

    async def steps() -> None:
        await db.start_empty()
        await db.until_healthy()
        await db.ask("UPDATE orders SET note = 'changed'; SET PASSWORD FOR app = PASSWORD('an earlier one')")
        by_command = await db.shell(save.replace("--set-gtid-purged=OFF", ""))  # which MariaDB lacks
        with_accounts = await db.dump()

        await db.start_empty(env={"FIRST_START_S": "2"}, init=True)
        assert not (await db.loaded(by_command.encode(), command=load)).warnings
        assert await db.is_healthy()
        assert await db.ask("SELECT note FROM orders") == "changed\n"

        (warning,) = await db.load(with_accounts)
        assert "MARIADB_PASSWORD no longer logs in as app" in warning
        await db.ask(re.findall("ALTER USER .*'PASSWORD'", warning)[0].replace("PASSWORD", "of the app"))
        assert await db.load(await db.dump()) == []

    db.play(steps)


@pytest.mark.parametrize(
    ("sample", "variable", "hashes", "add"),
    [
        (
            POSTGRES,
            "POSTGRES_PASSWORD",
            "SELECT rolname, rolpassword FROM pg_authid WHERE rolcanlogin ORDER BY 1",
            "CREATE ROLE clerk LOGIN PASSWORD 'x'",
        ),
        (
            MARIADB,
            "MARIADB_PASSWORD",
            "SELECT User, Host, plugin, authentication_string FROM mysql.user ORDER BY 1, 2",
            "CREATE USER clerk IDENTIFIED BY 'x'",
        ),
    ],
    ids=["postgres", "mariadb"],
)
def test_a_staging_copy_keeps_its_own_passwords(
    bed: ContainerBed, sample: SampleDatabase, variable: str, hashes: str, add: str
) -> None:
    db = DatabaseBed(bed, sample)

    async def steps() -> None:
        await db.start_empty()
        await db.until_healthy()
        await db.ask(f"{add}; UPDATE orders SET note = 'of production'")
        (clerk,) = (each for each in (await db.ask(hashes)).splitlines() if each.startswith("clerk"))
        dump = await db.dump()

        await db.start_empty(env={variable: "of staging"})
        await db.until_healthy()
        own = (await db.ask(hashes)).splitlines()
        assert await db.load(dump, keep_passwords=True) == []
        assert await db.ask("SELECT note FROM orders") == "of production\n"
        assert set((await db.ask(hashes)).splitlines()) == {*own, clerk}

    db.play(steps)


@pytest.mark.campaign
def test_a_command_waits_for_postgres_to_accept_logins(bed: ContainerBed) -> None:
    db = DatabaseBed(bed, POSTGRES)

    async def steps() -> None:
        await db.start_empty(env={"FIRST_START_S": "2"})
        assert not (await db.loaded(b"DELETE FROM orders;", command=POSTGRES.client)).warnings
        assert await db.ask("SELECT count(*) FROM orders; SHOW listen_addresses") == "0\n*\n"

    db.play(steps)


def test_a_command_waits_only_for_a_server_that_may_come(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    db = DatabaseBed(bed, REDIS)
    monkeypatch.setattr(limits, "backup_database_ready_s", 3)
    script = f'{database_image.START}\n[ "$2" != client ] || exec sleep 600\nhttpd -f -p 127.0.0.1:27017\n'
    bed.add_layer(*database_image.entry_point(script))

    async def steps() -> None:
        await db.start_empty("mongod", "client")
        assert not (await db.loaded(b"rows", command="cat")).warnings
        chatty = await db.loaded(b"rows", command="cat; echo 2 documents restored >&2")
        assert (list(chatty.warnings), "2 documents" in chatty.notes[0]) == ([], True)
        failing = await db.loaded(b"rows", command="cat; (echo 'ERROR:  no such role'; seq 2000) >&2")
        assert "code 0, but printed errors" in failing.warnings[0]
        await db.start_empty("mongod", "temporary")
        (warning,) = (await db.loaded(b"rows", command="cat")).warnings
        assert "code 0, and no database server had begun to listen in 3 s; the dump may be" in warning
        with pytest.raises(FailedPrecondition, match="code 1, and no database server had begun"):
            await db.loaded(b"rows", command="false")

    db.play(steps)


def test_redis_checks_the_password_of_its_named_user(bed: ContainerBed) -> None:
    db = DatabaseBed(bed, REDIS._replace(client="redis-cli", health="redis-cli ping"))

    async def steps() -> None:
        env = {"REDIS_USERNAME": "app", "REDIS_PASSWORD": "new"}
        await db.start_empty("redis-server", "--repl-diskless-sync-delay", "0", env=env)
        await db.until_healthy()
        await db.ask("acl setuser app on >old +@all")
        dump = await db.dump()
        (warning,) = await db.load(dump)
        assert "REDIS_PASSWORD does not log in as app" in warning
        await db.ask("acl setuser app on resetpass >new")
        assert await db.load(dump) == []

    db.play(steps)
