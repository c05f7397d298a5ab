"""The SQLite file with the usage history. It blocks, and belongs to one thread.

Each minute is added to one step of each length, so nothing is summed up later. Rows are ordered by time: a write then
changes a few pages, however many services there are. Steps are deleted by whole hours.
"""

import os
import sqlite3
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from covey import limits
from covey.errors import Unavailable
from covey.model.quantity import data_size
from covey.usage_metrics import DISK_FREE, METRICS, STEPS_S
from covey.v1.usage_pb2 import UsageSeries

from .minute import NODE, Minute

_HOUR_S = STEPS_S[-1]
_KEPT_S = dict(zip(STEPS_S, (limits.usage_history_minutes_kept_s, 7 * 86_400), strict=False))
_PAGE_BYTES = 4_096
_LOG_PAGES = (
    250  # then the write-ahead log is copied to the file, which is the only time that the disk is synced
)
_TRIMMED_AT, _REFUSED_AT = 0.84, 0.9  # shares of the bound; the rest is for the log
_NO_DAMAGE = (
    *(sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR, sqlite3.SQLITE_CANTOPEN),
    *(sqlite3.SQLITE_READONLY, sqlite3.SQLITE_BUSY, sqlite3.SQLITE_NOMEM),
)

_LOWEST = f"""CASE WHEN {DISK_FREE.name}_sum = 0 THEN {{1}} WHEN excluded.{DISK_FREE.name}_sum = 0 THEN {{0}}
    ELSE min({{0}}, {{1}}) END"""
_MERGED_BY = {"sampled_ms": "{} + {}"} | {
    f"{metric.name}_{part}": merge
    for metric in METRICS
    for part, merge in (("sum", "{} + {}"), ("peak", _LOWEST if metric is DISK_FREE else "max({}, {})"))
}
_CREATE = f"""CREATE TABLE IF NOT EXISTS steps (step_s, at_s, name, {", ".join(_MERGED_BY)},
    PRIMARY KEY (step_s, at_s, name)) WITHOUT ROWID"""
_ADD = f"""INSERT INTO steps VALUES (?, ?, ?{", ?" * len(_MERGED_BY)}) ON CONFLICT DO UPDATE SET
    {", ".join(f"{name} = {merge.format(name, f'excluded.{name}')}" for name, merge in _MERGED_BY.items())}"""  # noqa: S608
_SERIES = f"""WITH RECURSIVE times(t) AS (SELECT :start UNION ALL SELECT t + :step FROM times WHERE t + :step <= :until)
    SELECT {", ".join(f"ifnull({name}, 0)" for name in _MERGED_BY)}
    FROM times LEFT JOIN steps ON step_s = :step AND at_s = t AND name = :name"""  # noqa: S608


