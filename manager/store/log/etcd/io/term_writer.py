"""Writes entries to etcd while this manager leads.

One transaction is in flight at a time. The next one takes everything that has arrived meanwhile, so the more there is
to write, the larger the transactions are.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Sequence
from enum import Enum, auto
from typing import Any

from msgspec import Struct

from covey import limits
from covey.errors import CoveyError, Interrupted, NotLeader, ResourceExhausted, Unavailable
from covey.io.waiting import result_of
from covey.statemachine.backoff import Backoff

from .. import layout
from ..failures import NoSpace
from ..layout import EntryPart, EtcdKeys, LogHead
from ..value_cipher import ValueCipher
from .etcd_client import ETCD_RETRY_MS_MAX, ETCD_RETRY_MS_MIN, EtcdClient, first
from .leader_elector import WonTerm

ETCD_REQUEST_BYTES_MAX = 1024 * 1024  # of values in one transaction; etcd refuses requests above 1.5 MiB
ETCD_REQUEST_PUTS_MAX = 100  # etcd refuses more than 128 operations in one transaction

log = logging.getLogger(__name__)

UNKNOWN_OUTCOME = "it is not known whether the change was made; check before trying again"


class _Batch:
    """One call of `append`."""

    def __init__(self, outcome: "asyncio.Future[None]") -> None:
        self.outcome = outcome
        self.records_written = 0
        # Else the event loop complains about the exception if nobody waits any more.
        outcome.add_done_callback(lambda done: done.cancelled() or done.exception())

    def fail(self, error: CoveyError) -> None:
        if self.outcome.done():
            return
        if self.records_written:
            error = Unavailable(f"only a part of the changes was written: {error}")
        self.outcome.set_exception(error)


class _PendingPart(Struct, frozen=True):
    """What is written to one key."""

    part: EntryPart
    batch: _Batch
    last: bool  # of its batch


class _Outcome(Enum):
    WRITTEN = auto()
    DEPOSED = auto()
    UNKNOWN = auto()


class TermWriter:
    """Appends to the log in one term. `alive` says whether this manager still leads, as far as it knows."""

    def __init__(
        self,
        etcd: EtcdClient,
        keys: EtcdKeys,
        cipher: ValueCipher,
        won: WonTerm,
        alive: Callable[[], bool],
        written: Callable[[LogHead], None],
    ) -> None:
        self.won = won
        self._etcd, self._keys, self._cipher = etcd, keys, cipher
        self._alive = alive
        self._written = written
        self._head = won.head
        self._waiting: deque[_PendingPart] = deque()
        self._waiting_bytes = 0
        self._wakeup = asyncio.Event()
        self._ended_by: CoveyError | None = None
        self._idle = asyncio.Event()
        self._idle.set()

    async def append(self, batch: Sequence[bytes]) -> None:
        """Write entries; see `Log.append`."""
        if self._ended_by is not None:
            raise self._ended_by
        if self._waiting_bytes > limits.raft_uncommitted_bytes_max:
            raise ResourceExhausted(
                f"{self._waiting_bytes} bytes are waiting to be written to etcd; try again later"
            )
        if not batch:
            return
        calling = _Batch(asyncio.get_running_loop().create_future())
        parts = [_PendingPart(part, calling, False) for data in batch for part in layout.parts(data)]
        parts[-1] = _PendingPart(parts[-1].part, calling, True)
        self._waiting.extend(parts)
        self._waiting_bytes += sum(len(pending.part.data) for pending in parts)
        self._idle.clear()
        self._wakeup.set()
        await result_of(calling.outcome)

    def end(self, error: CoveyError) -> None:
        """Accept nothing more, and fail what waits."""
        self._ended_by = self._ended_by or error
        self._wakeup.set()
        self._fail_waiting(error)

    async def drained(self) -> None:
        """Wait until everything is written."""
        await self._idle.wait()

    async def run(self) -> CoveyError:
        """Write until this manager no longer leads; gives the reason."""
        try:
            while self._ended_by is None:
                self._wakeup.clear()
                if not self._waiting:
                    self._idle.set()
                    await self._wakeup.wait()
                elif (ending := await self._write(self._next())) is not None:
                    self.end(ending)
            return self._ended_by
        finally:
            self.end(Unavailable("the log is being closed"))
            self._idle.set()

    def _next(self) -> list[_PendingPart]:
        """Take the next parts that fit one transaction."""
        taken: list[_PendingPart] = []
        size = 0
        while self._waiting and len(taken) < ETCD_REQUEST_PUTS_MAX:
            more = len(self._waiting[0].part.data)
            if taken and size + more > ETCD_REQUEST_BYTES_MAX:
                break
            taken.append(self._waiting.popleft())
            size += more
        self._waiting_bytes -= size
        return taken

    async def _write(self, parts: list[_PendingPart]) -> CoveyError | None:
        """Write parts, or fail them; gives the reason if this manager no longer leads."""
        puts, head = self._encrypted(parts)
        try:
            outcome = await self._try_until_known(puts, head)
        except asyncio.CancelledError:
            self._fail(parts, Unavailable(f"the manager is stopping; {UNKNOWN_OUTCOME}"))
            raise
        except CoveyError as error:  # etcd refused it, and nothing of it was written
            self._fail(parts, error)
            return None
        if outcome is _Outcome.WRITTEN:
            self._acknowledge(parts, head)
            return None
        if outcome is _Outcome.DEPOSED:
            gone = NotLeader("this manager is no longer the leader; another one is, or will be in a moment")
            self._fail(parts, gone)
            return gone
        self._fail(
            parts,
            Unavailable(
                f"this manager lost leadership, or its connection to etcd, during the write; {UNKNOWN_OUTCOME}"
            ),
        )
        return NotLeader("this manager is no longer the leader, as far as it knows")

    def _encrypted(self, parts: Sequence[_PendingPart]) -> tuple[list[tuple[bytes, bytes]], LogHead]:
        puts: list[tuple[bytes, bytes]] = []
        record = self._head.record
        for index, pending in enumerate(parts, self._head.index + 1):
            key = self._keys.entry(index)
            puts.append((key, self._cipher.encrypt(key, pending.part)))
            if pending.part.flags & layout.ENDS:
                record = index
        return puts, LogHead(self._head.index + len(parts), record, self.won.term)

    async def _try_until_known(self, puts: Sequence[tuple[bytes, bytes]], head: LogHead) -> _Outcome:
        """Retry a transaction until its outcome is known, or this manager no longer leads.

        A retry is safe: the same transaction expects the head that it replaces, so it can succeed only once. Raises
        etcd's error if it was refused, and no earlier attempt can have succeeded.
        """
        etcd, keys = self._etcd, self._keys
        before = None if self._head == LogHead() else layout.encode(self._head)
        compares = [
            etcd.created_at(keys.leader, self.won.term),
            etcd.holds(keys.head, before),
            etcd.holds(keys.format, self._cipher.format),
        ]
        then = [*(etcd.put(key, value) for key, value in puts), etcd.put(keys.head, layout.encode(head))]
        otherwise = [etcd.get(keys.head), etcd.get(puts[0][0])]
        in_doubt, backoff_ms = False, Backoff(ETCD_RETRY_MS_MIN, ETCD_RETRY_MS_MAX)
        while True:
            try:
                answer = await etcd.txn(compares, then, otherwise)
            except Interrupted as error:
                in_doubt = True
                log.info("%s; trying again", error)
            except CoveyError as error:
                if not in_doubt and not isinstance(error, NoSpace):
                    raise
                return await self._after_refusal(error, *puts[0], in_doubt)
            else:
                if answer.succeeded:
                    return _Outcome.WRITTEN
                return self._read_back(answer.found, puts[0][1], head, in_doubt)
            if not self._alive() or self._ended_by is not None:
                return _Outcome.UNKNOWN
            await asyncio.sleep(backoff_ms.take() / 1000)

    async def _after_refusal(self, refusal: CoveyError, key: bytes, own: bytes, in_doubt: bool) -> _Outcome:
        """Look whether a transaction was carried out although etcd refused it. Raises `refusal` if it never will be."""
        try:
            if await self._etcd.value(key) == own:
                return _Outcome.WRITTEN
        except CoveyError as error:
            log.warning("%s", error)
            return _Outcome.UNKNOWN
        if not in_doubt:
            raise refusal
        log.warning("%s", refusal)
        return _Outcome.UNKNOWN  # the earlier attempt may still arrive

    def _read_back(self, found: Sequence[Any], own: bytes, wanted: LogHead, in_doubt: bool) -> _Outcome:
        """Find out from what is stored why the transaction's conditions were not met.

        Only the leader moves the head. If it is elsewhere, etcd was restored, and this term cannot go on either.
        """
        head, entry = (first(kvs) for kvs in found)
        now = layout.head(None if head is None else head.value, self._keys.head)
        if entry is not None and entry.value == own:
            return _Outcome.WRITTEN  # by an attempt whose answer was lost
        gone = entry is None and now.index >= wanted.index  # another leader has compacted it
        return _Outcome.UNKNOWN if in_doubt and gone else _Outcome.DEPOSED

    def _acknowledge(self, parts: Sequence[_PendingPart], head: LogHead) -> None:
        self._head = head
        self._written(head)
        for pending in parts:
            if pending.part.flags & layout.ENDS:
                pending.batch.records_written += 1
            if pending.last and not pending.batch.outcome.done():
                pending.batch.outcome.set_result(None)

    def _fail(self, parts: Sequence[_PendingPart], error: CoveyError) -> None:
        """Fail parts, and all others of the same calls: the rest of an entry is useless."""
        refused = {id(pending.batch) for pending in parts}
        for pending in parts:
            pending.batch.fail(error)
        kept = [pending for pending in self._waiting if id(pending.batch) not in refused]
        self._waiting = deque(kept)
        self._waiting_bytes = sum(len(pending.part.data) for pending in kept)

    def _fail_waiting(self, error: CoveyError) -> None:
        for pending in self._waiting:
            pending.batch.fail(error)
        self._waiting.clear()
        self._waiting_bytes = 0
