"""The running store: sends commits to the log, applies what comes back, and tells watchers."""

# shell: commits go to the log, entries come back and are applied, watchers are told

import asyncio
import itertools
import logging
import secrets
import time
from collections.abc import AsyncIterator, Callable, Hashable, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from typing import TypeVar

from covey import errors, limits
from covey.io.own_thread import run_to_end
from covey.io.waiting import Broadcast, result_of
from covey.model.objects import Object, Task
from covey.model.stored_objects import StoredObjects

from . import entry, snapshot
from .draft import Draft
from .kinds import ObjectKind, T
from .log.log import CommittedRecord, LeaderStatus, Log, Snapshot
from .tables import Tables
from .timings import StoreTimings
from .transaction import Commit, Transaction
from .view import Index
from .watch_queue import WATCH_QUEUE_COMMITS_MAX, Lagged, WatchQueue

COMMIT_RETRIES_MAX = 16
COMMITS_WAITING_MAX = 16_384
PLANNER_THREAD_TASKS = 5_000  # above this many tasks, planners run in a separate thread

R = TypeVar("R")
_log = logging.getLogger(__name__)


class Watch:
    """All commits since the watch began: iterate, or take them by the `batch`. Ends when the store is closed.

    Raises `Lagged` if it was not read in time, and the reason if the store failed.
    """

    def __init__(self, bound: int, forget: Callable[["Watch"], None]) -> None:
        self._queue = WatchQueue(bound)
        self._changed = asyncio.Event()
        self._forget = forget
        self._taken: list[Commit] = []

    def __aiter__(self) -> "Watch":
        return self

    async def __anext__(self) -> Commit:
        if not self._taken:
            self._taken = (await self.batch())[::-1]
        if not self._taken:
            raise StopAsyncIteration
        return self._taken.pop()

    async def batch(self) -> list[Commit]:
        """Wait for at least one commit and give all there are, in order; an empty list at the end."""
        if self._taken:
            taken, self._taken = self._taken[::-1], []
            return taken
        while True:
            self._changed.clear()
            commits = self._queue.take()
            if commits is None:
                return []
            if commits:
                return commits
            await self._changed.wait()

    def take(self) -> list[Commit]:
        """Give the commits that are there, in order, without waiting for any."""
        taken, self._taken = self._taken[::-1], []
        return taken + (self._queue.take() or [])

    def close(self) -> None:
        """Stop watching."""
        self._forget(self)
        self.end()

    def offer(self, commit: Commit) -> None:
        """Add a commit. For the store."""
        self._queue.offer(commit)
        self._changed.set()

    def end(self, error: errors.CoveyError | None = None) -> None:
        """End the watch. For the store."""
        self._queue.end(error)
        self._changed.set()


