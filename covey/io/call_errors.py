"""Keeps an unexpected error in one call from ending the process: it is logged and counted, and only that call fails.

A call is whatever a daemon serves for one caller: an RPC, a stream, a query, a connection. A piece of the leader's
own work that holds no state, such as one backup, counts as a call too. Code that holds state (Raft,
the store, the dispatcher, the agent's task loop) does not use this module. After a bug its state cannot be trusted, so
the process ends, and coveyd starts it again.

`what` names the call in the log, such as "a DNS query".
"""

import asyncio
import logging
from collections.abc import Awaitable, Coroutine, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, TypeVar

from covey.errors import Bug, CoveyError
from covey.metrics.family import MetricFamily, counter

from .waiting import outlast, result_of

T = TypeVar("T")

INTERNAL_ERROR = "internal error"
"""All that a caller is told, because the text of an exception may contain secrets."""

log = logging.getLogger(__name__)

_count = 0


def report(what: str, error: BaseException) -> None:
    """Log an unexpected error with its traceback, and count it."""
    global _count
    _count += 1
    log.error("%s failed with an unexpected error", what, exc_info=error)


def count() -> int:
    """Return how many errors this process has reported."""
    return _count


def family() -> MetricFamily:
    """Return the count as a metric."""
    return counter(
        "covey_call_errors_total",
        "Calls, streams, queries and connections that failed with an unexpected error; the log has the tracebacks.",
        _count,
    )


def is_unexpected(error: BaseException) -> bool:
    """Tell a bug from a refusal, and from the failure of a connection or a disk."""
    return isinstance(error, Bug) or not isinstance(error, CoveyError | OSError)


def failure_text(what: str, error: Exception) -> str:
    """Say why the leader's work with a node has failed. An unexpected error is reported, and only its type is shown."""
    if isinstance(error, CoveyError):
        return str(error)
    report(what, error)
    return f"an unexpected error ({type(error).__name__}); see the leader's log"


@contextmanager
def contained(what: str) -> Iterator[None]:
    """Report an error that leaves the block, and go on after it. The block must close its connection in any case."""
    try:
        yield
    except Exception as error:  # noqa: BLE001
        report(what, error)


async def unless_failed(helpers: Sequence["asyncio.Future[Any]"], step: Awaitable[T]) -> T:
    """Wait for a step of a call, but raise an unexpected error of one of its helper tasks as soon as there is one.

    Otherwise the call could wait forever, for example for the output of a command whose input is no longer passed on.
    """
    stepping = asyncio.ensure_future(step)
    try:
        while not (error := next(filter(None, map(_unexpected_error, helpers)), None)):
            if stepping.done():
                return stepping.result()
            running = [each for each in (stepping, *helpers) if not each.done()]
            await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
        raise error
    finally:
        if stepping.cancel():
            await asyncio.wait([stepping])


async def shielded(what: str, task: "asyncio.Future[T]") -> T:
    """Wait for a task that goes on if the caller disconnects. An unexpected error is then reported, not lost."""
    try:
        return await result_of(task)
    except asyncio.CancelledError:
        detach(what, task)
        raise


async def uncancelled(work: Coroutine[Any, Any, T]) -> T:
    """Run `work`, which must not stop halfway, to its end. If the caller is cancelled, that is raised only afterwards."""
    task = asyncio.create_task(work)
    try:
        return await shielded("the end of a cancelled call", task)
    except asyncio.CancelledError:
        await outlast(task)
        raise


def detach(what: str, task: "asyncio.Future[Any]") -> None:
    """Report an unexpected error of a task that nobody waits for any more."""

    def check(_: object) -> None:
        if error := _unexpected_error(task):
            report(what, error)

    task.add_done_callback(check)


@contextmanager
def counting_loop_errors() -> Iterator[None]:
    """Also report the errors that the event loop catches, such as in a protocol, whose connection it closes."""
    loop = asyncio.get_running_loop()
    before = loop.get_exception_handler()

    def handle(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        if (error := context.get("exception")) is not None and is_unexpected(error):
            report(f"a callback or task ({context['message']})", error)
        else:
            loop.default_exception_handler(context)

    loop.set_exception_handler(handle)
    try:
        yield
    finally:
        loop.set_exception_handler(before)


def _unexpected_error(task: "asyncio.Future[Any]") -> BaseException | None:
    error = task.exception() if task.done() and not task.cancelled() else None
    return error if error is not None and is_unexpected(error) else None
