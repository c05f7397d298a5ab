"""The write-ahead file of the log is copied into the database at its size, whatever the size of the entries."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from covey import errors
from manager.raft.io import sqlite_log
from manager.raft.io.keys import DataKey
from manager.raft.io.sqlite_log import LogWrite, SqliteLog
from tests.support.store.raft_files import entries

DUE_BYTES = 400_000
WRITE_BYTES_MAX = 60_000  # the pages of one write
WRITES = 200


@pytest.fixture
def log(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[SqliteLog]:
    monkeypatch.setattr(sqlite_log, "LOG_CHECKPOINT_BYTES", DUE_BYTES)
    with closing(SqliteLog(tmp_path / "log.db", "c1", DataKey(bytes(32)))) as made:
        yield made


def write_singly(log: SqliteLog, entry_bytes: int) -> int:
    """Write as the disk's thread does. Returns the size of the write-ahead file, which never shrinks."""
    for entry in entries(1, WRITES, data=bytes(entry_bytes)):
        log.write([LogWrite(None, [entry])])
        log.checkpoint_if_due()
    return log.path.with_name("log.db-wal").stat().st_size


@pytest.mark.parametrize("entry_bytes", [1, 300, 20_000])
def test_the_file_stays_near_its_size(log: SqliteLog, entry_bytes: int) -> None:
    statements = list[str]()
    log.database.set_trace_callback(statements.append)
    assert DUE_BYTES <= write_singly(log, entry_bytes) < DUE_BYTES + WRITE_BYTES_MAX
    checkpoints = sum("wal_checkpoint" in each for each in statements)
    assert 2 <= checkpoints <= WRITES * WRITE_BYTES_MAX // DUE_BYTES, (
        "what is left in the file does not count"
    )
    assert list(log.entries()) == entries(1, WRITES, data=bytes(entry_bytes))


def test_a_checkpoint_without_room_is_not_tried_after_every_write(
    log: SqliteLog, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def refuse() -> None:
        raise errors.ResourceExhausted("no space left")

    monkeypatch.setattr(log, "checkpoint", refuse)
    size = write_singly(log, 300)
    assert caplog.messages == ["no space left"] * (size // DUE_BYTES) != []
