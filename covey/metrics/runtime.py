"""Measures what delays everything in a process: a busy event loop, and Python's garbage collector."""

# shell: reads the clock

import asyncio
import gc
import time
from collections.abc import Iterator
from typing import Any

from .family import MetricFamily, gauge, histogram
from .timings import Timings

EVENT_LOOP_LAG_PERIOD_S = 0.25  # how often it is measured, from the first scrape on

_BOUNDS_S = (0.005, 0.025, 0.1, 0.5, 2.5)


class RuntimeMeter:
    """Measures while `run` runs."""

    def __init__(self) -> None:
        self._lag = Timings(_BOUNDS_S)
        self._collections = Timings(_BOUNDS_S)
        self._began_s = 0.0

    async def run(self) -> None:
        """Measure until cancelled."""
        gc.callbacks.append(self._collecting)
        try:
            loop = asyncio.get_running_loop()
            while True:
                due_s = loop.time() + EVENT_LOOP_LAG_PERIOD_S
                await asyncio.sleep(EVENT_LOOP_LAG_PERIOD_S)
                self._lag.add(max(loop.time() - due_s, 0.0))
        finally:
            gc.callbacks.remove(self._collecting)

    def _collecting(self, phase: str, info: dict[str, Any]) -> None:
        if phase == "start":
            self._began_s = time.perf_counter()
        else:
            self._collections.add(time.perf_counter() - self._began_s)

    def families(self, tasks: int = 0) -> Iterator[MetricFamily]:
        """Return what was measured, and the number of `tasks`, which only the loop's own thread can count."""
        yield gauge(
            "covey_event_loop_tasks",
            "Unfinished tasks of the event loop. A number that keeps growing under the same load is a leak.",
            tasks,
        )
        yield histogram(
            "covey_event_loop_lag_seconds",
            "How late the event loop was, measured four times a second since the first scrape.",
            self._lag,
        )
        yield histogram(
            "covey_gc_duration_seconds", "Garbage collections since the first scrape.", self._collections
        )
