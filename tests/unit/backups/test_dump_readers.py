"""Dumps are prepared alike however they are cut into pieces, and text in rows and functions stays as it is."""

import pytest

from covey.backups.dump_readers import DumpPart, DumpReader, MariadbReader, MongodbReader, PostgresReader
from covey.backups.postgres_statements import EMPTY_PATH, WIDEN_PATH

BEGIN = b"UPDATE pg_catalog.pg_database SET datistemplate = false WHERE datname = 'it''s';\n"
LOOKALIKES = BEGIN + b"SELECT pg_catalog.set_config('search_path', '', false);\nCOPY t (a) FROM stdin;\n"
FUNCTION = b"-- it's\nCOMMENT ON FUNCTION f() IS $_$ $$ '\n" + LOOKALIKES + b"$_$;\n"
DEFINITION = b"CREATE FUNCTION f() AS $_$\n" + LOOKALIKES + b";\n\n$_$;\n\n"
ROWS = b"'\n\n\\\\.\n" + LOOKALIKES + b"\\.\n"
POSTGRES = (
    b"CREATE ROLE a;\n"
    + LOOKALIKES
    + b"\\.\n"
    + FUNCTION
    + DEFINITION
    + b'COPY "a\n\'" (a) FROM stdin;\n'
    + ROWS
    + BEGIN
)
MARIADB = (
    b"--\n-- Current Database: `a`\n-- Table structure for table `t`\n" + b"row" * 400 + b"\nUSE mysql;\n"
)
SEQUENCES = (
    b"--\n-- Current Database: `a`\nCREATE TABLE `t` (\n  `i` int DEFAULT nextval(`z`.`s`) COMMENT 'nextval(`y`.`s`)',\n"
    + b"  `j` int DEFAULT nextval(`a`.`s`),\n" * 20
    + b");\nLOCK TABLES `t` WRITE;\nUNLOCK TABLES;\n"
)


def parts(reader: DumpReader, dump: bytes, size: int) -> dict[DumpPart, bytes]:
    found = dict[DumpPart, bytes]()
    for at in range(0, len(dump), size):
        for part, data in reader.feed(dump[at : at + size]):
            found[part] = found.get(part, b"") + data
    return found


@pytest.mark.parametrize(
    ("kind", "dump"),
    [(PostgresReader, POSTGRES), (MariadbReader, MARIADB), (MariadbReader, SEQUENCES)],
    ids=["pg", "maria", "sequences"],
)
def test_the_size_of_pieces_does_not_matter(kind: type[DumpReader], dump: bytes) -> None:
    assert len({tuple(parts(kind(), dump, size).values()) for size in range(1, len(dump) + 1)}) == 1


def test_rows_and_functions_are_not_taken_for_statements() -> None:
    found = parts(PostgresReader(), POSTGRES, 64)
    assert [each.database for each in found] == ["", "it's", "it's"]
    _, text, _ = found.values()
    assert (FUNCTION in text, b"\n;\n" + ROWS in text, text.count(b"/dev/null")) == (True, True, 2)


@pytest.mark.parametrize(
    ("statement", "tries_first"),
    [
        (b"CREATE INDEX i ON public.t USING btree (lower(a));\n", True),
        (b"CREATE VIEW public.v AS\n SELECT public.f(1);\n", True),
        (b"CREATE INDEX i ON public.t USING btree (public.f(a));\n", False),
        (b"ALTER TABLE public.t\n    ADD CONSTRAINT c CHECK ((a OPERATOR(public.=) b));\n", False),
    ],
)
def test_only_what_computes_with_a_users_function_gets_its_schemas_at_once(
    statement: bytes, tries_first: bool
) -> None:
    *_, text = parts(PostgresReader(), LOOKALIKES + b"\\.\n" + statement, 64).values()
    assert (b"EXCEPTION WHEN OTHERS" in text.rpartition(b"\nDO ")[2], b"\nDO " in text) == (tries_first, True)


def test_the_dump_of_an_old_server_stops_at_an_error() -> None:
    copy = b"COPY t (a) FROM stdin;\n\\.\n"
    found = parts(PostgresReader(), b"-- Dumped from database version 11.2\n" + copy, 64)
    assert list(found.values()) == [b"\\set ON_ERROR_STOP on\n" + WIDEN_PATH + copy + EMPTY_PATH]


def test_an_error_names_its_table() -> None:
    ((part, text),) = parts(MariadbReader(), MARIADB, 64).items()
    assert text.replace(b"USE information_schema;\n", b"") == MARIADB
    assert part.located("ERROR 1 (2) at line 5: no") == "database a, table t: ERROR 1 (2): no"


def test_only_sequences_of_later_databases_get_a_placeholder() -> None:
    (text,) = parts(MariadbReader(), SEQUENCES, 64).values()
    assert (text.count(b"CREATE SEQUENCE"), b"EXISTS `z`.`s`;\nCREATE TABLE" in text) == (1, True)


@pytest.mark.parametrize("piece_bytes", [1, 1000])
@pytest.mark.parametrize(
    ("members", "note"),
    [(b"0", "is not of one moment"), (b"0 locked", "is of one moment"), (b"10 db:1", "is of one moment")],
)
def test_a_dump_of_mongodb_says_whether_it_is_of_one_moment(
    members: bytes, note: str, piece_bytes: int
) -> None:
    dump, reader = b"MongoDB dump, members: " + members + b"\narchive", MongodbReader()
    pieces = (dump[at : at + piece_bytes] for at in range(0, len(dump), piece_bytes))
    assert b"".join(data for piece in pieces for _, data in reader.feed(piece)) == dump
    assert [note in each for each in reader.notes] == [True]
