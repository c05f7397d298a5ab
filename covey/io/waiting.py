"""The ways to wait: for a limited time, for a state that nobody announces, for a change, and for cancelled tasks.

Only `outlast` swallows the cancellation of its caller.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Any, TypeVar

from covey.statemachine.backoff import Backoff

T = TypeVar("T")

_ALIGNED_S_MAX = 5.0  # a longer period is shortened by at most this much
_EARLY_S = 1e-6  # a timer may end this much before its time
_TURNS_PER_S, _TURNS_MAX = 5_000, 500  # that work owes the event loop


async def within(timeout_s: float | None, step: Awaitable[object]) -> bool:
    """Wait for a step, and cancel it after the timeout. Returns False then, and also if it raises `TimeoutError`."""
    try:
        async with asyncio.timeout(timeout_s):
            await step
    except TimeoutError:
        return False
    return True


async def poll_until(is_done: Callable[[], Awaitable[bool]], period_s: float, timeout_s: float) -> bool:
    """Check a state until it holds. Returns False after the timeout, which also interrupts a check that hangs."""

    async def poll() -> None:
        while not await is_done():  # noqa: ASYNC110  it is for states that no event announces
            await asyncio.sleep(period_s)

    return await within(timeout_s, poll())


async def give_way(begun_s: float) -> float:
    """Let the event loop catch up after work that began at `time.monotonic()`. Returns when the next work begins.

    One `sleep(0)` is not enough where there are hundreds of streams. Once grpc is behind, it completes one read or
    write for each turn of the loop, and none at all for 200 turns. If each of these has a piece of work in it, the
    process hears nothing for seconds, although its timers are on time.
    """
    for _ in range(1 + min(int((time.monotonic() - begun_s) * _TURNS_PER_S), _TURNS_MAX)):
        await asyncio.sleep(0)
    return time.monotonic()


def aligned_s(period_s: float) -> float:
    """Return the pause until the next multiple of a period, so that a process wakes once for all its periodic checks.

    Waking costs more than most checks. The pause may be much shorter than the period: nothing may count on its length.
    """
    step_s = min(period_s, _ALIGNED_S_MAX)
    return period_s and period_s + _EARLY_S - (asyncio.get_running_loop().time() + _EARLY_S) % step_s


class Poll:
    """The pauses and the deadline of a loop that checks a state, or retries a call.

        poll = Poll(period_s, timeout_s)
        while not await is_ready():
            if not await poll.again():
                raise Unavailable("...")

    The deadline interrupts no check, and one follows each pause. To interrupt a check, use `poll_until`.
    """

    def __init__(self, period_s: float | Backoff[float], timeout_s: float) -> None:
        self._pauses_s = period_s if isinstance(period_s, Backoff) else Backoff(period_s, period_s)
        self._timeout_s = timeout_s
        self._began_s = time.monotonic()

    def restart(self) -> None:
        """Count the timeout from now, as after progress."""
        self._began_s = time.monotonic()

    @property
    def expired(self) -> bool:
        """Whether the deadline has passed."""
        return time.monotonic() - self._began_s >= self._timeout_s

    async def pause(self) -> None:
        """Pause, whatever the deadline."""
        await asyncio.sleep(self._pauses_s.take())

    async def again(self) -> bool:
        """Pause and return True; once the deadline has passed, return False at once."""
        if self.expired:
            return False
        await self.pause()
        return True

    def again_blocking(self) -> bool:
        """Like `again`, for code without an event loop."""
        if self.expired:
            return False
        time.sleep(self._pauses_s.take())
        return True


class Broadcast:
    """Wakes all who wait for a change. Nothing is remembered: check the state, wait, and check again."""

    def __init__(self) -> None:
        self.next = asyncio.Event()
        """Set at the next change. Keep it before a check that itself waits, so that no change is missed."""

    def notify(self) -> None:
        """Wake all who wait now."""
        self.next.set()
        self.next = asyncio.Event()

    def wait(self) -> Awaitable[object]:
        """Wait for the first change after this call."""
        return self.next.wait()


async def cancel_and_wait(*tasks: asyncio.Future[Any] | None, reraise: bool = False) -> None:
    """Cancel tasks, and wait until all have ended. Their errors are dropped, unless `reraise` asks for the first."""
    present = [task for task in tasks if task is not None]
    for task in present:
        task.cancel()
    await asyncio.gather(*present, return_exceptions=True)
    for task in present:
        if reraise and not task.cancelled():
            task.result()


async def all_of(work: Sequence[Awaitable[T]]) -> list[T]:
    """Return the results of work that runs side by side. An error or a cancellation ends all of it first."""
    tasks = [asyncio.ensure_future(each) for each in work]
    try:
        return list(await asyncio.gather(*tasks))
    finally:
        await cancel_and_wait(*tasks)


async def result_of(task: asyncio.Future[T]) -> T:
    """Wait for the result of a task that goes on if the caller is cancelled.

    In Python 3.14, `asyncio.shield` then logs an error of the task with its traceback, even if others handle it.
    """
    if not task.done():
        await asyncio.wait([task])
    return task.result()


async def outlast(task: asyncio.Future[Any]) -> None:
    """Wait for the end of a task through all further cancellations. Only for a caller that raises its own afterwards."""
    while not task.done():
        with suppress(asyncio.CancelledError):
            await asyncio.wait([task])
