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
        if line.startswith(b"--"):
            return self._read_comment(line)
        if line.startswith(b"SET client_encoding = "):
            self._encoding = line
        elif line.startswith((b"\\restrict ", b"\\unrestrict ")):
            self._restrict_key = line.partition(b"\\restrict ")[2]
        elif found := _DATABASE.fullmatch(line):
            self._part = DumpPart(_text(found[1]).replace("''", "'").replace("\\\\", "\\"))
            return self._encoding + line
        elif line.startswith((b"DROP DATABASE ", b"CREATE DATABASE ")) and self._can_continue:
            # Otherwise the rows would be added to those of a database that could not be dropped.
            return self._unrestricted(b"\\set ON_ERROR_STOP on\n" + line + b"\\set ON_ERROR_STOP off\n")
        elif found := _COPY.fullmatch(line):
            self._rows_tail = b"\n"
            return self._guarded_copy(found[1], found[2]) if self._can_continue else line
        elif line.startswith(b"REFRESH MATERIALIZED VIEW ") and self._can_continue:
            return sql.refresh_or_postpone(line)
        elif line == _EMPTY_PATH:
            self._owner = b"$user"
            return sql.search_path_of(self._owner)
        return line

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
        elif line == b"-- PostgreSQL database dump complete\n" and self._can_continue:
            self._part.begin(database)
            return sql.REFRESH_POSTPONED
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
