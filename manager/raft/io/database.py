"""Opens the log's sqlite file for one process, and checks which cluster and format it is."""

import os
import sqlite3
from pathlib import Path

from covey import errors, limits
from covey.errors import LogFailed
from covey.io.files import sync_directory
from covey.io.reserved_room import keeping_room
from covey.io.sqlite_wal import lost_frame

from .files import make_directory, refusal, rejoin, sync_file

FORMAT = 2
_CREATED = "log-created"
# What sqlite raises. If a message quotes damaged bytes, decoding it fails.
SQLITE_ERRORS = (sqlite3.Error, UnicodeDecodeError)


def connect(path: Path) -> sqlite3.Connection:
    """Open or create a database that only we can read, for one process."""
    try:
        make_directory(path.parent)
        if not path.exists():
            # Created here to set its mode. sqlite gives its other files the same.
            os.close(os.open(path, os.O_CREAT | os.O_RDWR, 0o600))
        # A process that was killed may have left writes in the page cache that it never synced. They are about to be
        # read and relied on, so they must be durable first.
        sync_file(path.with_name(f"{path.name}-wal"))
        sync_directory(path.parent)
    except OSError as error:
        raise refusal(path, error) from error
    database = sqlite3.connect(path, timeout=0, isolation_level=None, check_same_thread=False)
    database.text_factory = lambda text: text.decode(errors="replace")  # damaged text is found by its content
    try:
        database.execute("PRAGMA locking_mode = EXCLUSIVE")
    except SQLITE_ERRORS as error:
        database.close()
        raise unopened(path, error) from error
    return database


def probe(path: Path, cluster_id: str) -> int | None:
    """Give the format of a log, None if there is none yet; raises `FailedPrecondition` if it is not ours.

    To be called before anything else opens the log: sqlite deletes what it takes for an incomplete end.
    """
    # SQLite would delete the write-ahead file of an empty database.
    if not path.exists() or not path.stat().st_size:
        _refuse_if_lost(path)
        return None
    ahead = path.with_name(f"{path.name}-wal")
    if (frame := lost_frame(ahead)) is not None:
        raise errors.Corrupt(
            f"the write-ahead file {ahead} of the log is damaged before frame {frame}, which was durable; "
            f"{rejoin(path.parent)}"
        )
    database = connect(path)
    try:
        found = format_of(database, path, cluster_id)
    except SQLITE_ERRORS as error:
        raise unopened(path, error) from error
    finally:
        with keeping_room(path, limits.log_reserved_bytes):
            database.close()
    if found is None:
        _refuse_if_lost(path)
    return found


def note_created(path: Path) -> None:
    """Record beside a log that it exists, so that its loss is not taken for the first start of a manager."""
    marker = path.with_name(_CREATED)
    if not marker.exists():
        marker.touch(mode=0o600)
        sync_directory(path.parent)


def _refuse_if_lost(path: Path) -> None:
    if path.with_name(_CREATED).exists():
        raise errors.Corrupt(
            f"the log {path} is {'empty' if path.exists() else 'missing'}, but this manager "
            f"had one; restore a copy of {path.parent}. Or, {rejoin(path.parent)}"
        )


def format_of(database: sqlite3.Connection, path: Path, cluster_id: str) -> int | None:
    """Do the same for a database that is open."""
    tables = {row[0] for row in database.execute("SELECT name FROM sqlite_master").fetchall()}
    if not tables:
        return None
    if "meta" not in tables:
        raise errors.FailedPrecondition(f"{path} is a database, but not a log of Covey; move it away")
    facts = dict(database.execute("SELECT key, value FROM meta WHERE key IN ('format', 'cluster_id')"))
    format, owner = facts.get("format"), facts.get("cluster_id")
    if not isinstance(format, int) or not isinstance(owner, str):
        raise errors.Corrupt(
            f"the log {path} is damaged: its format or cluster is missing; {rejoin(path.parent)}"
        )
    if format != FORMAT:
        raise errors.FailedPrecondition(
            f"the log {path} has format {format}, and this version reads {FORMAT}; run the version that wrote it"
        )
    if owner != cluster_id:
        raise errors.FailedPrecondition(
            f"the log {path} belongs to cluster {owner}, and this node to {cluster_id}; move it away"
        )
    return format


def unopened(path: Path, error: Exception) -> errors.CoveyError:
    """Make an error with a remedy from what sqlite raised."""
    code = getattr(error, "sqlite_errorcode", 0) & 0xFF
    if code in {sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED}:
        return errors.FailedPrecondition(
            f"the log {path} is in use: another manager runs on this state; stop it"
        )
    damaged = {
        sqlite3.SQLITE_NOTADB,
        sqlite3.SQLITE_CORRUPT,
        sqlite3.SQLITE_ERROR,
    }  # the last: its tables are not ours
    if code in damaged or isinstance(error, UnicodeDecodeError):
        return errors.Corrupt(f"the log {path} is damaged ({error}); {rejoin(path.parent)}")
    return refused_write(path, error) or LogFailed(f"the log {path} cannot be used ({error}); check the disk")


def refused_write(path: Path, error: Exception) -> errors.ResourceExhausted | None:
    """Return the error for a write that was refused, or None if something else has failed.

    Nothing has changed on the disk then, and the write can be tried again. sqlite has a code of its own only for a full
    disk. An exhausted quota (EDQUOT) is for it a failed write like any other. A failed fsync has another code: it leaves
    unknown what is on the disk.
    """
    code = getattr(error, "sqlite_errorcode", 0)
    if code == sqlite3.SQLITE_FULL:
        return errors.ResourceExhausted(f"no space left for {path}; free some on that disk")
    if code == sqlite3.SQLITE_IOERR_WRITE:
        return errors.ResourceExhausted(
            f"cannot write {path}; if a quota is used up, free some space or raise it, else check the disk"
        )
    return None
