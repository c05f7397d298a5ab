"""Lets a caller hold back the start of containers, until it has put files into them (`covey compose watch`).

A hold lasts as long as its call, and nothing of it is stored. So no task waits for a caller that is gone.
"""

import asyncio
import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from covey import limits
from covey.io.waiting import Broadcast, within

log = logging.getLogger(__name__)


class StartHold:
    """The hold of one caller, on the tasks whose ids `applies_to` accepts."""

    def __init__(self, applies_to: Callable[[str], bool]) -> None:
        self.applies_to = applies_to
        self._untold = asyncio.Queue[str | None]()
        self._held = set[str]()
        self._released = Broadcast()
        self._has_ended = False

    async def next_held(self) -> str | None:
        """Wait for a task that is ready to start, and return its id. None: the hold has ended."""
        return await self._untold.get()

    def release(self, task_id: str) -> None:
        """Let a task start."""
        self._held.discard(task_id)
        self._released.notify()

    def end(self) -> None:
        """Let all tasks start, now and later."""
        self._has_ended = True
        self._untold.put_nowait(None)
        self._released.notify()

    async def wait_released(self, task_id: str) -> None:
        """Tell the caller of a task, and wait until it may start."""
        self._held.add(task_id)
        self._untold.put_nowait(task_id)
        while task_id in self._held and not self._has_ended:
            await self._released.wait()


class StartHolds:
    """The holds of this node."""

    def __init__(self, timeout_s: float = limits.start_hold_s) -> None:
        self._timeout_s = timeout_s
        self._holds = list[StartHold]()

    @contextmanager
    def open(self, applies_to: Callable[[str], bool]) -> Iterator[StartHold]:
        """Hold tasks for the time of the block."""
        self._holds.append(hold := StartHold(applies_to))
        try:
            yield hold
        finally:
            self._holds.remove(hold)
            hold.end()

    async def wait_released(self, task_id: str) -> None:
        """Wait until no hold keeps a task from starting.

        One that takes too long is ended, because a start that waits also delays those of other services.
        """

        async def wait(hold: StartHold) -> None:
            if not await within(self._timeout_s, hold.wait_released(task_id)):
                log.warning(
                    "task %s starts, because the client that delayed its start does not respond", task_id
                )
                hold.end()

        if holds := [each for each in self._holds if each.applies_to(task_id)]:
            await asyncio.gather(*map(wait, holds))
