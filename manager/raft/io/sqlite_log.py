"""The sqlite file that holds the log: STATE/manager/log.db. Synchronous; used from one thread at a time.

The entries and the one row of `state` are encrypted, and bound to cluster, member and index, so that no row can be
taken for another. `state` is written with every transaction and says where the log begins and ends, so that a missing
row is noticed. `meta` has what is needed to decrypt them.
"""

import contextlib
import logging
import secrets
import sqlite3
import struct
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import msgspec
from msgspec import Struct

from covey import errors
from covey.errors import LogFailed
from covey.io.reserved_room import ReservedRoom
from covey.io.sqlite_wal import has_reached

from ..entry import EntryKind, HardState, RaftEntry, SnapshotMark
from .database import FORMAT, SQLITE_ERRORS, connect, format_of, refused_write, unopened
from .files import rejoin
from .keys import SALT_BYTES, CounterCipher, DataKey, DecryptionFailed

LOG_CHECKPOINT_BYTES = 4 * 1024 * 1024  # size at which sqlite's write-ahead log is copied into the database

_SCHEMA = """
CREATE TABLE meta (key TEXT PRIMARY KEY, value) WITHOUT ROWID;
CREATE TABLE session (number INTEGER PRIMARY KEY, salt BLOB);
CREATE TABLE state (place INTEGER PRIMARY KEY, session INTEGER, number INTEGER, sealed BLOB);
CREATE TABLE entry (place INTEGER PRIMARY KEY, term INTEGER, kind INTEGER, session INTEGER, number INTEGER,
                    sealed BLOB);
"""
_ABOUT = struct.Struct(">QQB")  # index, term, kind
_log = logging.getLogger(__name__)


class LogState(Struct, frozen=True, array_like=True):
    """Hard state, and where the log begins and ends. `installed`: of the last snapshot that replaced the log, else 0."""

    hard_state: HardState = HardState()
    kept_index: int = 0
    kept_term: int = 0
    last_index: int = 0
    installed: int = 0


class LogWrite(Struct, frozen=True, gc=False):
    """What one `Disk.write` asks for."""

    hard_state: HardState | None
    entries: Sequence[RaftEntry]


