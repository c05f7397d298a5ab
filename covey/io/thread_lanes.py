"""Separate threads for separate kinds of work, so that one kind cannot take all threads of an event loop.

The lane belongs to the asyncio task, and to the tasks that it creates. So code that serves several kinds just calls
`asyncio.to_thread`.
"""

from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import ContextVar
from typing import NamedTuple, ParamSpec, TypeVar

P = ParamSpec("P")
R = TypeVar("R")


class Lane(NamedTuple):
    """A kind of work, and how many threads it gets."""

    name: str
    threads: int


_current = ContextVar[Lane | None]("lane", default=None)


@contextmanager
def in_lane(lane: Lane) -> Iterator[None]:
    """Send the blocking work of this block to the lane's threads, if the loop has a `LaneExecutor`."""
    before = _current.get()
    _current.set(lane)
    try:
        yield
    finally:
        _current.set(before)  # not by a token, because another task may close an async generator


class LaneExecutor(ThreadPoolExecutor):
    """A loop's default executor. Its own threads are for work outside any lane."""

    def __init__(self) -> None:
        super().__init__(thread_name_prefix="asyncio")
        self._lanes = dict[Lane, ThreadPoolExecutor]()

    def submit(self, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> Future[R]:
        """Queue a call in the current lane."""
        if (lane := _current.get()) is None:
            return super().submit(fn, *args, **kwargs)
        if lane not in self._lanes:
            self._lanes[lane] = ThreadPoolExecutor(lane.threads, lane.name)
        return self._lanes[lane].submit(fn, *args, **kwargs)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Shut down all lanes too."""
        for each in list(self._lanes.values()):
            each.shutdown(wait, cancel_futures=cancel_futures)
        super().shutdown(wait, cancel_futures=cancel_futures)
