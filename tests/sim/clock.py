"""Virtual time: an event queue whose order depends only on the seed."""

import heapq
from collections.abc import Callable
from itertools import count
from typing import NamedTuple

EPOCH_MS = 1e12  # the true time of day when a run begins
_SIMULTANEOUS_MAX = 20_000  # more events than this at one instant are a livelock
_INSTANT_MS = 0.001


class Periods(NamedTuple):
    """How often the parts of a cluster look at the time. Longer periods make a run cheaper."""

    agent_ms: float = 20
    dispatcher_ms: float = 25
    roles_ms: float = 200
    exit_poll_ms: tuple[float, float] = (1.0, 10.0)


class Clock:
    """A queue of timed callbacks. `now_ms` advances only in `run`; ties run in the order they were scheduled."""

    def __init__(self) -> None:
        self.now_ms = 0.0
        self._queue: list[tuple[float, int, Callable[[], None]]] = []
        self._numbers = count()
        self.after_each: Callable[[], None] = lambda: None
        self._simultaneous = 0

    def after(self, delay_ms: float, callback: Callable[[], None]) -> None:
        """Schedule a callback."""
        heapq.heappush(self._queue, (self.now_ms + delay_ms, next(self._numbers), callback))

    def run(self, until_ms: float) -> None:
        """Run all callbacks that are due by `until_ms`."""
        queue = self._queue
        while queue and queue[0][0] <= until_ms:
            before_ms = self.now_ms
            self.now_ms, _, callback = heapq.heappop(queue)
            self._simultaneous = self._simultaneous + 1 if self.now_ms - before_ms < _INSTANT_MS else 0
            assert self._simultaneous < _SIMULTANEOUS_MAX, (
                f"livelock: {callback.__qualname__} and others keep running while no time passes"
            )
            callback()
            self.after_each()
        self.now_ms = until_ms
