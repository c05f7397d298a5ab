"""Prepares the stream of a dump for loading, so that a statement that fails harms no other data. Pure.

This is done when a dump is loaded, so it also applies to the dumps of earlier releases. Rows pass unchanged.
"""

import re
from bisect import bisect_left
from collections.abc import Iterator

from . import postgres_statements as sql

_ERROR_LINE = re.compile(r"^psql:<stdin>:(\d+): | at line (\d+)")


class DumpPart:
    """What one run of a database's script loads. `database` is set if that is a single database of the server."""

    def __init__(self, database: str = "") -> None:
        self.database = database
        self._lines = 0
        self._places = [(0, database and f"database {database}", "")]

    def counted(self, data: bytes) -> tuple["DumpPart", bytes]:
        """Count the lines of data that the script gets next."""
        self._lines += data.count(b"\n")
        return self, data

    def begin(self, place: str, loss: str = "") -> None:
        """Say what the following lines belong to, and what an error in them costs."""
        self._places.append((self._lines, place, loss))

    def located(self, error: str) -> str:
        """Replace the line number in a client's error message by the database or object that has this line."""
        found = _ERROR_LINE.search(error)
        line = int(found[1] or found[2]) if found else 1
        _, place, loss = self._places[bisect_left(self._places, (line, "", "")) - 1]
        return ": ".join(filter(None, (place, " ".join(_ERROR_LINE.sub("", error, 1).split())))) + loss


class DumpReader:
    """Passes a dump on as it is, in one part. `notes` are for the user who restores it."""

    def __init__(self) -> None:
        self.notes = list[str]()
        self._part = DumpPart()

    def feed(self, piece: bytes) -> Iterator[tuple[DumpPart, bytes]]:
        """Take the next piece of a dump. After the last piece of a whole dump, nothing is held back."""
        yield self._part, piece


_STANDALONE = b"MongoDB dump, members: 0\n"  # releases up to 0.8.0 did not lock it


class MongodbReader(DumpReader):
    """Says whether a dump is of one moment, by its first line (`scripts/mongodb.sh`)."""

    def __init__(self) -> None:
        super().__init__()
        self._head = b""

    def feed(self, piece: bytes) -> Iterator[tuple[DumpPart, bytes]]:
        """See `DumpReader.feed`."""
        self._head += piece[: len(_STANDALONE) - len(self._head)]
        self.notes = [
            "the dump is not of one moment, as its server was standalone: it may have only some of the writes that "
            "were made during the backup"
            if self._head == _STANDALONE
            else "the dump is of one moment"
        ]
        yield self._part, piece


_MARIADB_HEADING = re.compile(
    rb"\n(?:-- (Current Database:|Table structure for table) `(.*)`|USE mysql;"
    rb"|LOCK TABLES `.*` WRITE;|UNLOCK TABLES;|CREATE TABLE `.*` \((?:\n  .*)+)(?=\n)"
)
_SEQUENCE = re.compile(
    rb"'(?:[^'\\\n]|\\.)*'|(?:next|last|set)val\((`((?:[^`]|``)+)`\.`(?:[^`]|``)+`)|`[^`]*`"
)
_HEADING_BYTES_MAX = 512


class MariadbReader(DumpReader):
    """Leaves each database before the next begins. If `USE` fails, the tables would replace those of the previous one.

    It also lets tables load whose defaults use sequences: those cannot be opened under `LOCK TABLES`, and may be in a
    later database.
    """

    def __init__(self) -> None:
        super().__init__()
        self._held, self._database, self._table = b"", "", ""
        self._begun = set[bytes]()  # databases
        self._last_byte = b" "

    def feed(self, piece: bytes) -> Iterator[tuple[DumpPart, bytes]]:
        """See `DumpReader.feed`."""
        data, at = self._last_byte + self._held + piece, 1
        end = data.rfind(b"\n", -_HEADING_BYTES_MAX) + 1 or len(data)  # a heading is never split
        if (table := data.rfind(b"\nCREATE TABLE `")) >= 0 and data.find(b";\n", table) < 0:
            end = table + 1  # nor is the definition of a table
        self._last_byte, self._held = data[end - 1 : end], data[end:]
        for heading in _MARIADB_HEADING.finditer(data, 0, end):
            yield self._part.counted(data[at : heading.start() + 1])
            at = heading.start() + 1
            yield self._part.counted(self._prefix(heading))
        yield self._part.counted(data[at:end])

    def _prefix(self, heading: re.Match[bytes]) -> bytes:
        """Note where the dump is, and return what to insert before this line."""
        line, name = heading[0][1:], heading[2] or b"mysql"
        if line.startswith(b"CREATE"):
            # Placeholders, which are dropped with their database when its turn comes.
            return b"".join(
                b"CREATE DATABASE IF NOT EXISTS `%s`; CREATE SEQUENCE IF NOT EXISTS %s;\n"
                % (database, sequence)
                for sequence, database in _SEQUENCE.findall(line)
                if sequence and database not in self._begun
            )
        if line.startswith(b"LOCK"):
            self._part.begin(self._table, "; some or all rows of this table are missing")
            return b"-- "
        if line.startswith((b"USE", b"-- Current")):
            self._begun.add(name)
            self._database = f"database {_text(name)}"
            self._part.begin(self._database)
            return b"USE information_schema;\n"
        if line.startswith(b"-- Table"):
            self._table = f"{self._database}, table {_text(name)}"
        self._part.begin(self._table)
        return b""


