"""The table of databases: what a whole dump is, which errors are harmless, and what the scripts and it agree on."""

import re
import sqlite3
from contextlib import closing
from importlib import resources

import pytest

from covey.backups.databases import DATABASES, DUMP_EDGE_BYTES, ScriptExit, database_paths

SCRIPTS = resources.files("covey.backups") / "scripts"
ROWS = b"a row\n" * 100
POSTGRES = (
    b"--\n-- PostgreSQL database cluster dump\n--\n"
    + ROWS
    + b"--\n-- PostgreSQL database dump complete\n--\n\n"
)
MARIADB = b"-- MariaDB dump 10.19\n" + ROWS + b"-- Dump completed\n"
MONGODB = b"\n\x6d\xe2\x99\x81" + ROWS + b"\x08EOF\x00\x01\x12CRC\x001234\n678\x00\xff\xff\xff\xff"
END = b"-- End of the databases\n"


def sqlite_file(page_bytes: int) -> bytes:
    with closing(sqlite3.connect(":memory:")) as database:
        database.executescript(f"PRAGMA page_size = {page_bytes}; CREATE TABLE orders (n)")
        return database.serialize()


def is_whole(kind: str, dump: bytes) -> bool:
    return DATABASES[kind].is_whole(dump[:DUMP_EDGE_BYTES], dump[-DUMP_EDGE_BYTES:], len(dump))


@pytest.mark.parametrize(
    ("kind", "dump"),
    [
        ("postgres", POSTGRES + END),
        ("postgres", POSTGRES + b"\\unrestrict " + b"k" * 63 + b"\n\n" + END),
        ("mariadb", MARIADB + END),
        ("mariadb", b"/*M!999999\\- enable the sandbox mode */ \n" + MARIADB + b"FLUSH PRIVILEGES;\n" + END),
        ("mongodb", b"MongoDB dump, members: 0" + MONGODB),
        ("mongodb", b"MongoDB dump, members: 3 db-1.shop_default:27017" + MONGODB),
        ("redis", b"REDIS0010" + ROWS + b"\xff1234\n678"),
        ("redis", b"VALKEY080" + ROWS + b"\xff12345678" + b"0f" * 20),
        ("sqlite", sqlite_file(4096)),
        ("sqlite", sqlite_file(65_536)),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_a_dump_is_whole_only_with_both_its_ends(kind: str, dump: bytes) -> None:
    assert [each for each in DATABASES if is_whole(each, dump)] == [kind]
    for part in (b"", dump[1:], dump[:-1], dump[: len(dump) // 2], dump[: -len(END)], dump + b"error"):
        assert not is_whole(kind, part)


def test_the_address_in_a_dump_of_mongodb_cannot_change_the_command_that_a_warning_prints() -> None:
    assert not is_whole("mongodb", b"MongoDB dump, members: 1 db';reboot'" + MONGODB)


def test_only_a_role_or_tablespace_that_exists_is_harmless() -> None:
    postgres = DATABASES["postgres"]
    assert postgres.is_harmless('ERROR:  role "The Owner" already exists')
    assert postgres.is_harmless('psql:<stdin>:14: ERROR:  tablespace "fast" already exists')
    assert not postgres.is_harmless('ERROR:  relation "orders" already exists')
    assert not postgres.is_harmless('ERROR:  role "clerk" does not exist')
    assert not DATABASES["mariadb"].is_harmless("")


@pytest.mark.parametrize(
    ("args", "variables"),
    [
        (["redis-server", "--requirepass", "it's a $word"], ["COVEY_REQUIREPASS=it's a $word"]),
        (["redis-server", "--port 7000"], ["COVEY_PORT=7000"]),
        (
            ["sh", "-c", "exec redis-server --requirepass 'a b' --port 1"],
            ["COVEY_REQUIREPASS=a b", "COVEY_PORT=1"],
        ),
        (["redis-server", "--port=7000", "--dir=a=b"], ["COVEY_PORT=7000"]),
        (["redis-server", "it's", "--requirepass"], []),
    ],
)
def test_the_password_and_port_of_redis_are_found_in_its_command(
    args: list[str], variables: list[str]
) -> None:
    assert DATABASES["redis"].variables(args) == variables


def test_the_scripts_and_the_table_agree_on_exit_codes() -> None:
    common = (SCRIPTS / "common.sh").read_text()
    named = {name: int(code) for name, code in re.findall(r"\b([A-Z_]+)=(\d+)\b", common)}
    assert named == {each.name: each.value for each in ScriptExit}
    for database in DATABASES.values():
        used = {
            ScriptExit[name] for name in re.findall(r"fail \$(\w+)", (SCRIPTS / database.script).read_text())
        }
        assert {*used, ScriptExit.NO_PROGRAM} - {ScriptExit.NOT_READY} == database.failures.keys()


def test_the_temporary_copy_of_sqlite_is_not_among_the_files_beside_it() -> None:
    assert "beside=$path-covey-tmp\n" in (SCRIPTS / "sqlite.sh").read_text()
    assert "/data/app.db-covey-tmp" in database_paths("sqlite:/data/app.db", {})
