"""Runs coroutines on virtual time, without an event loop."""

from collections.abc import Callable, Coroutine, Generator
from contextlib import suppress
from typing import Any

from tests.sim.clock import Clock

Resume = Callable[[object], None]


class Suspension:
    """Waits until `begin` has its argument called. An exception that this gets is raised, and anything else returned."""

    def __init__(self, begin: Callable[[Resume], object]) -> None:
        self.begin = begin

    def __await__(self) -> Generator["Suspension", object, Any]:
        result = yield self
        if isinstance(result, Exception):
            raise result
        return result


def sleep(clock: Clock, ms: float) -> Suspension:
    return Suspension(lambda resume: clock.after(ms, lambda: resume(None)))


class _AbortedError(Exception):
    pass


def abort(work: Coroutine[Any, Any, None]) -> None:
    """End a coroutine whose run has failed. `close` cannot, if it waits in a `finally` block or in a generator."""
    while work.cr_frame is not None:
        with suppress(_AbortedError):
            work.throw(_AbortedError())


def spawn(
    clock: Clock, work: Coroutine[Any, Any, None], is_cancelled: Callable[[], bool] = lambda: False
) -> None:
    """Run a coroutine. Once it `is_cancelled`, it is closed where it waits. Its errors end the run."""

    def step(result: object) -> None:
        if is_cancelled():
            work.close()
            return
        try:
            suspension = work.send(result)
        except StopIteration:
            return
        suspension.begin(lambda result: clock.after(0.01, lambda: step(result)))

    step(None)