_QUOTE = re.compile(rb"""['"]|\$\w*\$|--""")
_END_OF_ROWS = b"\n\\.\n"
_DATABASE = re.compile(
    rb"UPDATE pg_catalog.pg_database SET datistemplate = false WHERE datname = E?'(.*)';\n", re.DOTALL
)
_OBJECT = re.compile(rb"-- (?:Data for )?Name: (?!\d+;|LARGE OBJECT )(.*); Type: ([A-Z ]+?)(?: DATA)?;")
_OLD_SERVER = re.compile(rb"-- Dumped from database version (9|10|11)\.")
_SETTING = b"-- Set by ALTER SYSTEM: "
_PASSWORD = re.compile(r"(?i)((?:password|secret|token|key)\w* ?= ?|://[^:/@]*:(?=.*@)).*")
_EMPTY_PATH = b"SELECT pg_catalog.set_config('search_path', '', false);\n"
_OWNER = re.compile(rb"; Owner: (.+?)(?:; Tablespace: .*)?\n")
# The statements that can have an expression or a literal, and so can run a user's function.
_DEFINITION = re.compile(
    rb"(?:CREATE|ALTER) (?:OR REPLACE |UNLOGGED |FOREIGN |UNIQUE |MATERIALIZED |CONSTRAINT )?"
    rb"(?:TABLE|INDEX|VIEW|DOMAIN|FUNCTION|PROCEDURE|AGGREGATE|POLICY|TRIGGER|RULE|STATISTICS|PUBLICATION) "
)
_HAS_STATEMENTS = re.compile(rb"CREATE (?:OR REPLACE )?(?:FUNCTION|PROCEDURE|RULE) ")
# These pass rows to a user's function or operator. Without its schemas, it may return something else instead of failing.
_COMPUTES = re.compile(
    rb'(?:CREATE (?:UNIQUE )?INDEX|ALTER .*?ADD CONSTRAINT) .*(?:\.(?:\w+|"[^"]*")\(|OPERATOR\()', re.DOTALL
)
_TIMESCALEDB = re.compile(rb"CREATE EXTENSION IF NOT EXISTS timescaledb WITH SCHEMA (.+);\n")
_COPY = re.compile(rb'(COPY ((?:"[^"]*"|[^" ])+) .*) stdin;\n', re.DOTALL)


