"""A checksum of all rows of the agent's database, because sqlite reads a changed byte as other content.

It is the XOR of the rows' digests, so a transaction hashes only what it writes, and a row that has vanished is noticed
too. It is kept in a table of its own, which earlier releases do not read. Triggers set it to NULL whenever a row is
written. So a file that an earlier release has written to since has no checksum, instead of a wrong one.
"""

import hashlib
import sqlite3
from collections.abc import Iterable

import msgspec

DIGEST_BYTES = 16

Key = tuple[str, str]

_INVALIDATE = "BEGIN UPDATE checksum SET value = NULL WHERE value IS NOT NULL; END"
_SCHEMA = (
    "CREATE TABLE IF NOT EXISTS checksum AS SELECT NULL AS value",
    f"CREATE TRIGGER IF NOT EXISTS inserted AFTER INSERT ON rows {_INVALIDATE}",
    f"CREATE TRIGGER IF NOT EXISTS updated AFTER UPDATE ON rows {_INVALIDATE}",
    f"CREATE TRIGGER IF NOT EXISTS deleted AFTER DELETE ON rows {_INVALIDATE}",
)


def find_damage(sqlite: sqlite3.Connection) -> str:
    """Say what is wrong with a database that was just opened; "" if nothing is."""
    (verdict,) = sqlite.execute("PRAGMA quick_check(1)").fetchone()
    if verdict != "ok":
        return " ".join(verdict.split())
    if not sqlite.execute("SELECT 1 FROM sqlite_master WHERE name = 'checksum'").fetchone():
        return ""
    stored = sqlite.execute("SELECT value FROM checksum").fetchall()
    if stored == [(None,)] or stored == [(_as_bytes(_of_rows(sqlite)),)]:
        return ""
    return "its rows do not match their checksum"


def begin(sqlite: sqlite3.Connection) -> None:
    """Give an intact database a checksum, unless it has one. To be called in a transaction."""
    for statement in _SCHEMA:
        sqlite.execute(statement)
    if sqlite.execute("SELECT value FROM checksum").fetchone() == (None,):
        _store(sqlite, _of_rows(sqlite))


def write_rows(sqlite: sqlite3.Connection, rows: Iterable[tuple[Key, bytes | None]]) -> None:
    """Replace rows, or remove those without a body, and update the checksum. To be called in a transaction."""
    (stored,) = sqlite.execute("SELECT value FROM checksum").fetchone()
    total = _of_rows(sqlite) if stored is None else int.from_bytes(stored)
    for key, body in rows:
        for (old,) in sqlite.execute("SELECT body FROM rows WHERE kind = ? AND id = ?", key).fetchall():
            total ^= _digest((*key, old))
        if body is None:
            sqlite.execute("DELETE FROM rows WHERE kind = ? AND id = ?", key)
        else:
            sqlite.execute("INSERT OR REPLACE INTO rows VALUES (?, ?, ?)", (*key, body))
            total ^= _digest((*key, body))
    _store(sqlite, total)


def _store(sqlite: sqlite3.Connection, total: int) -> None:
    sqlite.execute("UPDATE checksum SET value = ?", (_as_bytes(total),))


def _of_rows(sqlite: sqlite3.Connection) -> int:
    total = 0
    for row in sqlite.execute("SELECT kind, id, body FROM rows"):
        total ^= _digest(row)
    return total


def _digest(row: tuple[object, ...]) -> int:
    return int.from_bytes(hashlib.blake2b(msgspec.msgpack.encode(row), digest_size=DIGEST_BYTES).digest())


def _as_bytes(total: int) -> bytes:
    return total.to_bytes(DIGEST_BYTES)