class HistoryFile:
    """Methods raise `Unavailable`. A file that is damaged is removed then, and the next call begins a new one."""

    def __init__(self, path: Path, kept_s: int, bytes_max: int = limits.usage_history_bytes_max) -> None:
        self._path, self._kept_s, self._pages_max = path, kept_s, bytes_max // _PAGE_BYTES
        self._connection: sqlite3.Connection | None = None

    def add(self, minute: Minute) -> None:
        """Add a minute or a part of one, and delete what is too old or too much."""
        with self._opened() as db:
            disk = os.statvfs(self._path.parent)
            if disk.f_bavail * disk.f_frsize < limits.usage_history_free_bytes_min:
                least = data_size(limits.usage_history_free_bytes_min)
                raise Unavailable(f"the disk of {self._path} has less than {least} free")
            for step_s in STEPS_S:
                oldest_s = _oldest_s(db, step_s)
                # One hour at a time, so that a clock that is far ahead for a moment does not cost all.
                kept_s = min(_KEPT_S.get(step_s, self._kept_s), self._kept_s)
                if oldest_s is not None and oldest_s - oldest_s % _HOUR_S + _HOUR_S <= minute.at_s - kept_s:
                    _delete_oldest_hour(db, step_s)
            self._trim(db)
            for step_s in STEPS_S:
                at_s = minute.at_s - minute.at_s % step_s
                db.executemany(_ADD, ((step_s, at_s, name, *row) for name, row in minute.rows.items()))

    def step_s(self, since_s: int, until_s: int, least_s: int) -> int:
        """Return the shortest step from `least_s` on that reaches back far enough, and gives not too many points."""
        least_s = max(least_s, (until_s - since_s) // limits.usage_history_points_max)
        with self._opened() as db:
            query = "SELECT min(at_s) FROM steps WHERE step_s = ? AND at_s > ?"
            (first_s,) = db.execute(query, (_HOUR_S, since_s - _HOUR_S)).fetchone()
            for step_s in (each for each in STEPS_S if each >= least_s):
                oldest_s = _oldest_s(db, step_s)
                if first_s is None or (oldest_s is not None and oldest_s < first_s + _HOUR_S):
                    return step_s
        return _HOUR_S

    def services(self, since_s: int, until_s: int) -> tuple[list[str], int]:
        """Name the services of these hours, and count those that are left out: they used least CPU and memory."""
        cpu, memory = Counter[str](), Counter[str]()
        query = "SELECT name, cpu_sum, memory_peak FROM steps WHERE step_s = ? AND at_s BETWEEN ? AND ? AND name != ?"
        with self._opened() as db:
            for name, used, peak in db.execute(query, (_HOUR_S, since_s - _HOUR_S + 1, until_s, NODE)):
                cpu[name] += used
                memory[name] = max(memory[name], peak)
            most = limits.usage_history_services_max
            names = sorted({name for each in (cpu, memory) for name, _ in each.most_common(most)})
        return names, len(cpu) - len(names)

    def series(self, name: str, since_s: int, until_s: int, step_s: int) -> UsageSeries:
        """Return the steps of a service or of the node, with zeros where nothing is recorded."""
        found = UsageSeries(service_name=name, start_s=since_s - since_s % step_s, step_s=step_s)
        asked = {"name": name, "start": found.start_s, "until": until_s, "step": step_s}
        with self._opened() as db:
            columns: list[Sequence[int]] = list(zip(*db.execute(_SERIES, asked), strict=True))
            found.sampled_ms.extend(columns[0])
            for metric, sums, peaks in zip(METRICS, columns[1::2], columns[2::2], strict=True):
                if any(sums):
                    found.metrics[metric.name].sums.extend(sums)
                    found.metrics[metric.name].peaks.extend(peaks)
        return found

    def close(self) -> None:
        """Close the file. The next call opens it again."""
        if self._connection is not None:
            self._connection.close()
        self._connection = None

    def remove(self) -> None:
        """Delete the whole history."""
        self.close()
        try:
            for suffix in ("-wal", "-journal", ""):
                Path(f"{self._path}{suffix}").unlink(missing_ok=True)
        except OSError as error:
            raise Unavailable(f"cannot remove {self._path}: {error.strerror}") from error

    def _trim(self, db: sqlite3.Connection) -> None:
        """Make room at the cost of the steps of which there are most, so that the coarse ones last longest."""
        size = "SELECT page_count - freelist_count FROM pragma_page_count, pragma_freelist_count"
        count = "SELECT count(*) FROM steps WHERE step_s = ? AND name = ?"
        while db.execute(size).fetchone()[0] > self._pages_max * _TRIMMED_AT:
            steps, step_s = max((db.execute(count, (each, NODE)).fetchone()[0], each) for each in STEPS_S)
            if not steps or not _delete_oldest_hour(db, step_s):
                raise ValueError("it is full, but has no steps")
            db.commit()

    @contextmanager
    def _opened(self) -> Iterator[sqlite3.Connection]:
        """One transaction. SQLite has no checksums, so damage may also show as a value of the wrong type."""
        try:
            if self._connection is None or not self._path.exists():
                self.close()
                self._open()
            assert self._connection is not None
            with self._connection:
                yield self._connection
        except (sqlite3.Error, OSError, TypeError, ValueError) as error:
            self.close()
            if isinstance(error, OSError) or getattr(error, "sqlite_errorcode", 0) & 0xFF in _NO_DAMAGE:
                raise Unavailable(f"cannot use {self._path}: {error}") from error
            self.remove()
            raise Unavailable(f"{self._path} was damaged, so the history begins again: {error}") from error

    def _open(self) -> None:
        self._path.touch(0o600)
        self._connection = sqlite3.connect(self._path, timeout=0)
        for pragma in (
            f"page_size = {_PAGE_BYTES}",
            "locking_mode = EXCLUSIVE",  # no shared memory, which a full disk turns into SIGBUS
            "journal_mode = WAL",
            "synchronous = NORMAL",  # a power cut may cost the last minutes, but not the file
            "secure_delete = OFF",
            "cache_size = 256",
            f"wal_autocheckpoint = {_LOG_PAGES}",
            f"journal_size_limit = {2 * _LOG_PAGES * _PAGE_BYTES}",
            f"max_page_count = {int(self._pages_max * _REFUSED_AT)}",
        ):
            self._connection.execute(f"PRAGMA {pragma}")
        self._connection.execute(_CREATE)
        (columns,) = self._connection.execute("SELECT count(*) FROM pragma_table_info('steps')").fetchone()
        for name in list(_MERGED_BY)[columns - 3 :]:  # those that an earlier release did not have
            self._connection.execute(f"ALTER TABLE steps ADD COLUMN {name} DEFAULT 0")


def _oldest_s(db: sqlite3.Connection, step_s: int) -> int | None:
    oldest_s: int | None = db.execute("SELECT min(at_s) FROM steps WHERE step_s = ?", (step_s,)).fetchone()[0]
    return oldest_s


def _delete_oldest_hour(db: sqlite3.Connection, step_s: int) -> int:
    end_s = ((_oldest_s(db, step_s) or 0) // _HOUR_S + 1) * _HOUR_S
    return db.execute("DELETE FROM steps WHERE step_s = ? AND at_s < ?", (step_s, end_s)).rowcount
