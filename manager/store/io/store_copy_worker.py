"""Runs work on a copy of the store in another thread, while the manager goes on.

For requests that would delay heartbeats and writes: plans and explanations of large clusters.
"""

import asyncio
import threading
import time
from collections.abc import Callable
from itertools import chain
from typing import TypeVar

from covey import limits
from covey.errors import Unavailable
from covey.io.own_thread import run_to_end
from manager.store.store import Store
from manager.store.tables import Tables

R = TypeVar("R")
IsCancelled = Callable[[], bool]
"""Whether to stop early: the caller was cancelled, or the work has timed out."""


class StoreCopyWorker:
    """Runs one piece of work at a time: each needs a copy of the store, and a CPU core for a while."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._turn = asyncio.Lock()

    async def run(self, what: Callable[[Tables, IsCancelled], R]) -> R:
        """Call `what` with a copy of the store's tables; raises what it raises.

        Meanwhile the event loop runs: Python switches threads at short intervals (`sys.getswitchinterval`).
        """
        try:
            async with asyncio.timeout(limits.store_copy_wait_s):
                await self._turn.acquire()
        except TimeoutError:
            raise Unavailable(
                f"other plans and explanations took longer than {limits.store_copy_wait_s:g} s; ask again"
            ) from None
        try:
            return await self._work(what)
        finally:
            self._turn.release()

    async def _work(self, what: Callable[[Tables, IsCancelled], R]) -> R:
        index, objects = self._store.objects()
        until_s = time.monotonic() + limits.store_copy_work_s
        nobody_waits = threading.Event()

        def in_thread() -> R:
            tables = Tables(index, chain.from_iterable(rows.values() for rows in objects.values()))
            return what(tables, lambda: nobody_waits.is_set() or time.monotonic() > until_s)

        return await run_to_end(in_thread, on_cancel=nobody_waits.set)  # the work checks the event often
