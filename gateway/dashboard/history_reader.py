"""Fetches the usage history for the pages that are open. They share it, and it is fetched again now and then."""

# shell: asks nodes and a manager in the background

import asyncio
import time
from collections.abc import Callable, Coroutine, Hashable
from dataclasses import dataclass
from typing import Generic, TypeVar

from covey.io.waiting import cancel_and_wait

_KEPT_MAX = 8
_PATIENCE_S = 2.0  # for the first answer; a page that comes without it is made again

T = TypeVar("T")


@dataclass(slots=True)
class _Fetched(Generic[T]):
    work: asyncio.Task[T]
    begun_s: float
    last: T | None = None


class HistoryReader(Generic[T]):
    """Keeps the results for the last few keys."""

    def __init__(self) -> None:
        self._entries = dict[Hashable, _Fetched[T]]()

    async def read(
        self, key: Hashable, period_s: float, fetch: Callable[[], Coroutine[None, None, T]]
    ) -> T | None:
        """Return the last result, which may be a period old; None while there is none yet."""
        now_s, entry = time.monotonic(), self._entries.get(key)
        if entry is None or (entry.work.done() and now_s - entry.begun_s > period_s):
            is_recent = entry is not None and now_s - entry.begun_s < 2 * period_s
            last = entry.last if entry and is_recent else None
            entry = _Fetched(asyncio.create_task(fetch()), now_s, last)
        self._entries.pop(key, None)
        self._entries[key] = entry
        if len(self._entries) > _KEPT_MAX:
            self._entries.pop(next(iter(self._entries))).work.cancel()
        if entry.last is None:
            await asyncio.wait([entry.work], timeout=_PATIENCE_S)
        if entry.work.done() and not entry.work.cancelled():
            entry.last = entry.work.result()  # raises a bug
        return entry.last

    async def stop(self) -> None:
        """End all calls, and forget the results."""
        entries, self._entries = self._entries, {}
        await cancel_and_wait(*(each.work for each in entries.values()))