class Store:
    """The cluster's state on this manager: a `View`, and the way to change it. Make it with `start`."""

    def __init__(self, log: Log, tables: Tables, clock_ns: Callable[[], int] = time.time_ns) -> None:
        self.timings = StoreTimings()
        self._log = log
        self._tables = tables
        self._clock_ns = clock_ns
        # Numbers start at random: other managers' proposals, and our own from before a restart, are in the same log.
        self._proposals = itertools.count(secrets.randbits(62))
        self._waiting: dict[int, asyncio.Future[Commit | errors.Refused]] = {}
        # Own entries, decoded before they were proposed. Decoding them again would make applying a third slower.
        self._proposed: dict[bytes, entry.StoreEntry] = {}
        self._watches: set[Watch] = set()
        self._retrying = asyncio.Lock()
        self._stopped: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._applied = Broadcast()
        self._apply_lock = asyncio.Lock()
        self._snapshot_index = tables.index
        self._bytes_since_snapshot = 0
        self._snapshotting: asyncio.Task[None] | None = None
        self._applying: asyncio.Task[None] | None = None

    @classmethod
    async def start(cls, log: Log, clock_ns: Callable[[], int] = time.time_ns) -> "Store":
        """Read everything from a log. From here on the store closes the log.

        Raises `FailedPrecondition` if the files belong to another cluster or have another format, `Corrupt` if they are
        damaged and the log cannot repair them.
        """
        try:
            found = await log.newest_snapshot()
            tables = await _decode(found) if found else Tables()
            if tables.index > log.last_index:
                raise errors.Corrupt(
                    f"the newest snapshot is of index {tables.index}, and the log ends at {log.last_index}: the log was "
                    "lost or replaced; restore the whole state from a backup"
                )
            store = cls(log, tables, clock_ns)
            store._applying = asyncio.create_task(store._apply_log(), name="covey-store")
        except BaseException:
            await log.close()
            raise
        try:
            await store.wait_applied(log.last_index, timeout_s=None)
        except BaseException:
            await store.close()
            raise
        return store

    # --- who leads, and linearizable reads ---

    @property
    def leader_status(self) -> LeaderStatus:
        """Who leads, as far as this manager knows."""
        return self._log.leader_status

    async def leader_status_after(self, known: LeaderStatus) -> LeaderStatus:
        """Wait until the leader is no longer as `known`; raises why the store or its log stopped, if it has."""
        return await self._log.leader_status_after(known)

    async def barrier(self) -> int:
        """Wait until everything acknowledged anywhere before this call can be read here; give its index.

        Raises `Unavailable` if no majority of the managers answers, or this manager does not catch up in time.
        """
        index = await self._log.confirm()
        await self.wait_applied(index)
        return index

    async def wait_applied(self, index: int, timeout_s: float | None = limits.wait_applied_timeout_s) -> None:
        """Wait until everything up to `index` has been applied here; raises `Unavailable` after `timeout_s`."""
        if self.index >= index and not self._stopped.done():
            return
        try:
            async with asyncio.timeout(timeout_s):
                while self.index < index and not self._stopped.done():
                    await self._applied.wait()
        except TimeoutError as error:
            raise errors.Unavailable(
                f"this manager is behind: it has applied changes up to {self.index}, not yet up to {index}; try again, "
                "or ask another manager"
            ) from error
        self._refuse_if_stopped()

    async def close(self) -> None:
        """Stop: finish what was proposed, end all watches, close the log."""
        if self._snapshotting is not None:
            await asyncio.wait([self._snapshotting])
        await self._log.close()
        if self._applying is not None:
            await asyncio.wait([self._applying])
        self._stop(None)

    async def stopped(self) -> None:
        """Wait until the store has stopped; raises the reason if it failed. The manager stops then, too."""
        await result_of(self._stopped)

    # --- reading ---

    @property
    def index(self) -> int:
        """The log index of the last entry applied."""
        return self._tables.index

    def get(self, kind: type[T], id: str) -> T | None:
        """Find one object by id."""
        return self._tables.get(kind, id)

    def all(self, kind: type[T]) -> Iterable[T]:
        """Give all objects of a kind, ordered by id."""
        return self._tables.all(kind)

    def count(self, kind: type[T]) -> int:
        """Count the objects of a kind."""
        return self._tables.count(kind)

    def find(self, kind: type[T], by: Index, value: Hashable) -> Sequence[T]:
        """Find the objects that the index `by` has under `value`, ordered by id."""
        return self._tables.find(kind, by, value)

    def objects(self) -> tuple[int, dict[ObjectKind, dict[str, Object]]]:
        """Give the present index, and all objects by kind and id. Later commits do not change the result."""
        return self._tables.index, self._tables.objects()

    def stored_objects(self) -> tuple[int, dict[ObjectKind, dict[str, Object]]]:
        """Do as `objects`, for a backup: see `Tables.stored`."""
        return self._tables.index, self._tables.stored_objects()

    def watch(self, bound: int = WATCH_QUEUE_COMMITS_MAX) -> Watch:
        """Watch from now on. What is read before the next await and the commits of the watch leave no gap."""
        watch = Watch(bound, self._watches.discard)
        if self._stopped.done():
            watch.end(self._failure())
        else:
            self._watches.add(watch)
        return watch

    @asynccontextmanager
    async def pause_applies(self) -> AsyncIterator[None]:
        """Apply nothing meanwhile, so that another thread can read the tables."""
        async with self._apply_lock:
            yield

    async def read(self, look: Callable[[], R]) -> R:
        """Let `look` read the tables; if there are many tasks, in another thread, so that heartbeats go on.

        That thread releases the GIL at short intervals (`sys.getswitchinterval`). Nothing is applied meanwhile.
        """
        if self.count(Task) < PLANNER_THREAD_TASKS:
            return look()
        async with self.pause_applies():
            return await run_to_end(look)

    def draft(self) -> Draft:
        """Begin a transaction."""
        return Draft(self._tables)

    # --- writing ---

    async def commit(self, transaction: Transaction) -> int:
        """Make a transaction durable and apply it; give its index. An empty one does nothing.

        Raises `Conflict` if an object changed since it was read, `AlreadyExists` if a name is taken,
        `ResourceExhausted` if the transaction is too large, too many wait or the disk is full, `NotLeader` if another
        manager leads. Nothing was applied then. After any other `Unavailable` (this manager lost the lead meanwhile,
        or `LogFailed`) that is unknown.
        """
        return await self._commit(self._tables.storable(transaction))

    async def migrate(self, next_step: Callable[[StoredObjects], Transaction]) -> None:
        """Commit the transactions that `next_step` makes of `Tables.stored` as they are, until one is empty."""
        while transaction := next_step(self._tables.stored):
            with suppress(errors.Conflict):  # the next step is made of what has changed
                await self._commit(transaction)

    async def _commit(self, transaction: Transaction) -> int:
        if not transaction:
            return self.index
        self._refuse_if_stopped()
        if len(self._waiting) >= COMMITS_WAITING_MAX:
            raise errors.ResourceExhausted(
                f"{len(self._waiting)} changes are waiting to be committed; try again later"
            )
        proposal = next(self._proposals)
        data = entry.encode(entry.StoreEntry(transaction, self._clock_ns(), proposal))
        self._proposed[data] = entry.read_back(data)
        outcome: asyncio.Future[Commit | errors.Refused] = asyncio.get_running_loop().create_future()
        self._waiting[proposal] = outcome
        begun_s = time.monotonic()
        try:
            await self._log.append((data,))
            self.timings.appends.add(time.monotonic() - begun_s)
            result = await outcome
        finally:
            del self._waiting[proposal]
            self._proposed.pop(data, None)
            outcome.cancel()
        self.timings.commits.add(time.monotonic() - begun_s)
        if isinstance(result, errors.Refused):
            self.timings.refused += 1
            raise result
        return result.index

    async def update(self, change: Callable[[Draft], R]) -> R:
        """Let `change` write a draft, and commit it; after a conflict, do both again. Give what `change` returned.

        `change` may run several times, so it must do nothing but read and write the draft. What it raises ends the
        update.
        """
        result, transaction = self._draft(change)
        try:
            await self.commit(transaction)
            return result
        except errors.Conflict:
            pass
        # Retries wait for each other, so that they do not conflict again and again.
        async with self._retrying:
            for retries_left in reversed(range(COMMIT_RETRIES_MAX)):
                result, transaction = self._draft(change)
                try:
                    await self.commit(transaction)
                    return result
                except errors.Conflict:
                    if not retries_left:
                        raise
            raise AssertionError("the last retry returns or raises")

    def _draft(self, change: Callable[[Draft], R]) -> tuple[R, Transaction]:
        draft = self.draft()
        return change(draft), draft.transaction()

    # --- applying ---

    async def _apply_log(self) -> None:
        """Apply what the log gives, until it ends."""
        failure: errors.CoveyError | None = None
        try:
            async for received in self._log.records(self._tables.index):
                async with self._apply_lock:
                    if isinstance(received, Snapshot):
                        await self._replace(received)
                    else:
                        for record in received:
                            self._apply(record)
                        self._snapshot_if_due()
                self._applied.notify()
        except errors.CoveyError as error:
            failure = error
        except Exception as error:  # noqa: BLE001 -- any error must fail the calls that wait
            _log.exception("applying the log failed")
            failure = errors.Bug(f"applying the log failed: {error!r}")
        self._stop(failure)

    def _apply(self, record: CommittedRecord) -> None:
        decoded = self._proposed.pop(record.data, None) or entry.decode(record.data)
        outcome = self._tables.apply(decoded.transaction, record.index, decoded.at_ns)
        self._bytes_since_snapshot += len(record.data)
        # Watchers follow the index, so they also get an empty commit for a refused entry.
        commit = outcome if isinstance(outcome, Commit) else Commit(record.index, decoded.at_ns, ())
        for watch in self._watches:
            watch.offer(commit)
        waiting = self._waiting.get(decoded.proposal)
        if waiting is not None and not waiting.done():
            waiting.set_result(outcome)

    def _refuse_if_stopped(self) -> None:
        if self._stopped.done():
            raise self._failure() or errors.Unavailable("the store is closed: the manager is stopping")

    async def _replace(self, found: Snapshot) -> None:
        """Replace all tables by a snapshot: this manager was away for long."""
        self._tables = await _decode(found)
        self._snapshot_index, self._bytes_since_snapshot = found.index, 0
        ending = f"a snapshot at index {found.index} replaced this manager's state"
        unknown = "it is not known whether the change was made; check before trying again"
        self._fail_waiting(errors.Unavailable(f"{ending}: {unknown}"))
        lagged = Lagged(f"{ending}; read the store again, then watch")
        for watch in self._watches:
            watch.end(lagged)
        self._watches.clear()

    def _stop(self, failure: errors.CoveyError | None) -> None:
        if self._stopped.done():
            return
        if failure is None:
            self._stopped.set_result(None)
        else:
            _log.error("the store stops: %s", failure)
            self._stopped.set_exception(failure)
            self._stopped.exception()  # else the event loop complains if nobody asks for it
        ending = failure or errors.Unavailable("the store is closed: the manager is stopping")
        self._fail_waiting(ending)
        for watch in self._watches:
            watch.end(failure)
        self._watches.clear()
        self._applied.notify()

    def _fail_waiting(self, error: errors.CoveyError) -> None:
        for waiting in self._waiting.values():
            if not waiting.done():
                waiting.set_exception(error)
                waiting.exception()  # likewise

    def _failure(self) -> errors.CoveyError | None:
        error = self._stopped.exception()
        assert error is None or isinstance(error, errors.CoveyError), "only such are put there"
        return error

    # --- snapshots ---

    def _snapshot_if_due(self) -> None:
        entries = self.index - self._snapshot_index
        due = entries >= limits.log_entries_between_snapshots
        due = due or self._bytes_since_snapshot >= limits.log_bytes_between_snapshots
        if due and (self._snapshotting is None or self._snapshotting.done()):
            self._snapshotting = asyncio.create_task(self.save_snapshot(), name="covey-snapshot")

    async def save_snapshot(self) -> None:
        """Write a snapshot of the present state while everything goes on, and compact the log."""
        index, objects = self.index, self._tables.stored_objects()
        self._snapshot_index, self._bytes_since_snapshot = index, 0
        begun_s = time.monotonic()
        try:
            await self._log.save_snapshot(index, snapshot.encode(objects))
            self.timings.snapshots.add(time.monotonic() - begun_s)
            await self._log.compact(limits.log_entries_kept_for_followers)
        except errors.CoveyError as error:
            # The log still has everything. The next snapshot is due when as much has been written again.
            _log.error("cannot write a snapshot at index %s: %s", index, error)


async def _decode(found: Snapshot) -> Tables:
    """Read a snapshot in another thread: a large one would delay heartbeats."""
    return await asyncio.to_thread(snapshot.decode, found.index, found.chunks)
