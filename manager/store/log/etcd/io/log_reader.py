"""Reads the entries in etcd: first those that are there, then new ones by a watch, and again if the watch breaks."""

import asyncio
import contextlib
import logging
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from typing import Any

from covey import limits
from covey.errors import Corrupt, CoveyError, FailedPrecondition, Interrupted, LogFailed, Unavailable
from covey.io.logs import RepeatFilter
from covey.io.waiting import cancel_and_wait, within
from covey.statemachine.backoff import Backoff

from ...log import CommittedRecord, Snapshot
from .. import layout
from ..failures import Compacted
from ..history import Continuity, LogPosition, StoredLog
from ..layout import EntryAssembler, EntryPart, EtcdKeys
from ..paging import Page
from ..value_cipher import ValueCipher, nonce_of
from .etcd_client import ETCD_RETRY_MS_MAX, ETCD_RETRY_MS_MIN, EtcdClient, watch_range
from .log_guard import LogGuard

STILL_READING = "this manager is still reading the state from etcd"

log = logging.getLogger(__name__)

News = Sequence[CommittedRecord] | Snapshot


class EtcdLogReader:
    """Reads the log from an index on. Once `closing` is set, it ends after the entry `due()`.

    It tells `behind` why it is not at the end of the log, and "" once it is.
    """

    def __init__(
        self,
        etcd: EtcdClient,
        keys: EtcdKeys,
        cipher: ValueCipher,
        closing: asyncio.Event,
        due: Callable[[], int],
        newest: Callable[[], Awaitable[Snapshot | None]],
        guard: LogGuard,
        behind: Callable[[str], None],
    ) -> None:
        self._etcd, self._keys, self._cipher = etcd, keys, cipher
        self._closing = closing
        self._due = due
        self._newest = newest
        self._guard = guard
        self._behind = behind
        self._record = 0  # the last record given
        self._revision = 0  # at which the entries were read
        self._begun = False  # whether the log had the entries that were first asked for
        self._page = Page()
        self._parts = EntryAssembler()

    @property
    def _key(self) -> int:
        """The last key read."""
        return self._guard.position.index

    async def records(self, after: int) -> AsyncGenerator[News, None]:
        """Give every record after an index, as `Log.records`."""
        self._guard.position, self._record = LogPosition(), after
        self._behind(STILL_READING)
        backoff_ms, errors = Backoff(ETCD_RETRY_MS_MIN, ETCD_RETRY_MS_MAX), RepeatFilter()
        while not self._is_done():
            try:
                async for news in self._catch_up():
                    backoff_ms.reset()
                    if news:
                        yield news
                self._behind("")
                async for records in self._watched():
                    yield records
            except LogFailed:
                raise
            except Compacted as error:
                self._behind(STILL_READING)
                log.info("reading the log again: %s", error)
            except (Unavailable, FailedPrecondition) as error:
                self._behind(str(error))
                if errors.is_new(str(error)):
                    log.info("reading the log again from index %s in a moment: %s", self._record, error)
                await self._pause(backoff_ms.take())

    def _continue_after(self, index: int) -> None:
        self._guard.position, self._record = LogPosition(index), index
        self._parts = EntryAssembler()

    def _is_done(self) -> bool:
        return self._closing.is_set() and self._record >= self._due()

    async def _catch_up(self) -> AsyncGenerator[News, None]:
        """Read the present entries, page by page, all at one revision; first a snapshot, if some are gone."""
        stored = await self._guard.check()
        if not self._begun:
            if not stored.begins - 1 <= self._record <= stored.head.index:
                raise Corrupt(f"{self._gap(stored)}; restore a backup")
            self._continue_after(self._record)
            self._begun = True
        while stored.continuity(self._guard.position) is Continuity.COMPACTED:
            found = await self._newest()
            if found is None or found.index < stored.begins - 1:
                raise Corrupt(f"{self._gap(stored)}, and there is no snapshot of them; restore a backup")
            self._continue_after(found.index)
            yield found
            stored = await self._guard.check()
        self._revision = stored.revision
        # The last entry in a snapshot is read, too: later checks look for it.
        unseen = not self._guard.position.nonce and self._key >= stored.begins
        begin = self._key if unseen else self._key + 1
        while begin <= stored.head.index:
            yield self._take(await self._read_page(begin))
            begin = self._key + 1

    def _gap(self, stored: StoredLog) -> str:
        return f"the log has entries {stored.begins} to {stored.head.record} in etcd, and not those after {self._record}"

    async def _read_page(self, begin: int) -> Sequence[Any]:
        key, end = self._keys.entry(begin), layout.after(self._keys.entries)
        request = self._etcd.rpc.RangeRequest(
            key=key, range_end=end, limit=self._page.keys, revision=self._revision
        )
        try:
            found = await self._etcd.call("KV", "Range", request, self._page.timeout_s)
        except Interrupted:
            self._page = self._page.after_timeout()
            raise
        if not found.kvs:
            raise layout.damaged(key, "it is missing")
        self._page = self._page.after_answer([len(kv.value) for kv in found.kvs])
        return list(found.kvs)

    async def _watched(self) -> AsyncGenerator[list[CommittedRecord], None]:
        """Give new entries, until the watch breaks or the log is closed."""
        keys = self._keys
        end = layout.after(keys.entries)
        events = watch_range(self._etcd, keys.entries, end, self._revision + 1, deletions=False)
        try:
            while not self._is_done():
                found = await self._next(events)
                if found is None:
                    continue
                if records := self._take([event.kv for event in found]):
                    yield records
        finally:
            await events.aclose()

    async def _next(self, events: AsyncGenerator[list[Any], None]) -> list[Any] | None:
        """Wait for events; None if the log is closing and none came."""
        coming = asyncio.ensure_future(anext(events))
        closing = asyncio.ensure_future(self._closing.wait())
        try:
            if self._closing.is_set():
                await asyncio.wait((coming,), timeout=limits.etcd_request_timeout_s)
                return coming.result() if coming.done() else None
            await asyncio.wait((coming, closing), return_when=asyncio.FIRST_COMPLETED)
            if not coming.done() and not self._is_done():
                await asyncio.wait((coming,), timeout=limits.etcd_request_timeout_s)
            return coming.result() if coming.done() else None
        finally:
            with contextlib.suppress(CoveyError):
                await cancel_and_wait(*(each for each in (coming, closing) if not each.done()), reraise=True)

    def _take(self, kvs: Sequence[Any]) -> list[CommittedRecord]:
        """Decrypt what was read, check that nothing is missing, and put the parts together."""
        found: list[tuple[int, EntryPart]] = []
        position = self._guard.position
        for kv in kvs:
            index = layout.index_of(kv.key)
            if index > position.index + 1:
                raise layout.damaged(self._keys.entry(position.index + 1), "it is missing")
            if index > position.index:
                found.append((index, self._cipher.decrypt(kv.key, kv.value)))
            elif index < position.index or position.nonce:
                raise Unavailable(f"the key {kv.key.decode()} in etcd was written a second time")
            position = LogPosition(index, nonce_of(kv.value))
        self._guard.position = position
        records = self._parts.feed_all(found)
        if records:
            self._record = records[-1].index
        return records

    async def _pause(self, pause_ms: int) -> None:
        await within(pause_ms / 1000, self._closing.wait())
        if self._closing.is_set():
            raise Unavailable("the log was closed before all of it was read") from None
