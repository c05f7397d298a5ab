"""Runs the planner of backups on the leader, and the attempts and checks that it begins.

It also starts the services that an interrupted restore has left stopped.
"""

# shell: commits plans, and starts tasks

import asyncio
import logging
import time
from collections.abc import Coroutine
from functools import partial
from typing import Any

from covey.errors import Refused, Unavailable
from covey.io.clock import now_ms
from covey.io.waiting import aligned_s, within
from manager.backups.planner import BackupAttempt, BackupPlanner
from manager.backups.sources import BackupItem
from manager.store.store import Store

from .attempts import Attempts
from .destination_access import DestinationAccess
from .restore_stops import start_after, stopping_restores

BACKUP_PLAN_PERIOD_S = 1.0  # a request or a finished attempt starts the next pass at once

log = logging.getLogger(__name__)


class BackupLoop:
    """Makes backups while this manager leads. Each term has a new loop. Setting the event `due` makes it plan at once."""

    def __init__(
        self, store: Store, access: DestinationAccess, attempts: Attempts, due: asyncio.Event
    ) -> None:
        self._store = store
        self._access = access
        self._attempts = attempts
        self._planner = BackupPlanner()
        self._due = due

    async def run(self) -> None:
        """Plan and save until cancelled."""
        async with asyncio.TaskGroup() as group:
            checking: asyncio.Task[None] | None = None
            while True:
                self._due.clear()
                # Checks begin before attempts. Otherwise a series with frequent backups would always be busy.
                if (checking is None or checking.done()) and (
                    due := self._planner.begin_check(
                        self._store, self._access.busy(), now_ms(), time.time_ns()
                    )
                ):
                    checking = self._start(group, due[0].id, None, self._attempts.check(*due))
                for attempt in await self._plan():
                    # A command may have taken the series during the commit.
                    if attempt.series.id not in self._access.busy():
                        self._start(group, attempt.series.id, attempt.item, self._back_up(attempt))
                await within(aligned_s(BACKUP_PLAN_PERIOD_S), self._due.wait())

    def _start(
        self, group: asyncio.TaskGroup, name: str, item: BackupItem | None, work: Coroutine[Any, Any, None]
    ) -> asyncio.Task[None]:
        task = group.create_task(work, name=f"{'backup' if item else 'check'} of {name}")
        self._access.attempts[name] = item, task
        task.add_done_callback(partial(self._ended, name))
        return task

    def _ended(self, name: str, _: object) -> None:
        del self._access.attempts[name]
        self._due.set()

    async def _plan(self) -> list[BackupAttempt]:
        try:
            if ended := stopping_restores(self._store) - self._access.restores:
                await self._store.update(partial(start_after, restore_ids=ended))
            return await self._store.update(
                lambda draft: self._planner.plan(draft, self._access.busy(), now_ms(), time.time_ns())
            )
        except (Refused, Unavailable) as error:
            log.warning("cannot plan backups now: %s", error)
            return []

    async def _back_up(self, attempt: BackupAttempt) -> None:
        if not await self._attempts.back_up(attempt):
            self._planner.note_failure(attempt, now_ms())
