"""A member's disk: log and snapshots, and the thread that writes the log."""

import asyncio
import contextlib
import logging
import queue
import threading
from collections import deque
from collections.abc import AsyncIterable, Callable, Iterable, Sequence
from pathlib import Path
from typing import Any, TypeVar

from msgspec import Struct

from covey import errors
from covey.errors import LogFailed

from ..entry import HardState, PersistentState, RaftEntry, SnapshotMark
from ..interfaces import SavedSnapshot
from .files import DirectoryLock, refusal
from .keys import DataKey
from .member_files import MemberFiles, open_files, read_state
from .snapshots import SnapshotFiles
from .sqlite_log import LogWrite, SqliteLog

LOG_GROUP_BYTES_MAX = 8 * 1024 * 1024  # written with one fsync
LOG_WRITES_QUEUED_MAX = 256  # further writers wait for the disk

R = TypeVar("R")
Job = Callable[[], None]
_log = logging.getLogger(__name__)


class _Waiting(Struct, frozen=True):
    """A write that waits for its transaction, and the future of whoever asked for it."""

    write: LogWrite
    future: asyncio.Future[None]
    size: int


class SqliteDisk:
    """A `RaftDisk` in STATE/manager. Make it with `open`.

    Writes are carried out in the order of the calls, and may be given while others are in progress: those that wait share
    one transaction and one fsync. If one is refused because the disk is full, so are those that would continue it.
    """

    def __init__(self, directory: Path, files: MemberFiles) -> None:
        self._directory = directory
        self._sqlite_log: SqliteLog = files.log
        self._snapshots: SnapshotFiles = files.snapshots
        self._lock: DirectoryLock = files.lock
        self._loop = asyncio.get_running_loop()
        self._jobs: queue.SimpleQueue[_Waiting | Job | None] = queue.SimpleQueue()  # None: finish
        self._room = asyncio.Semaphore(LOG_WRITES_QUEUED_MAX)
        self._failure: errors.CoveyError | None = None
        # Why a write was refused: the next entries may continue it, and there would be a gap before them.
        self._refused: errors.ResourceExhausted | None = None
        self._closing = False
        self._thread = threading.Thread(target=self._run_log_thread, name="covey-log", daemon=True)
        self._thread.start()

    @classmethod
    async def open(
        cls, directory: Path, cluster_id: str, key: DataKey | None = None, reserved_bytes: int = 0
    ) -> "SqliteDisk":
        """Open a member's files in `directory` (STATE/manager), or create them.

        Without `key`, it is read from the directory, or drawn at random if there is nothing yet. Each of the log's
        two files keeps `reserved_bytes` of the disk for when that is full.
        Raises the reason if the files belong to another cluster, have another format, are in use, or are damaged.
        """
        return cls(directory, await asyncio.to_thread(open_files, directory, cluster_id, key, reserved_bytes))

    @property
    def id(self) -> int:
        """This member's Raft id."""
        return self._sqlite_log.id

    async def load(self) -> PersistentState:
        """Read everything; raises `Corrupt`."""
        return await self._in_log_thread(lambda: read_state(self._sqlite_log, self._snapshots))

    async def write(self, hard_state: HardState | None, entries: Sequence[RaftEntry]) -> None:
        """Make both durable; what waits meanwhile shares the next fsync."""
        if hard_state is None and not entries:
            return
        await self._room.acquire()  # in the order of the calls
        try:
            self._refuse_if_stopped()
            future: asyncio.Future[None] = self._loop.create_future()
            size = sum(len(entry.data) for entry in entries)
            self._jobs.put(_Waiting(LogWrite(hard_state, entries), future, size))
            await future
        finally:
            self._room.release()

    async def save_snapshot(self, mark: SnapshotMark, chunks: Iterable[bytes]) -> None:
        """Write a snapshot, in another thread: writes to the log go on meanwhile."""
        self._refuse_if_stopped()
        if mark.index > self._sqlite_log.state.last_index:
            raise errors.Bug(
                f"a snapshot of {mark.index}, and the log ends at {self._sqlite_log.state.last_index}"
            )
        await self._in_thread(lambda: self._snapshots.save(mark, chunks))

    async def newest_snapshot(self) -> SavedSnapshot | None:
        """Find the newest intact snapshot."""
        since = self._sqlite_log.state.kept_index
        return await self._in_thread(lambda: self._snapshots.newest(since))

    async def stage_snapshot(self, mark: SnapshotMark, chunks: AsyncIterable[bytes]) -> None:
        """Write a leader's snapshot as it arrives; if it does not arrive completely, nothing of it stays."""
        self._refuse_if_stopped()
        # Not in a thread: if the call were cancelled meanwhile, nobody would delete the file.
        writer = self._snapshots.writer(mark)
        try:
            async for chunk in chunks:
                await self._in_thread(lambda chunk=chunk: writer.write(chunk))  # type: ignore[misc]
            await self._in_thread(writer.finish)
            await self._in_thread(lambda: self._snapshots.stage_only(mark.index))
        finally:
            writer.abandon()

    async def install_snapshot(self, mark: SnapshotMark, hard_state: HardState | None) -> None:
        """Replace the log by the staged snapshot, which counts once the transaction that empties the log is durable."""

        def install() -> None:
            staged = self._snapshots.staged()
            if staged != mark:
                raise errors.Bug(f"the snapshot {mark} is to be installed, and {staged} is staged")
            if (newest := self._snapshots.indexes()[-1:]) > [mark.index]:
                raise errors.Bug(f"the snapshot {mark} is to be installed over a newer one of {newest[0]}")
            self._sqlite_log.reset(mark, hard_state)
            try:
                self._snapshots.promote(mark.index)
            except OSError as error:
                raise LogFailed(
                    f"cannot put the snapshot of {mark.index} in {self._directory} into use "
                    f"({error.strerror}); check the disk, then restart the manager to complete the operation"
                ) from error

        await self._in_log_thread(install)

    async def compact(self, through: int) -> None:
        """Delete old snapshots, and the entries that no kept one needs."""
        self._refuse_if_stopped()
        oldest = await self._in_thread(self._snapshots.forget_old)
        if oldest is not None:
            await self._in_log_thread(
                lambda: self._sqlite_log.compact(min(oldest, through, self._sqlite_log.state.last_index))
            )

    async def close(self) -> None:
        """Finish pending writes, and close the files."""
        if not self._closing:
            self._closing = True
            self._jobs.put(None)
        await asyncio.to_thread(self._thread.join)

    def _refuse_if_stopped(self) -> None:
        if self._failure is not None:
            raise self._failure
        if self._closing:
            raise LogFailed("the log is closed: the manager is stopping")

    async def _in_thread(self, call: Callable[[], R]) -> R:
        """Run a call on snapshot files, in another thread than the log's."""
        try:
            return await asyncio.to_thread(call)
        except LogFailed as failure:
            self._stop(failure)
            raise
        except OSError as error:
            raise refusal(self._directory, error) from error

    async def _in_log_thread(self, call: Callable[[], R]) -> R:
        """Run a call in the log's thread, and wait for its result."""
        self._refuse_if_stopped()
        future: asyncio.Future[R] = self._loop.create_future()

        def job() -> None:
            if self._failure is not None:
                self._report(_refuse, [future], self._failure)
                return
            try:
                result = call()
            except errors.CoveyError as error:
                if isinstance(error, LogFailed):
                    self._fail(error)
                self._report(_refuse, [future], error)
            except Exception as error:  # noqa: BLE001 -- whatever it is, the caller must not wait forever
                self._report(_refuse, [future], self._fail(_unexpected(error)))
            else:
                self._report(_resolve, future, result)

        self._jobs.put(job)
        return await future

    def _stop(self, failure: errors.CoveyError) -> None:
        if self._failure is None:
            _log.error("%s", failure)
            self._failure = failure

    # --- what follows runs in the log's thread ---

    def _report(self, call: Callable[..., object], *arguments: Any) -> None:
        # After the event loop has ended nobody waits any more.
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(call, *arguments)

    def _run_log_thread(self) -> None:
        waiting: deque[_Waiting | Job | None] = deque()
        while True:
            waiting.append(self._jobs.get()) if not waiting else None
            with contextlib.suppress(queue.Empty):
                while True:
                    waiting.append(self._jobs.get_nowait())
            if group := _take_group(waiting):
                self._write(group)
                continue
            job = waiting.popleft()
            if not callable(job):
                break
            job()
        self._finish()

    def _write(self, group: Sequence[_Waiting]) -> None:
        """Write a group in one transaction, and answer all who wait."""
        group = self._without_refused(group)
        futures = [waiting.future for waiting in group]
        if self._failure is not None:
            self._report(_refuse, futures, self._failure)
            return
        try:
            self._sqlite_log.write([waiting.write for waiting in group])
            self._report(_resolve_all, futures)
            self._sqlite_log.checkpoint_if_due()
        except errors.ResourceExhausted as error:  # nothing was written: the log stays as sound as it was
            self._refused = error
            self._report(_refuse, futures, error)
        except errors.CoveyError as error:
            self._report(_refuse, futures, self._fail(error))
        except Exception as error:  # noqa: BLE001 -- whatever it is, callers must not wait forever
            self._report(_refuse, futures, self._fail(_unexpected(error)))

    def _without_refused(self, group: Sequence[_Waiting]) -> Sequence[_Waiting]:
        """Refuse writes that continue one that was refused: they were given before that was known."""
        if self._refused is None:
            return group
        last, kept = self._sqlite_log.state.last_index, list[_Waiting]()
        for waiting in group:
            entries = waiting.write.entries
            if entries and entries[0].index > last + 1:
                self._report(_refuse, [waiting.future], self._refused)
                continue
            if entries:
                last = entries[-1].index
            kept.append(waiting)
        return kept

    def _fail(self, failure: errors.CoveyError) -> errors.CoveyError:
        self._stop(failure)
        return failure

    def _finish(self) -> None:
        if self._failure is None:
            # This only makes the next start faster.
            try:
                self._sqlite_log.checkpoint()
            except errors.CoveyError as error:
                _log.error("%s", error)
        self._sqlite_log.close()
        self._lock.release()


def _unexpected(error: Exception) -> LogFailed:
    _log.exception("the log's thread failed unexpectedly")
    return LogFailed(f"the log failed ({error!r}); restart the manager")


def _take_group(waiting: "deque[_Waiting | Job | None]") -> list[_Waiting]:
    """Take the first writes that can share one transaction."""
    group: list[_Waiting] = []
    size = 0
    while waiting and isinstance(next_one := waiting[0], _Waiting):
        if group and size + next_one.size > LOG_GROUP_BYTES_MAX:
            break
        size += next_one.size
        group.append(next_one)
        waiting.popleft()
    return group


def _resolve(future: "asyncio.Future[R]", result: R) -> None:
    if not future.done():  # whoever waited may have given up
        future.set_result(result)


def _resolve_all(futures: "Sequence[asyncio.Future[None]]") -> None:
    for future in futures:
        _resolve(future, None)


def _refuse(futures: "Sequence[asyncio.Future[Any]]", error: errors.CoveyError) -> None:
    for future in futures:
        if not future.done():
            future.set_exception(error)