class PostgresReader(DumpReader):
    """Splits a dump into the roles and the databases, and lets psql continue safely after an error.

    psql ends if it cannot connect to a database, so each is a part of its own. And if a `COPY` cannot start, psql
    executes the rows as SQL, so each is tried without rows first.
    """

    def __init__(self) -> None:
        super().__init__()
        self._pending = bytearray()
        self._scanned = 0  # of `_pending`: whole lines that end within `_quote`
        self._quote = self._encoding = self._restrict_key = self._owner = self._after_rows = b""
        self._rows_tail = b""  # the last bytes that were passed on, while within the rows of a table
        self._can_continue = True
        self._definition = list[bytes]()  # the lines of one that has not ended yet
        self._after_tables = b""  # ends an extension's mode for restores

    def feed(self, piece: bytes) -> Iterator[tuple[DumpPart, bytes]]:
        """See `DumpReader.feed`."""
        self._pending += piece
        while self._pending:
            if self._rows_tail:
                yield self._part.counted(self._take_rows())
            elif line := self._take_line():
                rewritten = self._rewritten(line)  # which may begin another part
                yield self._part.counted(rewritten)
            else:
                return

    def _take(self, count: int) -> bytes:
        taken, self._scanned = bytes(self._pending[:count]), 0
        del self._pending[:count]
        return taken

    def _take_rows(self) -> bytes:
        tail, self._rows_tail = self._rows_tail, b""
        data = tail + self._pending
        if (at := data.find(_END_OF_ROWS)) >= 0:
            return self._take(at + len(_END_OF_ROWS) - len(tail)) + self._after_rows
        self._rows_tail = data[1 - len(_END_OF_ROWS) :]
        return self._take(len(self._pending))

    def _take_line(self) -> bytes:
        """Take all up to the next newline outside quotes, so that no text in a function counts as a statement."""
        data = self._pending
        while end := data.find(b"\n", self._scanned) + 1:
            at, self._scanned = self._scanned, end
            while True:
                if self._quote:
                    if (at := data.find(self._quote, at, end)) < 0:
                        break
                    at, self._quote = at + len(self._quote), b""
                elif (found := _QUOTE.search(data, at, end)) and found[0] != b"--":
                    at, self._quote = found.end(), bytes(found[0])
                else:
                    return self._take(end)
        return b""

    def _rewritten(self, line: bytes) -> bytes:
        if self._definition or (self._owner and _DEFINITION.match(line)):
            return self._read_definition(line)
        if line.startswith(b"--"):
            return self._read_comment(line)
        if line.startswith(b"SET client_encoding = "):
            self._encoding = line
        elif line.startswith((b"\\restrict ", b"\\unrestrict ")):
            self._restrict_key = line.partition(b"\\restrict ")[2]
        elif found := _DATABASE.fullmatch(line):
            self._part = DumpPart(_text(found[1]).replace("''", "'").replace("\\\\", "\\"))
            self._owner = b""
            return self._encoding + line
        elif line.startswith((b"DROP DATABASE ", b"CREATE DATABASE ")) and self._can_continue:
            # Otherwise the rows would be added to those of a database that could not be dropped.
            return self._unrestricted(b"\\set ON_ERROR_STOP on\n" + line + b"\\set ON_ERROR_STOP off\n")
        elif found := _COPY.fullmatch(line):
            self._rows_tail = b"\n"
            if self._can_continue:
                return self._guarded_copy(found[1], found[2])
            self._after_rows = sql.EMPTY_PATH
            return sql.WIDEN_PATH + line
        elif line.startswith(b"REFRESH MATERIALIZED VIEW "):
            if self._can_continue:
                return self._end_tables() + sql.refresh_or_postpone(line)
            return self._end_tables() + sql.with_schemas(line, only_if_needed=False)
        elif found := _TIMESCALEDB.fullmatch(line):
            return line + self._begin_timescaledb(found[1])
        elif line == _EMPTY_PATH:
            self._owner = b"$user"
            return line + sql.search_path_of(self._owner)
        return line

    def _read_definition(self, line: bytes) -> bytes:
        """Collect the lines of a statement. One that may contain other statements ends only before an empty line."""
        lines = self._definition
        lines.append(line)
        if _HAS_STATEMENTS.match(lines[0]):
            has_ended = line == b"\n" and lines[-2].endswith(b";\n")
        else:
            has_ended = line.endswith(b";\n")
        if not has_ended:
            return b""
        statement, self._definition = b"".join(lines), []
        return sql.with_schemas(statement, only_if_needed=not _COMPUTES.match(statement))

    def _begin_timescaledb(self, schema: bytes) -> bytes:
        """Outside its mode for restores, TimescaleDB takes the statements of a dump for changes of its hypertables."""
        self.notes.append(
            f"database {self._part.database} has TimescaleDB, which needs the same version as when the dump was made; "
            "check its hypertables"
        )
        self._after_tables = b"SELECT %s.timescaledb_post_restore();\n" % schema
        return b"SELECT %s.timescaledb_pre_restore();\n" % schema

    def _end_tables(self) -> bytes:
        statement, self._after_tables = self._after_tables, b""
        return statement

    def _guarded_copy(self, copy: bytes, table: bytes) -> bytes:
        begin, self._after_rows = sql.without_checks(table)
        choice = b"\\if :ERROR\n%s\n\\else\n%s stdin\n\\endif\n" % (sql.DISCARD_ROWS, copy)
        return begin + copy + b" '/dev/null';\n" + self._unrestricted(choice) + b";\n"

    def _read_comment(self, line: bytes) -> bytes:
        database = f"database {self._part.database}"
        if (found := _OBJECT.match(line)) and found[2] != b"DATABASE":
            loss = "; no rows of this table were loaded" if found[0].endswith(b" TABLE DATA;") else ""
            self._part.begin(f"{database}, {_text(found[2].lower())} {_text(found[1])}", loss)
            if (owner := _OWNER.search(line)) and owner[1] != self._owner:
                self._owner = owner[1]
                return line + sql.search_path_of(self._owner)
        elif line == b"-- PostgreSQL database dump complete\n":
            self._part.begin(database)
            return self._end_tables() + (sql.REFRESH_POSTPONED if self._can_continue else line)
        elif line.startswith(_SETTING):
            setting = _PASSWORD.sub(r"\1***", _text(line.removeprefix(_SETTING)).strip())
            self.notes.append(f"ALTER SYSTEM setting not applied; set it again if you need it: {setting}")
        elif _OLD_SERVER.match(line):  # it has no COPY with WHERE
            self._can_continue = False
            return self._unrestricted(b"\\set ON_ERROR_STOP on\n")
        return line

    def _unrestricted(self, commands: bytes) -> bytes:
        """Allow psql's own commands, which the dump may have turned off."""
        key = self._restrict_key
        return b"\\unrestrict " + key + commands + b"\\restrict " + key if key else commands


def _text(data: bytes) -> str:
    return data.decode(errors="replace")