class SqliteLog:
    """A member's log in one sqlite database; the package explains the settings."""

    def __init__(self, path: Path, cluster_id: str, key: DataKey, copy_of: int = 0) -> None:
        """Open or create the log of a cluster; raises `FailedPrecondition` or `Corrupt` if the file is not ours.

        A new log gets a new Raft id, unless it is to be the copy of the log with the id `copy_of`.
        """
        self.path = path
        self._key = key
        self._ahead = path.with_name(f"{path.name}-wal")
        self._checkpoint_bytes = LOG_CHECKPOINT_BYTES
        self._written = False  # since the last checkpoint was tried
        self._room: ReservedRoom | None = None
        self._ciphers: dict[int, CounterCipher] = {}
        self._session = 0  # whose cipher encrypts; 0 until the first write
        self.database = connect(path)
        try:
            self._open(cluster_id, copy_of)
        except SQLITE_ERRORS as error:
            self.database.close()
            raise unopened(path, error) from error
        except errors.CoveyError:
            self.database.close()
            raise

    def _open(self, cluster_id: str, copy_of: int) -> None:
        found = format_of(self.database, self.path, cluster_id)
        self._pragma("journal_mode = WAL", "wal")
        self.database.execute("PRAGMA synchronous = FULL")
        self._pragma("synchronous", 2)
        self._pragma("wal_autocheckpoint = 0", 0)
        self.database.execute("PRAGMA secure_delete = OFF")  # everything in the file is encrypted
        # At random, so that a member that lost its disk is not taken for the one that voted.
        id = (copy_of or secrets.randbelow(2**63 - 1) + 1) if found is None else self._meta("id")
        self.id: int = id
        self._about_entry = f"entry\0{cluster_id}\0{id}\0".encode()
        self._about_state = f"state\0{cluster_id}\0{id}\0".encode()
        if found is None:
            self._create(cluster_id)
        if self._meta("key") != self._key.fingerprint:
            raise errors.FailedPrecondition(
                f"the log {self.path} is encrypted with a different key from the one beside "
                f"it; restore the correct key. Or, {rejoin(self.path.parent)}"
            )
        self._checkpoint_if_room()
        self.state = self._read_state()

    def reserve(self, size: int) -> None:
        """From now on keep room for a full disk: `size` bytes for each of the two files. Raises `OSError`."""
        self._room = ReservedRoom(self.path, size)

    def _create(self, cluster_id: str) -> None:
        meta = {"format": FORMAT, "cluster_id": cluster_id, "id": self.id, "key": self._key.fingerprint}
        self.database.execute("BEGIN IMMEDIATE")
        for statement in filter(str.strip, _SCHEMA.split(";")):
            self.database.execute(statement)
        self.database.executemany("INSERT INTO meta VALUES (?, ?)", meta.items())
        self._begin_session()
        self._write_state(LogState(), self._ciphers[self._session])
        self.database.execute("COMMIT")

    def _pragma(self, pragma: str, expected: str | int) -> None:
        answer = self.database.execute(f"PRAGMA {pragma}").fetchone()
        if answer != (expected,):
            raise errors.FailedPrecondition(
                f"sqlite answers {answer} to {pragma} for {self.path}, not {expected}"
            )

    def _meta(self, key: str) -> Any:
        row = self.database.execute("SELECT value FROM meta WHERE key = ?", (key,)).fetchone()
        return row[0] if row else None

    # --- reading ---

    def entries(self) -> Iterator[RaftEntry]:
        """Give all entries, in order. Raises `Corrupt` if one is damaged or missing, or there are too many."""
        place, term = self.state.kept_index, self.state.kept_term
        try:
            rows = self.database.execute("SELECT * FROM entry ORDER BY place")
            with contextlib.closing(rows):
                for row in rows:
                    entry = self._entry(place + 1, row)
                    if entry.term < term:
                        raise self._damaged(f"entry {entry.index}")
                    place, term = place + 1, entry.term
                    yield entry
        except SQLITE_ERRORS as error:
            raise unopened(self.path, error) from error
        if place != self.state.last_index:
            raise self._damaged(f"after entry {place}")

    def entry(self, place: int) -> RaftEntry:
        """Give an entry that must exist; raises `Corrupt`."""
        try:
            row = self.database.execute("SELECT * FROM entry WHERE place = ?", (place,)).fetchone()
        except SQLITE_ERRORS as error:
            raise unopened(self.path, error) from error
        if row is None:
            raise self._damaged(f"entry {place}")
        return self._entry(place, row)

    def _entry(self, expected: int, row: Sequence[Any]) -> RaftEntry:
        place, term, kind, session, number, sealed = row
        try:
            if place == expected:
                about = self._about_entry + _ABOUT.pack(place, term, kind)
                data = self._cipher_of(session).decrypt(number, sealed, about)
                return RaftEntry(place, term, EntryKind(kind), data)
        except (DecryptionFailed, ValueError, TypeError, struct.error):
            pass
        raise self._damaged(f"entry {expected}")

    def _read_state(self) -> LogState:
        row = self.database.execute("SELECT session, number, sealed FROM state").fetchone()
        if row is None:
            raise self._damaged("the state row")
        try:
            return msgspec.msgpack.decode(
                self._cipher_of(row[0]).decrypt(row[1], row[2], self._about_state), type=LogState
            )
        except (DecryptionFailed, msgspec.DecodeError, ValueError, TypeError, struct.error) as error:
            raise self._damaged("the state row") from error

    def _cipher_of(self, session: int) -> CounterCipher:
        if session not in self._ciphers:
            row = self.database.execute("SELECT salt FROM session WHERE number = ?", (session,)).fetchone()
            if row is None or not isinstance(row[0], bytes):
                raise self._damaged(f"session {session}")
            self._ciphers[session] = CounterCipher(self._key, "log", row[0])
        return self._ciphers[session]

    def _damaged(self, what: str) -> errors.Corrupt:
        return errors.Corrupt(f"the log {self.path} is damaged ({what}); {rejoin(self.path.parent)}")

    # --- writing ---

    def write(self, group: Sequence[LogWrite]) -> None:
        """Carry out the writes, one after the other, in one durable transaction.

        Raises `ResourceExhausted` if the disk or a quota is full: then nothing was written. Raises `LogFailed` if it is
        unknown what is on disk: then the log must not be used again.
        """
        try:
            self._write(group)
        except errors.ResourceExhausted:
            if not self._written:
                raise
            self.checkpoint()  # the write-ahead file then begins again, in the blocks that it has
            self._write(group)

    def _write(self, group: Sequence[LogWrite]) -> None:
        state, rows = self.state, list[tuple[object, ...]]()
        with self._transaction() as cipher:
            for write in group:
                if write.entries:
                    first, last = write.entries[0].index, write.entries[-1].index
                    if not state.kept_index < first <= state.last_index + 1:
                        raise errors.Bug(f"entry {first} does not continue the log: {state}")
                    if first <= state.last_index:
                        self._insert(rows)
                        self.database.execute("DELETE FROM entry WHERE place >= ?", (first,))
                    for place, entry in enumerate(write.entries, first):
                        assert entry.index == place, "entries follow each other without a gap"
                        about = self._about_entry + _ABOUT.pack(place, entry.term, entry.kind)
                        sealed = cipher.encrypt(entry.data, about)
                        rows.append((place, entry.term, int(entry.kind), self._session, *sealed))
                    state = msgspec.structs.replace(state, last_index=last)
                if write.hard_state is not None:
                    state = msgspec.structs.replace(state, hard_state=write.hard_state)
            self._insert(rows)
            self._write_state(state, cipher)
        self.state = state

    def _insert(self, rows: list[tuple[object, ...]]) -> None:
        self.database.executemany("INSERT INTO entry VALUES (?, ?, ?, ?, ?, ?)", rows)
        rows.clear()

    def _write_state(self, state: LogState, cipher: CounterCipher) -> None:
        number, sealed = cipher.encrypt(msgspec.msgpack.encode(state), self._about_state)
        self.database.execute(
            "INSERT OR REPLACE INTO state VALUES (0, ?, ?, ?)", (self._session, number, sealed)
        )

    def reset(self, mark: SnapshotMark, hard_state: HardState | None) -> None:
        """Delete all entries: a snapshot replaces them, and counts as installed from now on."""
        state = LogState(hard_state or self.state.hard_state, mark.index, mark.term, mark.index, mark.index)
        with self._transaction() as cipher:
            self.database.execute("DELETE FROM entry")
            self._write_state(state, cipher)
        self.state = state

    def compact(self, through: int) -> None:
        """Delete the entries up to and including an index."""
        if through <= self.state.kept_index:
            return
        assert through <= self.state.last_index, "only what is there is compacted"
        state = msgspec.structs.replace(self.state, kept_index=through, kept_term=self.entry(through).term)
        with self._transaction() as cipher:
            self.database.execute("DELETE FROM entry WHERE place <= ?", (through,))
            # Session numbers never fall along the log, because entries are only replaced by later writes.
            self.database.execute(
                "DELETE FROM session WHERE number < ? AND number < "
                "(SELECT coalesce(min(session), ?) FROM entry WHERE place = ?)",
                (self._session, self._session, through + 1),
            )
            self._write_state(state, cipher)
        self.state = state

    @contextlib.contextmanager
    def _transaction(self) -> Iterator[CounterCipher]:
        begins = not self._session
        try:
            self.database.execute("BEGIN IMMEDIATE")
            if begins:
                self._begin_session()
            yield self._ciphers[self._session]
            self.database.execute("COMMIT")
        except BaseException as error:
            # sqlite has rolled back already, or does now, or when the database is closed.
            if self.database.in_transaction:
                with contextlib.suppress(sqlite3.Error):
                    self.database.execute("ROLLBACK")
            if begins:
                self._ciphers.pop(self._session, None)
                self._session = 0
            if isinstance(error, SQLITE_ERRORS):
                raise self._failure(error) from error
            raise
        self._written = True
        self._keep_room()

    def _keep_room(self) -> None:
        if self._room is not None:
            self._room.keep()

    def _begin_session(self) -> None:
        newest = self.database.execute("SELECT coalesce(max(number), 0) FROM session").fetchone()[0]
        salt = secrets.token_bytes(SALT_BYTES)
        self.database.execute("INSERT INTO session VALUES (?, ?)", (newest + 1, salt))
        self._session = newest + 1
        self._ciphers[self._session] = CounterCipher(self._key, "log", salt)

    def _failure(self, error: Exception) -> errors.CoveyError:
        refused = refused_write(self.path, error)
        if refused is not None and not self.database.in_transaction:
            return refused
        return LogFailed(
            f"the log {self.path} failed ({error}), and the last write may be lost; nothing more is written; check "
            "the disk, then restart the manager"
        )

    # --- sqlite's write-ahead file ---

    def checkpoint_if_due(self) -> None:
        """Copy sqlite's write-ahead file into the database once it is large. Call it after a write."""
        try:
            is_due = has_reached(self._ahead, self._checkpoint_bytes)
        except OSError as error:  # no descriptor is left, say; sqlite has its own, and reports a failing disk
            _log.debug("cannot read %s: %s", self._ahead, error)
            is_due = True
        if is_due:
            self._checkpoint_if_room()

    def _checkpoint_if_room(self) -> None:
        try:
            self.checkpoint()
        except errors.ResourceExhausted as error:
            # Nothing is lost: the data stays in the write-ahead file until the next checkpoint.
            _log.error("%s", error)
            self._checkpoint_bytes += LOG_CHECKPOINT_BYTES

    def checkpoint(self) -> None:
        """Copy sqlite's write-ahead file into the database, so that its space is used again."""
        self._written = False
        try:
            busy, _, _ = self.database.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
        except SQLITE_ERRORS as error:
            raise self._failure(error) from error
        assert not busy, "nobody else has the log open"
        self._checkpoint_bytes = LOG_CHECKPOINT_BYTES
        self._keep_room()

    def close(self) -> None:
        """Close the file."""
        room, self._room = self._room, None
        with contextlib.nullcontext() if room is None else room.closing():
            self.database.close()
